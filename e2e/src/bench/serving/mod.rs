//! `serving`: the figures of Services.

pub mod gateway;
