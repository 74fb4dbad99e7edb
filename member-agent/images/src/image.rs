//! An unpacked image, and the settings that it brings.

use muster_container::Root;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Image {
    /// The digest of its manifest.
    pub digest: String,
    /// The digest to which its name pointed, which may be that of a list of platforms. Older agents did not record it.
    #[serde(default)]
    pub named_digest: String,
    pub root: Root,
    pub config: Config,
}

/// The `config` of an OCI image. Tools write `null` for what an image lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Config {
    /// `USER` or `USER:GROUP`.
    pub user: Option<String>,
    /// `NAME=VALUE`.
    pub env: Option<Vec<String>>,
    pub entrypoint: Option<Vec<String>>,
    pub cmd: Option<Vec<String>>,
    pub working_dir: Option<String>,
    pub stop_signal: Option<String>,
}

/// Returns a short name for these texts. It has 96 bits, so that no other texts with the same name can be found.
pub(crate) fn name_of(parts: &[&str]) -> String {
    let hash = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, parts.join("\0").as_bytes());
    hex(&hash.as_ref()[..12])
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
