//! Reads the head of a caller's request, and writes the head that the replica gets.

use std::net::IpAddr;

use http::header::{AUTHORIZATION, CONNECTION, COOKIE, EXPECT, HOST, PROXY_AUTHORIZATION};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, StatusCode, Uri};
use muster_api::gateway::tunnel;
use muster_mutant::mutant;

use crate::refusal::Refusal;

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

/// Returns the bearer token.
pub fn token(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    (scheme.eq_ignore_ascii_case("bearer") && token.len() <= TOKEN_MAX_BYTES).then_some(token.trim())
}

/// Removes the caller's credentials and the headers of its connection, and says where the request came from.
pub fn rewrite(headers: &mut HeaderMap, service: &str, peer: IpAddr) {
    if !mutant!(replica_gets_the_token) {
        headers.remove(AUTHORIZATION);
    }
    // HTTP/2 drops the other headers of a connection by itself.
    for name in [CONNECTION, EXPECT, PROXY_AUTHORIZATION] {
        headers.remove(name);
    }
    let cookies =
        headers.get_all(COOKIE).iter().flat_map(|line| line.to_str().unwrap_or_default().split(';'));
    let is_foreign = |cookie: &&str| !CONSOLE_COOKIES.iter().any(|name| cookie.starts_with(name));
    let cookies = cookies.map(str::trim).filter(is_foreign).collect::<Vec<_>>().join("; ");
    set(headers, "cookie", cookies);
    let host = headers.remove(HOST).unwrap_or(HeaderValue::from_static("localhost"));
    headers.insert(tunnel::HOST, host);
    set(headers, "x-forwarded-for", peer.to_string());
    set(headers, "x-forwarded-prefix", format!("/{service}"));
}

/// Replaces a header. An empty or invalid value removes it.
pub fn set(headers: &mut HeaderMap, name: &'static str, value: String) {
    match HeaderValue::try_from(value) {
        Ok(value) if !value.is_empty() => headers.insert(name, value),
        _ => headers.remove(name),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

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
        set(&mut headers, "cookie", "a=1; muster-console-80=secret;__Host-muster-0a=secret; b=2".to_owned());
        rewrite(&mut headers, "a/web", [127, 0, 0, 1].into());
        assert!(!format!("{headers:?}").contains("secret"), "{headers:?}");
        assert_eq!(headers[COOKIE], "a=1; b=2");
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
