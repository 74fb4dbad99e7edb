//! Verbs for users, teams and their rights.

pub mod auth;
mod oidc;
pub mod team;
pub mod user;
