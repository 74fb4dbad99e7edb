//! The peers, as real processes: kube-apiserver with one etcd, and a three-member etcd.

mod api_server;
mod binaries;
mod etcd;

pub use api_server::ApiServer;
pub use binaries::{Binaries, PeerMissing};
pub use etcd::{Etcd, EtcdGroup};
