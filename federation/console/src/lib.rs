//! The web console: the files below `web/`, as they are written. Replicas and `muster console` serve them.
//!
//! The console calls only the public API, so this package knows no other part of Muster.

/// The files by their path below `web/`.
static FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/files.rs"));

/// Returns the file with this path below `web/`.
pub fn file(path: &str) -> Option<&'static [u8]> {
    FILES.iter().find(|(name, _)| *name == path).map(|(_, content)| *content)
}
