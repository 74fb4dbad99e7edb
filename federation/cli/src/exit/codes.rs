//! The exit codes, which are part of the public interface. Their comments become docs/reference/exit-codes.md.

/// The command succeeded.
pub const DONE: u8 = 0;
/// The answer is no: the object was not found, the request was refused, or the job would wait.
pub const NEGATIVE: u8 = 1;
/// `muster plan` found that the job can never start.
pub const NEVER: u8 = 2;
/// A flag or an argument is wrong.
pub const USAGE: u8 = 64;
/// An input file is invalid, or the replica that the file configures was removed from its hub.
pub const INPUT: u8 = 65;
/// The hub cannot be reached.
pub const UNREACHABLE: u8 = 69;
/// An internal error, or a failure that has no code of its own.
pub const INTERNAL: u8 = 70;
/// The state folder or a key file cannot be used.
pub const STATE: u8 = 73;
/// A port is in use.
pub const PORT: u8 = 75;
/// The hub refused the credential.
pub const CREDENTIAL: u8 = 77;
