//! Fills the placeholders of a step's command.
//!
//! Only a pod knows the paths of its inputs and outputs. Until then they are marks with the name of their variable, which
//! become `$(NAME)` in a Job and `"$NAME"` in a script.

use std::hash::Hasher;

use muster_model::{JobInput, mutant, variable};
use serde_json::{Map, Value, json};
use siphasher::sip128::{Hasher128, SipHasher13};

use crate::custom_paths::with_collector;
use crate::error::StepError;
use crate::limits::{COMMAND_TEXT_BYTES_MAX, RESULT_FILE};
use crate::room::Room;
use crate::step::Step;
use crate::template::{Hole, Word};
use crate::values::{Artifact, Datum, Holder, Place};

/// A character that Unicode never assigns.
const MARK: char = '\u{FDD0}';
/// Linux refuses a longer argument or variable.
const ARGUMENT_BYTES_MAX: usize = 128 << 10;
/// The room for each path in an argument.
const PATH_BYTES: usize = 200;
/// Arguments with more bytes of values than this go through the store, because a Job is in the log.
const INLINE_BYTES_MAX: usize = 8 << 10;
const SCRIPT_INPUT: &str = "script";

/// What a step runs.
#[derive(Clone, Debug)]
pub struct Command {
    pub image: String,
    command: Vec<String>,
    args: Vec<String>,
    env: Vec<(String, String)>,
    /// The files of its artifacts. The position of each is the name of its input.
    pub holders: Vec<Holder>,
    script: Option<Holder>,
    /// The bytes that placeholders have added.
    room: Room,
    /// Whether it installs packages, and so needs a Python environment of its own.
    pub(crate) runs_pip: bool,
    writes_artifacts: bool,
}

/// The paths that a step's placeholders name.
struct Paths<'a> {
    step: &'a Step,
    holders: Vec<Holder>,
}

impl Command {
    /// The name of the file in the tree of [`Command::script`].
    pub const SCRIPT_FILE: &str = "run.sh";

    /// Returns `None` for an importer.
    pub fn of(step: &Step) -> Option<Command> {
        let container = step.container()?;
        let paths = Paths::new(step);
        let room = Room::new(COMMAND_TEXT_BYTES_MAX);
        let value_of = |hole: &Hole| room.take(|| paths.text_of(hole));
        let is_present = |name: &str| step.inputs.contains_key(name);
        let fill =
            |words: &[Word]| Vec::from_iter(words.iter().flat_map(|word| word.fill(&is_present, &value_of)));
        let command = fill(&container.command);
        Some(Command {
            image: step.context().fill(&container.image),
            runs_pip: command.iter().any(|word| word.contains("pip install")),
            writes_artifacts: !step.component.outputs.artifacts.is_empty(),
            command,
            args: fill(&container.args),
            env: container.env.iter().map(|(name, text)| (name.clone(), text.fill(&value_of))).collect(),
            room,
            script: None,
            holders: paths.holders,
        })
    }

    /// Names everything that decides a step's result: image, command, parameters, settings and the digests of its inputs.
    pub fn fingerprint(&self, step: &Step) -> String {
        let digests: Vec<&str> = self.holders.iter().map(|holder| holder.digest.as_str()).collect();
        let digests = if mutant!(caches_ignore_artifacts) { Vec::new() } else { digests };
        let outputs = Paths::new(step).executor_input()["outputs"].take();
        let facts = json!([self.image, self.command, self.args, self.env, digests, step.settings, outputs]);
        let mut hasher = SipHasher13::new();
        hasher.write(facts.to_string().as_bytes());
        format!("{:032x}", hasher.finish128().as_u128())
    }

    /// Checks that Linux would start the program.
    ///
    /// # Errors
    /// An argument is too long, or has a NUL character.
    pub fn check(&self) -> Result<(), StepError> {
        let size = |word: &String| word.len() + word.matches(MARK).count() / 2 * PATH_BYTES;
        let words = || self.command.iter().chain(&self.args).chain(self.env.iter().map(|(_, value)| value));
        if words().any(|word| word.contains('\0')) {
            return Err(StepError::NulInArgument);
        }
        match words().map(size).max() {
            Some(bytes) if bytes >= ARGUMENT_BYTES_MAX => {
                Err(StepError::ArgumentTooLong { kib: bytes >> 10 })
            }
            _ => self.room.check(),
        }
    }

    /// Returns the shell script that must run in place of a command with large values. An image's own entrypoint has none.
    pub fn script(&self) -> Option<String> {
        if self.room.used_bytes() <= INLINE_BYTES_MAX
            || self.command.is_empty()
            || mutant!(large_values_are_logged)
        {
            return None;
        }
        let quoted = |word: &String| {
            format!("'{}'", unmarked(&word.replace('\'', r"'\''"), |name| format!("'\"${name}\"'")))
        };
        let variables = self.env.iter().map(|(name, value)| quoted(&format!("{name}={value}")));
        let exports: String = variables.map(|variable| format!("export {variable}\n")).collect();
        let words: Vec<String> = self.whole_command().iter().chain(&self.args).map(quoted).collect();
        Some(format!("{exports}exec {}\n", words.join(" ")))
    }

    /// Replaces the command with the stored [`Command::script`].
    pub fn run_script(&mut self, script: Holder) {
        let path = format!("{}/{}", marked(&JobInput::variable(SCRIPT_INPUT)), Command::SCRIPT_FILE);
        self.command = vec!["sh".to_owned(), path];
        self.args.clear();
        self.env.clear();
        self.script = Some(script);
    }

    /// Returns the files that the Job reads.
    pub fn inputs(&self) -> Vec<JobInput> {
        let artifacts =
            self.holders.iter().enumerate().map(|(position, holder)| holder.input(&position.to_string()));
        artifacts.chain(self.script.iter().map(|script| script.input(SCRIPT_INPUT))).collect()
    }

    /// Returns the container's `image`, `command`, `args` and `env`, in which Kubernetes expands only the marks.
    pub(crate) fn container(&self) -> Value {
        let expanded = |word: &String| unmarked(&word.replace('$', "$$"), |name| format!("$({name})"));
        let mut container = json!({"name": "main", "image": self.image});
        for (field, words) in [("command", &self.whole_command()), ("args", &self.args)] {
            if !words.is_empty() {
                container[field] = words.iter().map(expanded).collect();
            }
        }
        container["env"] =
            self.env.iter().map(|(name, value)| json!({"name": name, "value": expanded(value)})).collect();
        container
    }

    /// Returns the command with Muster's additions, which are no part of its fingerprint.
    fn whole_command(&self) -> Vec<String> {
        if self.writes_artifacts { with_collector(&self.command) } else { self.command.clone() }
    }
}

impl<'a> Paths<'a> {
    fn new(step: &'a Step) -> Paths<'a> {
        let mut holders: Vec<Holder> = Vec::new();
        let mut seen = std::collections::BTreeSet::new();
        holders.extend(
            step.artifacts()
                .filter_map(Artifact::holder)
                .filter(|holder| seen.insert(&holder.dataset))
                .cloned(),
        );
        Paths { step, holders }
    }

    fn text_of(&self, hole: &Hole) -> String {
        let artifacts = |name: &String| self.step.inputs.get(name).map_or(&[][..], Datum::artifacts);
        match hole {
            Hole::Parameter(_) | Hole::Fact(_) => self.step.context().text_of(hole),
            Hole::ExecutorInput => self.executor_input().to_string(),
            Hole::ResultFile => output_path(RESULT_FILE),
            Hole::OutputPath(name) => output_path(name),
            Hole::OutputMetadata(_) => "{}".to_owned(),
            Hole::InputPath(name) => {
                artifacts(name).first().map(|artifact| self.uri(artifact)).unwrap_or_default()
            }
            Hole::InputMetadata(name) => {
                json!(artifacts(name).first().map(|artifact| &artifact.metadata)).to_string()
            }
            Hole::InputList(name) => self.described(artifacts(name)).to_string(),
        }
    }

    fn uri(&self, artifact: &Artifact) -> String {
        match &artifact.place {
            Place::Nowhere | Place::Planned(_) => String::new(),
            Place::Address(address) => address.clone(),
            Place::Files { holder, path } => {
                let position =
                    self.holders.iter().position(|own| own.dataset == holder.dataset).unwrap_or_default();
                let folder = marked(&JobInput::variable(&position.to_string()));
                if path.is_empty() { folder } else { format!("{folder}/{path}") }
            }
        }
    }

    fn described(&self, artifacts: &[Artifact]) -> Value {
        artifacts.iter().map(|it| runtime_artifact(&it.name, &it.kind, &self.uri(it), &it.metadata)).collect()
    }

    /// Returns the message `ExecutorInput`, from which a Python component gets its arguments.
    fn executor_input(&self) -> Value {
        let component = &self.step.component;
        let mut input = json!({"inputs": {}, "outputs": {"outputFile": output_path(RESULT_FILE)}});
        for (name, datum) in &self.step.inputs {
            if component.inputs.artifacts.contains_key(name) {
                input["inputs"]["artifacts"][name] = json!({"artifacts": self.described(datum.artifacts())});
            } else if component.inputs.parameters.contains_key(name) {
                input["inputs"]["parameterValues"][name] = datum.json().unwrap_or_default();
            }
        }
        for name in component.outputs.parameters.keys() {
            input["outputs"]["parameters"][name] = json!({"outputFile": output_path(name)});
        }
        for (name, slot) in &component.outputs.artifacts {
            let artifact = runtime_artifact(name, &slot.kind, &output_path(name), &Map::new());
            input["outputs"]["artifacts"][name] = json!({"artifacts": [artifact]});
        }
        input
    }
}

fn runtime_artifact(name: &str, kind: &str, uri: &str, metadata: &Map<String, Value>) -> Value {
    json!({"name": name, "type": {"schemaTitle": kind}, "uri": uri, "metadata": metadata})
}

fn output_path(name: &str) -> String {
    format!("{}/{name}", marked(variable::OUTPUT))
}

fn marked(variable: &str) -> String {
    format!("{MARK}{variable}{MARK}")
}

/// Replaces each mark with a reference to its variable. A value that has the mark's character keeps it.
fn unmarked(word: &str, reference: impl Fn(&str) -> String) -> String {
    let is_variable = |name: &str| {
        let number = name
            .strip_prefix(variable::INPUT_PREFIX)
            .filter(|rest| rest.bytes().all(|byte| byte.is_ascii_alphanumeric()));
        number.is_some() || name == variable::OUTPUT
    };
    let mut text = String::new();
    let mut rest = word;
    while let Some((before, after)) = rest.split_once(MARK) {
        text.push_str(before);
        rest = match after.split_once(MARK).filter(|(name, _)| is_variable(name)) {
            Some((name, behind)) => {
                text.push_str(&reference(name));
                behind
            }
            None => {
                text.push(MARK);
                after
            }
        };
    }
    text + rest
}
