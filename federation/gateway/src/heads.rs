//! Reads the head of a caller's request, writes the head that the replica gets, and corrects its redirects.

use std::net::IpAddr;

use base64::prelude::{BASE64_STANDARD, Engine};
use http::header::{
    AUTHORIZATION, CONNECTION, COOKIE, EXPECT, FORWARDED, HOST, LOCATION, PROXY_AUTHORIZATION,
};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, StatusCode, Uri};
use muster_api::gateway::{ServiceRoute, tunnel};
use muster_mutant::mutant;

use crate::form::ModelField;
use crate::refusal::Refusal;

/// The header in which Anthropic's clients send their key.
pub const API_KEY: &str = "x-api-key";
/// A review of 256 such tokens fits into one request to the hub.
const TOKEN_MAX_BYTES: usize = 8 << 10;
/// The longest name of a namespace or a Service.
const NAME_MAX_BYTES: usize = 63;
/// Cookies ignore ports, so a browser sends those of a console to a gateway on the same host.
const CONSOLE_COOKIES: [&str; 2] = ["muster-console-", "__Host-muster-"];

/// Removes `/NAMESPACE/SERVICE` from the path, and returns it without the first slash.
pub fn take_service(head: &mut Parts) -> Result<String, Refusal> {
    let wrong = || Refusal::new(StatusCode::NOT_FOUND, "the path must start with /NAMESPACE/SERVICE");
    let mut segments = head.uri.path().splitn(4, '/').skip(1);
    let mut name =
        || segments.next().filter(|name| (1..=NAME_MAX_BYTES).contains(&name.len())).ok_or_else(wrong);
    let id = format!("{}/{}", name()?, name()?);
    if head.method == Method::CONNECT {
        return Err(Refusal::new(StatusCode::METHOD_NOT_ALLOWED, "the gateway does not serve CONNECT"));
    }
    let path = segments.next().unwrap_or_default();
    let query = head.uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    head.uri = Uri::try_from(format!("http://replica/{path}{query}")).map_err(|_| wrong())?;
    Ok(id)
}

/// Gives a request the form of address that a tunnel needs, with its whole path. A `model` in its query gets this name.
pub fn address_replica(head: &mut Parts, model: &str) -> Result<(), Refusal> {
    let mut address = format!("http://replica{}", head.uri.path()).into_bytes();
    if let Some(query) = head.uri.query().map(str::as_bytes) {
        let renamed = ModelField::in_pairs(query).and_then(|field| field.replace(query, model));
        address.push(b'?');
        address.extend_from_slice(renamed.as_deref().unwrap_or(query));
    }
    let too_long = |_| Refusal::new(StatusCode::URI_TOO_LONG, "the address is too long; shorten its query");
    head.uri = Uri::try_from(address).map_err(too_long)?;
    Ok(())
}

/// Returns the bearer token or the `x-api-key`. Some clients send both, with a placeholder in one of them.
pub fn token(headers: &HeaderMap) -> Option<&str> {
    let bearer = bearer(headers);
    bearer.filter(|token| may_be_of_hub(token)).or_else(|| api_key(headers)).or(bearer)
}

/// Returns the `x-api-key`, if it has the form of a hub's token.
pub fn api_key(headers: &HeaderMap) -> Option<&str> {
    let mut keys = headers.get_all(API_KEY).iter().filter_map(|key| key.to_str().ok());
    keys.find(|key| key.len() <= TOKEN_MAX_BYTES && may_be_of_hub(key))
}

/// Refuses a request in which nothing has the form of a hub's token.
pub fn without_token(headers: &HeaderMap) -> Refusal {
    let problem = if headers.contains_key(API_KEY) {
        "`x-api-key` holds no key of the hub"
    } else if headers.contains_key(AUTHORIZATION) {
        "`Authorization` is not `Bearer` with a key or token of the hub"
    } else {
        "send a token of the hub as `Authorization: Bearer TOKEN`"
    };
    Refusal::new(StatusCode::UNAUTHORIZED, format!("{problem}; `muster auth key` issues one for models"))
}

fn bearer(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    (scheme.eq_ignore_ascii_case("bearer") && token.len() <= TOKEN_MAX_BYTES).then_some(token.trim())
}

/// Whether a text contains the form of a hub's token: 64 hexadecimal digits, or an OIDC provider's JWT.
pub fn may_be_of_hub(text: &str) -> bool {
    let is_token = |word: &str| word.len() == 64 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_jwt = |word: &str| word.starts_with("ey") && word.matches('.').count() == 2;
    text.split([' ', '\t', ':', ',', '"']).any(|word| is_token(word) || is_jwt(word))
}

/// Whether `Authorization` surely has no credential of the hub, and so is meant for the server.
fn is_for_server(headers: &HeaderMap) -> bool {
    headers.get_all(AUTHORIZATION).iter().all(|line| {
        let line = String::from_utf8_lossy(line.as_bytes());
        // The hub takes a token as the password of `Basic` too.
        let decoded = line.split_once(' ').and_then(|(_, text)| BASE64_STANDARD.decode(text.trim()).ok());
        !may_be_of_hub(&line) && !may_be_of_hub(&String::from_utf8_lossy(&decoded.unwrap_or_default()))
    })
}

/// Removes the hub's credentials and the headers of the connection, and says where the request came from.
pub fn rewrite(headers: &mut HeaderMap, route: &ServiceRoute, peer: IpAddr, scheme: &str) {
    let service = &route.id;
    let lines = headers.get_all(CONNECTION).iter().filter_map(|line| line.to_str().ok());
    let of_connection =
        Vec::from_iter(lines.flat_map(|line| line.split(',')).map(|name| name.trim().to_owned()));
    for name in of_connection {
        headers.remove(name);
    }
    let keeps_authorization = route.public && is_for_server(headers);
    if !keeps_authorization && !mutant!(replica_gets_the_token) {
        headers.remove(AUTHORIZATION);
    }
    // HTTP/2 drops the other headers of a connection by itself.
    for name in [CONNECTION, EXPECT, FORWARDED, PROXY_AUTHORIZATION] {
        headers.remove(name);
    }
    // Browsers send cookies in UTF-8, which `to_str` refuses.
    let lines = headers.get_all(COOKIE).iter().filter_map(|line| str::from_utf8(line.as_bytes()).ok());
    let cookies = lines.flat_map(|line| line.split(';'));
    let is_foreign = |cookie: &&str| !CONSOLE_COOKIES.iter().any(|name| cookie.starts_with(name));
    let cookies = cookies.map(str::trim).filter(is_foreign).collect::<Vec<_>>().join("; ");
    set(headers, "cookie", cookies);
    let host = headers.remove(HOST).unwrap_or(HeaderValue::from_static("localhost"));
    headers.insert(tunnel::HOST, host);
    set(headers, "x-forwarded-for", peer.to_string());
    set(headers, "x-forwarded-prefix", format!("/{service}"));
    set(headers, "x-forwarded-proto", scheme.to_owned());
}

/// Adds `/NAMESPACE/SERVICE` to a redirect within the replica, because few servers read `X-Forwarded-Prefix`.
pub fn prefix_location(answer: &mut HeaderMap, request: &HeaderMap, service: &str) {
    let location = answer.get(LOCATION).and_then(|value| value.to_str().ok());
    let host = request.get(tunnel::HOST).and_then(|value| value.to_str().ok());
    let Some(path) = location.zip(host).and_then(|(location, host)| own_path(location, host)) else { return };
    let prefix = format!("/{service}");
    if !path.strip_prefix(&prefix).is_some_and(begins_a_part) {
        // Without a host, the caller also keeps its scheme, which the replica does not know.
        set(answer, "location", format!("{prefix}{path}"));
    }
}

/// Returns what follows the host of an address on this host. A relative path needs no correction.
fn own_path<'a>(location: &'a str, host: &str) -> Option<&'a str> {
    let Some(address) = ["http://", "https://", "//"].iter().find_map(|start| location.strip_prefix(start))
    else {
        return location.starts_with('/').then_some(location);
    };
    let (named, path) = address.split_at_checked(host.len())?;
    (named.eq_ignore_ascii_case(host) && begins_a_part(path)).then_some(path)
}

/// Whether the rest of an address continues neither the host nor the segment before it.
fn begins_a_part(rest: &str) -> bool {
    rest.is_empty() || rest.starts_with(['/', '?', '#'])
}

/// Replaces a header. An empty or invalid value removes it.
pub fn set(headers: &mut HeaderMap, name: &'static str, value: String) {
    match HeaderValue::try_from(value.into_bytes()) {
        Ok(value) if !value.is_empty() => headers.insert(name, value),
        _ => headers.remove(name),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route(public: bool) -> ServiceRoute {
        ServiceRoute { id: "a/web".to_owned(), public, ..ServiceRoute::default() }
    }

    #[test]
    fn a_public_server_gets_its_own_key_but_no_token_of_the_hub() {
        let token = "0a".repeat(32);
        let basic = |password: &str| format!("Basic {}", BASE64_STANDARD.encode(format!("user:{password}")));
        for (line, is_passed) in [
            ("Bearer sk-own".to_owned(), true),
            (basic("own"), true),
            (format!("bearer  {token} "), false),
            (token.clone(), false),
            (basic(&token), false),
            ("Bearer eyJh.eyJi.c2ln".to_owned(), false),
        ] {
            let mut headers = HeaderMap::new();
            set(&mut headers, "authorization", line.clone());
            rewrite(&mut headers, &route(true), [127, 0, 0, 1].into(), "http");
            assert_eq!(headers.contains_key(AUTHORIZATION), is_passed, "{line}");
        }
    }

    #[test]
    fn the_prefix_names_the_service_and_is_removed() {
        for (uri, want) in [
            ("/a/web", Some("a/web http://replica/")),
            ("/a/web?x=1", Some("a/web http://replica/?x=1")),
            ("/a/web/v1/m:predict?x=/", Some("a/web http://replica/v1/m:predict?x=/")),
            ("/a", None),
            ("/a//x", None),
        ] {
            let (mut head, ()) = http::Request::get(uri).body(()).unwrap().into_parts();
            let found = take_service(&mut head).ok().map(|id| format!("{id} {}", head.uri));
            assert_eq!(found.as_deref(), want);
        }
    }

    #[test]
    fn no_credential_of_the_hub_reaches_the_replica() {
        let mut headers = HeaderMap::new();
        set(&mut headers, "authorization", "Bearer secret".to_owned());
        set(
            &mut headers,
            "cookie",
            "a=1; muster-console-80=secret;__Host-muster-0a=secret; b=köln".to_owned(),
        );
        rewrite(&mut headers, &route(false), [127, 0, 0, 1].into(), "http");
        assert!(!format!("{headers:?}").contains("secret"), "{headers:?}");
        assert_eq!(headers[COOKIE].as_bytes(), "a=1; b=köln".as_bytes());
    }

    #[test]
    fn a_caller_cannot_speak_for_the_gateway() {
        let mut headers = HeaderMap::new();
        set(&mut headers, "connection", "keep-alive, X-Hop ,x-forwarded-for,,".to_owned());
        for name in ["x-hop", "forwarded", "x-forwarded-for", "x-forwarded-proto"] {
            set(&mut headers, name, "claimed".to_owned());
        }
        rewrite(&mut headers, &route(false), [192, 0, 2, 1].into(), "https");
        assert!(!format!("{headers:?}").contains("claimed"), "{headers:?}");
        assert_eq!(headers["x-forwarded-for"], "192.0.2.1");
        assert_eq!(headers["x-forwarded-proto"], "https");
    }

    #[test]
    fn a_redirect_within_the_replica_gets_the_prefix() {
        let mut request = HeaderMap::new();
        set(&mut request, tunnel::HOST, "gateway:80".to_owned());
        for (location, want) in [
            ("/app/?x=1", Some("/a/web/app/?x=1")),
            ("/a/website", Some("/a/web/a/website")),
            ("http://Gateway:80/docs", Some("/a/web/docs")),
            ("//gateway:80", Some("/a/web")),
            ("/a/web/app", None),
            ("http://gateway:80/a/web?x", None),
            ("http://gateway:8080/docs", None),
            ("//elsewhere/docs", None),
            ("docs/", None),
        ] {
            let mut answer = HeaderMap::new();
            set(&mut answer, "location", location.to_owned());
            prefix_location(&mut answer, &request, "a/web");
            assert_eq!(answer[LOCATION], want.unwrap_or(location));
        }
    }

    #[test]
    #[cfg(debug_assertions)]
    fn the_mutant_of_heads_is_caught() {
        muster_mutant::mutants::assert_each_is_caught(&[(
            "replica_gets_the_token",
            no_credential_of_the_hub_reaches_the_replica,
        )]);
    }
}
