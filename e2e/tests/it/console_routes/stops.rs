//! The page and `muster top` for a job that is preempted, and for a spread Job whose member is drained.

use muster_e2e::local::job;
use serde_json::{Value, json};

use super::site::{SLEEP, Site, array, column, entry, queued};

/// Waits until this sleeping job holds all allocated GPUs, and checks that each form of `muster top` counts them once.
async fn wait_for_top(site: &Site, namespace: &str, name: &str, gpus: u32) {
    let is_measured =
        |list: &Value| list["jobs"][0]["gpus"]["idle"] == f64::from(gpus) && list["jobs"][1].is_null();
    site.admin.wait_for("use", is_measured).await;
    let top: Value = serde_json::from_str(&site.muster("top -o json").await).unwrap();
    assert_eq!(top["total"]["jobs"], 1, "{top}");
    assert_eq!(top["total"]["states"]["idle"], f64::from(gpus), "{top}");
    for (line, words) in [
        ("top jobs".to_owned(), format!("{namespace}/{name} {gpus} $")),
        (format!("top job/{name} -n {namespace}"), format!("GPUs: {gpus}: {gpus} idle")),
    ] {
        let screen = site.muster(&line).await;
        let cells: Vec<&str> = screen.split_whitespace().collect();
        assert!(cells.join(" ").contains(&words), "{words}: {screen}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preempted_job_keeps_its_timeline_and_learns_no_names() {
    let site = Site::start(1);
    let ada = site.team("lab", "ada").await;
    site.muster("queue create lab --gpus 2 --borrow -n lab").await;
    site.muster("queue create owner --gpus 6 --borrow").await;
    ada.submit("lab", &queued(job("borrower", SLEEP, 8), "lab")).await;
    ada.wait_for_job("lab", "borrower", "Running").await;

    site.admin.submit("default", &queued(job("zebra", SLEEP, 6), "owner")).await;
    site.admin.wait_for_job("default", "zebra", "Running").await;
    let page = "namespaces/lab/jobs/borrower";
    let is_explained = |job: &Value| job["headline"].to_string().contains("ClusterQueue lab has 2 free");
    let waiting = ada.wait_for(page, |job| job["state"] == "Queued" && is_explained(job)).await;
    assert!(!waiting.to_string().contains("zebra"), "{waiting}");
    assert_eq!(column(&waiting["runs"], "phase"), ["Stopped"]);
    assert_eq!(json!([waiting["hourly"], waiting["cost"]]), json!(["0.00", waiting["runs"][0]["cost"]]));
    wait_for_top(&site, "default", "zebra", 6).await;
    assert!(site.muster("top job/borrower -n lab").await.contains("holds no GPUs"));

    let offers = site.admin.view("actions?kind=Job&namespace=default&name=zebra").await;
    site.admin.send(&entry(&offers["actions"], "name", "cancel")["request"]).await;
    let again = ada.wait_for_job("lab", "borrower", "Running").await;
    assert_eq!(column(&again["runs"], "phase"), ["Stopped", "Running"]);
    assert_eq!(again["runs"][0], waiting["runs"][0]);
    ada.wait_for(page, |job| column(&job["pods"], "phase") == ["Running", "Failed"]).await;
    wait_for_top(&site, "lab", "borrower", 8).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_spread_job_is_one_row_and_one_job_of_a_drain() {
    let site = Site::start(1);
    let admin = &site.admin;
    // Each member has room for two of these pods.
    let mut sweep = array("sweep", SLEEP);
    sweep["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"] =
        json!({"nvidia.com/gpu": "8"});
    admin.submit("default", &sweep).await;
    let page = "namespaces/default/jobs/sweep";
    let spread = admin.wait_for(page, |job| job["indexes"]["running"] == "0-3").await;
    assert_eq!(json!([spread["clusters"], spread["gpus"]]), json!([["cloud", "site"], 32.0]));
    for member in ["cloud", "site"] {
        assert_eq!(column(&admin.view(&format!("jobs?cluster={member}")).await["rows"], "name"), ["sweep"]);
    }
    let overview = admin.view("overview").await;
    assert_eq!(json!([overview["running"], overview["hourly"]]), json!([1, spread["hourly"]]));
    wait_for_top(&site, "default", "sweep", 32).await;

    let offers = admin.view("actions?kind=Cluster&name=cloud").await;
    let drain = entry(&offers["actions"], "name", "drain");
    assert_eq!(column(&drain["affected"], "name"), ["sweep"]);
    admin.send(&drain["request"]).await;
    let stopped =
        |job: &Value| column(&job["runs"], "phase").into_iter().filter(|phase| *phase == "Stopped").count();
    let drained = admin.wait_for(page, |job| stopped(job) == 2 && job["clusters"] == json!(["site"])).await;
    assert_eq!(json!([drained["state"], drained["indexes"]["failed"]]), json!(["Running", ""]));
    let member = admin.wait_for("clusters/cloud", |member| member["jobs"] == 0).await;
    assert_eq!(column(&member["conditions"], "kind"), ["Drained"]);
    assert_eq!(member["nodeList"][0]["gpus"][0]["state"], "closed");
    wait_for_top(&site, "default", "sweep", 16).await;
}
