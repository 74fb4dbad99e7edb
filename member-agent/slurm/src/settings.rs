//! The `slurm` section of a member's entry.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlurmSettings {
    /// The namespaces that the member serves. All their jobs run as the agent's user.
    pub namespaces: BTreeMap<String, Charge>,
    /// GPU models by Slurm's GPU type, or by partition.
    pub gpu_models: BTreeMap<String, String>,
    /// Shell lines that run before the pods of each allocation, such as `module load`.
    pub setup: Vec<String>,
    /// Whether images run through the site's container runtime, if it has one.
    pub runs_images: bool,
    pub max_wait: Duration,
    /// A limit for allocations, below those of the site.
    pub max_time: Option<Duration>,
    /// The time between two calls of `squeue`.
    pub interval: Duration,
}

/// Where the jobs of a namespace are charged and queued. Each part defaults to the site's choice.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Charge {
    /// The account that Slurm charges.
    pub account: Option<String>,
    /// The quality of service.
    pub qos: Option<String>,
    /// The partition.
    pub partition: Option<String>,
    /// Further options of `sbatch`, such as `--constraint=nvlink`. Muster's own come later, and override them.
    pub options: Vec<String>,
}

impl Default for SlurmSettings {
    fn default() -> SlurmSettings {
        SlurmSettings {
            namespaces: BTreeMap::from([("default".to_owned(), Charge::default())]),
            gpu_models: BTreeMap::new(),
            setup: Vec::new(),
            runs_images: true,
            max_wait: Duration::from_secs(600),
            max_time: None,
            interval: Duration::from_secs(15),
        }
    }
}

impl SlurmSettings {
    /// Returns a script that runs the setup lines and then this shell code.
    pub(crate) fn script(&self, code: &str) -> String {
        if self.setup.is_empty() {
            return format!("#!/bin/bash\n{code}\n");
        }
        // A profile defines `module`, and may drop folders from PATH, such as that of Slurm's commands.
        let profile = "path_before=$PATH\n. /etc/profile\nexport PATH=\"$PATH:$path_before\"";
        let setup = self.setup.join("\n");
        format!("#!/bin/bash\n{profile}\nset -e\n{setup}\n{code}\n")
    }
}

/// Quotes one word for a shell.
pub(crate) fn quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}
