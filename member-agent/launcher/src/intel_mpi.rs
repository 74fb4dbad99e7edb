//! Keeps Intel MPI from giving every rank the first pod's variables, such as its GPUs. It has only a flag for that.
//!
//! Its `mpirun` is a script that finds `mpiexec.hydra` in `PATH`, so programs of these names come before the real ones.

use std::os::unix::process::CommandExt;
use std::process::Command;

use anyhow::Context;

use crate::gang::{Gang, SIGN_OF_INTEL};

/// Intel MPI takes only one of these flags.
const CHOICES: [&str; 4] = ["genvall", "genvexcl", "genvlist", "genvnone"];

/// Becomes the real program of this name.
pub(crate) fn run(gang: &Gang, name: &str, words: &[String]) -> anyhow::Result<u8> {
    let real = gang.hidden_program(name).with_context(|| format!("{name}: command not found"))?;
    // The command may have changed to another MPI since it began.
    let is_intels = real.with_file_name(SIGN_OF_INTEL).exists();
    let has_chosen = words.iter().any(|word| CHOICES.contains(&word.trim_start_matches('-')));
    let mut command = Command::new(real);
    if is_intels && !has_chosen {
        command.arg("-genvnone");
    }
    Err(command.args(words).exec()).with_context(|| format!("cannot run {name}"))
}
