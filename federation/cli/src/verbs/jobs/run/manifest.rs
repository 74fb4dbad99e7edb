//! Builds the Job that the flags of `muster run` describe.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args, value_parser};
use muster_kubeapi::manifests::surroundings;
use muster_kubeapi::manifests::sweep::{self, Axis, PODS_MAX};
use muster_kubeapi::pod_security::restrict;
use muster_model::{GangSizes, ImageUse, annotation};
use serde_json::{Value, json};

use super::after::AfterArgs;
use super::gang;
use super::gpus::Gpus;
use super::headings::{FILES, PLACE, PODS, RESOURCES, VARIABLES};
use super::options::{HubFacts, OptionArgs};
use super::shell::{CONTAINER, KEEPER, Session};
use crate::exit::Failure;
use crate::verbs::follow::logs::parse_duration;
use crate::verbs::follow::terminal::is_terminal;
use crate::verbs::print::screen::warn;

const DEFAULT_IMAGE: &str = "busybox";
/// Begins an argument with Muster's own shell code, whose words name no files of the user.
pub(super) const OWN_CODE: &str = "# muster";

/// Flags that describe the job.
#[derive(Args)]
#[command(group = ArgGroup::new("many").args(["array", "sweep"]))]
pub struct JobArgs {
    /// Name of the Job [default: run-RANDOM]
    #[arg(long)]
    pub(super) name: Option<String>,
    #[command(flatten)]
    pub pod: PodArgs,
    /// Add this folder to the working folder as .muster/NAME, whatever ignore files say; may be repeated
    #[arg(long, value_name = "DIR", requires = "workdir", help_heading = FILES)]
    pub attach: Vec<PathBuf>,
    #[command(flatten)]
    pub(super) after: AfterArgs,
    /// Run a gang of N pods, with the variables of torchrun; 4..8 takes as many as fit at each start
    #[arg(long, value_name = "N", conflicts_with = "many", value_parser = gang::parse_sizes, help_heading = PODS)]
    pub(super) nodes: Option<GangSizes>,
    /// With --nodes: run COMMAND in the first pod only, where mpirun and deepspeed find the others
    #[arg(long, requires = "nodes", conflicts_with = "args", help_heading = PODS)]
    pub(super) launcher: bool,
    /// Run N independent pods, with JOB_COMPLETION_INDEX from 0 to N-1
    #[arg(long, value_name = "N", value_parser = array_size, help_heading = PODS)]
    pub(super) array: Option<u32>,
    /// Run one pod per combination of values, such as lr=0.1,0.01 or seed=1..5, with each in $NAME and {NAME}; may be repeated
    #[arg(long, value_name = "NAME=VALUES", value_parser = Axis::parse, help_heading = PODS)]
    pub(super) sweep: Vec<Axis>,
    /// Run at most N pods at once [default: as many as fit]
    #[arg(long, value_name = "N", requires = "many", value_parser = value_parser!(u32).range(1..), help_heading = PODS)]
    pub(super) parallelism: Option<u32>,
    /// Retry each failed pod, or a whole gang, up to N times
    #[arg(long, value_name = "N", default_value_t = 0, help_heading = PODS)]
    pub(super) retries: u16,
    /// Retry only after this exit code, and fail at once after any other; may be repeated
    #[arg(long, value_name = "CODE", requires = "retries", value_parser = value_parser!(u8).range(1..), help_heading = PODS)]
    retry_on: Vec<u8>,
    /// Restart the job if no pod writes to its log, outputs or checkpoint folder for this long, such as 10m; or off
    #[arg(long, value_name = "DURATION", value_parser = hang_timeout, conflicts_with = "stdin", help_heading = PODS)]
    hang_timeout: Option<String>,
    /// Connect standard input; the job ends with this command. Without COMMAND, run a shell
    #[arg(short = 'i', long, conflicts_with_all = ["many", "nodes", "retries"])]
    pub stdin: bool,
    /// Allocate a terminal
    #[arg(short, long, requires = "stdin")]
    tty: bool,
    /// Give COMMAND to the image's entrypoint as its arguments
    #[arg(long, requires = "image", conflicts_with = "stdin")]
    pub(super) args: bool,
    /// The program and its arguments, passed on unchanged except for a sweep's {NAME} [default: those of the image]
    #[arg(value_name = "COMMAND", required_unless_present_any = ["stdin", "image"], trailing_var_arg = true)]
    pub(super) command: Vec<String>,
}

/// Flags that describe each pod and its place. `muster notebook` has them too.
#[derive(Args)]
pub struct PodArgs {
    /// GPUs per pod, such as 8, H100 or A100:8; with 0, each pod requests one CPU
    #[arg(long, value_name = "[TYPE:]N", default_value = "1", value_parser = Gpus::parse, help_heading = RESOURCES)]
    pub gpus: Gpus,
    /// CPUs that each pod requests, such as 8 or 0.5
    #[arg(long, value_name = "N", value_parser = cpus, help_heading = RESOURCES)]
    cpus: Option<String>,
    /// Memory that each pod requests, such as 64Gi
    #[arg(long, value_name = "SIZE", value_parser = memory, help_heading = RESOURCES)]
    memory: Option<String>,
    /// Container image [default: none where a member allows that, and busybox elsewhere]
    #[arg(long, help_heading = FILES)]
    pub image: Option<String>,
    /// Run only on members that honour the image
    #[arg(long, requires = "image", help_heading = FILES)]
    require_image: bool,
    /// Secret with the login for the image's registry
    #[arg(long, value_name = "NAME", requires = "image", help_heading = FILES)]
    pull_secret: Option<String>,
    /// Send this folder, without .git and what git ignores or .musterignore excludes, and run in a copy of it
    #[arg(long, value_name = "DIR", help_heading = FILES)]
    pub(super) workdir: Option<String>,
    /// Shell script that runs before the command, such as 'uv sync'
    #[arg(long, value_name = "SCRIPT", help_heading = FILES)]
    setup: Option<String>,
    /// Protect these files of the working folder like outputs, such as out/ or '*.csv'; may be repeated. none keeps no changed files
    #[arg(long, value_name = "PATTERN", value_parser = super::keep::pattern, help_heading = FILES)]
    pub keep: Vec<String>,
    /// Do without $MUSTER_CACHE, in which uv, pip, conda and Hugging Face otherwise keep their downloads
    #[arg(long, help_heading = FILES)]
    pub no_cache: bool,
    /// Model that the job reads, at $MUSTER_MODEL_NAME or at PATH; may be repeated
    #[arg(long, value_name = "NAME@ALIAS[:PATH]", help_heading = FILES)]
    model: Vec<String>,
    /// Volume of `muster volume list` that the job uses, at $MUSTER_VOLUME_NAME or at PATH; may be repeated
    #[arg(long, value_name = "NAME[:PATH]", help_heading = FILES)]
    volume: Vec<String>,
    /// Environment variable; may be repeated
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = variable, help_heading = VARIABLES)]
    pub(super) env: Vec<(String, String)>,
    #[command(flatten)]
    pub secrets: super::secrets::SecretArgs,
    #[command(flatten)]
    pub options: OptionArgs,
    /// LocalQueue to wait in [default: the one named default, if any]
    #[arg(long, value_name = "NAME", help_heading = PLACE)]
    queue: Option<String>,
    /// WorkloadPriorityClass of the job
    #[arg(long, value_name = "NAME", help_heading = PLACE)]
    priority: Option<String>,
    /// Give the pod `muster` and a credential with which it submits and follows jobs of its namespace
    #[arg(long, help_heading = VARIABLES)]
    hub_access: bool,
}

impl PodArgs {
    fn describe_image(&self, template: &mut Value, uses_entrypoint: bool) {
        let wish = if self.image.is_some() {
            (self.require_image || uses_entrypoint).then_some(ImageUse::REQUIRED)
        } else {
            Some(ImageUse::UNNAMED)
        };
        if let Some(wish) = wish {
            template["metadata"]["annotations"][annotation::IMAGE] = json!(wish);
        }
        if let Some(name) = &self.pull_secret {
            template["spec"]["imagePullSecrets"] = json!([{"name": name}]);
        }
    }
}

impl JobArgs {
    /// Describes a job with one pod.
    pub fn single(name: String, pod: PodArgs, command: Vec<String>) -> JobArgs {
        JobArgs {
            name: Some(name),
            pod,
            attach: Vec::new(),
            after: AfterArgs::default(),
            nodes: None,
            launcher: false,
            array: None,
            sweep: Vec::new(),
            parallelism: None,
            retries: 0,
            retry_on: Vec::new(),
            hang_timeout: None,
            stdin: false,
            tty: false,
            args: false,
            command,
        }
    }

    /// Refuses flags that no hub would accept.
    pub fn check(&self) -> Result<(), Failure> {
        self.sweep_prefix()?;
        sweep::check_setup(&self.sweep, self.pod.setup.as_deref().unwrap_or_default())
            .map_err(Failure::usage)?;
        self.check_launcher()?;
        let mut seen = BTreeSet::new();
        for name in
            self.pod.env.iter().map(|(name, _)| name.clone()).chain(self.sweep.iter().map(Axis::variable))
        {
            if name == sweep::INDEX {
                return Err(Failure::usage(format!("{name} holds the pod's index; choose another name")));
            }
            if !seen.insert(name.clone()) {
                return Err(Failure::usage(format!("{name} is set twice by --env or --sweep; remove one")));
            }
        }
        if self.pod.options.checkpoints.checkpoint_dir.is_some() && self.runs_checkpoint_command() {
            return Err(Failure::usage(
                "--checkpoint-dir restores the folder itself; remove `muster checkpoint` from the command",
            ));
        }
        if self.uses_entrypoint() && (self.pod.setup.is_some() || !self.sweep.is_empty()) {
            return Err(Failure::usage(
                "--setup and --sweep run before a command, and the image's own is unknown; name it after --",
            ));
        }
        if self.pod.workdir.as_deref() == Some("") {
            return Err(Failure::usage("--workdir: the path is empty; write . for this folder"));
        }
        Ok(())
    }

    /// Builds the Job. It names the working folder by its path, as a manifest for `muster apply` does.
    pub fn manifest(&self, facts: &HubFacts) -> Result<Value, Failure> {
        self.check()?;
        let mut spec = self.counts()?;
        spec["template"] = json!({"spec": {"restartPolicy": "Never", "containers": [self.container()?]}});
        self.pod.describe_image(&mut spec["template"], self.uses_entrypoint());
        self.pod.options.place.select_architecture(&mut spec["template"]["spec"]);
        surroundings::complete(&mut spec["template"]);
        if self.launcher {
            spec["template"]["metadata"]["annotations"][annotation::LAUNCHER] = json!("true");
        }
        if let Some(time) = self.pod.options.time {
            spec["template"]["spec"]["activeDeadlineSeconds"] = json!(time.as_secs());
        }
        self.pod.options.checkpoints.describe_stop(&mut spec);
        self.limit_retries(&mut spec);
        if facts.is_restricted {
            restrict(&mut spec["template"]["spec"]);
        }
        Ok(json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": self.metadata(facts)?, "spec": spec}))
    }

    /// Returns the interactive command, if the job has one.
    pub fn session(&self) -> Option<Session> {
        if !self.stdin {
            return None;
        }
        let tty = self.tty && is_terminal();
        if self.tty && !tty {
            warn("standard input is not a terminal: -t is ignored");
        }
        Some(Session { command: self.command.clone(), setup: self.pod.setup.clone(), tty })
    }

    /// Returns the words of the command and the setup script that could be relative paths.
    pub fn possible_paths(&self) -> Vec<&str> {
        let arguments = self.command.iter().chain(&self.pod.setup).map(String::as_str);
        let arguments = arguments.filter(|argument| !argument.starts_with(OWN_CODE));
        // A name may be a whole argument, a word of a script, or the value of a flag.
        let is_separator = |c: char| c.is_whitespace() || "=;&|<\"'".contains(c);
        let words = arguments.flat_map(|whole| std::iter::once(whole).chain(whole.split(is_separator)));
        words.filter(|word| Path::new(word).is_relative()).collect()
    }

    /// Returns a warning if the command names a file in the folder `here` that the job will not find.
    pub fn local_file_warning(&self, here: &Path) -> Option<String> {
        let mut files = self.possible_paths().into_iter().filter(|word| here.join(word).is_file());
        let Some(workdir) = &self.pod.workdir else {
            let file = files.next()?;
            return Some(format!(
                "{file} is a local file, which the job will not have; add --workdir . to send this folder"
            ));
        };
        let file = files.find(|word| !here.join(workdir).join(word).exists())?;
        Some(format!(
            "{file} is a local file, but the job starts in a copy of {workdir}; write the path from there"
        ))
    }

    /// Returns a warning if the flags suggest that an interruption would lose more than the user expects.
    pub fn checkpoint_warning(&self) -> Option<String> {
        let options = &self.pod.options;
        if options.checkpoints.checkpoint_dir.is_some() || self.runs_checkpoint_command() {
            return None;
        }
        if options.checkpoint_every.is_some() {
            return Some("--checkpoint-every alone stores nothing unless the program does; --checkpoint-dir DIR stores its folder".to_owned());
        }
        let gpus = self.pod.gpus.count.saturating_mul(self.nodes.map_or(1, |sizes| sizes.max));
        matches!(options.place.spot.as_deref(), Some("require" | "prefer"))
            .then(|| super::checkpoints::spot_advice(options.time, gpus))
    }

    /// Returns a warning if braces look like a sweep's placeholder, but stay as they are.
    pub fn placeholder_warning(&self) -> Option<String> {
        let axis =
            self.fillable_words().iter().find_map(|word| sweep::placeholders::unfilled(&self.sweep, word))?;
        Some(format!(
            "--sweep: some braces with {} look like the program's own, so they stay; the value is in ${}",
            axis.name,
            axis.variable()
        ))
    }

    pub(super) fn sweep_prefix(&self) -> Result<Vec<String>, Failure> {
        sweep::launcher(&self.sweep, self.fillable_words()).map_err(Failure::usage)
    }

    /// The array of a batch script is a sweep too, but Slurm gives braces no meaning.
    fn fillable_words(&self) -> &[String] {
        let is_batch_script = self.command.iter().any(|word| word.starts_with(OWN_CODE));
        if is_batch_script { &[] } else { self.command.as_slice() }
    }

    /// Adds the rule of `--retry-on`. The first matching rule counts, so an interruption is judged before its exit code.
    fn limit_retries(&self, spec: &mut Value) {
        if self.retry_on.is_empty() {
            return;
        }
        let interrupted = json!({"action": "Count", "onPodConditions": [{"type": "DisruptionTarget"}]});
        let mut rules = spec["podFailurePolicy"]["rules"].as_array().cloned().unwrap_or(vec![interrupted]);
        let action = if spec["backoffLimitPerIndex"].is_null() { "FailJob" } else { "FailIndex" };
        let codes = BTreeSet::from_iter(&self.retry_on);
        let others = json!({"containerName": CONTAINER, "operator": "NotIn", "values": codes});
        rules.push(json!({"action": action, "onExitCodes": others}));
        spec["podFailurePolicy"] = json!({"rules": rules});
    }

    fn uses_entrypoint(&self) -> bool {
        self.args || (self.command.is_empty() && !self.stdin)
    }

    fn runs_checkpoint_command(&self) -> bool {
        self.command.join(" ").contains("muster checkpoint ")
    }

    /// Returns the size of an array or sweep.
    fn array_pods(&self) -> Result<Option<u32>, Failure> {
        if self.sweep.is_empty() {
            Ok(self.array)
        } else {
            sweep::combinations(&self.sweep).map(Some).map_err(Failure::usage)
        }
    }

    fn counts(&self) -> Result<Value, Failure> {
        if let Some(GangSizes { max: nodes, .. }) = self.nodes {
            return Ok(json!({
                "completionMode": "Indexed",
                "completions": nodes,
                "parallelism": nodes,
                "backoffLimit": self.retries,
            }));
        }
        let Some(pods) = self.array_pods()? else { return Ok(json!({"backoffLimit": self.retries})) };
        Ok(json!({
            "completionMode": "Indexed",
            "completions": pods,
            "parallelism": self.parallelism.unwrap_or(pods).min(pods),
            "backoffLimitPerIndex": self.retries,
        }))
    }

    fn metadata(&self, facts: &HubFacts) -> Result<Value, Failure> {
        let name =
            self.name.clone().unwrap_or_else(|| format!("run-{:08x}", crate::system::random_id() as u32));
        let mut metadata = json!({"name": name});
        for (label, value) in [
            ("kueue.x-k8s.io/queue-name", &self.pod.queue),
            ("kueue.x-k8s.io/priority-class", &self.pod.priority),
        ] {
            if let Some(value) = value {
                metadata["labels"][label] = json!(value);
            }
        }
        let rounds = match (self.array_pods()?, self.parallelism) {
            (Some(pods), Some(parallelism)) => pods.div_ceil(parallelism),
            _ => 1,
        };
        let options = self.pod.options.spec(&self.pod.gpus, rounds, facts)?;
        let axes: Vec<&str> = self.sweep.iter().map(|axis| axis.text.as_str()).collect();
        let annotations = [
            (annotation::GANG, self.array_pods()?.map(|_| "false".to_owned())),
            (annotation::GANG_RESTART, self.nodes.map(|_| "true".to_owned())),
            (annotation::MIN_NODES, self.nodes.filter(|it| it.min < it.max).map(|it| it.min.to_string())),
            (annotation::HANG_TIMEOUT, self.hang_timeout.clone()),
            (annotation::PLACEMENT_SPEC, (!options.is_empty()).then(|| json!(options).to_string())),
            (annotation::SWEEP, (!axes.is_empty()).then(|| json!(axes).to_string())),
            (annotation::MODELS, (!self.pod.model.is_empty()).then(|| self.pod.model.join(","))),
            (annotation::VOLUMES, (!self.pod.volume.is_empty()).then(|| self.pod.volume.join(","))),
            (annotation::HUB_ACCESS, self.pod.hub_access.then(|| "true".to_owned())),
            (annotation::WORKDIR, self.pod.workdir.clone()),
            (annotation::SETUP, if self.stdin { None } else { self.pod.setup.clone() }),
        ];
        let others = self.pod.options.checkpoints.annotations().into_iter().chain(self.after.annotations());
        for (annotation, value) in annotations.into_iter().chain(others) {
            if let Some(value) = value {
                metadata["annotations"][annotation] = json!(value);
            }
        }
        Ok(metadata)
    }

    fn container(&self) -> Result<Value, Failure> {
        let prefix = self.sweep_prefix()?;
        let command: Vec<_> = prefix.iter().chain(&self.command).map(|word| literal(word)).collect();
        let image = self.pod.image.as_deref().unwrap_or(DEFAULT_IMAGE);
        let mut container = json!({"name": CONTAINER, "image": image, "resources": self.resources()});
        if !command.is_empty() {
            container[if self.args { "args" } else { "command" }] = json!(command);
        }
        if self.stdin {
            container["command"] = json!(["/bin/sh", "-c", literal(KEEPER)]);
            container["stdin"] = json!(true);
            container["stdinOnce"] = json!(true);
        }
        let variables = self.variables();
        if !variables.is_empty() {
            container["env"] = json!(variables);
        }
        Ok(container)
    }

    fn resources(&self) -> Value {
        let mut resources = match self.pod.gpus.count {
            // Without any request, all pods of an array would start at once.
            0 => json!({"requests": {"cpu": "1"}}),
            gpus => json!({"limits": {"nvidia.com/gpu": gpus}}),
        };
        for (resource, amount) in [("cpu", &self.pod.cpus), ("memory", &self.pod.memory)] {
            if let Some(amount) = amount {
                resources["requests"][resource] = json!(amount);
            }
        }
        resources
    }

    fn variables(&self) -> Vec<Value> {
        let mut all = self.nodes.map(|sizes| gang::variables(sizes, self.pod.gpus.count)).unwrap_or_default();
        all.retain(|(name, _)| self.pod.env.iter().all(|(own, _)| own != name));
        all.extend(self.pod.env.iter().map(|(name, value)| (name.as_str(), literal(value))));
        all.into_iter().map(|(name, value)| json!({"name": name, "value": value})).collect()
    }
}

pub fn variable(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) =
        text.split_once('=').filter(|(name, _)| !name.is_empty()).ok_or("write NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn hang_timeout(text: &str) -> Result<String, &'static str> {
    match parse_duration(text).map(|timeout| timeout.as_secs()) {
        Ok(seconds @ 5..) => Ok(format!("{seconds}s")),
        _ if text == "off" => Ok(text.to_owned()),
        _ => Err("write a duration of at least 5s, such as 10m, or off"),
    }
}

fn array_size(text: &str) -> Result<u32, String> {
    text.parse().ok().filter(|pods| (1..=PODS_MAX).contains(pods)).ok_or_else(|| {
        format!(
            "must be a number of pods from 1 to {PODS_MAX}; for more work, let each pod take several items"
        )
    })
}

pub fn cpus(text: &str) -> Result<String, &'static str> {
    quantity(text, &["", "m"]).ok_or("write a number above 0, such as 8, 0.5 or 500m")
}

/// A bare number would mean bytes, and `m` thousandths of one.
pub fn memory(text: &str) -> Result<String, &'static str> {
    quantity(text, &["Mi", "Gi", "Ti", "M", "G", "T"])
        .ok_or("write a size with its unit, such as 512Mi or 64Gi")
}

fn quantity(text: &str, units: &[&str]) -> Option<String> {
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    let number: f64 = text.strip_suffix(unit)?.parse().ok()?;
    (number > 0.0 && units.contains(&unit)).then(|| text.to_owned())
}

/// Escapes `$(NAME)` and `$$`, which Kubernetes would expand.
pub fn literal(text: &str) -> String {
    if text.contains("$(") || text.contains("$$") { text.replace('$', "$$") } else { text.to_owned() }
}

#[cfg(test)]
#[path = "manifest_tests.rs"]
mod tests;
