//! The files, and the rules for browsers.

use http::request::Parts;
use http::{Request, StatusCode};
use muster_console::{Foreign, check_host, check_origin, cookie, file, page};

fn get(uri: &str, headers: &[(&str, &str)]) -> Parts {
    let request =
        headers.iter().fold(Request::get(uri), |request, pair| request.header(pair.0, pair.1.as_bytes()));
    request.body(()).unwrap().into_parts().0
}

#[test]
fn only_browsers_get_the_page_at_the_root() {
    let response = page(&get("/", &[("accept", "text/html,*/*;q=0.8")])).unwrap();
    assert_eq!(response.body(), file("index.html").unwrap());
    let policy = response.headers()["content-security-policy"].to_str().unwrap();
    assert!(policy.starts_with("default-src 'none'") && !policy.contains("unsafe"), "{policy}");
    for uri in ["/", "/console/", "/console/../Cargo.toml", "/index.html"] {
        assert!(page(&get(uri, &[("accept", "*/*")])).is_none(), "{uri}");
    }
}

#[test]
fn a_file_is_compressed_and_sent_once() {
    let path = "/console/index.html";
    let response = page(&get(path, &[("accept-encoding", "gzip, deflate, br")])).unwrap();
    assert_eq!(response.headers()["content-encoding"], "deflate");
    let plain = miniz_oxide::inflate::decompress_to_vec_zlib(response.body()).unwrap();
    assert_eq!(plain, file("index.html").unwrap());
    assert_eq!(page(&get(path, &[("accept-encoding", "deflate;q=0")])).unwrap().body(), &plain);
    let again = page(&get(path, &[("if-none-match", response.headers()["etag"].to_str().unwrap())])).unwrap();
    assert_eq!((again.status(), again.body().len()), (StatusCode::NOT_MODIFIED, 0));
    assert_eq!(page(&get(path, &[("if-none-match", "W/\"1-2\"")])).unwrap().status(), StatusCode::OK);
}

#[test]
fn a_host_is_an_address_or_a_known_name() {
    let names = ["hub.example".to_owned()];
    for (host, want) in [
        ("127.0.0.1:7440", Ok(())),
        ("[::1]:7440", Ok(())),
        ("localhost", Ok(())),
        ("HUB.example:443", Ok(())),
        ("hub.example.other.example", Err(Foreign::Host)),
        ("127.0.0.1.other.example", Err(Foreign::Host)),
        ("", Err(Foreign::Host)),
    ] {
        assert_eq!(check_host(&get("/", &[("host", host)]), &names), want, "{host}");
    }
    assert_eq!(check_host(&get("https://hub.example/", &[]), &names), Ok(()));
    assert_eq!(check_host(&get("/", &[]), &names), Err(Foreign::Host));
}

#[test]
fn an_origin_includes_scheme_and_port() {
    for (header, want) in [
        (("origin", "https://hub.example:7440"), Ok(())),
        (("sec-fetch-site", "same-origin"), Ok(())),
        (("sec-fetch-site", "none"), Ok(())),
        (("origin", "http://hub.example:7440"), Err(Foreign::Origin)),
        (("origin", "https://hub.example:7441"), Err(Foreign::Origin)),
        (("origin", "null"), Err(Foreign::Origin)),
        (("sec-fetch-site", "same-site"), Err(Foreign::Origin)),
        (("sec-fetch-site", "cross-site"), Err(Foreign::Origin)),
    ] {
        let request = get("/api", &[("host", "hub.example:7440"), header]);
        assert_eq!(check_origin(&request, "https"), want, "{header:?}");
    }
}

#[test]
fn a_cookie_is_found_among_others() {
    let request = get("/", &[("cookie", "own2=1; städte=köln; own=a=b"), ("cookie", "last=2")]);
    let found = ["own", "last", "ow"].map(|name| cookie(&request.headers, name));
    assert_eq!(found, [Some("a=b"), Some("2"), None]);
}
