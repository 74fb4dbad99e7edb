//! The bounds and fixed names that both the steps and their errors need.

/// The file in which a Python component reports its return values and the metadata of its artifacts.
pub const RESULT_FILE: &str = "executor_output.json";
/// The most steps of one run, and the most iterations of all its loops.
pub const STEPS_MAX: usize = 50_000;
/// The most text that placeholders add to the command of one step.
pub const COMMAND_TEXT_BYTES_MAX: usize = 8 << 20;
/// The most text that placeholders add to all other fields of a run.
pub const RUN_TEXT_BYTES_MAX: usize = 64 << 20;
