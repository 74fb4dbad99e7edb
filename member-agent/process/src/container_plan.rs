//! One container, as its template and its image describe it.

use std::collections::BTreeMap;
use std::path::PathBuf;

use muster_container::{Container, Limits};
use muster_shim::spec::{ContainerRole, InputSpec, MountSpec};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerPlan {
    pub name: String,
    pub role: ContainerRole,
    pub argv: Vec<String>,
    pub env: BTreeMap<String, String>,
    pub working_dir: PathBuf,
    pub mounts: Vec<MountSpec>,
    pub input: InputSpec,
    pub tty: bool,
    pub limits: Limits,
    pub image: Option<Container>,
    pub image_digest: Option<String>,
}
