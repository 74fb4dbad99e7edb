//! `batch/v1 Job` semantics on a cluster: suspend and resume, deadlines, exit code rules, success policies and
//! per-index failures.

use muster_e2e::local::until_within;
use serde_json::{Value, json};

use super::{PATIENCE, World};

pub(super) async fn all(world: &World) {
    tokio::join!(
        a_job_is_held_and_resumed(world),
        a_job_ends_by_its_deadline(world),
        an_exit_code_fails_a_job(world),
        one_success_may_be_enough(world),
        an_index_fails_for_itself(world),
    );
}

/// Applies a job, waits for `condition`, and returns its reason and the job's status.
async fn end(world: &World, job: Value, condition: &str) -> Value {
    let name = job["metadata"]["name"].as_str().expect("a name").to_owned();
    world.kubectl.ok_with("apply -f -", job).await;
    world.kubectl.ok(&format!("wait --for=condition={condition} job/{name} --timeout=59s")).await;
    let job = world.kubectl.get(&format!("job {name}")).await;
    let conditions = job["status"]["conditions"].as_array().expect("conditions").clone();
    let told = conditions
        .into_iter()
        .find(|one| one["type"].as_str().is_some_and(|of| of.to_lowercase() == condition));
    world.kubectl.ok(&format!("delete job {name} --timeout=59s")).await;
    json!({"reason": told.expect("it has it")["reason"], "status": job["status"]})
}

fn indexed(world: &World, name: &str, script: &str) -> Value {
    let mut job = world.job(name, script);
    job["spec"]["completionMode"] = json!("Indexed");
    (job["spec"]["completions"], job["spec"]["parallelism"]) = (json!(2), json!(2));
    job["spec"]["template"]["spec"]["restartPolicy"] = json!("Never");
    job["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = json!(1);
    job
}

async fn a_job_is_held_and_resumed(world: &World) {
    let kubectl = &world.kubectl;
    let mut job = world.job("paused", "echo began; sleep 600");
    job["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = json!(1);
    kubectl.ok_with("apply -f -", job).await;
    kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/paused --timeout=59s").await;
    kubectl.ok("patch job paused -p {\"spec\":{\"suspend\":true}}").await;
    until_within(PATIENCE, "its Pod to end", || async {
        let pods = world.pods("paused").await;
        let is_over =
            |pod: &Value| ["Succeeded", "Failed"].map(Value::from).contains(&pod["status"]["phase"]);
        pods.iter().all(|(_, pod)| is_over(pod)).then_some(())
    })
    .await;
    kubectl.ok("wait --for=condition=suspended job/paused --timeout=59s").await;
    kubectl.ok("patch job paused -p {\"spec\":{\"suspend\":false}}").await;
    kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/paused --timeout=59s").await;
    assert_eq!(world.runs("paused").await, 2, "one attempt before, one after");
    kubectl.ok("delete job paused --timeout=59s").await;
}

async fn a_job_ends_by_its_deadline(world: &World) {
    let mut job = world.job("bounded", "sleep 600");
    job["spec"]["activeDeadlineSeconds"] = json!(5);
    job["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = json!(1);
    assert_eq!(end(world, job, "failed").await["reason"], "DeadlineExceeded");
}

async fn an_exit_code_fails_a_job(world: &World) {
    let mut job = indexed(world, "forbidden", "exit 42");
    let codes = json!({"operator": "In", "values": [42]});
    job["spec"]["podFailurePolicy"] = json!({"rules": [{"action": "FailJob", "onExitCodes": codes}]});
    assert_eq!(end(world, job, "failed").await["reason"], "PodFailurePolicy");
}

async fn one_success_may_be_enough(world: &World) {
    let mut job = indexed(world, "led", "[ $JOB_COMPLETION_INDEX = 0 ] || sleep 600");
    job["spec"]["successPolicy"] = json!({"rules": [{"succeededIndexes": "0"}]});
    let ended = end(world, job, "complete").await;
    assert_eq!(
        (&ended["reason"], &ended["status"]["completedIndexes"]),
        (&json!("SuccessPolicy"), &json!("0"))
    );
}

async fn an_index_fails_for_itself(world: &World) {
    let mut job = indexed(world, "uneven", "[ $JOB_COMPLETION_INDEX = 0 ]");
    job["spec"]["backoffLimitPerIndex"] = json!(0);
    let ended = end(world, job, "failed").await;
    let status = &ended["status"];
    assert_eq!(ended["reason"], "FailedIndexes");
    assert_eq!((&status["completedIndexes"], &status["failedIndexes"]), (&json!("0"), &json!("1")));
}
