//! Encryption of documents that must not be plaintext in the log, snapshots or history. They are sealed before they are
//! proposed and opened when a response is built.
//!
//! ```text
//!  body --admit--> Document --Vault::seal--> envelope { key id, nonce | ciphertext | tag } --> log, state, watch cache
//!  answer <--render-- Document <--Vault::open-- envelope <-- state
//! ```
//!
//! Apply sees only envelopes. Keys are read from a file and never enter the log. The only message with keys is the
//! answer to a joining replica's token.

mod envelope;
pub(crate) mod job_token;
mod key_file;
mod keyring;
mod vault;

pub(crate) use key_file::write_private;
pub use key_file::{KeyFileError, add_key};
pub use keyring::KeyId;
pub use vault::{SealError, Vault, is_sealed};
pub(crate) use vault::{choice, chosen_key, sealed_with};
