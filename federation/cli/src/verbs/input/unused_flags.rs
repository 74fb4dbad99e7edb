//! Warns of flags that a command accepts but that have no effect on it. They are not refused, because scripts and shell aliases
//! pass the same flags to all commands.

use clap::ArgMatches;
use clap::parser::ValueSource;

use super::pick::JobName;
use crate::verbs::data::servers::Server;
use crate::verbs::jobs::pipeline_steps;

/// Commands, with all their subcommands, whose subject has no namespace.
const FLEET_WIDE: [&str; 21] = [
    "node",
    "audit verify",
    "auth oidc",
    "auth whoami",
    "backup",
    "burst",
    "ca",
    "chaos",
    "cluster",
    "console",
    "export",
    "gameday",
    "gateway",
    "prices",
    "replicas",
    "secrets",
    "upgrade",
    "user disable",
    "user enable",
    "user list",
    "user revoke",
];

/// The arguments of the innermost subcommand.
struct Given<'a> {
    command: String,
    matches: &'a ArgMatches,
}

/// Returns one sentence for each flag without an effect.
pub fn warnings(matches: &ArgMatches) -> Vec<String> {
    let given = Given::of(matches);
    let command = given.command.as_str();
    let is_table = given.values("output").all(|format| format == "wide");
    let returns_at_once = command == "delete" && given.values("wait").any(|wait| wait == "false");
    let reasons = [
        ("namespace", namespace_reason(&given)),
        ("detach", given.has("dry_run").then_some("--dry-run starts no job")),
        ("detach", given.has("plan").then_some("--plan starts no job")),
        ("no_headers", (!is_table).then_some("only tables have a header")),
        ("timeout", returns_at_once.then_some("--wait=false does not wait")),
        ("yes", (command == "up" && !given.has("reset")).then_some("only --reset asks a question")),
    ];
    let mut warnings = Vec::new();
    for (flag, reason) in reasons {
        if let Some(reason) = reason.filter(|_| given.has(flag)) {
            warnings.push(format!("muster: --{} has no effect: {reason}", flag.replace('_', "-")));
        }
    }
    warnings
}

/// Returns the reason why a command would ignore `--namespace`.
fn namespace_reason(given: &Given<'_>) -> Option<&'static str> {
    let namespace = given.values("namespace").next()?;
    let is_fleet_wide = match given.command.as_str() {
        "declare-lost" => {
            given.values("what").any(|what| what.starts_with("cluster/") || what.starts_with("clusters/"))
        }
        "queue stop" | "queue resume" => {
            given.values("target").any(|target| !target.contains('/') || target.starts_with("clusterqueue"))
        }
        command => FLEET_WIDE.iter().any(|wide| format!("{command} ").starts_with(&format!("{wide} "))),
    };
    if is_fleet_wide {
        return Some("this command concerns all namespaces");
    }
    if given.has("all_namespaces") {
        return Some("--all-namespaces overrides it");
    }
    let is_no_job = |word: &str| Server::parse(word).is_some() || word.starts_with("workload/");
    if given.command == "why" && given.values("job").any(is_no_job) {
        return None;
    }
    if given.command == "wait" && given.values("job").any(|word| Server::inference_service_in(word).is_some())
    {
        return None;
    }
    // The flag has an effect as long as one of several jobs uses it.
    let mut jobs = given.values("job").chain(given.values("jobs")).peekable();
    let is_unused = jobs.peek().is_some() && jobs.all(|job| names_another(job, namespace));
    is_unused.then_some("NAMESPACE/JOB names another namespace")
}

fn names_another(job: &str, namespace: &str) -> bool {
    let is_pipeline = matches!(pipeline_steps::run_name(job, None), Ok(Some(_)));
    !is_pipeline && JobName::parse(job, namespace).namespace != namespace
}

impl<'a> Given<'a> {
    fn of(mut matches: &'a ArgMatches) -> Given<'a> {
        let mut words = Vec::new();
        while let Some((word, inner)) = matches.subcommand() {
            words.push(word);
            matches = inner;
        }
        Given { command: words.join(" "), matches }
    }

    /// Whether the user wrote this argument.
    fn has(&self, id: &str) -> bool {
        // Clap panics at an id that the command does not have.
        self.matches.ids().any(|known| known == id)
            && self.matches.value_source(id) == Some(ValueSource::CommandLine)
    }

    fn values(&self, id: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        let values = if self.has(id) { self.matches.get_raw(id) } else { None };
        values.into_iter().flatten().filter_map(|value| value.to_str())
    }
}

#[cfg(test)]
mod tests {
    use clap::Command;
    use expect_test::expect;

    use super::*;

    #[test]
    fn flags_without_an_effect_are_named() {
        let check = |line: &str| {
            let matches = crate::command_line().try_get_matches_from(line.split(' ')).expect(line);
            format!("{line} => {}\n", warnings(&matches).join("; ")).replace(" \n", "\n")
        };
        let lines = [
            "muster cluster drain a -n team",
            "muster cancel a -n team",
            "muster cancel other/a -n team",
            "muster cancel other/a b -n team",
            "muster outputs pipelinerun/a -n team",
            "muster wait pr/a -n team",
            "muster wait isvc/a -n team",
            "muster why job/a -n team",
            "muster why isvc/a -n team",
            "muster why workload/a -n team",
            "muster declare-lost cluster/a -n team",
            "muster declare-lost job/a -n team",
            "muster queue stop a -n team",
            "muster queue stop localqueue/a -n team",
            "muster events -A -n team",
            "muster replicas",
            "muster run --detach --dry-run true",
            "muster run --detach --plan true",
            "muster get jobs --no-headers -o json",
            "muster get jobs --no-headers -o wide",
            "muster delete job a --wait=false --timeout 1s",
            "muster up --yes",
        ];
        expect![[r#"
            muster cluster drain a -n team => muster: --namespace has no effect: this command concerns all namespaces
            muster cancel a -n team =>
            muster cancel other/a -n team => muster: --namespace has no effect: NAMESPACE/JOB names another namespace
            muster cancel other/a b -n team =>
            muster outputs pipelinerun/a -n team =>
            muster wait pr/a -n team =>
            muster wait isvc/a -n team =>
            muster why job/a -n team =>
            muster why isvc/a -n team =>
            muster why workload/a -n team =>
            muster declare-lost cluster/a -n team => muster: --namespace has no effect: this command concerns all namespaces
            muster declare-lost job/a -n team =>
            muster queue stop a -n team => muster: --namespace has no effect: this command concerns all namespaces
            muster queue stop localqueue/a -n team =>
            muster events -A -n team => muster: --namespace has no effect: --all-namespaces overrides it
            muster replicas =>
            muster run --detach --dry-run true => muster: --detach has no effect: --dry-run starts no job
            muster run --detach --plan true => muster: --detach has no effect: --plan starts no job
            muster get jobs --no-headers -o json => muster: --no-headers has no effect: only tables have a header
            muster get jobs --no-headers -o wide =>
            muster delete job a --wait=false --timeout 1s => muster: --timeout has no effect: --wait=false does not wait
            muster up --yes => muster: --yes has no effect: only --reset asks a question
        "#]].assert_eq(&lines.map(check).concat());
    }

    /// A new command must use the flag, or be listed as fleet-wide.
    #[test]
    fn all_other_commands_use_the_namespace() {
        fn collect(command: &Command, path: &str, found: &mut Vec<String>) {
            if FLEET_WIDE.contains(&path) {
                return;
            }
            if command.get_arguments().any(|argument| argument.get_id() == "namespace") {
                found.push(path.to_owned());
            }
            for inner in command.get_subcommands() {
                collect(inner, format!("{path} {}", inner.get_name()).trim(), found);
            }
        }
        let mut found = Vec::new();
        collect(&crate::command_line(), "", &mut found);
        expect![[r#"
            doctor
            apply
            run
            notebook
            pipeline run
            pipeline retry
            pipeline show
            pipeline list
            pipeline stop
            retry
            rerun
            debug
            history
            outputs
            new
            wait
            get
            describe
            logs
            exec
            ssh
            curves
            attach
            delete
            cancel
            declare-lost
            plan
            why
            queue
            queue create
            queue list
            queue tree
            queue stop
            queue resume
            whatif
            top
            idle
            idle postpone
            idle resume
            serve
            services
            cost
            events
            audit
            audit tail
            audit export
            dataset add
            dataset list
            dataset get
            dataset prefetch
            dataset remove
            model register
            model promote
            model rollback
            model list
            model get
            model history
            model lineage
            model delete
            store
            store remove
            volume list
            status
            kubeconfig
            user add
            team add
            team remove
            team connect
            auth can-i
            auth key
        "#]]
        .assert_eq(&(found.join("\n") + "\n"));
    }
}
