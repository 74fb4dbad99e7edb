//! Each offered request does what its preview says, and leaves an audit record.

use muster_e2e::local::job;
use serde_json::{Value, json};

use super::site::{SLEEP, Site, User, array, column, entry, inputs, queued, suspended};
use crate::idle::{idle_jobs_of_several_kinds, sampled};

const CLASSES: &str = "/apis/kueue.x-k8s.io/v1beta2/workloadpriorityclasses";

/// Waits for the offer with this title.
async fn offer(user: &User, object: &str, title: &str) -> Value {
    let view = format!("actions?{object}");
    let offers = user.wait_for(&view, |offers| !entry(&offers["actions"], "title", title).is_null()).await;
    entry(&offers["actions"], "title", title).clone()
}

/// Takes an action as `ada`, checks the audit log, and returns the offer.
async fn take(site: &Site, ada: &User, object: &str, title: &str) -> Value {
    let offer = offer(ada, object, title).await;
    assert!(!offer["effects"][0].is_null(), "{offer}");
    let head = site.admin.view("audit?last=1").await["head"].clone();
    ada.send(&offer["request"]).await;
    let records = site.admin.view(&format!("audit?user=ada&after={head}")).await;
    // The hub repeats a patch that loses against a status update, and the log records each try.
    let is_conflict =
        |record: &&Value| record["refused"].as_str().is_some_and(|why| why.contains("is at revision"));
    let record = records["records"].as_array().unwrap().iter().find(|record| !is_conflict(record));
    assert!(
        record.is_some_and(|record| record["refused"].is_null() && record["principal"] == "ada"),
        "{title}: {records}"
    );
    offer
}

async fn titles(user: &User, object: &str) -> String {
    column(&user.view(&format!("actions?{object}")).await["actions"], "title").join(", ")
}

async fn bind(site: &Site, user: &str, role: &str) -> User {
    let binding = json!({"metadata": {"name": user}, "roleRef": {"kind": "ClusterRole", "name": role},
        "subjects": [{"kind": "User", "name": user}]});
    site.admin.post("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", &binding).await;
    site.user(user).await
}

#[tokio::test(flavor = "multi_thread")]
async fn actions_on_jobs_do_what_they_say() {
    let site = Site::start(1);
    let ada = site.team("lab", "ada").await;
    site.muster("queue create lab --gpus 8 -n lab").await;
    site.admin.post(CLASSES, &json!({"metadata": {"name": "high"}, "value": 100})).await;
    ada.submit("lab", &job("train", SLEEP, 1)).await;
    // Its queue resumes this job, and then ignores its `suspend`.
    ada.submit("lab", &queued(suspended("queued", 1), "lab")).await;
    for name in ["train", "queued"] {
        let object = format!("kind=Job&namespace=lab&name={name}");
        ada.wait_for_job("lab", name, "Running").await;
        assert_eq!(titles(&ada, &object).await, "Suspend, Set priority to high, Cancel");
        let suspend = take(&site, &ada, &object, "Suspend").await;
        assert_eq!(column(&suspend["affected"], "name"), [name]);
        ada.wait_for_job("lab", name, "Suspended").await;
        take(&site, &ada, &object, "Resume").await;
        let resumed = ada.wait_for_job("lab", name, "Running").await;
        assert_eq!(column(&resumed["runs"], "phase"), ["Stopped", "Running"]);
        take(&site, &ada, &object, "Set priority to high").await;
        assert_eq!(ada.wait_for_job("lab", name, "Running").await["priority"], 100);
    }
    let train = "kind=Job&namespace=lab&name=train";
    assert_eq!(titles(&bind(&site, "viewer", "view").await, train).await, "");
    let suspend = offer(&ada, train, "Suspend").await;
    let cancel = take(&site, &ada, train, "Cancel").await;
    ada.wait_for("jobs/rows?ids=Job/lab/train", |rows| rows["rows"] == json!([])).await;
    ada.submit("lab", &job("train", SLEEP, 1)).await;
    for old in [cancel, suspend] {
        let (code, body) = ada.try_send(&old["request"]).await;
        assert!(code >= 400 && body.to_lowercase().contains("uid"), "an old offer reached a new job: {body}");
    }

    ada.submit("lab", &array("sweep", "[ $JOB_COMPLETION_INDEX != 2 ]")).await;
    let sweep = "kind=Job&namespace=lab&name=sweep";
    take(&site, &ada, sweep, "Retry").await;
    assert_eq!(ada.wait_for_job("lab", "sweep-retry-1", "Failed").await["completions"], 1);
    assert_eq!(offer(&ada, sweep, "Retry").await["request"]["body"]["metadata"]["name"], "sweep-retry-2");
    assert_eq!(titles(&ada, sweep).await, "Retry, Delete");
}

#[tokio::test(flavor = "multi_thread")]
async fn other_kinds_are_submitted_suspended_resumed_and_cancelled() {
    let (federation, _) = sampled(&["--controllers=1", "--simulate=1"]);
    let site = Site { admin: User(federation.api()), federation };
    let ada = site.team("lab", "ada").await;
    for manifest in idle_jobs_of_several_kinds() {
        let review = ada.review("lab", &manifest.to_string()).await;
        ada.send(&review["objects"][0]["request"]).await;
    }
    let audit = site.admin.view("audit?user=ada").await;
    assert_eq!(column(&audit["records"], "name"), ["pod", "spread", "set", "torch", "serve"]);
    assert_eq!(column(&audit["records"], "verb"), ["create"; 5]);

    for name in ["spread", "set", "torch", "pod", "serve-0"] {
        let page = ada.wait_for_job("lab", name, "Running").await;
        let object = format!("kind={}&namespace=lab&name={name}", page["kind"].as_str().unwrap());
        if matches!(name, "pod" | "serve-0") {
            assert!(!titles(&ada, &object).await.contains("Suspend"), "{name}");
        } else {
            take(&site, &ada, &object, "Suspend").await;
            ada.wait_for_job("lab", name, "Suspended").await;
            take(&site, &ada, &object, "Resume").await;
            ada.wait_for_job("lab", name, "Running").await;
        }
        // The group of a LeaderWorkerSet would be created again.
        if page["owner"].is_null() {
            take(&site, &ada, &object, "Cancel").await;
        }
    }
    ada.wait_for("jobs", |table| column(&table["rows"], "name") == ["serve-0"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn actions_on_the_fleet_do_what_they_say() {
    let site = Site::start(1);
    let ada = bind(&site, "ada", "cluster-admin").await;
    site.muster("queue create vision --gpus 8").await;
    ada.submit("default", &queued(job("train", SLEEP, 1), "vision")).await;
    let running = ada.wait_for_job("default", "train", "Running").await;
    let first = running["clusters"][0].as_str().unwrap();
    let member = format!("kind=Cluster&name={first}");
    take(&site, &ada, &member, "Cordon").await;
    ada.wait_for(&format!("clusters/{first}"), |member| member["status"] == "Cordoned").await;
    take(&site, &ada, &member, "Uncordon").await;
    let drain = take(&site, &ada, &member, "Drain").await;
    assert_eq!(column(&drain["affected"], "name"), ["train"]);
    ada.wait_for("namespaces/default/jobs/train", |job| {
        job["state"] == "Running" && job["clusters"][0] != first
    })
    .await;
    assert_eq!(titles(&ada, &member).await, "Cordon, End the drain by ada");
    take(&site, &ada, &member, "End the drain by ada").await;
    let node = format!("kind=Node&name={first}-0");
    for title in ["Quarantine", "Release"] {
        assert_eq!(titles(&ada, &node).await, title);
        take(&site, &ada, &node, title).await;
    }

    for queue in ["kind=ClusterQueue&name=vision", "kind=LocalQueue&namespace=default&name=vision"] {
        assert_eq!(take(&site, &ada, queue, "Stop").await["affectedCount"], 0);
        assert_eq!(take(&site, &ada, queue, "Stop and drain").await["affectedCount"], 1);
        ada.wait_for_job("default", "train", "Queued").await;
        take(&site, &ada, queue, "Resume").await;
        ada.wait_for_job("default", "train", "Running").await;
    }

    site.muster(&format!("apply -f {}", inputs("game_days.yaml"))).await;
    assert_eq!(titles(&ada, "kind=GameDay&name=impossible").await, "");
    take(&site, &ada, "kind=GameDay&name=long", "Run").await;
    let fleet = ada.wait_for("fleet", |fleet| fleet["faults"][0]["target"] == "cloud").await;
    assert_eq!(entry(&fleet["gameDays"], "name", "long")["phase"], "Running");
    assert_eq!(titles(&ada, "kind=Cluster&name=cloud").await, "Cordon, Drain");
    take(&site, &ada, "kind=GameDay&name=long", "Abort").await;
    ada.wait_for("fleet", |fleet| entry(&fleet["gameDays"], "name", "long")["verdict"] == "Aborted").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn postponements_are_offered_within_the_policy() {
    let site = Site::start(1);
    let ada = site.team("lab", "ada").await;
    let rule = json!({"window": "10m", "warning": "9m58s", "startupGrace": "0s", "maxPostponement": "90m", "action": "Suspend"});
    let policy = json!({"metadata": {"name": "all"}, "spec": rule});
    site.admin.post("/apis/muster.sh/v1alpha1/idlepolicies", &policy).await;
    ada.submit("lab", &job("notebook", SLEEP, 1)).await;
    let overview = ada.wait_for("overview", |overview| overview["attention"][0]["reason"] == "IdleJob").await;
    assert!(
        overview["attention"][0]["nextStep"].to_string().contains("postpone job/notebook -n lab"),
        "{overview}"
    );
    let page = ada.view("namespaces/lab/jobs/notebook").await;
    assert!(page["idleDueAt"].is_string() && page["headline"].to_string().contains("suspended in"), "{page}");
    let object = "kind=Job&namespace=lab&name=notebook";
    assert_eq!(titles(&ada, object).await, "Keep for 1h, Keep for 1h30m, Suspend, Cancel");
    take(&site, &ada, object, "Keep for 1h30m").await;
    assert_eq!(titles(&ada, object).await, "Suspend, Cancel");
}
