//! Imported prices change a plan; a bad feed does not.

use std::fs;
use std::process::Command;

use axum::response::Redirect;
use axum::routing::get;
use http::Method;
use muster_e2e::local::{Federation, Options, job, jobs_path, muster_exe, until};
use serde_json::{Value, json};
use tokio::sync::watch;

const HEADER: &str = "provider,region,gpuModel,onDemand,spot,source,asOf\n";
const BOOKS: &str = "/apis/muster.sh/v1alpha1/pricebooks";
const MODEL: &str = "NVIDIA-A100-SXM4-80GB";

fn muster(federation: &Federation, args: &[&str]) -> (i32, String) {
    let kubeconfig = federation.dir.join("kubeconfig");
    let output = Command::new(muster_exe()).args(args).arg("--kubeconfig").arg(kubeconfig).output();
    let output = output.expect("muster runs");
    let text =
        String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    (output.status.code().unwrap_or(-1), text)
}

/// Returns the date `days_ago` days ago.
fn day(days_ago: u64) -> String {
    let days = muster_e2e::local::now_ms() / 86_400_000 - days_ago;
    let time = muster_model::TimeMs(days * 86_400_000).to_string();
    time.split('T').next().expect("a day").to_owned()
}

/// The compute line of one cluster in the plan of an 8-GPU job.
fn line(federation: &Federation, cluster: &str) -> (String, String) {
    let file = federation.dir.join("job.json");
    fs::write(&file, job("planned", "true", 8).to_string()).expect("a file");
    let (code, text) = muster(federation, &["plan", "-f", file.to_str().expect("a path"), "-o", "json"]);
    assert_eq!(code, 0, "{text}");
    let plan: Value = serde_json::from_str(&text).expect("JSON");
    let clusters = plan["jobs"][0]["clusters"].as_array().expect("clusters");
    let found = clusters.iter().find(|found| found["name"] == cluster).expect("the cluster");
    let line = found["lines"].as_array().expect("lines").iter().find(|line| line["kind"] == "compute");
    let line = line.expect("a compute line");
    let text = |field: &str| line[field].as_str().unwrap_or_default().to_owned();
    (text("amount"), text("basis"))
}

fn import(federation: &Federation, rows: &str, more: &[&str]) -> (i32, String) {
    import_into(federation, "feed", rows, more)
}

fn import_into(federation: &Federation, book: &str, rows: &str, more: &[&str]) -> (i32, String) {
    let file = federation.dir.join("feed.csv");
    fs::write(&file, format!("{HEADER}{rows}")).expect("a file");
    let mut args =
        vec!["prices", "import", "--provider", "own", "--book", book, file.to_str().expect("a path")];
    args.extend(more);
    muster(federation, &args)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_feed_changes_plans_and_bad_lines_do_not() {
    let federation = Federation::start(&Options::steady());
    let today = day(0);
    let row =
        |price: &str, spot: &str, day: &str| format!("aws,us-east-1,{MODEL},{price},{spot},my feed,{day}\n");
    let (before, basis) = line(&federation, "aws-use1-spot");
    assert!(basis.starts_with("8 x $1.08/h") && basis.ends_with("built-in estimate"), "{basis}");

    let (code, text) = import(&federation, &row("4.00", "2.00", &today), &["--dry-run"]);
    assert!(code == 0 && text.contains("would change") && text.contains("$2.00"), "{text}");
    assert_eq!(line(&federation, "aws-use1-spot").0, before, "a dry run stores nothing");

    let (code, text) = import(&federation, &row("4.00", "2.00", &today), &[]);
    assert_eq!(code, 0, "{text}");
    let (amount, basis) = line(&federation, "aws-use1-spot");
    assert_eq!(amount, "16.00", "8 GPUs for an hour: {basis}");
    assert!(basis.contains("my feed of ") && basis.contains(" old"), "{basis}");

    let elsewhere = |row: String, region| row.replace("us-east-1", region);
    let bad = elsewhere(row("NaN", "1.00", &today), "a")
        + &elsewhere(row("-4", "", &today), "b")
        + &row("90.00", "2.00", &today)
        + &elsewhere(row("4.00", "2.00", &day(900)), "c");
    let good = format!("gcp,us-central1,{MODEL},5.00,2.50,my feed,{today}\n");
    assert_eq!(import(&federation, &format!("{bad}{good}"), &[]).0, 1);
    assert!(line(&federation, "gcp-usc1-spot").1.contains("built-in estimate"), "all or nothing");
    let (code, text) = import(&federation, &(bad + &good), &["--partial"]);
    assert_eq!(code, 1, "{text}");
    for refused in [
        "feed.csv:2: onDemand: \"NaN\" is not a decimal number",
        "feed.csv:3: onDemand: \"-4\" is negative",
        "feed.csv:4: onDemand: $90.00 is more than 3 times away from the last good $4.00",
        "feed.csv:5: asOf: ",
    ] {
        assert!(text.contains(refused), "{refused} in {text}");
    }
    let (amount, basis) = line(&federation, "aws-use1-spot");
    assert_eq!(amount, "16.00", "the last good price holds");
    assert!(basis.contains("the last good figure, a newer one was refused"), "{basis}");
    assert_eq!(line(&federation, "gcp-usc1-spot").0, "20.00", "good lines are taken");

    let book = federation.get("/apis/muster.sh/v1alpha1/pricebooks/feed").await.expect("the book");
    let condition = &book["status"]["conditions"][0];
    assert_eq!((&condition["type"], &condition["status"]), (&"PricesGood".into(), &"False".into()), "{book}");
    let events =
        federation.get("/api/v1/namespaces/default/events?fieldSelector=involvedObject.name%3Dfeed").await;
    let reasons: Vec<Value> = events.expect("events")["items"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|e| e["reason"].clone())
        .collect();
    assert!(
        reasons.contains(&"PricesRefused".into()) && reasons.contains(&"PricesImported".into()),
        "{reasons:?}"
    );
    stale_prices_are_said(&federation, &row("4.00", "2.00", &day(20))).await;
}

/// Prices that were fresh at import are marked stale once they exceed the book's `maxAge`.
async fn stale_prices_are_said(federation: &Federation, row: &str) {
    let (code, text) = import_into(federation, "old", row, &["--max-age", "30d"]);
    assert_eq!(code, 0, "{text}");
    let path = |book: &str| format!("/apis/muster.sh/v1alpha1/pricebooks/{book}");
    for book in ["default", "feed"] {
        let reply = federation.api().request(Method::DELETE, &path(book), None).await.expect("an answer");
        assert!(reply.status.is_success(), "{book}");
    }
    let (_, basis) = line(federation, "aws-use1-spot");
    assert!(basis.contains("20d") && !basis.contains("STALE"), "{basis}");
    let body = Some(("application/merge-patch+json", r#"{"spec":{"maxAge":"10d"}}"#.into()));
    let reply = federation.api().request_as(Method::PATCH, &path("old"), "application/json", body).await;
    assert!(reply.expect("an answer").status.is_success());
    let (_, basis) = line(federation, "aws-use1-spot");
    assert!(basis.contains("20d") && basis.contains("old: STALE, past 10d"), "{basis}");
}

/// A federation at the feature level that feeds and zone ids need.
async fn start(options: &Options) -> Federation {
    let federation = Federation::start(options);
    until("the feature level", || async {
        (muster(&federation, &["upgrade", "finish"]).0 == 0).then_some(())
    })
    .await;
    federation
}

#[tokio::test(flavor = "multi_thread")]
async fn new_prices_name_the_jobs_that_they_affect() {
    let federation = start(&Options::steady()).await;
    for (name, cap) in [("runs", "1.20"), ("waits", "0.90")] {
        let mut capped = job(name, "sleep 600", 1);
        let options = json!({"spot": "require", "maxHourlyCost": cap}).to_string();
        capped["metadata"]["annotations"] = json!({"muster.sh/placement-spec": options});
        federation.create(&jobs_path(), &capped).await;
    }
    let why = || muster(&federation, &["why", "runs", "-o", "json"]).1;
    until("a running job", || async { why().contains("runs on aws-use1-spot").then_some(()) }).await;
    let file = federation.dir.join("spot.csv");
    let rows = format!(
        "aws,us-east-1,use1-az2,{MODEL},2\naws,us-east-1,use1-az4,{MODEL},3\ngcp,us-central1,,{MODEL},0.8\n"
    );
    fs::write(&file, format!("provider,region,zone,gpuModel,spot\n{rows}")).expect("a file");
    let import = ["prices", "import", file.to_str().expect("a path"), "--zone", "us-east-1a=use1-az2"];
    let (_, text) = muster(&federation, &[&import[..], &["--dry-run"]].concat());
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.contains("default/waits nowhere gcp-usc1-spot"), "{text}");
    assert!(words.contains("default/runs aws-use1-spot $2.00/h $1.20/h"), "{text}");
    assert!(!why().contains("maxHourlyCost"));

    let (code, text) = muster(&federation, &import);
    assert_eq!(code, 0, "{text}");
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for row in [
        "in gcp/us-central1 spot $2.76 $0.80 -71.0%",
        "default/waits nowhere gcp-usc1-spot",
        "default/runs aws-use1-spot $1.08/h $2.00/h",
    ] {
        assert!(words.contains(row), "{row} in {text}");
    }
    assert!(why().contains("above its maxHourlyCost of $1.20"));
    let events = "/api/v1/namespaces/default/events?fieldSelector=reason%3DMaxHourlyCostExceeded";
    let event =
        until("the warning", || async { federation.get(events).await?["items"].get(0).cloned() }).await;
    assert_eq!(event["involvedObject"]["name"], "runs");
    views_show_the_new_price(&federation).await;
}

async fn views_show_the_new_price(federation: &Federation) {
    until("the new price in the Run", || async {
        let runs = federation.get("/apis/muster.sh/v1alpha1/namespaces/default/runs").await?;
        let run = runs["items"].as_array()?.iter().find(|run| run["spec"]["job"] == "runs")?;
        (run["status"]["hourly"] == "2.00" && run["status"]["cost"][0]["amount"] != "0.00").then_some(())
    })
    .await;
    let (_, top) = muster(federation, &["top"]);
    assert!(top.lines().any(|line| line.starts_with("aws-use1-spot") && line.contains("$2.00")), "{top}");
    let cost = |flags: &[&str]| muster(federation, &[&["cost", "-o", "csv"], flags].concat()).1;
    let by_user = cost(&["--by", "user", "--namespace", "default"]);
    assert!(by_user.contains("\n\"muster-admin\",0,"), "{by_user}");
    let of_all = cost(&["-A"]);
    assert!(of_all.contains("\n\"default\","), "{of_all}");
    for flags in [["--namespace", "other"], ["--until", "1h"]] {
        let text = cost(&flags);
        assert!(text.starts_with("\"namespace\",") && text.lines().count() == 1, "{flags:?}: {text}");
    }
}

fn fed_book(name: &str, feed: &Value) -> Value {
    json!({"apiVersion": "muster.sh/v1alpha1", "kind": "PriceBook", "metadata": {"name": name}, "spec": {"feed": feed}})
}

/// Waits until a book's condition has this text, and gives the book's first price.
async fn wait_for_condition(federation: &Federation, book: &str, text: &str) -> Value {
    until(text, || async {
        let book = federation.get(&format!("{BOOKS}/{book}")).await?;
        book["status"].to_string().contains(text).then(|| book["spec"]["compute"][0]["onDemand"].clone())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_reads_allowed_feeds_and_keeps_the_last_good_prices() {
    let page = |region: &str, price: u32, next: &str| {
        let item = json!({"armSkuName": "Standard_NC4as_T4_v3", "skuName": "T4", "armRegionName": region, "retailPrice": price});
        json!({"Items": [item], "NextPageLink": next}).to_string()
    };
    let (publish, first) = watch::channel(page("eastus", 1, "2"));
    let server = axum::Router::new()
        .route("/prices/1", get(move || std::future::ready(first.borrow().clone())))
        .route("/prices/2", get(page("westus", 1, "")))
        .route("/prices/moved", get(Redirect::temporary("/other")));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let base = format!("http://{}", listener.local_addr().expect("an address"));
    tokio::spawn(axum::serve(listener, server).into_future());
    let folder = tempfile::tempdir().expect("a folder");
    let env = vec![("MUSTER_PRICE_FEEDS".to_owned(), format!("{base}/prices,{}", folder.path().display()))];
    let federation = start(&Options { env, ..Options::default() }).await;

    let other = fed_book("other", &json!({"url": format!("{base}/other")}));
    federation.create(BOOKS, &other).await;
    wait_for_condition(&federation, "other", "the address is not allowed").await;
    fs::write(folder.path().join("a.csv"), "provider;region;gpu;price\nonprem;lab;L4;0,35\n")
        .expect("a file");
    federation.create(BOOKS, &fed_book("folder", &json!({"folder": folder.path()}))).await;
    federation
        .create(BOOKS, &fed_book("web", &json!({"url": format!("{base}/prices/1"), "interval": "1s"})))
        .await;
    assert_eq!(wait_for_condition(&federation, "folder", "AllTaken").await, "0.35");
    for (price, next, text) in [
        (1, "2", "has 2 prices"),
        (9, "2", "Jumped"),
        (2, "", "Shrunk"),
        (2, "3", "answered 404"),
        (2, "/other", "/other is not allowed"),
        (2, "moved", "its target is not allowed"),
    ] {
        publish.send_replace(page("eastus", price, next));
        assert_eq!(wait_for_condition(&federation, "web", text).await, "1.00", "{text}");
    }
    assert!(federation.signal(&federation.leader().await, nix::sys::signal::Signal::SIGKILL));
    publish.send_replace(page("eastus", 2, "2"));
    assert_eq!(wait_for_condition(&federation, "web", "AllTaken").await, "2.00");
}
