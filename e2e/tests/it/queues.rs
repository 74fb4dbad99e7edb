//! Queues on real processes, through `muster`, `kubectl` and `kubectl kueue`.

use muster_e2e::local::{Federation, Options, job, muster_exe, until};
use muster_e2e::tools::{Tool, or_skip};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::kubectl::run::Kubectl;

fn queued(name: &str, queue: &str, script: &str) -> Value {
    let mut job = job(name, script, 2);
    job["metadata"]["labels"] = json!({"kueue.x-k8s.io/queue-name": queue});
    job["spec"]["backoffLimit"] = json!(0);
    job
}

async fn shows(program: &Kubectl, line: &str, text: &str) {
    until(&format!("`{line}` to show {text}"), || async {
        program.run_line(line).await.out.contains(text).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_preemption_outlasts_its_leader() {
    let hub = Federation::start(&Options::default());
    let muster = Kubectl::new(muster_exe(), &hub, "");
    muster.ok("queue create owners --gpus 2 --borrow").await;
    muster.ok("queue create guests --gpus 0 --borrow").await;
    let saved = hub.dir.join("saved").display().to_string();
    let on_signal = format!("echo saving; until test -e {saved}; do sleep 0.1; done; exit 1");
    let mut guest = queued(
        "guest",
        "guests",
        &format!("test -e {saved} && exit; trap '{on_signal}' TERM; echo working; sleep 600 & wait"),
    );
    guest["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = json!(120);
    muster.ok_with("apply -f -", guest).await;
    shows(&muster, "logs job/guest", "working").await;

    let owner = queued("owner", "owners", &format!("test -e {saved}"));
    assert!(muster.run(&["plan", "-f", "-"], &owner.to_string()).await.out.contains("default/guest"));
    muster.ok_with("apply -f -", owner).await;
    shows(&muster, "logs job/guest", "saving").await;
    assert!(hub.signal(&hub.leader().await, Signal::SIGKILL));
    shows(&muster, "why owner", "Preempts:   default/guest").await;
    shows(&muster, "get events", "Preempted by default/owner").await;
    std::fs::write(saved, "").unwrap();
    muster.ok("wait job/owner").await;
    muster.ok("wait job/guest").await;
}

#[tokio::test]
async fn kueues_plugin_lists_stops_and_resumes() {
    let Some([kubectl, plugin]) = or_skip([Tool::Kubectl134, Tool::Kueuectl]) else { return };
    let hub = Federation::start(&Options::default());
    let [muster, kubectl, plugin] = [muster_exe(), kubectl, plugin].map(|exe| Kubectl::new(exe, &hub, ""));
    muster.ok("queue create team --gpus 2").await;
    for name in ["first", "second"] {
        kubectl.ok_with("apply -f -", queued(name, "team", "sleep 600")).await;
    }
    shows(&kubectl, "get workload job-second -o yaml", "held by default/first").await;
    for (kind, text) in [
        ("clusterqueue", "team"),
        ("localqueue", "team"),
        ("resourceflavor", "default-flavor"),
        ("workload", "PENDING"),
    ] {
        assert!(plugin.ok(&format!("list {kind}")).await.contains(text), "{kind}");
    }
    kubectl.ok("delete job second").await;
    for target in ["workload job-first", "localqueue team", "clusterqueue team"] {
        for (verb, is_admitted) in [("stop", false), ("resume", true)] {
            plugin.ok(&format!("{verb} {target}")).await;
            kubectl.ok(&format!("wait --for=condition=QuotaReserved={is_admitted} workload/job-first")).await;
        }
    }
}
