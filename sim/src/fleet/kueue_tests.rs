//! Replays scenarios that `e2e/quota/record` played against Kueue, and compares admissions and victims after each step.

use muster_model::{DurationMs, Key, Resources};
use serde_json::{Map, Value, json};

use super::{Fleet, job};
use crate::clients::queues::{object, settings};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../e2e/quota");

/// `MUSTER_KUEUE_SCENARIOS` names another recording.
#[test]
pub(super) fn decisions_equal_kueues() {
    let file = std::env::var("MUSTER_KUEUE_SCENARIOS").unwrap_or_else(|_| format!("{FOLDER}/recorded.jsonl"));
    let scenarios: Vec<Value> = std::fs::read_to_string(file)
        .unwrap()
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let known = std::fs::read_to_string(format!("{FOLDER}/differences.txt")).unwrap();
    let is_new = |found: &String| known.lines().all(|step| !found.starts_with(&format!("{step}:")));
    let differences: Vec<String> = scenarios.iter().filter_map(first_difference).filter(is_new).collect();
    assert!(scenarios.len() >= 40);
    assert!(
        differences.is_empty(),
        "{} of {} differ:\n{}",
        differences.len(),
        scenarios.len(),
        differences.join("\n")
    );
}

fn first_difference(scenario: &Value) -> Option<String> {
    let mut fleet =
        Fleet { are_pods_stuck: scenario["policy"].get("waitForPodsReady").is_some(), ..Fleet::default() };
    for name in ["f0", "f1", "f2"] {
        fleet.join(name, 1, 1);
        // Kueue does not know Nodes, so they must never be full.
        fleet.reshape(name, Resources { gpu_milli: 64_000, cpu_milli: 1_000_000, memory_bytes: 1 << 40 }, 8);
        fleet.apply([object("ResourceFlavor", name, &json!({"nodeLabels": {"pool": name}}))]);
    }
    fleet.apply(settings(scenario["policy"].clone()));
    fleet.apply(
        items(&scenario["objects"]).map(|it| object(text(&it["kind"]), text(&it["name"]), &it["spec"])),
    );
    items(&scenario["steps"]).enumerate().find_map(|(number, step)| {
        let (ours, theirs) = (play(&mut fleet, step), json!([step["started"], step["victims"]]));
        (ours != theirs)
            .then(|| format!("{}, step {number}: Muster {ours}, Kueue {theirs}", text(&scenario["name"])))
    })
}

/// Returns the jobs that a step starts, and those that it preempts.
fn play(fleet: &mut Fleet, step: &Value) -> Value {
    fleet.advance(DurationMs::from_secs(3));
    for key in items(&step["remove"]).map(|name| Key::job("default", text(name))) {
        fleet.delete(&key);
        fleet.end(&key);
    }
    fleet.apply(step.get("submit").map(|name| submitted(text(name), step)));
    fleet.settle();
    let (started, mut places) = (std::mem::take(&mut fleet.started), Map::new());
    for key in &started {
        let pods = started.iter().filter(|other| other.whole() == key.whole()).count();
        places.insert(
            key.whole().name.to_string(),
            json!(format!("{pods} in {}", fleet.attempt(key).unwrap().assignment.member)),
        );
    }
    json!([places, fleet.victims().iter().map(|key| &*key.name).collect::<Vec<_>>()])
}

fn submitted(name: &str, step: &Value) -> Value {
    let mut job = job(
        name,
        text(&step["queue"]),
        step["pods"].as_u64().unwrap_or(1),
        0,
        step["priority"].as_u64().unwrap(),
    );
    let pod = &mut job["spec"]["template"]["spec"];
    pod["containers"][0]["resources"]["limits"] = step["requests"].clone();
    pod["nodeSelector"] = step.get("nodeSelector").cloned().unwrap_or_else(|| json!({}));
    if let Some(pods) = step.get("minPods") {
        job["metadata"]["annotations"] = json!({"kueue.x-k8s.io/job-min-parallelism": pods.to_string()});
    }
    job
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}
