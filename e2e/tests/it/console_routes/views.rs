//! The table, the page of a job, the overview, the fleet and the queues.

use muster_e2e::local::job;
use muster_model::MicroUsd;
use serde_json::{Value, json};

use super::site::{SLEEP, Site, User, array, column, entry, queued, suspended};

fn money(text: &Value) -> MicroUsd {
    text.as_str().unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_replica_filters_sorts_and_pages_the_jobs() {
    let site = Site::start(3);
    let admin = &site.admin;
    site.muster("queue create vision --gpus 4").await;
    admin.submit("default", &queued(job("b-runs", SLEEP, 2), "vision")).await;
    admin.submit("default", &job("a-large", SLEEP, 100)).await;
    admin.submit("default", &suspended("c-held", 1)).await;
    let pod = json!({"metadata": {"name": "d-pod"}, "spec": job("", SLEEP, 4)["spec"]["template"]["spec"]});
    admin.post("/api/v1/namespaces/default/pods", &pod).await;
    let table = admin.wait_for("jobs", |table| table["states"]["Running"] == 2).await;
    assert_eq!(table["states"], json!({"Running": 2, "Queued": 1, "Suspended": 1}));

    let cases = [
        ("sort=-created", "d-pod c-held a-large b-runs"),
        ("sort=name", "a-large b-runs c-held d-pod"),
        ("sort=-gpus&offset=1&limit=2", "d-pod b-runs"),
        ("sort=state", "b-runs d-pod a-large c-held"),
        ("sort=-queue&limit=1", "b-runs"),
        ("search=RUN", "b-runs"),
        ("kind=pod", "d-pod"),
        ("state=queued,Suspended&sort=name", "a-large c-held"),
        ("queue=vision", "b-runs"),
        ("labels=kueue.x-k8s.io/queue-name", "b-runs"),
        ("user=nobody", ""),
        ("namespace=other", ""),
        ("limit=0", ""),
    ];
    for replica in ["muster-1", "muster-2", "muster-3"] {
        let user = User(site.federation.api_of(Some(replica)));
        for (query, want) in cases {
            assert_eq!(
                column(&user.view(&format!("jobs?{query}")).await["rows"], "name").join(" "),
                want,
                "{query}"
            );
        }
    }
    let rows = admin.view("jobs/rows?ids=Pod/default/d-pod,Job/default/gone,Job/default/b-runs").await;
    assert_eq!(column(&rows["rows"], "id"), ["Pod/default/d-pod", "Job/default/b-runs"]);
    assert_eq!(admin.view("namespaces/default/jobs/d-pod").await["pods"][0]["name"], "d-pod");
    assert_eq!(column(&admin.view("search?text=l").await["hits"], "name"), ["cloud", "a-large", "c-held"]);
    refusals_name_the_field(admin).await;
}

async fn refusals_name_the_field(admin: &User) {
    let too_many = format!("jobs/rows?ids={}", ["Job/a/b"; 201].join(","));
    for (view, code, words) in [
        ("jobs?sort=colour", 400, "sort: \"colour\" is not a column; use one of created"),
        ("jobs?state=Asleep", 400, "state: \"Asleep\" is not known; use Running"),
        ("jobs?offset=10001", 400, "offset: must be at most 10000"),
        ("jobs?limit=-1", 400, "limit: must be a number"),
        ("jobs?kind=Secret", 400, "kind: \"Secret\" is not a kind of job"),
        ("jobs/rows?ids=b-runs", 400, "write KIND/NAMESPACE/NAME"),
        (too_many.as_str(), 400, "ids: at most 200"),
        ("actions?kind=Job&name=b-runs", 400, "namespace: missing"),
        ("actions?kind=Secret&name=a", 400, "has no actions"),
        ("actions?kind=Cluster&name=gone", 404, "gone"),
        ("namespaces/default/jobs/gone", 404, "gone"),
        ("clusters/gone", 404, "gone"),
    ] {
        let (got, status) = admin.try_view(view).await;
        assert!(got == code && status["message"].as_str().unwrap().contains(words), "{view}: {status}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_page_of_a_job_equals_its_runs_and_its_ledger() {
    let site = Site::start(1);
    let admin = &site.admin;
    let release = site.federation.dir.join("release");
    let script = format!(
        "case $JOB_COMPLETION_INDEX in 1) exit 3;; 2) until [ -e {} ]; do sleep 0.2; done;; esac",
        release.display()
    );
    admin.submit("default", &array("sweep", &script)).await;
    let page = "namespaces/default/jobs/sweep";
    let grid = json!({"count": 4, "completed": "0,3", "failed": "1", "running": "2"});
    let running =
        admin.wait_for(page, |job| job["indexes"] == grid && job["pods"][0]["phase"] == "Failed").await;
    let headline = running["headline"].as_str().unwrap();
    assert!(headline.starts_with("Running on ") && headline.contains("2 of 4 pods completed"), "{headline}");
    assert_eq!(running["pods"][0]["exitCode"], 3);

    std::fs::write(release, "").unwrap();
    let failed = admin.wait_for_job("default", "sweep", "Failed").await;
    let headline = failed["headline"].as_str().unwrap();
    assert!(headline.starts_with("Failed: ") && headline.contains("exit code 3"), "{headline}");
    let stored = site.federation.get("/apis/muster.sh/v1alpha1/namespaces/default/runs").await.unwrap();
    let names: Vec<_> =
        stored["items"].as_array().unwrap().iter().map(|run| &run["metadata"]["name"]).collect();
    assert_eq!(json!(column(&failed["runs"], "name")), json!(names));
    let sum = |list: &Value, field: &str| {
        list.as_array().unwrap().iter().map(|item| money(&item[field])).sum::<MicroUsd>()
    };
    let ledger = money(&admin.view("cost").await["total"]);
    assert!(ledger > MicroUsd(0));
    assert_eq!(
        [money(&failed["cost"]), sum(&failed["runs"], "cost"), sum(&failed["lines"], "amount")],
        [ledger; 3]
    );
    let overview = admin.wait_for("overview", |overview| money(&overview["month"]) == ledger).await;
    assert_eq!(entry(&overview["attention"], "reason", "JobFailed")["object"]["name"], "sweep");
}

#[tokio::test(flavor = "multi_thread")]
async fn overview_fleet_and_nodes_count_the_same_gpus() {
    let site = Site::start(1);
    let admin = &site.admin;
    let budget =
        json!({"metadata": {"name": "team"}, "spec": {"monthlyLimit": "100000", "warnAtPercent": 1}});
    admin.post("/apis/muster.sh/v1alpha1/namespaces/default/budgets", &budget).await;
    let mut sleeper = job("sleeper", SLEEP, 3);
    sleeper["spec"]["template"]["spec"]["nodeSelector"] = json!({"muster.sh/cluster": "cloud"});
    admin.submit("default", &sleeper).await;
    admin.submit("default", &job("large", SLEEP, 100)).await;

    let is_measured = |gpus: &Value| gpus["idle"] == 3.0;
    let overview = admin.wait_for("overview", |all| is_measured(&all["gpus"]) && all["waiting"] == 1).await;
    let facts = ["/gpus/total", "/gpus/free", "/members", "/running", "/waitingGpus", "/simulated"];
    assert_eq!(json!(facts.map(|fact| overview.pointer(fact))), json!([33.0, 30.0, 2, 1, 100.0, true]));
    assert_eq!(entry(&overview["attention"], "reason", "NeverStarts")["object"]["name"], "large");
    let fleet = admin
        .wait_for("fleet", |fleet| is_measured(&entry(&fleet["members"], "name", "cloud")["gpus"]))
        .await;
    let cloud = entry(&fleet["members"], "name", "cloud");
    assert_eq!(
        json!([cloud["fragmented"], cloud["jobs"], cloud["hourly"]]),
        json!([5.0, 1, overview["hourly"]])
    );
    assert_eq!(
        money(&entry(&cloud["models"], "model", "NVIDIA-A100-SXM4-80GB")["price"]).times(3),
        money(&cloud["hourly"])
    );
    let member = admin.wait_for("clusters/cloud", |member| is_measured(&member["gpus"])).await;
    let gpus: Vec<&Value> = member["nodeList"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|node| node["gpus"].as_array().unwrap())
        .collect();
    let held = gpus.iter().filter(|gpu| gpu["state"] == "idle" && gpu["job"]["name"] == "sleeper");
    assert_eq!([held.count(), gpus.iter().filter(|gpu| gpu["state"] == "free").count()], [3, 14]);
    let budgets = admin.view("budgets").await;
    let account = &budgets["budgets"][0];
    assert!(
        account["hourly"] == overview["hourly"] && money(&account["forecast"]) > money(&account["spent"]),
        "{account}"
    );

    site.muster("chaos partition cloud --for 5m").await;
    let overview = admin.wait_for("overview", |overview| overview["gpus"]["unreachable"] == 17.0).await;
    let first = &overview["attention"][0];
    assert!(
        first["reason"] == "MemberLost" && first["nextStep"].to_string().contains("declare-lost"),
        "{first}"
    );
    assert!(first["message"].as_str().unwrap().starts_with("Member cloud has been"), "{first}");
    let member = admin.wait_for("clusters/cloud", |member| member["status"] == "NotReady").await;
    assert_eq!(column(&member["conditions"], "kind"), ["OutOfContact", "Fault"]);
    assert_eq!(member["nodeList"][0]["gpus"][0]["state"], "unreachable");
    let unknown = admin.wait_for_job("default", "sleeper", "Unknown").await;
    assert!(unknown["headline"].to_string().contains("out of contact"), "{unknown}");
    site.muster("chaos abort --all").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_borrower_sees_its_lenders() {
    let site = Site::start(1);
    let admin = &site.admin;
    for (queue, gpus) in [("vision", 2), ("speech", 2), ("text", 6)] {
        site.muster(&format!("queue create {queue} --gpus {gpus} --borrow")).await;
    }
    admin.submit("default", &queued(job("own", SLEEP, 2), "vision")).await;
    admin.wait_for_job("default", "own", "Running").await;
    admin.submit("default", &queued(job("borrower", SLEEP, 4), "vision")).await;
    let borrower = admin.wait_for_job("default", "borrower", "Running").await;
    let trees = admin.view("quotas").await;
    let quota =
        |queue: &str| entry(&entry(&trees["items"], "name", queue)["quotas"], "resource", "nvidia.com/gpu");
    let lender = |name: &str, amount: &str| json!({"kind": "ClusterQueue", "name": name, "amount": amount});
    assert_eq!(quota("vision")["lenders"], json!([lender("speech", "1"), lender("text", "3")]));
    assert_eq!(quota("vision")["borrowedSince"], borrower["runs"][0]["start"]);
    assert_eq!(
        json!([quota("text")["lent"], quota("text")["lenders"], quota("text")["borrowedSince"]]),
        json!(["3", [], null])
    );

    admin.submit("default", &queued(job("more-vision", SLEEP, 8), "vision")).await;
    admin.submit("default", &queued(job("more-speech", SLEEP, 8), "speech")).await;
    admin.wait_for("queue", |queue| queue["waiting"] == 2).await;
    let order = admin.view("queue?queue=speech").await;
    let brief = admin.view("queue?queue=speech&explain=false").await;
    assert_eq!(column(&brief["jobs"], "job"), column(&order["jobs"], "job"));
    assert_eq!(json!([brief["jobs"][0]["reason"], brief["jobs"][0]["estimate"]]), json!(["", null]));
    assert_eq!(column(&order["jobs"], "job"), ["default/more-speech"]);
    assert_eq!(order["waiting"], 1);
}
