//! Certificates and TLS: how replicas, members and users prove their identity.
//!
//! ```text
//!  pki --issues--> authorities --this replica's share--> certificates --tls--> listen --peer--> each request
//! ```

pub mod authorities;
pub mod certificates;
mod joined_writes;
pub mod listen;
pub mod oidc;
pub mod peer;
pub mod pki;
pub mod recovery;
pub mod tls;
pub mod validity;
