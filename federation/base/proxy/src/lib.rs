//! Reaches the hub through `HTTPS_PROXY`.
//!
//! Many machines set the variable for the internet, and reach their hub directly without naming it in `NO_PROXY`. The
//! proxy therefore only gets a head start, and a direct connection is tried as well. TLS ends at the hub either way.

use std::net::IpAddr;
use std::pin::pin;
use std::time::Duration;

use hyper_util::client::proxy::matcher::Matcher;

pub use hyper_util::client::proxy::matcher::Intercept as Proxy;

/// This leaves a direct connection enough of the shortest timeout, which is that of a client's probe.
const HEAD_START: Duration = Duration::from_millis(750);

/// `HTTPS_PROXY` cannot be used. The message omits the value, which may hold a password.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("HTTPS_PROXY: not the address of an HTTP proxy; write http://[USER:PASSWORD@]HOST:PORT")]
pub struct Unusable;

/// The errors of both ways to a host.
#[derive(Debug, PartialEq, Eq)]
pub struct Unreached<E> {
    /// The error of the way through the proxy.
    pub proxied: E,
    /// The error of the direct way.
    pub direct: E,
}

/// Returns the proxy that the environment names for a host. An IPv6 address is in brackets.
pub fn of(host: &str) -> Option<Result<Proxy, Unusable>> {
    let exceptions = variable("NO_PROXY").unwrap_or_default();
    choose(host, &variable("HTTPS_PROXY")?, &exceptions)
}

/// Returns the first success. The direct way starts when the proxy has failed, or has used up its head start.
///
/// # Errors
/// Both ways have failed.
pub async fn race<T, E>(
    proxied: impl Future<Output = Result<T, E>>,
    direct: impl Future<Output = Result<T, E>>,
) -> Result<T, Unreached<E>> {
    let mut proxied = pin!(proxied);
    let mut direct = pin!(direct);
    let delayed = async {
        tokio::time::sleep(HEAD_START).await;
        direct.as_mut().await
    };
    tokio::select! {
        biased;
        ended = &mut proxied => match ended {
            Ok(reached) => Ok(reached),
            Err(proxied) => direct.await.map_err(|direct| Unreached { proxied, direct }),
        },
        ended = delayed => match ended {
            Ok(reached) => Ok(reached),
            Err(direct) => proxied.await.map_err(|proxied| Unreached { proxied, direct }),
        },
    }
}

fn variable(name: &str) -> Option<String> {
    let read = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    read(name).or_else(|| read(&name.to_lowercase()))
}

fn choose(host: &str, proxy: &str, exceptions: &str) -> Option<Result<Proxy, Unusable>> {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    let is_local = host == "localhost" || address.is_ok_and(|address| address.is_loopback());
    // The library applies `*` only to names.
    if is_local || exceptions.trim() == "*" {
        return None;
    }
    let target = format!("https://{host}").parse().ok()?;
    let matcher = || Matcher::builder().https(proxy.trim());
    let parsed = matcher().build_lossy().intercept(&target);
    if parsed.is_none_or(|proxy| proxy.uri().scheme_str() != Some("http")) {
        return Some(Err(Unusable));
    }
    matcher().no(exceptions).build_lossy().intercept(&target).map(Ok)
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[test]
    fn exceptions_and_this_machine_need_no_proxy() {
        for (host, exceptions, expected) in [
            ("hub.lab.example", "", true),
            ("hub.lab.example", "other.example, .lab.example", false),
            ("10.1.2.3", "10.0.0.0/8", false),
            ("10.1.2.3", "10.0.0.0/16", true),
            ("10.1.2.3", "*", false),
            ("[fd00::1]", "", true),
            ("[::1]", "", false),
            ("localhost", "", false),
        ] {
            assert_eq!(choose(host, "proxy:3128", exceptions).is_some(), expected, "{host} {exceptions}");
        }
    }

    #[test]
    fn other_kinds_of_proxies_are_unusable() {
        for proxy in ["socks5://proxy:1080", "https://proxy", "http://a b"] {
            assert!(matches!(choose("hub", proxy, ""), Some(Err(Unusable))), "{proxy}");
        }
    }

    /// Answers after a delay on the paused clock.
    async fn wait_for_proxy(delay: Duration) -> Result<&'static str, u8> {
        tokio::time::sleep(delay).await;
        Ok("proxied")
    }

    #[tokio::test(start_paused = true)]
    async fn the_proxy_is_preferred_and_either_way_is_enough() {
        assert_eq!(race(wait_for_proxy(HEAD_START / 2), ready(Ok("direct"))).await, Ok("proxied"));
        assert_eq!(race(wait_for_proxy(HEAD_START * 2), ready(Err(2))).await, Ok("proxied"));
        assert_eq!(race(pending(), ready(Ok::<_, u8>("direct"))).await, Ok("direct"));
        assert_eq!(race(ready(Err(1)), ready(Ok("direct"))).await, Ok("direct"));
        assert_eq!(
            race(ready(Err::<(), _>(1)), ready(Err(2))).await,
            Err(Unreached { proxied: 1, direct: 2 })
        );
    }
}
