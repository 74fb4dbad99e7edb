//! `muster run` with working folders and outputs, `muster retry`, and interactive jobs.

use std::fs;
use std::path::Path;

use muster_e2e::local::{Federation, Options, job_path, until};
use nix::sys::signal::Signal;

use super::{Terminal, blocked, muster, release};

/// Fails for the rate 2 until the file that the first argument names exists.
const SCRIPT: &str = r#"
test ! -e secret.key || exit 9
echo "{\"loss\": $lr.5, \"from\": \"$ORIGIN\"}" > "$MUSTER_OUTPUT/metrics.json"
test "$lr" != 2 || test -e "$1" || exit 3
echo "trained index $JOB_COMPLETION_INDEX"
"#;

/// A CronJob and a Job, which name a folder beside their file.
const MANIFESTS: &str = r#"
apiVersion: batch/v1
kind: CronJob
metadata: {name: nightly}
spec:
  schedule: "@yearly"
  jobTemplate:
    metadata: {annotations: {muster.sh/workdir: FOLDER}}
    spec: {template: {spec: {restartPolicy: Never, containers: [{name: m, image: i, command: ["true"]}]}}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: copy, annotations: {muster.sh/workdir: FOLDER, muster.sh/outputs: "true"}}
spec:
  template:
    spec: {restartPolicy: Never, containers: [{name: m, image: i, command: [cp, input, $(MUSTER_OUTPUT)]}]}
"#;

fn start(flags: &[&str]) -> Federation {
    let args = ["--controllers=1"].iter().chain(flags).copied().map(str::to_owned).collect();
    Federation::start(&Options { args, ..Options::steady() })
}

#[tokio::test]
async fn a_job_and_its_retry_read_the_version_of_their_creation() {
    let federation = start(&[]);
    let folder = tempfile::tempdir().unwrap();
    let here = folder.path().display();
    let add = async |text: &str| {
        fs::create_dir_all(folder.path().join("rows")).unwrap();
        fs::write(folder.path().join("rows/part"), text).unwrap();
        muster(&federation, &format!("dataset add rows {here}/rows"), 0).await;
    };
    add("first\n").await;
    let script = format!(
        "cat $MUSTER_DATASET_ROWS/part; until test -e {here}/go; do sleep 0.1; done; rm {here}/fixed"
    );
    muster(&federation, &format!("run --name old --detach --data rows -- sh -c '{script}'"), 0).await;
    add("second\n").await;
    let new = muster(&federation, "run --data rows -- sh -c 'cat $MUSTER_DATASET_ROWS/part'", 0).await;
    assert_eq!(new.out, "second\n");
    fs::write(folder.path().join("go"), "").unwrap();
    muster(&federation, "wait job/old", 1).await;

    fs::write(folder.path().join("fixed"), "").unwrap();
    assert_eq!(muster(&federation, "retry job/old", 0).await.out, "first\n");
    muster(&federation, "dataset remove rows", 0).await;
    add("third\n").await;
    let late = muster(&federation, "retry job/old --name late --detach", 0).await;
    assert!(late.err.contains("read dataset rows v1, which is gone"), "{}", late.err);
}

#[tokio::test]
async fn a_sweep_returns_its_results_and_a_retry_completes_them() {
    let federation = start(&[]);
    let folder = tempfile::tempdir().unwrap();
    let here = folder.path().display();
    fs::create_dir(folder.path().join("code")).unwrap();
    for (name, text) in [("train.sh", SCRIPT), (".gitignore", "*.key"), ("secret.key", "")] {
        fs::write(folder.path().join("code").join(name), text).unwrap();
    }
    let log = |path: &str| fs::read_to_string(folder.path().join(path).join("muster.log")).unwrap();

    let flags = format!("--name s --sweep lr=1,2 --workdir {here}/code --setup 'export ORIGIN=setup'");
    let line = format!("run {flags} --output {here}/out -- sh train.sh {here}/fixed");
    let first = muster(&federation, &line, 3).await;
    let table = "INDEX   lr   EXIT   from    loss\n0       1    0      setup   1.5\n1       2    3      setup   2.5\n";
    assert!(first.out.ends_with(table), "{}", first.out);
    assert!(log("out/0_lr=1").contains("trained index 0"));
    assert!(!log("out/1_lr=2").contains("trained"));

    fs::write(folder.path().join("fixed"), "").unwrap();
    let second = muster(&federation, &format!("retry job/s --output {here}/out"), 0).await;
    assert!(second.out.starts_with("[1 lr=2] trained index 1\nINDEX"), "{}", second.out);
    assert!(log("out/1_lr=2").contains("trained index 1"));

    muster(&federation, "delete job s", 0).await;
    muster(&federation, &format!("outputs job/s --to {here}/later --remove"), 0).await;
    assert!(log("later/0").contains("trained index 0"));
    muster(&federation, "outputs job/s --list", 1).await;

    let missing = muster(&federation, &format!("run --workdir {here}/none -- true"), 65).await;
    assert!(missing.err.contains("working folder"), "{}", missing.err);
}

#[tokio::test]
async fn outputs_outlast_a_drain_and_an_agent_and_their_loss_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let here = folder.path().display();
    fs::write(folder.path().join("store.json"), r#"{"namespaceMib": 1}"#).unwrap();
    let federation = start(&[&format!("--store-config={here}/store.json")]);
    let steps = || fs::read_to_string(folder.path().join("steps")).unwrap_or_default();
    let wait_for_steps =
        |want: &'static str| until(want, move || async move { (steps() == want).then_some(()) });

    muster(&federation, "cluster cordon aws-use1-spot gcp-usc1-spot", 0).await;
    let step = |word: &str| format!("echo {word} >> $MUSTER_OUTPUT/steps; echo {word} >> {here}/steps");
    let script = format!("{}; {}; {}", step("start"), blocked(&federation, "go"), step("end"));
    muster(&federation, &format!("run --name moved --detach -- sh -c '{script}'"), 0).await;
    wait_for_steps("start\n").await;
    muster(&federation, "cluster drain onprem-paris", 0).await;
    wait_for_steps("start\nstart\n").await;
    muster(&federation, &format!("outputs moved --to {here}/drained"), 0).await;
    assert_eq!(fs::read_to_string(folder.path().join("drained/steps")).unwrap(), "start\n");

    // The pod ends unseen, so the next agent stores its outputs.
    assert!(federation.signal("onprem-berlin", Signal::SIGSTOP));
    release(&federation, "go");
    wait_for_steps("start\nstart\nend\n").await;
    assert!(federation.signal("onprem-berlin", Signal::SIGKILL));
    muster(&federation, "wait moved", 0).await;
    muster(&federation, &format!("outputs moved --to {here}/done"), 0).await;
    assert_eq!(fs::read_to_string(folder.path().join("done/steps")).unwrap(), "start\nend\n");

    let fetched = muster(&federation, &format!("outputs moved --to {here}/done"), 0).await.err;
    assert!(fetched.contains("an earlier pod of the job left outputs too"), "{fetched}");

    let line = format!("run --output {here}/big -- sh -c 'head -c 2000000 /dev/zero > $MUSTER_OUTPUT/big'");
    let said = muster(&federation, &line, 1).await.err;
    assert!(said.contains("store.namespaceMib") && said.contains("not all of its outputs"), "{said}");
}

/// Returns the contents of the files with this name below a folder.
fn contents(folder: &Path, name: &str) -> Vec<String> {
    let mut found = Vec::new();
    for path in fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()) {
        if path.ends_with(name) {
            found.extend(fs::read_to_string(&path));
        } else if !path.is_symlink() {
            found.extend(contents(&path, name));
        }
    }
    found
}

#[tokio::test]
async fn refused_outputs_fail_the_commands_and_are_stored_when_there_is_room() {
    let folder = tempfile::tempdir().unwrap();
    let here = folder.path().display();
    fs::write(folder.path().join("store.json"), r#"{"namespaceMib": 4}"#).unwrap();
    let federation = start(&[&format!("--store-config={here}/store.json")]);
    let write = |bytes: u32| format!("sh -c 'head -c {bytes} /dev/urandom > $MUSTER_OUTPUT/weights'");
    muster(&federation, &format!("run --name filler -- {}", write(3_500_000)), 0).await;

    let jobs = [("spread", "--array 2"), ("gang", "--nodes 2")];
    for (name, shape) in jobs {
        let said =
            muster(&federation, &format!("run --name {name} {shape} -- {}", write(800_000)), 1).await.err;
        assert!(said.contains("the outputs of 2 pods are missing"), "{said}");
        for verb in ["wait", "outputs"] {
            let said = muster(&federation, &format!("{verb} {name}"), 1).await.err;
            assert!(said.contains("not all of its outputs are stored"), "{said}");
        }
    }

    muster(&federation, "outputs filler --remove", 0).await;
    for (name, _) in jobs {
        until("the end of the condition", || async {
            let job = federation.get(&job_path(name)).await?;
            (!job["status"].to_string().contains("OutputsStored")).then_some(())
        })
        .await;
        muster(&federation, &format!("wait {name}"), 0).await;
        let said = muster(&federation, &format!("outputs {name} --to {here}/{name}"), 0).await.err;
        assert!(!said.contains("warning"), "{said}");
        assert_eq!(fs::metadata(folder.path().join(name).join("1/weights")).unwrap().len(), 800_000);
    }
}

#[tokio::test]
async fn in_a_full_store_outputs_replace_only_their_earlier_versions() {
    let folder = tempfile::tempdir().unwrap();
    let here = folder.path().display();
    fs::write(folder.path().join("store.json"), r#"{"namespaceMib": 2}"#).unwrap();
    let federation = start(&[&format!("--store-config={here}/store.json")]);
    // The first pod writes the file `first` and fails. The second one writes the given file.
    let run = |second: &str| {
        let write = "head -c 1500000 /dev/urandom > $MUSTER_OUTPUT";
        let script =
            format!("if mkdir {here}/ran-{second}; then {write}/first; exit 1; fi; {write}/{second}");
        format!("run --name {second} --retries 1 -- sh -c '{script}'")
    };
    let said = muster(&federation, &run("first"), 0).await.err;
    assert!(said.contains("because the store has no room for both"), "{said}");
    muster(&federation, "outputs first --remove", 0).await;

    muster(&federation, &run("other"), 1).await;
    muster(&federation, &format!("outputs other --to {here}/kept"), 1).await;
    assert!(folder.path().join("kept/first").exists());
}

#[tokio::test]
async fn earlier_pods_and_jobs_keep_their_outputs_but_not_their_working_folders() {
    let federation = start(&[]);
    let folder = tempfile::tempdir().unwrap();
    let here = folder.path().display();
    fs::create_dir(folder.path().join("code")).unwrap();
    let script = format!(
        "if [ -e {here}/ran ]; then echo late > $MUSTER_OUTPUT/item; exit; fi
         touch {here}/ran; echo early > $MUSTER_OUTPUT/item; exit 1"
    );
    fs::write(folder.path().join("code/twice.sh"), script).unwrap();
    let flags = format!("--name work --array 1 --retries 1 --workdir {here}/code --output {here}/last");
    let said = muster(&federation, &format!("run {flags} -- sh twice.sh"), 0).await.err;
    assert!(said.contains("`muster outputs job/work -n default --earlier` fetches them"), "{said}");
    assert_eq!(contents(&folder.path().join("last"), "item"), ["late\n"]);
    muster(&federation, &format!("outputs work --earlier --to {here}/earlier"), 0).await;
    assert_eq!(contents(&folder.path().join("earlier"), "item"), ["early\n"]);
    until("the removal of the pods' copies", || async {
        let members = fs::read_dir(federation.dir.join("members")).unwrap().flatten();
        let mut copies = members.flat_map(|member| contents(&member.path().join("pods"), "twice.sh"));
        copies.next().is_none().then_some(())
    })
    .await;

    muster(&federation, "delete job work", 0).await;
    let link = "echo 1 > $MUSTER_OUTPUT/config; ln -s /etc/hostname $MUSTER_OUTPUT/weights";
    muster(&federation, &format!("run --name work -- sh -c '{link}'"), 0).await;
    let refusal = muster(&federation, "model register iris --from job/work", 65).await.err;
    assert!(refusal.contains("links that leave the folder (1), such as weights"), "{refusal}");
    let listed = muster(&federation, "outputs work --list", 0).await.out;
    assert_eq!(listed.split_once("Earlier jobs with this name:\n").unwrap().1.lines().count(), 3, "{listed}");
    muster(&federation, "outputs work --earlier --remove", 0).await;
    assert_eq!(muster(&federation, "outputs work --list", 0).await.out.lines().count(), 2);
}

#[tokio::test]
async fn a_team_sends_folders_with_manifests_and_keeps_its_outputs_to_itself() {
    let federation = start(&[]);
    let folder = tempfile::tempdir().unwrap();
    let here = folder.path().display();
    fs::create_dir(folder.path().join("code")).unwrap();
    fs::write(folder.path().join("code/input"), "text").unwrap();
    let unknown = format!("sha256:{}", "ab".repeat(32));
    for (name, workdir) in [("jobs.yaml", "code"), ("unknown.yaml", unknown.as_str())] {
        fs::write(folder.path().join(name), MANIFESTS.replace("FOLDER", workdir)).unwrap();
    }
    for team in ["cv", "speech"] {
        muster(&federation, &format!("team add {team} --namespace {team}"), 0).await;
        let line = format!("user add {team}-user --group {team} --namespace {team} > {here}/{team}");
        muster(&federation, &line, 0).await;
    }
    let own = format!("--kubeconfig {here}/cv");

    let refusals = muster(&federation, &format!("apply {own} -f {here}/unknown.yaml"), 65).await.err;
    assert_eq!(refusals.matches("no such working folder").count(), 2, "{refusals}");
    muster(&federation, &format!("apply {own} -f {here}/jobs.yaml --dry-run=server"), 0).await;
    let sent = muster(&federation, &format!("apply {own} -f {here}/jobs.yaml"), 0).await.err;
    assert_eq!(sent.matches(", 0 B sent").count(), 1, "only the second object finds the folder: {sent}");

    muster(&federation, &format!("wait {own} copy"), 0).await;
    muster(&federation, &format!("outputs {own} copy --to {here}/out"), 0).await;
    assert_eq!(fs::read_to_string(folder.path().join("out/input")).unwrap(), "text");
    let other = muster(&federation, &format!("outputs --kubeconfig {here}/speech cv/copy --list"), 77).await;
    assert!(other.err.contains("is forbidden"), "{}", other.err);
}

#[tokio::test]
async fn a_shell_ends_with_its_client() {
    let federation = start(&[]);
    let mut left = Terminal::start(&federation, "run -it --name left --setup 'export A=4' -- sh");
    let mut killed = Terminal::start(&federation, "run -it --name killed -- sh -c 'echo ready; cat'");
    left.press("echo sum $((A + 1)); exit 6\n");
    left.shows("sum 5").await;
    assert_eq!(left.code().await, Some(6));

    killed.shows("ready").await;
    killed.child.kill().await.unwrap();
    muster(&federation, "wait job/killed --timeout 30s", 0).await;
}
