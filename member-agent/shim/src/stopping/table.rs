//! Reads the processes of a pod from `/proc`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use nix::sys::signal::Signal;

use super::order::{OUTSIDE, Process};
use super::roles::{self, Input, program_name};
use crate::processes::all_processes;

/// The words of a command line that can tell its role.
const WORDS_MAX: usize = 8;
const NAME_CHARS_MAX: usize = 40;

/// Returns the live descendants of `root`. If it is the first process of its namespace, the commands of execs count too.
pub(super) fn read(root: i32) -> Vec<Process> {
    let mut by_parent: BTreeMap<i32, Vec<_>> = BTreeMap::new();
    for (pid, stat) in all_processes().into_iter().filter(|(pid, _)| *pid != root) {
        by_parent.entry(stat.parent).or_default().push((pid, stat));
    }
    let mut parents = if root == 1 { vec![root, OUTSIDE] } else { vec![root] };
    let mut live = Vec::new();
    while let Some(parent) = parents.pop() {
        for (pid, stat) in by_parent.remove(&parent).unwrap_or_default() {
            parents.push(pid);
            if !stat.is_dead() {
                live.push((pid, stat));
            }
        }
    }
    let fed_pipes: BTreeSet<PathBuf> =
        live.iter().flat_map(|(pid, _)| [pipe(*pid, 1), pipe(*pid, 2)]).flatten().collect();
    let lines: Vec<(String, Input)> =
        live.iter().map(|(pid, _)| (command_line(*pid), input_of(*pid, &fed_pipes))).collect();
    let described: Vec<_> = lines.iter().map(|(line, input)| (words(line), *input)).collect();
    let processes = live.into_iter().zip(roles::of_all(&described)).map(|((pid, stat), role)| Process {
        pid,
        parent: stat.parent,
        start_ticks: stat.start_ticks,
        role,
        handles_sigterm: handles_sigterm(pid),
    });
    processes.collect()
}

/// Returns the name of a process's program, for a message.
pub(super) fn name_of(pid: i32) -> String {
    program_name(&words(&command_line(pid))).escape_debug().take(NAME_CHARS_MAX).collect()
}

fn input_of(pid: i32, fed_pipes: &BTreeSet<PathBuf>) -> Input {
    match pipe(pid, 0) {
        Some(pipe) if fed_pipes.contains(&pipe) => Input::FedPipe,
        Some(_) => Input::OtherPipe,
        None => Input::File,
    }
}

fn command_line(pid: i32) -> String {
    String::from_utf8_lossy(&fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default()).into_owned()
}

fn words(line: &str) -> Vec<&str> {
    line.split('\0').take(WORDS_MAX).collect()
}

/// Returns the kernel's name for the pipe behind a descriptor, which both of its ends share.
fn pipe(pid: i32, descriptor: u8) -> Option<PathBuf> {
    let target = fs::read_link(format!("/proc/{pid}/fd/{descriptor}")).ok()?;
    target.to_string_lossy().starts_with("pipe:").then_some(target)
}

/// Whether a process catches, ignores or blocks the signal. Each of the three masks has one bit per signal (proc(5)).
fn handles_sigterm(pid: i32) -> bool {
    let status = fs::read(format!("/proc/{pid}/status")).unwrap_or_default();
    let bit = 1 << (Signal::SIGTERM as u32 - 1);
    String::from_utf8_lossy(&status).lines().filter_map(|line| line.split_once(':')).any(|(name, mask)| {
        let is_set = u64::from_str_radix(mask.trim(), 16).is_ok_and(|mask| mask & bit != 0);
        is_set && ["SigCgt", "SigIgn", "SigBlk"].contains(&name)
    })
}
