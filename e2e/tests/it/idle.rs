//! Idle jobs are warned of and reclaimed. The simulator's `fleet::idle_tests` checks the times.

use std::time::Duration;

use muster_e2e::local::{Federation, Frozen, Options, job, job_path, muster_exe, until_within};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::kubectl::run::Kubectl;

const PATIENCE: Duration = Duration::from_secs(120);

/// Starts a federation that samples every second, and returns it with its administrator's `muster`.
pub fn sampled(args: &[&str]) -> (Federation, Kubectl) {
    let args = args.iter().map(|arg| (*arg).to_owned()).collect();
    let env = vec![("MUSTER_GPU_SAMPLE_INTERVAL".to_owned(), "1s".to_owned())];
    let hub = Federation::start_in_memory(&Options { args, env, ..Options::steady() });
    let muster = Kubectl::new(muster_exe(), &hub, "");
    (hub, muster)
}

/// Returns a policy that acts after three idle seconds.
fn policy(name: &str, action: &str) -> Value {
    let spec = json!({"action": action, "window": "3s", "startupGrace": "0s"});
    json!({"apiVersion": "muster.sh/v1alpha1", "kind": "IdlePolicy", "metadata": {"name": name}, "spec": spec})
}

/// Returns a Job for simulated members.
fn simulated(name: &str, activity: &str) -> Value {
    let mut job = job(name, "true", 1);
    job["spec"]["template"]["metadata"]["annotations"] =
        json!({"muster.sh/simulated-seconds": "3600", "muster.sh/simulated-gpu-activity": activity});
    job
}

async fn wait_for(hub: &Federation, path: &str, is_ready: impl Fn(&Value) -> bool) -> Value {
    until_within(PATIENCE, path, || async { hub.get(path).await.filter(&is_ready) }).await
}

/// Waits for an Event of the object with this name in `default`, and returns its message.
async fn wait_for_event(hub: &Federation, name: &str, reason: &str) -> String {
    let path =
        format!("/api/v1/namespaces/default/events?fieldSelector=involvedObject.name={name},reason={reason}");
    let events = wait_for(hub, &path, |events| events["items"][0].is_object()).await;
    events["items"][0]["message"].as_str().unwrap().to_owned()
}

async fn assert_why(muster: &Kubectl, job: &str, words: &str) {
    let said = muster.run(&["why", job], "").await;
    assert!(said.out.contains(words), "{words}: {}{}", said.out, said.err);
}

#[tokio::test]
async fn an_idle_job_gets_its_signal_frees_its_quota_and_resumes() {
    let (hub, muster) = sampled(&["--controllers=1"]);
    muster.ok("queue create team --gpus 2").await;
    let saved = hub.dir.join("saved").display().to_string();
    let script = format!("test -e {saved} && exit; trap 'touch {saved}; exit 1' TERM; sleep 600 & wait");
    let mut idler = job("idler", &script, 2);
    idler["metadata"]["labels"] = json!({"kueue.x-k8s.io/queue-name": "team"});
    idler["spec"]["backoffLimit"] = json!(0);
    idler["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = json!(60);
    // Kueue's users submit suspended jobs, which the queue resumes.
    idler["spec"]["suspend"] = json!(true);
    muster.ok_with("apply -f -", &idler).await;
    wait_for(&hub, "/muster/v1/idle", |list| list["jobs"][0]["action"] == "Report").await;
    let refused = muster.refused("idle postpone idler", "").await;
    assert!(refused.contains("nothing to postpone"), "{refused}");
    let refused = muster.refused("idle resume idler", "").await;
    assert!(refused.contains("is not suspended"), "{refused}");

    let mut next = job("next", &format!("test -e {saved}"), 2);
    next["metadata"]["labels"] = idler["metadata"]["labels"].clone();
    next["spec"]["backoffLimit"] = json!(0);
    muster.ok_with("apply -f -", next).await;
    let mut policy = policy("team", "Suspend");
    policy["spec"]["clusterQueues"] = json!(["team"]);
    muster.ok_with("apply -f -", policy).await;
    muster.ok("wait job/next").await;
    let warning = wait_for_event(&hub, "idler", "IdleWarning").await;
    assert!(warning.contains("`muster idle postpone job/idler -n default`"), "{warning}");
    let notice = wait_for_event(&hub, "idler", "IdleSuspended").await;
    assert!(notice.contains("`muster idle resume job/idler -n default`"), "{notice}");
    assert_why(
        &muster,
        "idler",
        "suspended because its GPUs were idle; `muster idle resume job/idler -n default`",
    )
    .await;

    idler["metadata"]["labels"]["seen"] = json!("true");
    muster.ok_with("apply -f -", &idler).await;
    assert_eq!(muster.get("job idler").await["spec"]["suspend"], true, "another field's change resumed it");
    muster.ok("idle resume job/idler -n default").await;
    muster.ok("wait job/idler").await;
}

#[tokio::test]
async fn a_team_postpones_only_its_own_countdown_which_outlasts_the_leader() {
    let (hub, admin) = sampled(&["--simulate=2"]);
    let ada = team_member(&hub, &admin, "cv").await;
    let bob = team_member(&hub, &admin, "speech").await;
    let mut long = policy("cv", "Delete");
    long["spec"]["namespaces"] = json!(["cv"]);
    long["spec"]["window"] = json!("1h");
    long["spec"]["warning"] = json!("3598s");
    long["spec"]["maxPostponement"] = json!("90m");
    admin.ok_with("apply -f -", &long).await;
    assert!(ada.refused("apply -f -", policy("cv", "Report")).await.contains("forbidden"));
    for (name, activity) in [("sleeper", "0"), ("trainer", "90"), ("unknown", "?")] {
        ada.ok_with("apply -f -", simulated(name, activity)).await;
    }
    let is_warned = |list: &Value| list["jobs"][0]["state"] == "Warned" && list["unmeasured"] == 1;
    let before = wait_for(&hub, "/muster/v1/idle", is_warned).await;
    assert_eq!(before["jobs"].as_array().unwrap().len(), 1, "{before}");
    assert_eq!(before["jobs"][0]["job"]["name"], "sleeper");
    assert_eq!(before["gpus"], 0.0);
    let trial = "/muster/v1/idle?threshold=90&window=1s";
    wait_for(&hub, trial, |list| list["gpus"] == 2.0).await;

    assert!(!bob.ok("idle").await.contains("sleeper"));
    assert!(bob.refused("idle postpone cv/sleeper", "").await.contains("forbidden"));
    assert!(!admin.ok("idle -n speech").await.contains("sleeper"));
    assert!(admin.refused("idle --window 0s", "").await.contains("window: must be longer than 0"));
    assert!(admin.refused("idle --threshold 100", "").await.contains("--threshold"));

    assert_why(&ada, "sleeper", "its GPUs are idle; IdlePolicy cv deletes it in ").await;
    let due = before["jobs"][0]["dueAt"].as_str().unwrap();
    assert_why(&ada, "sleeper", &format!(", at {due}; `muster idle postpone job/sleeper -n cv`")).await;
    ada.ok("idle postpone sleeper").await;
    let refused = ada.refused("idle postpone sleeper --for 31m", "").await;
    assert!(refused.contains("30m are left"), "{refused}");
    let is_postponed = |list: &Value| list["jobs"][0]["state"] == "Postponed";
    let postponed = wait_for(&hub, "/muster/v1/idle", is_postponed).await["jobs"][0].clone();
    assert!(postponed["postponedUntil"].as_str() > before["jobs"][0]["dueAt"].as_str(), "{postponed}");
    let until = postponed["postponedUntil"].as_str().unwrap();
    assert_why(&ada, "sleeper", &format!("idle GPUs are not reclaimed before {until}")).await;

    // The new leader reclaims the other team's job, and keeps the postponement.
    bob.ok_with("apply -f -", simulated("forgotten", "0")).await;
    admin.ok_with("apply -f -", policy("all", "Report")).await;
    assert!(hub.signal(&hub.leader().await, Signal::SIGKILL));
    wait_for(&hub, "/muster/v1/idle?namespace=speech", |list| list["jobs"][0]["state"] == "Due").await;
    admin.ok_with("apply -f -", policy("all", "Delete")).await;
    wait_for(&hub, "/apis/batch/v1/namespaces/speech/jobs", |list| list["items"] == json!([])).await;
    let after = wait_for(&hub, "/muster/v1/idle?namespace=cv", is_postponed).await;
    assert_eq!(after["jobs"][0]["postponedUntil"], postponed["postponedUntil"]);
}

/// Creates a team with a namespace of its name, and returns the `muster` of its member.
pub async fn team_member(hub: &Federation, admin: &Kubectl, team: &str) -> Kubectl {
    admin.ok(&format!("team add {team} --namespace {team} --member {team}-user")).await;
    let kubeconfig = hub.dir.join(team);
    std::fs::write(&kubeconfig, admin.ok(&format!("user add {team}-user --namespace {team}")).await).unwrap();
    Kubectl::of(muster_exe(), kubeconfig, "")
}

#[tokio::test]
async fn a_job_on_a_silent_member_is_spared_until_it_is_measured_again() {
    let (hub, muster) = sampled(&["--controllers=1"]);
    for (name, member) in [("silent", "onprem-berlin"), ("witness", "onprem-paris")] {
        let mut job = job(name, "sleep 600", 1);
        job["spec"]["template"]["spec"]["nodeSelector"] = json!({"muster.sh/cluster": member});
        muster.ok_with("apply -f -", job).await;
    }
    muster.ok_with("apply -f -", policy("all", "Report")).await;
    wait_for(&hub, "/muster/v1/idle", |list| list["gpus"] == 2.0).await;
    let frozen = Frozen::freeze(&hub, "onprem-berlin");
    let is_silent = |list: &Value| list["unmeasured"] == 1 && list["jobs"][0]["job"]["name"] == "witness";
    wait_for(&hub, "/muster/v1/idle", is_silent).await;
    muster.ok_with("apply -f -", policy("all", "Suspend")).await;
    wait_for_event(&hub, "witness", "IdleSuspended").await;
    assert_eq!(muster.get("job silent").await["spec"]["suspend"], false);
    frozen.thaw();
    wait_for(&hub, &job_path("silent"), |job| job["spec"]["suspend"] == true).await;
}

#[tokio::test]
async fn each_kind_is_suspended_by_its_own_field_or_reported() {
    let (hub, muster) = sampled(&["--controllers=1", "--simulate=2"]);
    muster.ok_with("apply -f -", policy("all", "Suspend")).await;
    for object in idle_jobs_of_several_kinds() {
        muster.ok_with("apply -f -", object).await;
    }
    for name in ["pod", "serve-0"] {
        let report = wait_for_event(&hub, name, "IdleWarning").await;
        assert!(report.ends_with("only reports this"), "{name}: {report}");
    }
    assert_why(&muster, "pod/pod", "its GPUs are idle; IdlePolicy all only reports this").await;
    let suspended = [
        ("job", "spread", "/spec/suspend"),
        ("jobset", "set", "/spec/suspend"),
        ("pytorchjob", "torch", "/spec/runPolicy/suspend"),
    ];
    for (_, name, _) in suspended {
        wait_for_event(&hub, name, "IdleSuspended").await;
    }
    muster.ok_with("apply -f -", policy("all", "Report")).await;
    wait_for(&hub, "/muster/v1/top", |top| top["total"]["jobs"] == 2).await;
    for (kind, name, field) in suspended {
        assert_eq!(muster.get(&format!("{kind} {name}")).await.pointer(field), Some(&json!(true)), "{kind}");
        muster.ok(&format!("idle resume {kind}/{name}")).await;
    }
    wait_for(&hub, "/muster/v1/idle", |list| list["jobs"].as_array().unwrap().len() == 5).await;
}

pub fn idle_jobs_of_several_kinds() -> [Value; 5] {
    let object = |version: &str, kind: &str, name: &str, spec: Value| {
        let metadata = json!({"name": name});
        json!({"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec})
    };
    let mut template = simulated("any", "0")["spec"]["template"].clone();
    template["spec"]["containers"][0]["name"] = json!("pytorch");
    let mut pod = object("v1", "Pod", "pod", template["spec"].clone());
    pod["metadata"]["annotations"] = template["metadata"]["annotations"].clone();
    let mut spread = simulated("spread", "0");
    spread["metadata"]["annotations"] = json!({"muster.sh/gang": "false"});
    spread["spec"]["parallelism"] = json!(3);
    spread["spec"]["completions"] = json!(3);
    let set = json!({"replicatedJobs": [{"name": "main", "template": {"spec": {"template": template}}}]});
    let torch = json!({"pytorchReplicaSpecs": {"Master": {"template": template}}});
    template["spec"]["restartPolicy"] = json!("Always");
    let serve = json!({"replicas": 1, "leaderWorkerTemplate": {"size": 1, "workerTemplate": template}});
    [
        pod,
        spread,
        object("jobset.x-k8s.io/v1alpha2", "JobSet", "set", set),
        object("kubeflow.org/v1", "PyTorchJob", "torch", torch),
        object("leaderworkerset.x-k8s.io/v1", "LeaderWorkerSet", "serve", serve),
    ]
}
