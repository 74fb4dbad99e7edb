//! One container, as its template and its image describe it.

use std::collections::BTreeMap;
use std::path::PathBuf;

use muster_container::{Container, Limits};

use crate::shim::spec::{ContainerRole, InputSpec, MountSpec};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ContainerPlan {
    pub(crate) name: String,
    pub(crate) role: ContainerRole,
    pub(crate) argv: Vec<String>,
    pub(crate) env: BTreeMap<String, String>,
    pub(crate) working_dir: PathBuf,
    pub(crate) mounts: Vec<MountSpec>,
    pub(crate) input: InputSpec,
    pub(crate) tty: bool,
    pub(crate) limits: Limits,
    pub(crate) image: Option<Container>,
}
