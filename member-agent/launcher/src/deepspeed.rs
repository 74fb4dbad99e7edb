//! Gives `deepspeed` its hosts. It reads them from no variable, so they become its first flags, which the user's own override.

use std::os::unix::process::CommandExt;
use std::process::Command;

use anyhow::{Context, bail, ensure};
use muster_model::variable;

use crate::gang::{Gang, HOSTS, Host};
use crate::pod;

const NUMBERED_HOSTS: &str = "hosts.numbered";
/// The flags of `uv run` whose value may be the package `deepspeed`.
const NAME_PACKAGES: [&str; 4] = ["--extra", "--group", "--with", "-w"];

/// Becomes the real `deepspeed`.
pub(crate) fn run(gang: &Gang, words: &[String]) -> anyhow::Result<u8> {
    let Some(real) = gang.hidden_program("deepspeed") else {
        eprintln!("deepspeed: command not found");
        return Ok(127);
    };
    Err(Command::new(real).args(arguments(gang, words)?).exec()).context("cannot run deepspeed")
}

/// Adds the flags to `uv run deepspeed`. uv puts its own environment first in `PATH`, where it would hide [`run`].
pub(crate) fn behind_uv(gang: &Gang, words: &[String]) -> anyhow::Result<Vec<String>> {
    let mut words = words.to_vec();
    if let Some(position) = position_behind_uv(&words) {
        let own = words.split_off(position + 1);
        words.extend(arguments(gang, &own)?);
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

/// Returns the gang's flags, followed by the user's arguments.
fn arguments(gang: &Gang, own: &[String]) -> anyhow::Result<Vec<String>> {
    ensure!(
        !pod::has_named_gpus(),
        "DeepSpeed chooses GPUs by number, and this machine's have only UUIDs; start the script with torchrun, without --launcher"
    );
    let mut own = own.to_vec();
    let mut flags = vec![format!("--master_addr={}", gang.hosts[0].name)];
    flags.extend(std::env::var(variable::MASTER_PORT).map(|port| format!("--master_port={port}")));
    let mut file = HOSTS;
    if let Some(chosen) = chosen_gpus(gang) {
        file = NUMBERED_HOSTS;
        let last = |host: &Host| host.facts.gpus.iter().flatten().copied().max().unwrap_or(0);
        gang.write_hosts(file, |host| format!("{} slots={}", host.name, last(host) + 1))?;
        flags.push(format!("--include={chosen}"));
        own = without_counts(&own, gang.hosts.len(), gang.slots)?;
    }
    flags.push(format!("--hostfile={}", gang.path(file).display()));
    flags.extend(own);
    Ok(flags)
}

/// Removes DeepSpeed's counts of Nodes and GPUs, which it refuses beside `--include`. They must be those of the gang.
fn without_counts(words: &[String], nodes: usize, gpus: u32) -> anyhow::Result<Vec<String>> {
    let mut kept = Vec::new();
    let mut words = words.iter().peekable();
    // The words after the script are its own.
    while let Some(word) = words.next_if(|word| !word.ends_with(".py")) {
        let (flag, value) =
            word.split_once('=').map_or((word.as_str(), None), |parts| (parts.0, Some(parts.1)));
        let wanted = match flag {
            "--num_nodes" => nodes.to_string(),
            "--num_gpus" | "--num_accelerators" => gpus.to_string(),
            _ => {
                kept.push(word.clone());
                continue;
            }
        };
        let value = value.or_else(|| words.next().map(String::as_str)).unwrap_or_default();
        if value != wanted {
            bail!(
                "deepspeed {flag} is {value}, but the job has {wanted}; remove the flag, and use --nodes and --gpus of `muster run`"
            );
        }
    }
    kept.extend(words.cloned());
    Ok(kept)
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
    fn only_the_gangs_own_counts_are_removed() {
        let rest = |line: &str| {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            without_counts(&words, 2, 4).map_or_else(|error| error.to_string(), |kept| kept.join(" "))
        };
        assert_eq!(
            rest("--num_gpus 4 --force_multi --num_nodes=2 a.py --num_gpus 1"),
            "--force_multi a.py --num_gpus 1"
        );
        assert!(rest("--num_gpus=2 a.py").contains("is 2, but the job has 4"));
    }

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
