//! Sets `cfg(server)` if the build has the hub and the agent.
//!
//! Cargo's default features cannot depend on the system. With this script, `pip install` and `cargo install` need no
//! flag on macOS.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(server)");
    let is_wanted = env::var_os("CARGO_FEATURE_SERVER").is_some();
    let is_linux = env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system == "linux");
    if is_wanted && is_linux {
        println!("cargo::rustc-cfg=server");
    }
}
