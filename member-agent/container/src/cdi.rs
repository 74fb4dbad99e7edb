//! Reads Container Device Interface (CDI) files. They list the devices, mounts and hooks that a container needs for a GPU.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use serde::{Deserialize, Serialize};

/// The standard folders. Later ones win.
pub const FOLDERS: [&str; 2] = ["/etc/cdi", "/var/run/cdi"];
/// The kinds of GPU, each with the command that writes its file and the package of that command.
pub const GPU_KINDS: [(&str, &str); 2] = [
    (
        "nvidia.com/gpu",
        "`nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml`, of the package nvidia-container-toolkit-base",
    ),
    (
        "amd.com/gpu",
        "`amd-ctk cdi generate --output=/etc/cdi/amd.json`, of the package amd-container-toolkit",
    ),
];
const UNIFIED_MEMORY: &str = "/dev/nvidia-uvm";
/// The hooks that run before a container enters its root.
const HOOKS: [&str; 3] = ["prestart", "createRuntime", "createContainer"];

/// One CDI file.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Spec {
    #[serde(skip)]
    pub file: PathBuf,
    pub kind: String,
    #[serde(default)]
    devices: Vec<Device>,
    #[serde(default)]
    container_edits: Edits,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Device {
    name: String,
    #[serde(default)]
    container_edits: Edits,
}

/// The additions to a container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Edits {
    /// `NAME=VALUE`.
    pub env: Vec<String>,
    pub device_nodes: Vec<DeviceNode>,
    pub mounts: Vec<DeviceMount>,
    pub hooks: Vec<Hook>,
    pub additional_gids: Vec<u32>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DeviceNode {
    pub path: PathBuf,
    /// The path on the machine, if it differs.
    pub host_path: Option<PathBuf>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DeviceMount {
    pub(crate) host_path: PathBuf,
    pub(crate) container_path: PathBuf,
    #[serde(default)]
    pub(crate) options: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Hook {
    hook_name: String,
    pub(crate) path: PathBuf,
    #[serde(default)]
    pub(crate) args: Vec<String>,
    #[serde(default)]
    pub(crate) env: Vec<String>,
    /// In seconds.
    pub(crate) timeout: Option<u32>,
}

/// Reads the files that describe GPUs, the one with the highest priority first.
pub fn gpu_specs(folders: &[PathBuf]) -> Result<Vec<Spec>> {
    let mut specs = Vec::new();
    for folder in folders {
        let mut files: Vec<PathBuf> =
            fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path()).collect();
        files.retain(|file| file.extension().is_some_and(|ending| ending == "json" || ending == "yaml"));
        files.sort();
        for file in files {
            specs.extend(read(&file).with_context(|| format!("the CDI file {}", file.display()))?);
        }
    }
    specs.reverse();
    Ok(specs)
}

fn read(file: &Path) -> Result<Option<Spec>> {
    let text = fs::read_to_string(file)?;
    let is_for_gpus = |text: &str| GPU_KINDS.iter().any(|(kind, _)| text.contains(kind));
    // A damaged file for other devices must not stop pods with GPUs.
    if !is_for_gpus(&text) {
        return Ok(None);
    }
    let options = serde_saphyr::options! { coerce_quoted_scalars: true };
    let spec: Spec = serde_saphyr::from_str_with_options(&text, options)?;
    let is_wanted = GPU_KINDS.iter().any(|(kind, _)| spec.kind == *kind);
    Ok(is_wanted.then(|| Spec { file: file.to_owned(), ..spec }))
}

impl Spec {
    pub fn has(&self, device: &str) -> bool {
        self.devices.iter().any(|known| known.name == device)
    }

    /// Returns the edits for these devices. Fails if the machine lacks a file that they name, as after a driver's update.
    pub fn edits(&self, devices: &[&str]) -> Result<Edits> {
        let mut all = self.container_edits.clone();
        for device in self.devices.iter().filter(|device| devices.contains(&device.name.as_str())) {
            all.add(device.container_edits.clone());
        }
        let file = self.file.display();
        if let Some(hook) = all.hooks.iter().find(|hook| !HOOKS.contains(&hook.hook_name.as_str())) {
            bail!("{file} has a {} hook, but only {} are run; remove it", hook.hook_name, HOOKS.join(", "));
        }
        // The driver creates this device only when root first uses it after a boot.
        if all.paths().any(|path| path == Path::new(UNIFIED_MEMORY) && !path.exists()) {
            bail!("{UNIFIED_MEMORY} does not exist yet; run `nvidia-modprobe -u -c 0` after each boot");
        }
        if let Some(missing) = all.paths().find(|path| !path.exists()) {
            let command =
                GPU_KINDS.iter().find(|(kind, _)| *kind == self.kind).map_or("", |(_, command)| command);
            bail!(
                "{file} names {}, which does not exist; write the file again with {command}",
                missing.display()
            );
        }
        Ok(all)
    }
}

impl Edits {
    fn add(&mut self, more: Edits) {
        let Edits { env, device_nodes, mounts, hooks, additional_gids } = more;
        add_new(&mut self.env, env);
        add_new(&mut self.device_nodes, device_nodes);
        add_new(&mut self.mounts, mounts);
        add_new(&mut self.hooks, hooks);
        add_new(&mut self.additional_gids, additional_gids);
    }

    fn paths(&self) -> impl Iterator<Item = &Path> {
        let devices = self.device_nodes.iter().map(DeviceNode::source);
        let mounts = self.mounts.iter().map(|mount| mount.host_path.as_path());
        devices.chain(mounts).chain(self.hooks.iter().map(|hook| hook.path.as_path()))
    }
}

fn add_new<T: PartialEq>(all: &mut Vec<T>, more: Vec<T>) {
    for item in more {
        if !all.contains(&item) {
            all.push(item);
        }
    }
}

impl DeviceNode {
    /// The device's path on the machine.
    pub fn source(&self) -> &Path {
        self.host_path.as_deref().unwrap_or(&self.path)
    }
}
