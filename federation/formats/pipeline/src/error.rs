//! The errors of a pipeline's texts and of its steps.

use crate::limits::{RESULT_FILE, STEPS_MAX};

/// Why a step cannot start, or its outputs cannot be used. Users read the text after the step's path.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    #[error("its input {name} has no value")]
    NoInputValue { name: String },
    #[error("its input {name} has no artifact")]
    NoInputArtifact { name: String },
    #[error("its input {name} must be {wanted}, but is {found}")]
    InputType { name: String, wanted: &'static str, found: String },
    #[error("the item {item} has no field {field}")]
    NoField { item: String, field: String },
    #[error("the condition {text} cannot be evaluated: {reason}")]
    Condition { text: String, reason: String },
    #[error(
        "its loop gets no list; give that parameter a value, or loop over the output of a step in the same group"
    )]
    NoList,
    #[error("its loop needs a list, but gets {found}")]
    NotAList { found: String },
    #[error("its loop has {count} items, and a run has at most {}; let each step take several", STEPS_MAX)]
    TooManyItems { count: usize },
    #[error("a run has at most {} steps; let each take several items", STEPS_MAX)]
    TooManySteps,
    #[error("a parameter has a NUL character, which no argument can have; pass it as an artifact")]
    NulInArgument,
    #[error(
        "its inputs need an argument of {kib} KiB, and Linux allows 128; pass large values as one artifact"
    )]
    ArgumentTooLong { kib: usize },
    #[error("placeholders expand to more than {mib} MiB of text; pass large values as artifacts")]
    TooMuchText { mib: usize },
    #[error("it did not write its output {name}; return it, or write it to its path")]
    NoOutputValue { name: String },
    #[error("it did not write its artifact {name}, which the run needs; write to that artifact's path")]
    NoOutputArtifact { name: String },
    #[error("its output {name} must be {wanted}, but is {found}")]
    OutputType { name: String, wanted: &'static str, found: String },
    #[error("its output {name} is not UTF-8; make it an artifact")]
    OutputNotText { name: String },
    #[error("its output {name} has NaN or Infinity, which no parameter can have")]
    OutputNotFinite { name: String },
    #[error("its {} is not JSON: {error}", RESULT_FILE)]
    ResultNotJson { error: serde_json::Error },
}

/// Why a text of a pipeline cannot be read. A [`crate::Refusal`] adds its field.
#[derive(Debug, thiserror::Error)]
pub enum SyntaxError {
    #[error("the placeholder {text} is not supported; {advice}")]
    Placeholder { text: String, advice: &'static str },
    #[error("must be a text, a Concat or an IfPresent; compile the pipeline again")]
    Word,
    #[error("only a command can name the path of an artifact or an output")]
    PathOutsideCommand,
    /// Holds the message of the CEL compiler.
    #[error("{0}")]
    Condition(String),
}
