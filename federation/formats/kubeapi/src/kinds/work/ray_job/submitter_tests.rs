//! Tests of the command that reaches Ray, and of the handling of the submitter's exit.

use std::process::Command;

use muster_model::{ChildSet, ContainerExit, FailureAction, PodFailure};
use serde_json::{Value, json};

use super::KIND;
use super::entrypoint::Passing;
use crate::kinds::admit;
use crate::kinds::samples::{RAY_JOB, decoded, lines, object};
use crate::kinds::stored::render;

fn with(from: &str, to: &str) -> String {
    assert!(RAY_JOB.contains(from), "{from}");
    RAY_JOB.replacen(from, to, 1)
}

/// The functions with which releases of Ray join the arguments of `ray job submit`.
const JOINS: [&str; 2] = ["subprocess.list2cmdline", "shlex.join"];

/// A head that is ready, and that runs a submitted job as Ray does.
const RAY: &str = r#"python3() { true; }
ray() {
    [ "$2" = submit ] || return 0
    until [ "$1" = -- ]; do shift; done
    command python3 -c "import shlex, subprocess, sys; sys.exit(subprocess.call($JOIN(sys.argv[2:]), shell=True))" "$@"
}
"#;

/// Runs a command, and returns its output and its success.
fn outcome(command: &mut Command) -> (String, bool) {
    let output = command.output().expect("it starts");
    (String::from_utf8_lossy(&output.stdout).into_owned(), output.status.success())
}

/// Runs the submitter's script, in a container that has the variable `RUN`.
fn submit(entrypoint: &str, join: &str) -> (String, bool) {
    let mut job = decoded(&KIND, RAY_JOB);
    job["spec"]["entrypoint"] = json!(entrypoint);
    (KIND.resource.default)(&mut job);
    let argument = &job["spec"]["submitterPodTemplate"]["spec"]["containers"][0]["args"][0];
    let script = argument.as_str().expect("a script").replace("$(RUN)", "seventh").replace("$$", "$");
    outcome(Command::new("bash").arg("-c").arg(format!("{RAY}{script}")).env("JOIN", join))
}

#[test]
fn entrypoints_run_as_in_a_shell_with_each_release_of_ray() {
    for line in [
        "RATE=0.1 printenv RATE",
        "echo prepared && false",
        "echo hidden >/dev/null; echo 'a  b' \"c & d\" größe | cat",
        "pwd;pwd",
        "echo {1..3}; false &>/dev/null",
        "[[ $HOME ]] && echo $HOME; false &>/dev/null",
        "echo first\necho second # remark",
        "A=1; echo $A \"${A}\" '$A' `echo 2` $(echo 3) && [ $$ -gt 1 ]",
        r#"printf '%s|' '\n' "\\" \" '\0044' '\c' a\ b 100%; exit 3"#,
        "cat; read -r rest; echo \"[$rest]\"\ncat <<END\n$((1 + 1)) & 'so'\nEND",
    ] {
        let expected = outcome(Command::new("bash").args(["-c", line]));
        assert_ne!(expected.0, "", "{line}");
        for join in JOINS {
            assert_eq!(submit(line, join), expected, "{line} with {join}");
        }
    }
}

#[test]
fn entrypoints_run_with_the_variables_of_the_submitter() {
    for join in JOINS {
        assert_eq!(submit("echo runs/$(RUN)", join), ("runs/seventh\n".to_owned(), true), "{join}");
    }
}

#[test]
fn two_dollar_signs_are_escaped_only_where_kubernetes_would_join_them() {
    let script = Passing::of("echo $$ $(echo $$) $$(RUN)").preparation;
    assert_eq!(script.lines().next(), Some("line='echo $$$$ $(echo $$) $$(RUN)'"));
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_the_entrypoint_are_caught() {
    let test: fn() = entrypoints_run_as_in_a_shell_with_each_release_of_ray;
    muster_model::mutants::assert_each_is_caught(&[("ray_gets_operators_as_words", test)]);
}

#[test]
fn the_submitter_calls_the_port_on_which_the_head_listens() {
    let mut job = decoded(&KIND, &with("rayStartParams: {}", "rayStartParams: {dashboard-port: '8266'}"));
    (KIND.resource.default)(&mut job);
    let variables = job["spec"]["submitterPodTemplate"]["spec"]["containers"][0]["env"].to_string();
    assert_eq!(variables.matches(":8266").count(), 2, "{variables}");
}

#[test]
fn a_lost_submitter_is_replaced_and_a_failed_job_is_not_followed_again() {
    let submitter = |text: &str| -> ChildSet {
        let object = object(&KIND, text);
        object.job().unwrap().spec.rules.child_jobs.as_ref().unwrap().sets[2].clone()
    };
    let action = |set: &ChildSet, code| {
        let exits = [ContainerExit { container: None, code }];
        set.rules.failure(&PodFailure { exits: &exits, disrupted: false }).map(|rule| rule.action)
    };
    let ours = submitter(RAY_JOB);
    assert_eq!(
        (ours.backoff_limit, action(&ours, 1), action(&ours, 75)),
        (2, Some(FailureAction::FailJob), None)
    );
    let own = "submitterPodTemplate: {spec: {containers: [{name: s, image: i, command: [submit]}]}}";
    let theirs = submitter(&with("future: null", own));
    assert_eq!((theirs.backoff_limit, action(&theirs, 1)), (0, None));
}

#[test]
fn one_that_an_earlier_version_took_in_can_be_held() {
    let mut old = render::value(&KIND, &object(&KIND, RAY_JOB));
    let spec = &mut old["spec"];
    spec["submitterPodTemplate"]["spec"]["containers"][0]["args"] = json!([
        "until python3 -c \"import urllib.request as r; r.urlopen('$RAY_ADDRESS/api/gcs_healthz', timeout=2)\" >/dev/null 2>&1; \
         do sleep 1; done; exec ray job submit --submission-id \"$RAY_JOB_SUBMISSION_ID\" -- python tune.py --trials 8"
    ]);
    let head = spec["rayClusterSpec"]["headGroupSpec"]["template"]["spec"].as_object_mut().expect("a pod");
    assert!(head.remove("volumes").is_some(), "there were none then");
    let mut new: Value = old.clone();
    new["spec"]["suspend"] = json!(true);
    assert_eq!(lines(&admit(&KIND, new, Some(&old)).err().unwrap_or_default()), "");
}

#[test]
fn a_job_whose_stored_submitter_is_unrestricted_accepts_its_manifest() {
    let restrict = |mut job: Value| {
        let head = &mut job["spec"]["rayClusterSpec"]["headGroupSpec"]["template"]["spec"];
        head["securityContext"] = json!({"runAsUser": 1000});
        head["containers"][0]["securityContext"] = json!({"allowPrivilegeEscalation": false});
        job
    };
    let old = restrict(render::value(&KIND, &object(&KIND, RAY_JOB)));
    let errors = |new: Value| lines(&admit(&KIND, new, Some(&old)).err().unwrap_or_default());
    assert_eq!(errors(restrict(decoded(&KIND, RAY_JOB))), "");
    assert_eq!(errors(old.clone()), "");
    let mut as_root = old.clone();
    as_root["spec"]["submitterPodTemplate"]["spec"]["securityContext"] = json!({"runAsUser": 0});
    assert!(errors(as_root).contains("field is immutable"));
}
