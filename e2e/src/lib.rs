//! The whole federation as real processes.
//!
//! ```text
//!  local/    `muster up` with real processes, certificates and disks, and fault injection
//!  kube/     real Kubernetes clusters, each in its own Linux namespaces
//!  tools/    programs of other projects, prebuilt or built with Go: kubectl, API server, etcd, hey
//!  upgrade/  a rolling upgrade from a released executable to this one
//!  soak/     half an hour of work under faults, after which all results are read back
//!  bench/    benchmarks of the real product against its peers
//! ```

pub mod bench;
pub mod kube;
pub mod local;
pub mod soak;
pub mod tools;
pub mod upgrade;
