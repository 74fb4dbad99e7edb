//! The `slurm` section of a member's entry.

use std::collections::BTreeMap;
use std::time::Duration;

use muster_backend_slurm::{Charge, SlurmSettings};
use muster_model::{Backend, Capability};
use serde::{Deserialize, Serialize};

use super::MemberEntry;
use crate::verbs::parse_duration;

/// docs/operate/slurm.md describes its fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct SlurmEntry {
    /// The options of `sbatch` for each namespace. A namespace without options has the user's default account, and
    /// every partition that is open to it.
    namespaces: BTreeMap<String, Option<Charge>>,
    /// Muster's GPU model for each GPU type of Slurm, or for each partition. By default it is the type in capitals.
    gpu_models: BTreeMap<String, String>,
    /// Shell lines that run before the pods of each allocation.
    setup: Vec<String>,
    /// `true` runs all commands directly, whichever image a job names.
    ignore_images: bool,
    /// The time after which a waiting job leaves, if another member can take it. The default is `10m`.
    max_wait: Option<String>,
    /// A time limit for allocations, below that of the site.
    max_time: Option<String>,
    /// The time between two calls of `squeue`. The default is `15s`.
    interval: Option<String>,
}

impl MemberEntry {
    /// Creates the entry of a Slurm site on premises.
    pub fn of_slurm_site(name: &str) -> MemberEntry {
        MemberEntry { backend: Backend::Slurm.word().to_owned(), ..MemberEntry::of_machine(name, name) }
    }

    /// Whether the agent runs its pods through Slurm.
    pub fn is_slurm_site(&self) -> bool {
        self.has(Capability::OwnQueue)
    }

    /// Lets a Slurm member serve these namespaces too.
    pub fn add_namespaces(&mut self, names: &[String]) {
        for name in names {
            self.slurm.get_or_insert_default().namespaces.entry(name.clone()).or_default();
        }
    }

    pub(super) fn slurm_settings(&self) -> Result<SlurmSettings, String> {
        if !self.is_slurm_site() {
            return match self.slurm {
                Some(_) => Err("slurm: needs `backend: slurm`".to_owned()),
                None => Ok(SlurmSettings::default()),
            };
        }
        let of_machines = [
            ("nodes", !self.nodes.is_empty()),
            ("uidRange", self.uid_range.is_some()),
            ("pinCpus", self.pin_cpus),
            ("limits", self.limits),
        ];
        if let Some((field, _)) = of_machines.into_iter().find(|(_, is_set)| *is_set) {
            return Err(format!("{field}: Slurm decides this for a slurm member; leave it out"));
        }
        self.slurm.clone().unwrap_or_default().settings()
    }
}

impl SlurmEntry {
    fn settings(self) -> Result<SlurmSettings, String> {
        let usual = SlurmSettings::default();
        let namespaces = self.namespaces.into_iter().map(|(name, charge)| (name, charge.unwrap_or_default()));
        let namespaces: BTreeMap<String, Charge> = namespaces.collect();
        let mut options = namespaces.values().flat_map(|charge| &charge.options);
        if let Some(option) = options.find(|option| !is_harmless(option)) {
            return Err(format!(
                "slurm.namespaces: the option {option:?} cannot be used; write one such as --constraint=nvlink"
            ));
        }
        if self.gpu_models.values().any(String::is_empty) {
            return Err(
                "slurm.gpuModels: a model is empty; write one such as NVIDIA-A100-SXM4-80GB".to_owned()
            );
        }
        Ok(SlurmSettings {
            namespaces: if namespaces.is_empty() { usual.namespaces } else { namespaces },
            gpu_models: self.gpu_models,
            setup: self.setup,
            runs_images: !self.ignore_images,
            max_wait: duration("maxWait", self.max_wait.as_deref(), 1)?.unwrap_or(usual.max_wait),
            max_time: duration("maxTime", self.max_time.as_deref(), 60)?,
            interval: duration("interval", self.interval.as_deref(), 1)?.unwrap_or(usual.interval),
        })
    }
}

/// Whether an option of `sbatch` is one word, and leaves one job on this cluster that the agent can follow.
fn is_harmless(option: &str) -> bool {
    let name = option.split('=').next().unwrap_or_default();
    name.len() > 2
        && name.starts_with("--")
        && !["--array", "--clusters", "--test-only", "--wait", "--wrap"].iter().any(|it| it.starts_with(name))
}

fn duration(field: &str, text: Option<&str>, least_seconds: u64) -> Result<Option<Duration>, String> {
    const YEAR_SECONDS: u64 = 365 * 86_400;
    let Some(text) = text else { return Ok(None) };
    match parse_duration(text) {
        Ok(duration) if (least_seconds..=YEAR_SECONDS).contains(&duration.as_secs()) => Ok(Some(duration)),
        _ => Err(format!(
            "slurm.{field}: {text:?} must be a duration from {least_seconds}s to a year, such as 10m"
        )),
    }
}
