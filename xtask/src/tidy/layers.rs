//! The direction between the groups of `federation/`, and the parts of the CLI that may name a hub or an agent.

use super::problem::Problem;
use super::tree::Tree;

/// A group may use itself and those before it.
const GROUPS: [&str; 6] = ["base", "formats", "rules", "hub", "gateway", "cli"];
const VERBS: &str = "federation/cli/src/verbs/";
/// The verbs that run a part of a hub or an agent in their own process: on a replica's folder or backup, as the trial
/// of a Terraform module, or as the examination of a machine. All others are clients.
const LOCAL_VERBS: [&str; 5] =
    ["operate/", "access/user/recover.rs", "access/secrets.rs", "fleet/burst/", "fleet/doctor.rs"];

pub fn check(tree: &Tree) -> Vec<Problem> {
    let mut problems = Vec::new();
    for package in &tree.packages {
        let folder = &tree.folders[&package.name];
        let used = package.dependencies.iter().filter_map(|dependency| tree.folders.get(&dependency.name));
        for other in used.filter(|other| goes_up(folder, other)) {
            let text =
                format!("uses {other}, which is in a later group: move the shared part to an earlier one");
            problems.push(Problem::file(&format!("{folder}/Cargo.toml"), text));
        }
    }
    for (path, source) in &tree.sources {
        if is_client_with_server(path, &source.masked) {
            let text =
                "a client's verb names the controller or the agent: move the shared part to base or formats";
            problems.push(Problem::file(path, text));
        }
    }
    problems
}

fn goes_up(from: &str, to: &str) -> bool {
    group(from).zip(group(to)).is_some_and(|(from, to)| to > from)
}

fn group(folder: &str) -> Option<usize> {
    let name = folder.strip_prefix("federation/")?.split('/').next()?;
    GROUPS.iter().position(|group| *group == name)
}

fn is_client_with_server(path: &str, code: &str) -> bool {
    let Some(verb) = path.strip_prefix(VERBS) else { return false };
    let is_local = LOCAL_VERBS.iter().any(|local| verb.starts_with(local));
    !is_local && (code.contains("muster_controller") || code.contains("muster_member_agent"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_may_use_only_earlier_ones() {
        assert!(goes_up("federation/formats/pod", "federation/rules/core"));
        assert!(goes_up("federation/hub/views", "federation/gateway"));
        assert!(!goes_up("federation/rules/core", "federation/rules/quota"));
        assert!(!goes_up("federation/cli", "federation/base/model"));
    }

    #[test]
    fn only_local_verbs_may_name_the_controller() {
        let code = "use muster_controller::now;";
        assert!(is_client_with_server("federation/cli/src/verbs/follow/why.rs", code));
        assert!(!is_client_with_server("federation/cli/src/verbs/operate/restore.rs", code));
    }
}
