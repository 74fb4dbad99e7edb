//! Custom modules: `muster burst test`, and pools that use them.

use std::fs;
use std::path::Path;
use std::process::Command;

use muster_e2e::local::{Federation, condition, jobs_path, muster_exe, runs_of, until};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};

use super::pool::{POOLS, Pool, Step, agents_below, burst_job, pool_document, terraform};
use super::{completed, with_terraform};
use crate::sandbox::checkout;

/// A module whose only resource is a file. It starts no agent, so its members never join.
const MAIN: &str = r#"
variable "cloud" { type = string }
resource "terraform_data" "machine" {
  input = { tags = local.tags, token = var.join_token }
  lifecycle { ignore_changes = all }
  provisioner "local-exec" { command = "touch ${var.cloud}/${var.intent}" }
}
"#;
const SCRIPT: &str = r#"set -e
case $1 in
list) ls "$BURST_VAR_cloud" ;;
console) seq 30; test -e "$BURST_VAR_cloud/$BURST_INTENT"; echo "no driver" ;;
destroy) rm -f "$BURST_VAR_cloud/$BURST_INTENT" ;;
esac
"#;

/// Writes the module as `mine`, with one text replaced, and returns a pool for it.
fn module(folder: &Path, old: &str, new: &str) -> Value {
    let mine = folder.join("mine");
    fs::create_dir_all(&mine).unwrap();
    let hub = fs::read_to_string(checkout().join("terraform/contract/hub.tf")).unwrap();
    for (name, text) in [("hub.tf", hub.as_str()), ("main.tf", MAIN), ("member.sh", SCRIPT)] {
        fs::write(mine.join(name), text.replace(old, new)).unwrap();
    }
    let mut pool = pool_document("mine");
    pool["spec"]["module"] = json!("./mine");
    pool["spec"]["variables"] = json!({"cloud": folder.join("cloud")});
    pool
}

#[test]
fn burst_test_names_the_broken_rule_and_leaves_nothing() {
    let Some(terraform) = terraform() else { return };
    for (old, new, check, detail) in [
        ("", "", "destroy", "succeed"),
        ("list) ls", "list) echo 1; ls", "list", "another pool"),
        ("sensitive   = true", "", "plan", "sensitive"),
        ("var.cloud", "var.clod", "plan", "clod"),
        ("tags = local.tags, ", "", "tags", "var.intent"),
        ("list) ls", "list) true", "create", "does not print"),
        ("ignore_changes = all", "", "repeat", "ignore_changes"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("pool.json"), module(folder.path(), old, new).to_string()).unwrap();
        fs::create_dir(folder.path().join("cloud")).unwrap();
        let mut command = Command::new(muster_exe());
        command.args(["burst", "test", "mine", "-f", "pool.json", "--apply", "-o", "json"]);
        command.current_dir(&folder).env("TMPDIR", folder.path()).env("MUSTER_TERRAFORM", &terraform);
        let output = command.output().unwrap();
        assert_eq!(output.status.code(), Some(i32::from(!old.is_empty())), "{output:?}");
        let report: Value = serde_json::from_slice(&output.stdout).unwrap();
        let checks = report["checks"].as_array().unwrap();
        let last = checks.iter().find(|one| one["passed"] == false).or(checks.last()).unwrap();
        assert!(last["name"] == check && last["detail"].as_str().unwrap().contains(detail), "{report}");
        assert_eq!(fs::read_dir(folder.path().join("cloud")).unwrap().count(), 0, "{report}");
    }
}

/// With the policy of `aws-spot`, Terraform cannot destroy a spot machine, but can forget one that the script has removed.
#[tokio::test(flavor = "multi_thread")]
async fn a_destroy_that_needs_the_script_succeeds_in_one_run() {
    let Some(terraform) = terraform() else { return };
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("cloud")).unwrap();
    let refusal = r#"provisioner "local-exec" {
        when    = destroy
        command = "test ! -e $BURST_VAR_cloud/$BURST_INTENT"
    }
    lifecycle {"#;
    let mut document = module(folder.path(), "lifecycle {", refusal);
    document["spec"]["min"] = json!(1);
    document["spec"]["joinTimeout"] = json!("1s");
    let counting = SCRIPT.replace("destroy)", "destroy) echo run >>\"$BURST_VAR_cloud.$BURST_INTENT\";");
    fs::write(folder.path().join("mine/member.sh"), counting).unwrap();
    let mut options = with_terraform(&terraform);
    options.env.push(("MUSTER_TERRAFORM_MODULES".to_owned(), folder.path().display().to_string()));
    let federation = Federation::start(&options);
    federation.create(POOLS, &document).await;
    let removed = until("the member to be removed", || async {
        let pool = federation.get(&format!("{POOLS}/mine")).await?;
        pool["status"]["members"].as_array()?.iter().find(|member| member["phase"] == "Failed").cloned()
    });
    let intent = removed.await["intent"].as_str().unwrap().to_owned();
    assert_eq!(fs::read_to_string(folder.path().join(format!("cloud.{intent}"))).unwrap(), "run\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pool_uses_a_module_of_the_allowed_folder() {
    let Some(terraform) = terraform() else { return };
    let folder = tempfile::tempdir().unwrap();
    let mut options = with_terraform(&terraform);
    options.env.push(("MUSTER_TERRAFORM_MODULES".to_owned(), folder.path().display().to_string()));
    let federation = Federation::start(&options);
    let mut document = module(folder.path(), "", "");
    document["spec"]["min"] = json!(1);
    document["spec"]["joinTimeout"] = json!("1s");

    let mut missing = document.clone();
    missing["spec"]["module"] = json!("./other");
    let reply = federation.api().request(http::Method::POST, POOLS, Some(&missing)).await.unwrap();
    let body = String::from_utf8_lossy(&reply.body);
    assert!(reply.status == 422 && body.contains("spec.module") && body.contains("cannot read"), "{body}");

    // The module cannot list its resources, as with wrong credentials.
    federation.create(POOLS, &document).await;
    let get = || async { federation.get(&format!("{POOLS}/mine")).await };
    let refused = until("the pool names the error", || async {
        get()
            .await
            .filter(|pool| condition(pool, "Ready").is_some_and(|(_, why)| why.contains("No such file")))
    });
    assert_eq!(refused.await["status"]["active"], 0);

    fs::create_dir(folder.path().join("cloud")).unwrap();
    let failed = until("a member that never joined is removed", || async {
        Some(get().await?["status"]["members"][0].clone()).filter(|member| member["phase"] == "Failed")
    });
    let failed = failed.await;
    assert!(failed["failure"].as_str().unwrap().contains("did not join"), "{failed}");
    assert!(failed["cost"].as_str().unwrap().parse::<f64>().unwrap() > 0.0, "{failed}");
    assert!(!folder.path().join("cloud").join(failed["intent"].as_str().unwrap()).exists());

    let mut why = Command::new(muster_exe());
    why.args(["burst", "why", "mine"]).env("KUBECONFIG", federation.dir.join("kubeconfig"));
    let why = String::from_utf8(why.output().unwrap().stdout).unwrap();
    assert!(why.contains("Its consoles end with:\n  12\n") && why.ends_with("  30\n  no driver\n"), "{why}");
}

/// Writes `process-cluster` as the module `mine`, whose listing also has the lines of the file `states`. Returns its pool.
fn module_with_states(folder: &Path, root: &Path) -> Value {
    let mine = folder.join("mine");
    fs::create_dir_all(&mine).unwrap();
    let states = folder.join("states");
    fs::write(&states, "").unwrap();
    let listing = format!("list) list; cat {} ;;", states.display());
    for name in ["main.tf", "variables.tf", "member.sh"] {
        let text =
            fs::read_to_string(checkout().join("terraform/modules/process-cluster").join(name)).unwrap();
        fs::write(mine.join(name), text.replace("list) list ;;", &listing)).unwrap();
    }
    let mut pool = pool_document("mine");
    pool["spec"]["module"] = json!("./mine");
    pool["spec"]["backend"] = json!("process");
    pool["spec"]["variables"] = json!({"root": root, "stop_seconds": 1});
    pool
}

#[tokio::test(flavor = "multi_thread")]
async fn the_job_of_a_terminated_machine_restarts_on_a_new_member() {
    let Some(terraform) = terraform() else { return };
    let folder = tempfile::tempdir().unwrap();
    let mut options = with_terraform(&terraform);
    options.env.push(("MUSTER_TERRAFORM_MODULES".to_owned(), folder.path().display().to_string()));
    let federation = Federation::start(&options);
    let pool =
        Pool::create(&federation, &module_with_states(folder.path(), &federation.dir.join("burst"))).await;
    // Only the first attempt keeps running.
    let mark = folder.path().join("started");
    let script = format!("if mkdir {0}; then while [ -d {0} ]; do sleep 0.1; done; fi", mark.display());
    let mut job = burst_job("train", &script);
    job["spec"]["backoffLimit"] = json!(0);
    federation.create(&jobs_path(), &job).await;
    let member = pool.member_at(&federation, Step::Ready).await;
    until("the job runs", || async { mark.exists().then_some(()) }).await;

    let status = federation.get(&format!("{POOLS}/mine")).await.unwrap();
    let intent = status["status"]["members"][0]["intent"].as_str().unwrap();
    for agent in agents_below(&pool.root) {
        kill(Pid::from_raw(agent), Signal::SIGKILL).unwrap();
    }
    fs::write(folder.path().join("states"), format!("{intent} agent terminated\n")).unwrap();
    // A new leader sweeps at once.
    assert!(federation.signal(&federation.leader().await, Signal::SIGKILL));

    completed(&federation, "train").await;
    let runs = runs_of(&federation, "train").await;
    let ends: Vec<(bool, &str)> = runs.iter().map(|run| (run.cluster == member, &*run.phase)).collect();
    assert_eq!(ends, [(true, "Stopped"), (false, "Succeeded")]);
}

#[tokio::test(flavor = "multi_thread")]
async fn burst_test_waits_for_a_real_join_and_leaves_no_member() {
    let Some(terraform) = terraform() else { return };
    let federation = Federation::start(&with_terraform(&terraform));
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("cloud")).unwrap();
    let mut without_agent = module(folder.path(), "", "");
    without_agent["spec"]["joinTimeout"] = json!("1s");
    for (module, pool, joins) in
        [("process-cluster", pool_document("mine"), true), ("mine", without_agent, false)]
    {
        fs::write(folder.path().join("pool.json"), pool.to_string()).unwrap();
        let mut command = Command::new(muster_exe());
        command.args(["burst", "test", module, "-f", "pool.json", "--join", "-o", "json"]);
        command.current_dir(&folder).env("TMPDIR", folder.path()).env("MUSTER_TERRAFORM", &terraform);
        let output = command.env("KUBECONFIG", federation.dir.join("kubeconfig")).output().unwrap();
        assert_eq!(output.status.code(), Some(i32::from(!joins)), "{output:?}");
        let report: Value = serde_json::from_slice(&output.stdout).unwrap();
        let join = report["checks"].as_array().unwrap().iter().find(|check| check["name"] == "join");
        assert_eq!(join.map(|check| &check["passed"]), Some(&json!(joins)), "{report}");
    }
    let clusters = federation.get("/apis/muster.sh/v1alpha1/clusters").await.unwrap();
    assert!(!clusters.to_string().contains("trial-"), "{clusters}");
    assert_eq!(agents_below(folder.path()), Vec::<i32>::new());
    assert_eq!(fs::read_dir(folder.path().join("cloud")).unwrap().count(), 0);
}
