//! Plans, runs and reads game days through the command line.

use std::collections::BTreeSet;
use std::time::Duration;

use muster_e2e::local::{Federation, muster_exe, until_within};
use serde_json::{Value, json};

use crate::chaos::verbs::ms;
use crate::kubectl::run::Kubectl;

const PATIENCE: Duration = Duration::from_secs(300);

pub struct Operator<'a> {
    federation: &'a Federation,
    /// The namespace of the jobs.
    namespace: &'a str,
    pub muster: Kubectl,
}

impl Operator<'_> {
    pub fn new<'a>(federation: &'a Federation, namespace: &'a str) -> Operator<'a> {
        Operator { federation, namespace, muster: Kubectl::new(muster_exe(), federation, "") }
    }

    /// Submits a Job, waits until all its pods are ready, and returns the member of one.
    pub async fn submit(&self, job: &Value) -> String {
        let name = job["metadata"]["name"].as_str().unwrap();
        let pods = job["spec"]["parallelism"].as_u64().unwrap_or(1);
        self.muster.ok_with(&format!("apply -f - -n {}", self.namespace), job).await;
        until_within(PATIENCE, "the job to run", || async {
            (self.muster.get(&format!("job {name} -n {}", self.namespace)).await["status"]["ready"] == pods)
                .then_some(())
        })
        .await;
        self.member_of(name).await
    }

    pub async fn member_of(&self, job: &str) -> String {
        self.json(&format!("why job/{job} -n {}", self.namespace)).await["attempt"]["cluster"]
            .as_str()
            .unwrap()
            .to_owned()
    }

    /// Applies a game day and returns its plan.
    pub async fn plan(&self, name: &str, spec: Value) -> Value {
        self.muster.ok_with("apply -f -", manifest(name, spec)).await;
        self.json(&format!("gameday plan {name}")).await
    }

    /// Starts a run and returns its plan.
    pub async fn start(&self, name: &str, spec: Value) -> Value {
        let plan = self.plan(name, spec).await;
        assert_eq!(plan["mayRun"], true, "{plan:#}");
        self.muster
            .ok(&format!("gameday run {name} --plan-hash {}", plan["planHash"].as_str().unwrap()))
            .await;
        plan
    }

    /// Runs a game day to its end, and checks that it has hit and destroyed exactly the predicted jobs.
    pub async fn run(&self, name: &str, spec: Value) -> Value {
        let plan = self.start(name, spec).await;
        let report = self.report(name).await;
        let victims = |jobs: &Value| -> BTreeSet<_> {
            let victim = |job: &Value| {
                (job["job"].to_string(), job["outcome"] == "Fails" || job["outcome"] == "Failed")
            };
            jobs.as_array().unwrap().iter().map(victim).collect()
        };
        assert_eq!(victims(&report["jobs"]), victims(&plan["prediction"]["jobs"]), "{report:#}");
        report
    }

    /// Waits for the end of the current run, and returns its report.
    pub async fn report(&self, name: &str) -> Value {
        self.wait_for(name, |runs| runs["run"].is_null()).await;
        println!("{}", self.muster.run_line(&format!("gameday report {name}")).await.out);
        self.json(&format!("gameday report {name}")).await
    }

    /// Waits until the current run meets a condition, and returns it.
    pub async fn wait_for_run(&self, name: &str, holds: impl Fn(&Value) -> bool) -> Value {
        let runs = self.wait_for(name, |runs| runs["run"].is_null() || holds(&runs["run"])).await;
        assert!(runs["run"].is_object(), "the run has ended: {runs:#}");
        runs["run"].clone()
    }

    /// Ends the first fault, but not the run, once a job has run in a new place for some seconds.
    pub async fn heal_after_recovery(&self, name: &str) {
        let run = self.wait_for_run(name, |run| run["totals"]["runMs"].is_u64()).await;
        let sampled_at = |run: &Value| ms(&run["probes"][0]["lastAt"]);
        self.wait_for_run(name, |later| sampled_at(later) > sampled_at(&run) + 4_000).await;
        self.muster.ok(&format!("chaos abort {}", run["steps"][0]["fault"].as_str().unwrap())).await;
    }

    pub async fn wait_for(&self, name: &str, holds: impl Fn(&Value) -> bool) -> Value {
        let path = format!("/muster/v1/gamedays/{name}/runs");
        until_within(PATIENCE, &path, || async { self.federation.get(&path).await.filter(&holds) }).await
    }

    async fn json(&self, verb: &str) -> Value {
        let said = self.muster.run_line(&format!("{verb} -o json")).await;
        serde_json::from_str(&said.out).unwrap_or_else(|_| panic!("{verb}: {}", said.err))
    }
}

pub fn manifest(name: &str, spec: Value) -> Value {
    let mut day = json!({"apiVersion": "muster.sh/v1alpha1", "kind": "GameDay", "metadata": {"name": name}});
    day["spec"] = spec;
    day
}

/// Gives a Job four indexes, which are spread two at a time.
pub fn as_array(mut job: Value) -> Value {
    job["spec"]["completionMode"] = json!("Indexed");
    job["spec"]["completions"] = json!(4);
    job["spec"]["parallelism"] = json!(2);
    job
}

pub fn on_member(kind: &str, lasts: &str, member: &str) -> Value {
    json!({"kind": kind, "for": lasts, "targets": {"members": {"names": [member]}}})
}

/// Returns the first entry of a job in a report.
pub fn entry<'a>(report: &'a Value, job: &str) -> &'a Value {
    report["jobs"]
        .as_array()
        .unwrap()
        .iter()
        .find(|entry| entry["job"]["name"] == job)
        .expect("the job was hit")
}

/// Checks that `VERDICT: REASON` contains these words.
#[track_caller]
pub fn assert_verdict(report: &Value, words: &str) {
    let ruling = format!("{}: {}", report["verdict"].as_str().unwrap(), report["reason"].as_str().unwrap());
    assert!(ruling.contains(words), "{ruling}\n{report:#}");
}
