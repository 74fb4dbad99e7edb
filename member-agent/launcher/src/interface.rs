//! This pod's network interfaces.

use std::ffi::CStr;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpListener};

use nix::libc;

use crate::pod;
use crate::wire::Facts;

/// Describes this pod, which the others reach at this address.
pub(crate) fn facts(address: IpAddr) -> Facts {
    let all = addresses();
    let own = all.iter().find(|(_, its)| *its == address.to_canonical()).map(|(name, _)| name.clone());
    let mut outside = all.iter().filter(|(_, its)| its.is_ipv4() && !its.is_loopback());
    let has_other_interfaces = outside.any(|(name, _)| Some(name) != own.as_ref());
    let hostname = nix::unistd::gethostname().ok().map(|name| name.to_string_lossy().into_owned());
    Facts { hostname, interface: own, has_other_interfaces, gpus: pod::gpu_numbers() }
}

/// Listens for IPv6 and IPv4, or for IPv4 alone where the kernel has nothing else.
pub(crate) fn listen_everywhere(port: u16) -> io::Result<TcpListener> {
    let both = TcpListener::bind((Ipv6Addr::UNSPECIFIED, port));
    both.or_else(|_| TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)))
}

/// Returns each address with the name of its interface.
fn addresses() -> Vec<(String, IpAddr)> {
    let mut found = Vec::new();
    let mut first = std::ptr::null_mut();
    // SAFETY: the list is valid from a successful `getifaddrs` until `freeifaddrs`, and nothing of it is kept.
    unsafe {
        if libc::getifaddrs(&raw mut first) != 0 {
            return found;
        }
        for entry in std::iter::successors(first.as_ref(), |entry| entry.ifa_next.as_ref()) {
            let name = CStr::from_ptr(entry.ifa_name).to_string_lossy().into_owned();
            found.extend(address_of(entry.ifa_addr).map(|address| (name, address)));
        }
        libc::freeifaddrs(first);
    }
    found
}

/// # Safety
/// The pointer is null, or points to an address of the size that its family has.
unsafe fn address_of(address: *const libc::sockaddr) -> Option<IpAddr> {
    // SAFETY: see above.
    unsafe {
        match libc::c_int::from(address.as_ref()?.sa_family) {
            libc::AF_INET => {
                let address = address.cast::<libc::sockaddr_in>().read_unaligned();
                Some(IpAddr::from(address.sin_addr.s_addr.to_ne_bytes()))
            }
            libc::AF_INET6 => {
                Some(IpAddr::from(address.cast::<libc::sockaddr_in6>().read_unaligned().sin6_addr.s6_addr))
            }
            _ => None,
        }
    }
}
