//! Sorts the commands of `muster --help` into groups, because clap lists subcommands under one heading only.

use clap::Command;

/// A heading of the help, and the names of its commands.
pub struct Group {
    pub heading: &'static str,
    pub commands: &'static [&'static str],
}

#[rustfmt::skip]
pub const GROUPS: [Group; 7] = [
    Group {
        heading: "Run jobs",
        commands: &[
            "run", "sbatch", "pipeline", "notebook", "apply", "new", "plan", "retry", "rerun", "debug", "cancel",
            "delete",
        ],
    },
    Group {
        heading: "Follow jobs",
        commands: &[
            "queue", "why", "wait", "logs", "history", "curves", "exec", "ssh", "attach", "get", "describe",
            "events", "console",
        ],
    },
    Group {
        heading: "Data and models",
        commands: &["outputs", "dataset", "volume", "checkpoint", "model", "serve", "services", "gateway", "store"],
    },
    Group {
        heading: "The fleet",
        commands: &[
            "status", "top", "idle", "cost", "prices", "whatif", "simulate", "import", "cluster", "agent",
            "node", "doctor", "burst", "declare-lost", "chaos", "gameday",
        ],
    },
    Group {
        heading: "Operate the hub",
        commands: &[
            "up", "install", "controller", "replicas", "upgrade", "export", "backup", "restore", "inspect",
        ],
    },
    Group {
        heading: "Control access",
        commands: &["user", "team", "auth", "kubeconfig", "audit", "secrets", "ca"],
    },
    Group {
        heading: "Set up your shell",
        commands: &["completion"],
    },
];

impl Group {
    /// Returns the group's subcommands of `muster`.
    pub fn subcommands<'a>(&self, muster: &'a Command) -> impl Iterator<Item = &'a Command> {
        self.commands.iter().filter_map(|name| muster.find_subcommand(name))
    }
}

/// Replaces the list of commands in the help by the groups.
pub fn with_groups(muster: Command) -> Command {
    let header = muster.get_styles().get_header();
    let literal = muster.get_styles().get_literal();
    let names = GROUPS.iter().flat_map(|group| group.commands);
    let width = names.map(|name| name.len()).max().unwrap_or_default();

    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for group in &GROUPS {
        template += &format!("\n{header}{}:{header:#}\n", group.heading);
        for command in group.subcommands(&muster) {
            let name = command.get_name();
            let about = command.get_about().cloned().unwrap_or_default();
            template += &format!("  {literal}{name:width$}{literal:#}  {about}\n");
        }
    }
    template += &format!("\n{header}Options:{header:#}\n{{options}}\n\n");
    template += "`muster help COMMAND` shows the flags of a command.\n";
    muster.help_template(template)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_visible_command_is_in_exactly_one_group() {
        let muster = crate::command_line();
        let visible = muster.get_subcommands().filter(|command| !command.is_hide_set());
        let mut visible: Vec<&str> = visible.map(Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|group| group.commands).copied().collect();
        visible.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, visible);
    }

    #[test]
    fn the_help_starts_with_run_and_fits_100_columns() {
        let help = crate::command_line().render_help().to_string();
        assert!(help.contains("<COMMAND>\n\nRun jobs:\n  run           Run a command"), "{help}");
        // Clap wraps no line of a template.
        assert_eq!(help.lines().find(|line| line.len() > 100), None);
    }
}
