//! The commands under "Operate the hub" in the help.

#[cfg(server)]
pub mod backup;
#[cfg(server)]
pub mod inspect;
pub mod replicas;
#[cfg(server)]
pub mod restore;
pub mod upgrade;
