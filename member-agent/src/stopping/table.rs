//! Reads the processes of a pod from `/proc`.

use std::collections::BTreeMap;
use std::fs;

use nix::sys::signal::Signal;

use super::order::{OUTSIDE, Process};
use super::roles::Role;
use crate::shim::processes::all_processes;

/// The words of a command line that can tell its role.
const WORDS_MAX: usize = 8;

/// Returns the live descendants of `root`. If it is the first process of its namespace, the commands of execs count too.
pub(super) fn read(root: i32) -> Vec<Process> {
    let mut by_parent: BTreeMap<i32, Vec<_>> = BTreeMap::new();
    for (pid, stat) in all_processes().into_iter().filter(|(pid, _)| *pid != root) {
        by_parent.entry(stat.parent).or_default().push((pid, stat));
    }
    let mut parents = if root == 1 { vec![root, OUTSIDE] } else { vec![root] };
    let mut table = Vec::new();
    while let Some(parent) = parents.pop() {
        for (pid, stat) in by_parent.remove(&parent).unwrap_or_default() {
            parents.push(pid);
            if !stat.is_dead() {
                let role = role_of(pid);
                let handles_sigterm = handles_sigterm(pid);
                table.push(Process { pid, parent, start_ticks: stat.start_ticks, role, handles_sigterm });
            }
        }
    }
    table
}

fn role_of(pid: i32) -> Role {
    let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let line = String::from_utf8_lossy(&line);
    let words: Vec<&str> = line.split('\0').take(WORDS_MAX).collect();
    let input = fs::read_link(format!("/proc/{pid}/fd/0")).unwrap_or_default();
    Role::of(&words, input.to_string_lossy().starts_with("pipe:"))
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
