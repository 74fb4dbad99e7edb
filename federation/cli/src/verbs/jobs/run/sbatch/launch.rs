//! Builds the command that runs a batch script in a pod, and selects the members that can run it (decision 0151).
//!
//! The command is `embedded/sbatch.sh` behind its settings, which are shell variables. The stand-ins for Slurm's programs
//! travel among them, so they work in any image and with any agent.

use std::path::{Component, Path};

use muster_model::label;
use muster_pod::EarlySignal;
use serde_json::{Value, json};

use super::options::{Given, Options};
use super::script::{BYTES_MAX, Script};
use super::{calls, chain};
use crate::exit::Failure;
use crate::verbs::jobs::run::manifest::OWN_CODE;

const LAUNCHER: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/embedded/sbatch.sh"));
const SHARED: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/embedded/sbatch/shared.sh"));
const FOLDER: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/embedded/sbatch/folder.sh"));
const SRUN: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/embedded/sbatch/srun.sh"));
const SRUN_OPTIONS: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/embedded/sbatch/srun_options.sh"));
const SCONTROL: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/embedded/sbatch/scontrol.sh"));
/// The launcher cannot catch these signals, or would take them for a stop. It gets SIGURG in their place.
const UNRELAYED_SIGNALS: [&str; 8] = ["TERM", "15", "KILL", "9", "STOP", "19", "CHLD", "17"];

/// The resources that a script gets.
pub(super) struct Allocation {
    pub(super) nodes: u64,
    /// The time limit, or 0.
    pub(super) seconds: u64,
    /// The variables that describe it where Slurm does not.
    pub(super) variables: Vec<(String, String)>,
}

/// The way in which a script is started.
#[derive(Default)]
pub(super) struct Launch {
    settings: Vec<(&'static str, String)>,
    /// The labels that a member must have.
    labels: Vec<&'static str>,
    flags: Vec<String>,
    remarks: Vec<String>,
}

impl Launch {
    pub(super) fn of(options: &Options, script: &Script, allocation: Allocation) -> Result<Launch, Failure> {
        let Allocation { nodes, seconds, variables } = allocation;
        let exports = variables.into_iter().map(|(name, value)| format!("export {name}={}", quoted(&value)));
        let appends = options.last("open-mode").is_some_and(|given| given.value.starts_with(['a', 'A']));
        let is_exclusive = options.last("exclusive").is_some_and(|given| given.value.is_empty());
        let settings = vec![
            ("is_exclusive", is_exclusive.to_string()),
            ("nodes", nodes.to_string()),
            ("limit", seconds.to_string()),
            ("allocation", Vec::from_iter(exports).join("\n")),
            ("appends", appends.to_string()),
            ("carries_from", chain::CARRIES_FROM.to_string()),
        ];
        let mut launch = Launch { settings, ..Launch::default() };
        let folder = Path::new(options.last("chdir").map_or(".", |given| &given.value));
        let text = with_included_files(&script.text, folder);
        launch.select_slurm(&text, nodes);
        launch.select_modules(&text, options);
        launch.set_signal(options.last("signal"))?;
        for stream in ["output", "error"] {
            let file = options.last(stream).map(|given| launch.file_within(folder, given)).transpose()?;
            launch.settings.push((stream, file.unwrap_or_default()));
        }
        Ok(launch)
    }

    /// Returns further flags of `muster run`.
    pub(super) fn flags(&self) -> Vec<String> {
        self.flags.clone()
    }

    pub(super) fn remarks(&self) -> Vec<String> {
        self.remarks.clone()
    }

    pub(super) fn command(&self, script: &Script, arguments: &[String]) -> Vec<String> {
        let programs = [
            ("shared", compact(SHARED)),
            ("srun", compact(&[SRUN_OPTIONS, SRUN].concat())),
            ("scontrol", compact(SCONTROL)),
        ];
        // The launcher's variables would overwrite a user's of the same name, so the script gets those back.
        let mut lines = vec![OWN_CODE.to_owned(), "muster_environment=$(unset PATH; export -p)".to_owned()];
        lines.extend(
            self.settings.iter().chain(&programs).map(|(name, value)| format!("{name}={}", quoted(value))),
        );
        lines.extend([compact(FOLDER), compact(LAUNCHER)]);
        let code = lines.join("\n");
        let first_line = script.text.lines().next().unwrap_or_default().trim_start_matches("#!").trim();
        let (interpreter, option) = first_line.split_once([' ', '\t']).unwrap_or((first_line, ""));
        let words = ["/bin/sh", "-c", &code, "sbatch", &script.text, interpreter, option.trim()];
        words.map(str::to_owned).into_iter().chain(arguments.iter().cloned()).collect()
    }

    pub(super) fn complete(&self, manifest: &mut Value) {
        for label in &self.labels {
            manifest["spec"]["template"]["spec"]["nodeSelector"][*label] = json!("true");
        }
    }

    fn select_slurm(&mut self, text: &str, nodes: u64) {
        let reason = match calls::real_slurm_call(text) {
            _ if nodes > 1 => "has several nodes".to_owned(),
            Some(call) => format!("calls {call}"),
            None => return,
        };
        self.labels.push(label::SLURM);
        self.remarks.push(format!("the script {reason}, so it runs only on Slurm members"));
    }

    fn select_modules(&mut self, text: &str, options: &Options) {
        let has_software =
            options.own.iter().any(|flag| flag.starts_with("--image=") || flag.starts_with("--setup="));
        let need = if !calls::calls_module(text) {
            "unused"
        } else if calls::guards_module(text) {
            "optional"
        } else if has_software {
            "replaced"
        } else {
            self.labels.push(label::MODULES);
            "required"
        };
        self.settings.push(("modules", need.to_owned()));
    }

    /// Reads `[{R|B}:]SIGNAL[@SECONDS]`. The launcher hears of the limit by the signal `alarm`, and tells the script or its steps.
    fn set_signal(&mut self, given: Option<&Given>) -> Result<(), Failure> {
        let Some(given) = given else {
            self.settings.push(("alarm", String::new()));
            return Ok(());
        };
        given.value.parse::<EarlySignal>().map_err(|reason| given.refusal(reason))?;
        let text = given.value.to_uppercase();
        let (letters, rest) = text.rsplit_once(':').unwrap_or(("", &text));
        let (name, lead) = rest.split_once('@').unwrap_or((rest, "60"));
        let name = name.trim_start_matches("SIG");
        let alarm = if UNRELAYED_SIGNALS.contains(&name) { "URG" } else { name };
        let receiver = if letters.contains('B') { "script" } else { "steps" };
        self.flags.push(format!("--signal={alarm}@{lead}"));
        // A shell would read a leading zero as octal.
        let lead = lead.trim_start_matches('0');
        let settings = [("alarm", alarm), ("signal", name), ("lead", lead), ("receiver", receiver)];
        self.settings.extend(settings.map(|(name, value)| (name, value.to_owned())));
        Ok(())
    }

    /// Returns the path of a log within the working folder, because only files there become outputs.
    fn file_within(&mut self, folder: &Path, given: &Given) -> Result<String, Failure> {
        if given.value.starts_with("/dev/") || given.value == "none" || given.value.is_empty() {
            return Ok("/dev/null".to_owned());
        }
        let path = Path::new(&given.value);
        let name = path.file_name().filter(|_| !given.value.ends_with('/'));
        let name = name.ok_or_else(|| given.refusal("name a file, such as logs/%j.out"))?.to_string_lossy();
        let folder = folder.canonicalize().unwrap_or_default();
        let path = path.strip_prefix(folder).unwrap_or(path);
        if path.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir)) {
            return Ok(path.to_string_lossy().into_owned());
        }
        self.remarks
            .push(format!("{given} is outside of the job's folder, so the outputs have it as {name}"));
        Ok(name.into_owned())
    }
}

/// Appends the scripts of the job's folder that this one names. People often keep their `module` lines in such a file.
fn with_included_files(text: &str, folder: &Path) -> String {
    let names = calls::included_files(text).into_iter().filter(|name| Path::new(name).is_relative());
    let paths = names.map(|name| folder.join(name));
    let small =
        paths.filter(|path| path.metadata().is_ok_and(|it| it.is_file() && it.len() <= BYTES_MAX as u64));
    let mut texts = vec![text.to_owned()];
    texts.extend(small.filter_map(|path| std::fs::read_to_string(path).ok()));
    texts.join("\n")
}

/// Drops comments and indentation, because the hub stores this code with every job.
fn compact(code: &str) -> String {
    let lines = code.lines().map(str::trim_start).filter(|line| !line.is_empty() && !line.starts_with('#'));
    Vec::from_iter(lines).join("\n")
}

fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
