//! The schema by itself: every field number, type and enum value, one per line. A swap of two enum values, or a field
//! that changes its type, is found here even where no golden value shows it.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::added::added_lines;
use super::samples;

/// The schema of the last release. The file never changes.
pub const CLOSED_SCHEMA: &str = include_str!("../../golden/level-12-schema.txt");

/// A block that a line of a `.proto` file opens.
enum Scope {
    /// A message or an enum: part of the path.
    Named(String),
    /// A oneof: its fields belong to the message around it.
    Oneof,
}

#[test]
fn numbers_and_types_are_as_they_always_were() {
    let schema = schema();
    let mut lines: BTreeSet<&str> = schema.lines().collect();
    for line in CLOSED_SCHEMA.lines() {
        assert!(lines.remove(line), "released, and not in the schema any more: {line}");
    }
    let listed: BTreeSet<&str> = added_lines().map(|(line, _)| *line).collect();
    assert_eq!(lines, listed, "list each new line of the schema in added/lines.rs, with its level");
}

#[test]
fn every_command_and_status_has_a_golden_file() {
    let variants_below = |message: &str, limit: u32| {
        let is_variant = |line: &&str| {
            let number = |rest: &str| rest.split(" = ").nth(1)?.split(' ').next()?.parse().ok();
            line.strip_prefix(message)
                .and_then(number)
                .is_some_and(|number: u32| (16..limit).contains(&number))
        };
        schema().lines().filter(is_variant).count()
    };
    let variants = |message: &str| variants_below(message, u32::MAX);
    // The `carried-` samples are extra variants of commands and statuses that are already covered. An
    // authorization is part of the entry's envelope.
    let is_first = |name: &String| !name.starts_with("carried-") && name != "authorized";
    let entries: Vec<_> = samples::entries().into_iter().map(|(name, _)| name).filter(is_first).collect();
    let specs = entries.iter().filter(|name| name.starts_with("put-")).count();
    // All burst pool operations are variants of one command.
    let bursts = entries.iter().filter(|name| name.starts_with("burst-")).count();
    let commands = entries.len() - specs - bursts + 1;
    assert_eq!((commands, specs), (variants("Entry."), variants("Spec.")));
    let objects: Vec<_> = samples::objects().into_iter().map(|(name, _)| name).filter(is_first).collect();
    let jobs = objects.iter().filter(|name| name.starts_with("job-")).count();
    // All job phases share one status. Five job samples are extra: two more active states, a failure, one with rules
    // and one with child jobs. Job field numbers from 100 are not phases.
    assert_eq!((objects.len() - jobs + 1, jobs - 5), (variants("Object."), variants_below("Job.", 100)));
}

#[test]
fn zero_means_nothing_in_every_enum() {
    for line in schema().lines().filter(|line| line.ends_with(" = 0 value")) {
        assert!(line.contains("_UNSPECIFIED "), "{line}");
    }
}

#[test]
fn nothing_has_an_order_that_is_not_fixed() {
    for file in files() {
        assert!(!fs::read_to_string(&file).unwrap().contains("map<"), "{}", file.display());
    }
}

/// `Message.field = NUMBER TYPE` and `Enum.VALUE = NUMBER value`, of all files in the order of their names.
fn schema() -> String {
    files().iter().map(|file| lines_of(&fs::read_to_string(file).unwrap())).collect()
}

fn files() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("proto/log/v1");
    let mut files: Vec<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

fn lines_of(file: &str) -> String {
    let mut scopes = Vec::new();
    let mut lines = String::new();
    for line in file.lines().map(|line| line.split("//").next().unwrap_or_default().trim()) {
        let words: Vec<_> = line.split_whitespace().collect();
        match words[..] {
            ["message" | "enum", _, "{}"] => {}
            ["message" | "enum", name, "{"] => scopes.push(Scope::Named(name.to_owned())),
            ["oneof", _, "{"] => scopes.push(Scope::Oneof),
            ["}"] => drop(scopes.pop()),
            [ref kind @ .., name, "=", number] if !scopes.is_empty() => {
                let kind = if kind.is_empty() { "value".to_owned() } else { kind.join(" ") };
                lines += &format!("{}.{name} = {} {kind}\n", path(&scopes), number.trim_end_matches(';'));
            }
            _ => assert!(scopes.is_empty() || line.is_empty(), "not understood: {line}"),
        }
    }
    lines
}

fn path(scopes: &[Scope]) -> String {
    let named = |scope: &Scope| match scope {
        Scope::Named(name) => Some(name.clone()),
        Scope::Oneof => None,
    };
    scopes.iter().filter_map(named).collect::<Vec<_>>().join(".")
}
