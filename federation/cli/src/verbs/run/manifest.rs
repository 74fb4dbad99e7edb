//! Builds the Job that the flags of `muster run` describe.

use clap::{ArgGroup, Args, value_parser};
use serde_json::{Value, json};

use super::sweep::{self, Axis, PODS_MAX};
use crate::exit::Failure;

const DEFAULT_IMAGE: &str = "busybox";

/// Flags that describe the job.
#[derive(Args)]
#[command(group = ArgGroup::new("many").args(["array", "sweep"]))]
pub struct JobArgs {
    /// Name of the Job [default: run-RANDOM]
    #[arg(long)]
    name: Option<String>,
    /// GPUs per pod; with 0, each pod requests one CPU
    #[arg(long, value_name = "N", default_value_t = 1)]
    gpus: u32,
    /// Container image [default: busybox]
    #[arg(long)]
    pub image: Option<String>,
    /// Environment variable; may be repeated
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = variable)]
    env: Vec<(String, String)>,
    /// Dataset that the job reads; may be repeated
    #[arg(long, value_name = "NAME")]
    data: Vec<String>,
    /// LocalQueue to wait in [default: the one named default, if any]
    #[arg(long, value_name = "NAME")]
    queue: Option<String>,
    /// WorkloadPriorityClass of the job
    #[arg(long, value_name = "NAME")]
    priority: Option<String>,
    /// Run N independent pods, with JOB_COMPLETION_INDEX from 0 to N-1
    #[arg(long, value_name = "N", value_parser = array_size)]
    array: Option<u32>,
    /// Run one pod per combination of values, such as lr=0.1,0.01 or seed=1..5; may be repeated
    #[arg(long, value_name = "NAME=VALUES", value_parser = Axis::parse)]
    sweep: Vec<Axis>,
    /// Run at most N pods at once [default: as many as fit]
    #[arg(long, value_name = "N", requires = "many", value_parser = value_parser!(u32).range(1..))]
    parallelism: Option<u32>,
    /// Retry each failed pod up to N times
    #[arg(long, value_name = "N", default_value_t = 0)]
    retries: u16,
    /// The program and its arguments, passed on unchanged
    #[arg(value_name = "COMMAND", required = true, trailing_var_arg = true)]
    command: Vec<String>,
}

impl JobArgs {
    pub fn manifest(&self) -> Result<Value, Failure> {
        let pods = if self.sweep.is_empty() { self.array } else { Some(sweep::combinations(&self.sweep)?) };
        self.check_names()?;
        let name =
            self.name.clone().unwrap_or_else(|| format!("run-{:08x}", muster_controller::random_id() as u32));
        let mut spec = match pods {
            None => json!({"backoffLimit": self.retries}),
            Some(pods) => json!({
                "completionMode": "Indexed",
                "completions": pods,
                "parallelism": self.parallelism.unwrap_or(pods).min(pods),
                "backoffLimitPerIndex": self.retries,
            }),
        };
        spec["template"] = json!({"spec": {"restartPolicy": "Never", "containers": [self.container()?]}});
        let mut metadata = json!({"name": name});
        for (label, value) in
            [("kueue.x-k8s.io/queue-name", &self.queue), ("kueue.x-k8s.io/priority-class", &self.priority)]
        {
            if let Some(value) = value {
                metadata["labels"][label] = json!(value);
            }
        }
        if pods.is_some() {
            metadata["annotations"]["muster.sh/gang"] = json!("false");
        }
        if !self.data.is_empty() {
            metadata["annotations"]["muster.sh/placement-spec"] =
                json!({"datasets": self.data}).to_string().into();
        }
        Ok(json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}))
    }

    fn container(&self) -> Result<Value, Failure> {
        let launcher = sweep::launcher(&self.sweep)?;
        let command: Vec<_> = launcher.iter().chain(&self.command).map(|word| literal(word)).collect();
        let resources = match self.gpus {
            // Without any request, all pods of an array would start at once.
            0 => json!({"requests": {"cpu": "1"}}),
            gpus => json!({"limits": {"nvidia.com/gpu": gpus}}),
        };
        let image = self.image.as_deref().unwrap_or(DEFAULT_IMAGE);
        let mut container =
            json!({"name": "main", "image": image, "command": command, "resources": resources});
        if !self.env.is_empty() {
            container["env"] =
                self.env.iter().map(|(name, value)| json!({"name": name, "value": literal(value)})).collect();
        }
        Ok(container)
    }

    fn check_names(&self) -> Result<(), Failure> {
        let mut seen = std::collections::BTreeSet::new();
        for name in self.env.iter().map(|(name, _)| name).chain(self.sweep.iter().map(|axis| &axis.name)) {
            if name == sweep::INDEX {
                return Err(Failure::usage(format!("{name} holds the pod's index; choose another name")));
            }
            if !seen.insert(name) {
                return Err(Failure::usage(format!("{name} is set twice by --env or --sweep; remove one")));
            }
        }
        Ok(())
    }
}

fn variable(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) =
        text.split_once('=').filter(|(name, _)| !name.is_empty()).ok_or("write NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn array_size(text: &str) -> Result<u32, String> {
    text.parse().ok().filter(|pods| (1..=PODS_MAX).contains(pods)).ok_or_else(|| {
        format!(
            "must be a number of pods from 1 to {PODS_MAX}; for more work, let each pod take several items"
        )
    })
}

/// Escapes `$(NAME)` and `$$`, which Kubernetes would expand.
fn literal(text: &str) -> String {
    if text.contains("$(") || text.contains("$$") { text.replace('$', "$$") } else { text.to_owned() }
}
