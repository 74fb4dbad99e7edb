//! A second team looks for the first team's names in every view.

use http::Method;
use muster_e2e::local::job;
use serde_json::{Value, json};

use super::site::{SLEEP, Site, User, column, entry, queued};

/// Each name of the first team has this part, and nothing else has.
const MARK: &str = "zebra";

/// The views in which the administrator finds the mark. The second team gets each, without it.
const VIEWS: [&str; 13] = [
    "events?kind=Job&name=noted",
    "overview",
    "search?text=zeb",
    "budgets",
    "fleet",
    "clusters/site",
    "jobs",
    "jobs?sort=-cost&search=-",
    "jobs?namespace=zebra",
    "jobs/rows?ids=Job/zebra/zebra-train,Job/lab/waits",
    "namespaces/lab/jobs/waits",
    "actions?kind=Cluster&name=site",
    "actions?kind=ClusterQueue&name=shared",
];

/// The views that name the first team's objects. The second team gets 403, whether they exist or not.
const FORBIDDEN: [&str; 4] = [
    "namespaces/zebra/jobs/zebra-train",
    "namespaces/zebra/jobs/zebra-pod",
    "actions?kind=Job&namespace=zebra&name=zebra-train",
    "namespaces/zebra/templates",
];

fn on_site(mut job: Value) -> Value {
    job["spec"]["template"]["spec"]["nodeSelector"] = json!({"muster.sh/cluster": "site"});
    job
}

/// Gives the first team a job that holds the shared queue, one that never starts, and one object of each other kind.
async fn fill(site: &Site, zoe: &User) {
    site.muster("queue create shared --gpus 8 -n lab").await;
    let own = "/apis/muster.sh/v1alpha1/namespaces/zebra";
    let named = |name: &str, spec: Value| json!({"metadata": {"name": name}, "spec": spec});
    let local = named("zebra-queue", json!({"clusterQueue": "shared"}));
    site.admin.post("/apis/kueue.x-k8s.io/v1beta2/namespaces/zebra/localqueues", &local).await;
    site.admin.post(&format!("{own}/budgets"), &named("zebra-budget", json!({"monthlyLimit": "1000"}))).await;
    let involved = json!({"kind": "Job", "namespace": "zebra", "name": "noted"});
    let event = json!({"metadata": {"name": "note"}, "involvedObject": involved});
    site.admin.post("/api/v1/namespaces/zebra/events", &event).await;
    let data =
        json!({"version": "v1", "size": "1Gi", "replicas": [{"provider": "onprem", "region": "berlin"}]});
    zoe.post(&format!("{own}/datasets"), &named("zebra-data", data)).await;
    let template = json!({"metadata": {"name": "zebra-template", "labels": {"muster.sh/template": "true"}}, "data": {"manifest": "#"}});
    zoe.post("/api/v1/namespaces/zebra/configmaps", &template).await;
    zoe.post(
        "/api/v1/namespaces/zebra/pods",
        &named("zebra-pod", job("", SLEEP, 1)["spec"]["template"]["spec"].take()),
    )
    .await;
    zoe.submit("zebra", &job("zebra-large", SLEEP, 100)).await;
    zoe.submit("zebra", &on_site(queued(job("zebra-train", SLEEP, 8), "zebra-queue"))).await;
    zoe.wait_for_job("zebra", "zebra-train", "Running").await;
}

/// Lets the second team drain members and stop queues, which still shows it no jobs of others.
async fn let_operate(site: &Site) {
    let rbac = "/apis/rbac.authorization.k8s.io/v1";
    let rule = json!({"apiGroups": ["muster.sh", "kueue.x-k8s.io"], "resources": ["clusters", "clusterqueues"], "verbs": ["drain", "patch"]});
    site.admin
        .post(&format!("{rbac}/clusterroles"), &json!({"metadata": {"name": "operate"}, "rules": [rule]}))
        .await;
    let binding = json!({"metadata": {"name": "operate"}, "roleRef": {"kind": "ClusterRole", "name": "operate"},
        "subjects": [{"kind": "User", "name": "ada"}]});
    site.admin.post(&format!("{rbac}/clusterrolebindings"), &binding).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_team_finds_no_name_of_the_first() {
    let site = Site::start(1);
    let zoe = site.team("zebra", "zebra-zoe").await;
    let ada = site.team("lab", "ada").await;
    fill(&site, &zoe).await;
    let_operate(&site).await;
    ada.submit("lab", &queued(job("waits", SLEEP, 8), "shared")).await;

    for view in VIEWS {
        // The administrator asks first, so that a shared scan would be there to leak.
        site.admin.wait_for(view, |answer| answer.to_string().contains(MARK)).await;
        let answer = ada.view(view).await;
        assert!(!answer.to_string().contains(MARK), "{view}: {answer}");
    }
    for view in [
        "namespaces/lab/templates",
        "actions?kind=Job&namespace=lab&name=waits",
        "quotas",
        "queue?queue=shared",
    ] {
        let answer = ada.view(view).await;
        assert!(!answer.to_string().contains(MARK), "{view}: {answer}");
    }
    for view in FORBIDDEN {
        let (code, refusal) = ada.try_view(view).await;
        let absent = ada.try_view(&view.replace("zebra-", "absent-")).await.1;
        assert_eq!(code, 403, "{view}: {refusal}");
        assert_eq!(refusal.to_string().replace("zebra-", "absent-"), absent.to_string());
    }
    reviews_tell_nothing(&ada).await;
    let drain = ada.view("actions?kind=Cluster&name=site").await;
    assert!(entry(&drain["actions"], "name", "drain")["affectedCount"].as_u64() >= Some(1), "{drain}");
    assert_eq!(column(&ada.view("jobs").await["rows"], "name"), ["waits"]);
    money_stays_hidden(&site, &ada).await;

    assert!(zoe.view("jobs").await.to_string().contains(MARK));
    site.muster("team remove zebra --member zebra-zoe").await;
    for view in VIEWS {
        let (code, answer) = zoe.try_view(view).await;
        assert!(code == 403 || !answer.to_string().contains(MARK), "{view} after a revocation: {answer}");
    }
}

/// Checks that a team sees the idle GPUs of another team, but not their cost.
async fn money_stays_hidden(site: &Site, ada: &User) {
    for view in ["overview", "clusters/site"] {
        site.admin.wait_for(view, |all| all["gpus"]["idleHourly"] != "0.00").await;
        let seen = ada.wait_for(view, |seen| seen["gpus"]["idle"].as_f64() >= Some(8.0)).await;
        assert_eq!(json!([seen["hourly"], seen["gpus"]["idleHourly"]]), json!(["0.00", "0.00"]), "{view}");
    }
}

async fn reviews_tell_nothing(ada: &User) {
    let mut reviews = Vec::new();
    for name in ["zebra-train", "absent-train"] {
        let mut theirs = job(name, SLEEP, 1);
        theirs["metadata"]["namespace"] = json!("zebra");
        let review = ada.review("lab", &theirs.to_string()).await;
        assert!(review["objects"][0]["problem"].to_string().contains("cannot create"), "{review}");
        reviews.push(review.to_string().replace(name, "NAME"));
    }
    assert_eq!(reviews[0], reviews[1]);
    let body = json!({"text": job("a", SLEEP, 1).to_string()});
    assert_eq!(
        ada.ask(Method::POST, "/muster/v1/namespaces/zebra/manifestreviews", Some(&body)).await.0,
        403
    );
}
