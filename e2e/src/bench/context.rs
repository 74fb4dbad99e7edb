//! Settings shared by all benchmarks: workload size and location of the peers.

use std::future::Future;
use std::path::PathBuf;

use tokio::runtime::Runtime;

use super::kube::Case;
use super::peer::Binaries;
use crate::tools::Tool;

/// A peer's executable is not there and cannot be built.
#[derive(Debug)]
pub struct PeerMissing(pub String);

impl std::fmt::Display for PeerMissing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for PeerMissing {}

/// Settings and runtime passed to every benchmark.
pub struct Context {
    /// How often each case is measured.
    pub runs: u32,
    /// Run a minimal workload, only to check that the benchmark works.
    pub smoke: bool,
    case: Option<Case>,
    kube_root: Option<PathBuf>,
    runtime: Runtime,
}

impl Context {
    /// A context with a runtime of its own.
    pub fn new(
        runs: u32,
        smoke: bool,
        case: Option<Case>,
        kube_root: Option<PathBuf>,
    ) -> anyhow::Result<Context> {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        Ok(Context { runs: if smoke { 1 } else { runs }, smoke, case, kube_root, runtime })
    }

    /// Whether a case is to be measured.
    pub fn wants(&self, case: Case) -> bool {
        self.case.is_none_or(|only| only == case)
    }

    /// Blocks until the future completes.
    pub fn wait<F: Future>(&self, future: F) -> F::Output {
        self.runtime.block_on(future)
    }

    /// Returns `smoke` in a smoke run, otherwise `full`.
    pub fn amount<T>(&self, full: T, smoke: T) -> T {
        if self.smoke { smoke } else { full }
    }

    /// The peers' executables; `None` in a smoke run that names no folder with them.
    ///
    /// # Errors
    /// [`PeerMissing`] if the executables are missing and cannot be built.
    pub fn peers(&self, wanted: &[Tool]) -> anyhow::Result<Option<Binaries>> {
        match (&self.kube_root, self.smoke) {
            (None, true) => Ok(None),
            (root, _) => Binaries::find(root.as_deref(), wanted).map(Some),
        }
    }
}
