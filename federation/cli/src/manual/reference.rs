//! Generates the manual's command reference from the command line's own help, and checks that the page is current.

use std::path::Path;

use clap::{Arg, Command};

use crate::help::GROUPS;

const PAGE: &str = "docs/reference/commands.md";
const REGENERATE: &str = "MUSTER_BLESS=1 cargo test --workspace --lib command_reference";
const TABLE_HEAD: &str = "| Argument | Meaning |\n|---|---|\n";

#[test]
fn the_command_reference_is_current() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(PAGE);
    let page = page(crate::command_line());
    if std::env::var_os("MUSTER_BLESS").is_some() {
        std::fs::write(&path, &page).unwrap();
    }
    let is_current = std::fs::read_to_string(&path).is_ok_and(|stored| stored == page);
    assert!(is_current, "{PAGE} differs from the commands' help; regenerate it with `{REGENERATE}`");
}

fn page(muster: Command) -> String {
    let mut muster = muster.disable_help_subcommand(true);
    muster.build();
    let status = muster.find_subcommand("status").unwrap();
    let hub_flags: String =
        status.get_arguments().filter(|argument| is_hub_flag(argument)).map(row).collect();
    let groups = GROUPS.iter().map(|group| index(group.heading, group.subcommands(&muster)));
    let groups = groups.collect::<Vec<String>>().join("\n");
    let mut page = format!(
        "# Commands\n\n\
         <!-- Generated from the commands' help by `{REGENERATE}`. -->\n\n\
         This page lists every command of `muster`. `--help` after a command prints the same text.\n\
         [Exit codes](exit-codes.md) have their own page.\n\n\
         {groups}\n\
         ## Hub flags\n\n\
         Commands that talk to a hub take these flags. [Access](../operate/access.md#credentials) describes the credentials.\n\n\
         {TABLE_HEAD}{hub_flags}"
    );
    for command in GROUPS.iter().flat_map(|group| group.subcommands(&muster)) {
        page += &section(command, "##");
    }
    page
}

/// Describes a command, and then its subcommands.
fn section(command: &Command, heading: &str) -> String {
    let about = command.get_long_about().or(command.get_about()).unwrap();
    let mut text =
        format!("\n{heading} {}\n\n{}.\n", name(command), prose(about.to_string().trim_end_matches('.')));
    if !command.is_subcommand_required_set() {
        text += &format!("\n```text\n{}```\n", usage(command));
    }
    let rows = rows(command);
    if !rows.is_empty() {
        text += &format!("\n{TABLE_HEAD}{rows}");
    }
    if let Some(notes) = command.get_after_long_help().or(command.get_after_help()) {
        text += &format!("\n```text\n{}\n```\n", notes.to_string().trim_end());
    }
    if command.has_subcommands() {
        text += &format!("\n{}", index("Command", subcommands(command)));
    }
    for subcommand in subcommands(command) {
        text += &section(subcommand, "###");
    }
    text
}

/// Returns a table that links to the sections of the commands.
fn index<'a>(heading: &str, commands: impl Iterator<Item = &'a Command>) -> String {
    let mut table = format!("| {heading} | Purpose |\n|---|---|\n");
    for subcommand in commands {
        let anchor = name(subcommand).replace(' ', "-");
        let about = prose(&subcommand.get_about().unwrap().to_string());
        table += &format!("| [`{}`](#{anchor}) | {} |\n", subcommand.get_name(), cell(&about));
    }
    table
}

fn usage(command: &Command) -> String {
    let usage = command.clone().render_usage().to_string();
    let forms = usage.trim_start_matches("Usage:").lines().map(str::trim);
    // The table of subcommands stands for their form.
    let own = forms.filter(|form| !form.ends_with("<COMMAND>"));
    own.map(|form| format!("{form}\n")).collect()
}

fn rows(command: &Command) -> String {
    let is_listed = |argument: &&Arg| {
        let is_built_in = matches!(argument.get_action(), clap::ArgAction::Help | clap::ArgAction::Version);
        !is_built_in && !argument.is_hide_set() && !is_hub_flag(argument)
    };
    let mut arguments: Vec<&Arg> = command.get_arguments().filter(is_listed).collect();
    arguments.sort_by_key(|argument| !argument.is_positional());
    let mut rows: String = arguments.into_iter().map(row).collect();
    if command.get_arguments().any(is_hub_flag) {
        rows += "| [hub flags](#hub-flags) | |\n";
    }
    rows
}

fn row(argument: &Arg) -> String {
    let short = argument.get_short().map(|letter| format!("-{letter}, ")).unwrap_or_default();
    let help = argument.get_long_help().or(argument.get_help()).map(ToString::to_string).unwrap_or_default();
    // Some defaults are part of the help, because they depend on other settings.
    let help = match help.strip_suffix(']').and_then(|help| help.split_once(" [default: ")) {
        Some((meaning, default)) => format!("{meaning}. Default: {default}"),
        None => help,
    };
    let mut sentences = vec![prose(help.trim_end_matches('.'))];
    if argument.get_action().takes_values() {
        let values = argument.get_possible_values();
        let values = values.iter().filter(|value| !value.is_hide_set()).map(|value| value.get_name());
        sentences.push(labelled("Values", values));
        let defaults = argument.get_default_values().iter().filter_map(|value| value.to_str());
        sentences.push(labelled("Default", defaults));
    }
    sentences.push(labelled("Environment", argument.get_env().and_then(|name| name.to_str())));
    sentences.retain(|sentence| !sentence.is_empty());
    format!("| `{short}{}` | {} |\n", cell(&argument.to_string()), cell(&sentences.join(". ")))
}

/// Returns a label with its values as code, or nothing if there is no value.
fn labelled<'a>(label: &str, values: impl IntoIterator<Item = &'a str>) -> String {
    let values: Vec<String> =
        values.into_iter().filter(|value| !value.is_empty()).map(|value| format!("`{value}`")).collect();
    if values.is_empty() { String::new() } else { format!("{label}: {}", values.join(", ")) }
}

/// Escapes what Markdown would take for a tag or for emphasis. Code spans stay as they are.
fn prose(help: &str) -> String {
    let mut parts: Vec<String> = help.split('`').map(str::to_owned).collect();
    for outside in parts.iter_mut().step_by(2) {
        *outside = outside.replace('<', "\\<").replace('*', "\\*");
    }
    parts.join("`")
}

fn cell(text: &str) -> String {
    text.replace('|', "\\|").replace("\n\n", " ").replace('\n', " ")
}

fn subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set())
}

fn name(command: &Command) -> &str {
    command.get_bin_name().unwrap()
}

fn is_hub_flag(argument: &Arg) -> bool {
    let is_shared = matches!(argument.get_long(), Some("kubeconfig" | "context" | "namespace"));
    is_shared && argument.get_help_heading() == Some("Hub")
}
