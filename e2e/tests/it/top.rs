//! `muster top`, `cost` and `why` show the use of GPUs.

use muster_e2e::local::{Federation, Frozen, Options, job, jobs_path, until};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};

use crate::terminal::{PATIENCE, Terminal};

/// Returns a Job of two simulated GPUs with this activity, which runs for ten minutes.
pub fn simulated_job(name: &str, activity: &str) -> Value {
    let mut job = job(name, "true", 2);
    job["spec"]["template"]["metadata"] = json!({"annotations":
        {"muster.sh/simulated-seconds": "600", "muster.sh/simulated-gpu-activity": activity}});
    job
}

/// Returns the options for one simulated member that is sampled every second.
pub fn sampled() -> Options {
    let args = ["--simulate", "1"].map(str::to_owned).into();
    let env = vec![("MUSTER_GPU_SAMPLE_INTERVAL".to_owned(), "1s".to_owned())];
    Options { args, env, ..Options::steady() }
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_gpus_and_their_money_are_visible() {
    let federation = Federation::start_in_memory(&sampled());
    let Some(shell) = Terminal::new(&federation).await else { return };
    shell.wait_for("admin", "muster upgrade finish && echo finished", "finished").await;
    shell.ok("admin", "muster team add speech --member bob; muster user add bob -n speech > bob", "").await;
    for (name, activity) in [("busy", "90"), ("idle", "0"), ("unknown", "?")] {
        federation.create(&jobs_path(), &simulated_job(name, activity)).await;
    }
    federation.create(&jobs_path(), &job("huge", "true", 640)).await;
    jobs_show_their_use(&shell).await;
    the_watch_shows_everything(&shell).await;
    an_idle_rank_is_named(&shell).await;
    idle_money_is_booked(&shell, &federation).await;
    teams_see_only_their_own(&shell).await;
    let _frozen = Frozen::freeze(&federation, "simulated_members");
    shell.wait_for("admin", "muster top job/busy", "2: 2 unreachable").await;
}

/// Waits until a line prints these words in a row, with any spaces between them.
async fn wait_for_row(shell: &Terminal, line: &str, words: &str) {
    shell.wait_for("admin", &format!("{line} | tr -s ' ' | sed 's/\\$[0-9.]*/$/g'"), words).await;
}

async fn jobs_show_their_use(shell: &Terminal) {
    wait_for_row(shell, "muster top jobs | head -2", "default/idle 2 $ 0% 2 $ ").await;
    wait_for_row(shell, "muster top jobs", "default/busy 2 $ 90% 0 $ ").await;
    wait_for_row(shell, "muster top jobs", "default/unknown 2 $ - - -").await;
    // Only the leader has the reports.
    for replica in 1..=3 {
        wait_for_row(shell, &format!("muster top --context muster-{replica}"), " 3 $ 45% 2 $\n").await;
    }
    wait_for_row(shell, "muster top job/busy", "▇▇▇").await;
    shell.ok("admin", "muster top job busy -o wide", "simulated").await;
    shell.wait_for("admin", "muster top job/unknown", "2: 2 unmeasured").await;
    shell.ok("admin", "muster top job/huge", "holds no GPUs").await;
    shell.refused("admin", "muster top job/none", "not found").await;
}

async fn the_watch_shows_everything(shell: &Terminal) {
    let mut watch = shell.command("admin", "exec muster top --watch").spawn().unwrap();
    let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    let mut screens = String::new();
    while screens.matches("Money:").count() < 2 {
        let line = tokio::time::timeout(PATIENCE, lines.next_line()).await.unwrap().unwrap();
        screens.push_str(&format!("{}\n", line.expect(&screens)));
    }
    for part in
        ["3 running, 1 waiting", "simulated", "today", "sim-001", "TEAM", "default/idle", "default/huge"]
    {
        assert!(screens.contains(part), "{part}: {screens}");
    }
}

async fn an_idle_rank_is_named(shell: &Terminal) {
    let group = |name: &str, replicas: u32, activity: &str| json!({"name": name, "replicas": replicas, "template": {"spec": simulated_job(name, activity)["spec"]}});
    let gang = json!({"apiVersion": "jobset.x-k8s.io/v1alpha2", "kind": "JobSet", "metadata": {"name": "gang"},
        "spec": {"replicatedJobs": [group("spins", 2, "99"), group("hangs", 1, "0")]}});
    shell.write("gang", &gang.to_string());
    shell.ok("admin", "muster apply -f gang", "created").await;
    shell.wait_for("admin", "muster why jobset/gang", "of pod gang-hangs-0-0").await;
    shell.wait_for("admin", "muster why jobset/gang", "4 others are 99% active").await;
    assert!(!shell.ok("admin", "muster why idle", "").await.contains("Idle:"), "it is no gang");
}

async fn idle_money_is_booked(shell: &Terminal, federation: &Federation) {
    let dollars = |amount: &Value| amount.as_str().unwrap().parse::<f64>().unwrap();
    let row = async |job: &str| {
        let path = format!("/muster/v1/cost?by=cluster&per=day&only=job%3Ddefault/{job}");
        federation.get(&path).await.unwrap_or_default()["rows"][0].clone()
    };
    until("the idle money of a live attempt", || async {
        let live = row("idle").await;
        (live["open"] == 1 && dollars(&live["idle"]) > 0.0).then_some(())
    })
    .await;
    shell.ok("admin", "muster cancel idle", "").await;
    let booked =
        until("the booking", || async { Some(row("idle").await).filter(|row| row["runs"] == 1) }).await;
    assert!(
        dollars(&booked["idle"]) > 0.0 && dollars(&booked["idle"]) <= dollars(&booked["total"]),
        "{booked}"
    );
    let periods: Vec<&Value> = booked["periods"].as_object().unwrap().values().collect();
    assert_eq!(periods, [&booked["total"]]);
    let hourly = federation.get("/muster/v1/cost?per=hour&only=job%3Ddefault/idle").await.unwrap();
    let (hour, amount) = hourly["rows"][0]["periods"].as_object().unwrap().iter().next().unwrap();
    let (day, _) = hour.split_once('T').expect(hour);
    assert_eq!(*amount, booked["periods"][day]);
    for job in ["busy", "unknown"] {
        assert_eq!(row(job).await["idle"], "0.00", "{job}");
    }
    shell.ok("admin", "muster cost --by job", "of it on idle GPUs (simulated)").await;
}

async fn teams_see_only_their_own(shell: &Terminal) {
    shell.ok("bob", "muster top jobs", "no job with GPUs").await;
    shell.ok("bob", "muster top -o json", "\"teams\": []").await;
    shell.refused("bob", "muster top job/busy -n default", "forbidden").await;
}
