//! Gives `deepspeed` its hosts. It reads them from no variable, so they become its first flags, which the user's own override.

use std::os::unix::process::CommandExt;
use std::process::Command;

use anyhow::Context;
use muster_model::variable;

use crate::gang::{Gang, HOSTS, Host};

const NUMBERED_HOSTS: &str = "hosts.numbered";
/// The flags of `uv run` whose value may be the package `deepspeed`.
const NAME_PACKAGES: [&str; 4] = ["--extra", "--group", "--with", "-w"];

/// Becomes the real `deepspeed`.
pub(crate) fn run(gang: &Gang, words: &[String]) -> anyhow::Result<u8> {
    let Some(real) = gang.hidden_program("deepspeed") else {
        eprintln!("deepspeed: command not found");
        return Ok(127);
    };
    Err(Command::new(real).args(flags(gang)?).args(words).exec()).context("cannot run deepspeed")
}

/// Adds the flags to `uv run deepspeed`. uv puts its own environment first in `PATH`, where it would hide [`run`].
pub(crate) fn behind_uv(gang: &Gang, words: &[String]) -> anyhow::Result<Vec<String>> {
    let mut words = words.to_vec();
    if let Some(position) = position_behind_uv(&words) {
        words.splice(position + 1..position + 1, flags(gang)?);
    }
    Ok(words)
}

fn position_behind_uv(words: &[String]) -> Option<usize> {
    if !words.starts_with(&["uv", "run"].map(str::to_owned)) {
        return None;
    }
    let is_program =
        |at: &usize| !words[*at].starts_with('-') && !NAME_PACKAGES.contains(&words[at - 1].as_str());
    (2..words.len()).find(is_program).filter(|at| words[*at] == "deepspeed")
}

fn flags(gang: &Gang) -> std::io::Result<Vec<String>> {
    let mut flags = vec![format!("--master_addr={}", gang.hosts[0].name)];
    flags.extend(std::env::var(variable::MASTER_PORT).map(|port| format!("--master_port={port}")));
    let mut file = HOSTS;
    if let Some(chosen) = chosen_gpus(gang) {
        file = NUMBERED_HOSTS;
        let last = |host: &Host| host.facts.gpus.iter().flatten().copied().max().unwrap_or(0);
        gang.write_hosts(file, |host| format!("{} slots={}", host.name, last(host) + 1))?;
        flags.push(format!("--include={chosen}"));
    }
    flags.push(format!("--hostfile={}", gang.path(file).display()));
    Ok(flags)
}

/// Returns the value of `--include` if a pod's GPUs are not the first of its machine. DeepSpeed replaces
/// `CUDA_VISIBLE_DEVICES`, and would take those of other pods.
fn chosen_gpus(gang: &Gang) -> Option<String> {
    let all: Vec<&Vec<u32>> =
        gang.hosts.iter().map(|host| host.facts.gpus.as_ref()).collect::<Option<_>>()?;
    if all.iter().all(|gpus| gpus.iter().copied().eq(0..gang.slots)) {
        return None;
    }
    let mut items = Vec::new();
    for (host, gpus) in gang.hosts.iter().zip(all) {
        let numbers: Vec<String> = gpus.iter().map(u32::to_string).collect();
        items.push(format!("{}:{}", host.name, numbers.join(",")));
    }
    Some(items.join("@"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_program_of_uv_gets_flags() {
        for (command, position) in [
            ("uv run deepspeed train.py", Some(2)),
            ("uv run --frozen --with deepspeed deepspeed train.py", Some(5)),
            ("uv run train.py --strategy deepspeed", None),
            ("deepspeed train.py", None),
        ] {
            let words: Vec<String> = command.split(' ').map(str::to_owned).collect();
            assert_eq!(position_behind_uv(&words), position, "{command}");
        }
    }
}
