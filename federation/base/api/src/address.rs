//! The network address of a replica.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use rustls_pki_types::ServerName;
use serde::{Deserialize, Serialize};

/// `HOST:PORT`. A DNS name is resolved for each connection, because its address may have changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Address {
    /// An address or a name.
    pub host: ServerName<'static>,
    pub port: u16,
}

/// Error for text that is not a valid [`Address`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} must be HOST:PORT, such as 10.0.0.5:7451 or hub-1.example.com:7451")]
pub struct NotAnAddress(String);

impl Address {
    /// The host, if it is an IP address.
    pub fn ip(&self) -> Option<IpAddr> {
        match self.host {
            ServerName::IpAddress(address) => Some(address.into()),
            _ => None,
        }
    }
}

impl FromStr for Address {
    type Err = NotAnAddress;

    fn from_str(text: &str) -> Result<Address, NotAnAddress> {
        let read = || {
            let (host, port) = text.rsplit_once(':')?;
            let is_bracketed = host.starts_with('[') && host.ends_with(']');
            let host = if is_bracketed { &host[1..host.len() - 1] } else { host };
            let host = ServerName::try_from(host.to_owned()).ok()?;
            let address = Address { host, port: port.parse().ok().filter(|port| *port > 0)? };
            let is_v6 = address.ip().is_some_and(|ip| ip.is_ipv6());
            (is_v6 == is_bracketed).then_some(address)
        };
        read().ok_or_else(|| NotAnAddress(text.to_owned()))
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.ip() {
            Some(IpAddr::V6(ip)) => write!(f, "[{ip}]:{}", self.port),
            _ => write!(f, "{}:{}", self.host.to_str(), self.port),
        }
    }
}

impl TryFrom<String> for Address {
    type Error = NotAnAddress;

    fn try_from(text: String) -> Result<Address, NotAnAddress> {
        text.parse()
    }
}

impl From<Address> for String {
    fn from(address: Address) -> String {
        address.to_string()
    }
}

impl From<std::net::SocketAddr> for Address {
    fn from(address: std::net::SocketAddr) -> Address {
        Address { host: address.ip().into(), port: address.port() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_addresses_or_names_and_nothing_else() {
        for text in ["10.0.0.5:7451", "[::1]:7451", "muster-hub-0.muster-hub.muster-system.svc:7451"] {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), text);
        }
        for text in
            ["", "10.0.0.5", "::1:7451", "[10.0.0.5]:7451", "a b:1", "host:0", "host:70000", "https://host:1"]
        {
            assert_eq!(text.parse::<Address>(), Err(NotAnAddress(text.to_owned())));
        }
    }
}
