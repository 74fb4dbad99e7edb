//! Programs of other projects that tests and benchmarks use, from conda-forge, their Go modules or pip.
//!
//! ```text
//!  wanted --MUSTER_KUBE_TOOLS--> the folder it names, as it is
//!         \-------otherwise-----> the user's cache: there and of these versions, or built now by e2e/kube/build
//! ```
//!
//! Without a program a test is skipped with a message; in CI (`CI` is set) it fails instead.

mod browser;
mod build;
mod conda;
mod tool;

pub use browser::browser_task;
pub use build::{Missing, find};
pub use conda::{Package, RCLONE, SEAWEEDFS};
pub use tool::Tool;

use std::io::Write;
use std::path::PathBuf;

/// The programs, in order. `None` if one is missing and this is not CI: then the reason was printed.
///
/// # Panics
/// Panics in CI if a program is missing, because CI skips no tests.
pub fn or_skip<const N: usize>(tools: [Tool; N]) -> Option<[PathBuf; N]> {
    let found: Result<Vec<PathBuf>, Missing> = tools.iter().map(|tool| find(*tool)).collect();
    found_or_skip(found)?.try_into().ok()
}

/// Like [`or_skip`], for the result of any search for a program.
///
/// # Panics
/// Panics in CI if the program is missing.
pub fn found_or_skip<T>(found: Result<T, Missing>) -> Option<T> {
    match found {
        Ok(program) => Some(program),
        Err(missing) if in_ci() => panic!("in CI nothing is skipped: {missing}"),
        Err(missing) => {
            // Bypass the test's output capture, so that the skip is visible.
            let _ = writeln!(std::io::stderr(), "skipped: {missing}");
            None
        }
    }
}

/// Whether this is a CI run, where nothing is skipped.
pub fn in_ci() -> bool {
    std::env::var_os("CI").is_some_and(|value| !value.is_empty())
}
