//! State that `cargo xtask kube` shares with its tests: the clusters, and handles to inject faults into their
//! components.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};

use super::plan::spare_name;
use crate::bench::Endpoint;
use crate::local::{Cable, Cut, Namespace, TestNetwork};

/// The variable that names the folder of all clusters.
pub const STATE: &str = "MUSTER_KUBE_STATE";
/// File in a cluster's folder with the PID of each component.
const PIDS: &str = "pids.json";
/// In a cluster's folder: numbers of its Node's GPUs that have failed, one in a line.
pub(super) const FAILED_GPUS: &str = "failed-gpus";

/// A running cluster, as a test sees it.
#[derive(Clone, Debug)]
pub struct Handle {
    /// Name of the cluster and of its context in `KUBECONFIG`.
    pub name: String,
    folder: PathBuf,
}

/// Returns the clusters available to this test, or `None` with the reason on stderr.
pub fn clusters() -> Option<Vec<Handle>> {
    let Some(folder) = std::env::var_os(STATE) else {
        eprintln!(
            "skipped, because there are no clusters here: `cargo xtask kube` starts them and runs this test"
        );
        return None;
    };
    let entries = std::fs::read_dir(folder).expect("the folder of clusters").flatten();
    let folders = entries.map(|entry| entry.path()).filter(|path| path.join(PIDS).is_file());
    let mut found: Vec<Handle> = folders
        .map(|folder| Handle {
            name: folder.file_name().unwrap_or_default().to_string_lossy().into_owned(),
            folder,
        })
        .collect();
    found.sort_by(|one, other| one.name.cmp(&other.name));
    Some(found)
}

impl Handle {
    /// The name of its Node.
    pub fn node(&self) -> String {
        format!("{}-node", self.name)
    }

    /// The name of its second Node, which the last cluster of the suite has.
    pub fn spare(&self) -> String {
        spare_name(&self.name)
    }

    /// Returns the path of a file in the cluster's folder.
    pub fn file(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// Kills a component with SIGKILL; it stays down until the guard is dropped.
    #[must_use]
    pub fn hold(&self, part: &str) -> Downtime {
        let mark = self.folder.join(format!("{part}.held"));
        std::fs::write(&mark, "").expect("written");
        let _gone = kill(Pid::from_raw(self.pid(part)), Signal::SIGKILL);
        Downtime(mark)
    }

    /// Partitions the cluster from hub, agents and tests, in both directions, until the guard is dropped.
    #[must_use]
    pub fn cut_off(&self) -> CutOff {
        let cable = Cable::to(self.pid("kubelet"), self.number());
        TestNetwork::here().cut(&cable, Cut::Both);
        CutOff(cable)
    }

    /// Returns the network namespace of its Node.
    pub fn network(&self) -> Namespace {
        Cable::to(self.pid("kubelet"), self.number()).member
    }

    /// Marks these GPUs of the Node as failed and all others as healthy.
    pub fn fail_gpus(&self, numbers: &[u32]) {
        let lines: String = numbers.iter().map(|number| format!("{number}\n")).collect();
        let temporary = self.file("failed-gpus.tmp");
        std::fs::write(&temporary, lines).expect("written");
        std::fs::rename(temporary, self.file(FAILED_GPUS)).expect("renamed");
    }

    /// Returns the API endpoint with the administrator's token.
    pub fn api(&self) -> Endpoint {
        let text = std::fs::read(self.file("kubeconfig")).expect("a kubeconfig");
        let config: Value = serde_json::from_slice(&text).expect("our own");
        let text = |pointer: &str| config.pointer(pointer).and_then(Value::as_str).expect("our own");
        let ca = BASE64_STANDARD.decode(text("/clusters/0/cluster/certificate-authority-data"));
        let ca = ca.expect("our own");
        let api = Endpoint::new(text("/clusters/0/cluster/server"), &ca, text("/users/0/user/token"));
        api.expect("our own")
    }

    /// Returns the address at which the cluster reaches hub, agents and tests.
    pub fn our_address(&self) -> String {
        format!("10.77.{}.1", self.number())
    }

    /// Returns the cluster's number, starting at 1.
    fn number(&self) -> u8 {
        self.name.bytes().last().expect("a name") - b'a' + 1
    }

    /// Returns the process of a part, such as the kubelet.
    pub fn pid(&self, part: &str) -> i32 {
        let text = std::fs::read_to_string(self.folder.join(PIDS)).expect("processes");
        let pids: BTreeMap<String, i32> = serde_json::from_str(&text).expect("our own");
        pids[part]
    }
}

/// Guard that keeps a component down. Dropping it allows the restart, even if the test fails.
pub struct Downtime(PathBuf);

impl Drop for Downtime {
    fn drop(&mut self) {
        let _gone_with_its_cluster = std::fs::remove_file(&self.0);
    }
}

/// Guard that keeps a cluster partitioned. Dropping it heals the partition, even if the test fails.
pub struct CutOff(Cable);

impl Drop for CutOff {
    fn drop(&mut self) {
        TestNetwork::here().mend(&self.0, Cut::Both);
    }
}

/// Whether a part is to stay down.
pub(super) fn is_held(folder: &Path, part: &str) -> bool {
    folder.join(format!("{part}.held")).exists()
}

/// Publishes the components' PIDs for the tests.
pub(super) fn write_pids(folder: &Path, pids: &BTreeMap<String, u32>) -> anyhow::Result<()> {
    let temporary = folder.join("pids.json.tmp");
    std::fs::write(&temporary, serde_json::to_vec(pids)?)?;
    Ok(std::fs::rename(temporary, folder.join(PIDS))?)
}

/// A kubeconfig with a context for each cluster, by name, address and authority; the first one is current.
pub(super) fn write_kubeconfig(
    path: &Path,
    contexts: &[(String, String, Vec<u8>)],
    token: &str,
) -> anyhow::Result<()> {
    let cluster = |(name, server, ca): &(String, String, Vec<u8>)| json!({"name": name, "cluster": {"server": server, "certificate-authority-data": BASE64_STANDARD.encode(ca)}});
    let context = |(name, ..): &(String, String, Vec<u8>)| json!({"name": name, "context": {"cluster": name, "user": "admin"}});
    let kubeconfig = json!({
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": contexts.first().map(|(name, ..)| name),
        "clusters": contexts.iter().map(cluster).collect::<Vec<_>>(),
        "contexts": contexts.iter().map(context).collect::<Vec<_>>(),
        "users": [{"name": "admin", "user": {"token": token}}],
    });
    Ok(std::fs::write(path, serde_json::to_vec_pretty(&kubeconfig)?)?)
}
