//! `muster apply` and `muster delete` with a file of more objects than a batch holds.

use muster_e2e::local::{Federation, Options, job, muster_exe, names_in, until};
use serde_json::{Value, json};

use crate::chaos::verbs::{json, muster};
use crate::kubectl::run::Kubectl;

const JOBS: usize = 300;
/// The position of the one invalid Job.
const BAD: usize = 100;

#[tokio::test(flavor = "multi_thread")]
async fn a_long_file_keeps_its_order_and_survives_a_bad_object() {
    let federation = Federation::start(&Options::steady());
    // The names fall, so an order by name would be wrong.
    let mut names: Vec<String> = (0..JOBS).rev().map(|number| format!("j{number:03}")).collect();
    let mut jobs: Vec<Value> = names.iter().map(|name| job(name, "true", 64)).collect();
    jobs[BAD]["spec"]["parallelism"] = json!(-1);
    let bad = names.remove(BAD);
    let follower = if federation.leader().await == "controller-1" { "muster-2" } else { "muster-1" };
    let run = |verb: &str, objects: &[Value]| {
        let file = federation.dir.join("objects.json");
        std::fs::write(&file, json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string())
            .unwrap();
        let output =
            muster(&federation, &[verb, "-f", file.to_str().unwrap(), "-n", "team", "--context", follower]);
        let errors = String::from_utf8(output.stderr).unwrap();
        let errors: Vec<&str> = errors.lines().filter(|line| !line.contains("warning")).collect();
        assert!(matches!(errors[..], [only] if only.contains(&bad)), "{errors:?}");
        (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
    };
    let lines =
        |word: &str| names.iter().map(|name| format!("job.batch/{name} {word}\n")).collect::<String>();

    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "team"}});
    let all = [vec![namespace], jobs.clone()].concat();
    assert_eq!(run("apply", &all), (65, format!("namespace/team created\n{}", lines("created"))));

    jobs[0]["metadata"]["labels"] = json!({"new": "label"});
    assert_eq!(run("apply", &jobs), (65, lines("unchanged").replacen("unchanged", "configured", 1)));
    let queue = json(&federation, &["queue", "--limit", "200"]);
    let waiting = queue["jobs"]
        .as_array()
        .unwrap()
        .iter()
        .map(|job| job["job"].as_str().unwrap().trim_start_matches("team/"));
    assert_eq!(waiting.collect::<Vec<_>>(), names[..200]);

    assert_eq!(run("delete", &jobs), (1, lines("deleted")));
    assert_eq!(names_in(&federation, "/apis/batch/v1/jobs").await, Some(Vec::new()));
}

/// Applies a file while the leader hands over, and returns whether its jobs were stored in their order.
async fn keeps_order_in_a_handover(federation: &Federation, round: u32) -> bool {
    let muster = Kubectl::new(muster_exe(), federation, "");
    let path = format!("/apis/batch/v1/namespaces/round-{round}/jobs");
    federation.create("/api/v1/namespaces", &json!({"metadata": {"name": format!("round-{round}")}})).await;
    let mut jobs: Vec<Value> = (0..JOBS).map(|number| job(&format!("j{number:03}"), "true", 1)).collect();
    jobs.iter_mut().for_each(|job| job["spec"]["suspend"] = json!(true));
    let file = json!({"apiVersion": "v1", "kind": "List", "items": jobs}).to_string();
    let successor = if federation.leader().await == "controller-1" { "controller-2" } else { "controller-1" };

    let apply = until("the file to be applied", || async {
        let ran = muster.run(&["apply", "-f", "-", "-n", &format!("round-{round}")], &file).await;
        (ran.code == Some(0)).then_some(())
    });
    let hand_over = until("the handover", || async {
        federation.get(&format!("{path}/j000")).await?;
        let ran = muster.run(&["replicas", "transfer-leader", successor], "").await;
        (ran.code == Some(0)).then_some(())
    });
    tokio::join!(apply, hand_over);

    let list = until("the jobs", || federation.get(&path)).await;
    let stored = list["items"].as_array().unwrap();
    assert_eq!(stored.len(), JOBS);
    stored
        .is_sorted_by_key(|job| job["metadata"]["resourceVersion"].as_str().unwrap().parse::<u64>().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_keeps_its_order_when_the_leader_changes() {
    let federation = Federation::start(&Options::steady());
    for round in 0..3 {
        assert!(keeps_order_in_a_handover(&federation, round).await, "round {round}");
    }
}
