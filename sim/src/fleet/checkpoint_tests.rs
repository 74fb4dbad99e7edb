//! The preemption of jobs with checkpoint folders or a minimum run time.

use serde_json::json;

use super::job;
use super::tests::{key, one_queue, preempts};
use crate::clients::queues::queue;

#[test]
fn a_job_is_not_preempted_before_its_minimum_run_time() {
    let mut fleet = one_queue(1, preempts());
    let mut protecting = queue("a", &[("any", 1)], preempts());
    let cluster_queue = protecting.iter_mut().find(|object| object["kind"] == "ClusterQueue").unwrap();
    cluster_queue["metadata"]["annotations"] = json!({"muster.sh/min-runtime": "10m"});
    fleet.apply(protecting);
    fleet.play([job("young", "a", 1, 1, 0), job("urgent", "a", 1, 1, 1)]);
    fleet.wait(590);
    assert_eq!(fleet.victims(), []);
    assert!(fleet.reason("urgent").contains("a minimum run time protects"), "{}", fleet.reason("urgent"));
    fleet.wait(10);
    assert_eq!(fleet.victims(), [key("young")]);
}

#[test]
fn a_job_that_has_stored_nothing_is_no_cheap_victim() {
    let mut fleet = one_queue(2, preempts());
    let mut unsaved = job("unsaved", "a", 1, 1, 0);
    unsaved["metadata"]["annotations"] = json!({"muster.sh/checkpoint-dir": "out", "muster.sh/placement-spec": r#"{"checkpoint": {"interval": "5m"}}"#});
    fleet.play([unsaved, job("younger", "a", 1, 1, 0)]);
    assert!(fleet.attempt(&key("unsaved")).is_some(), "{}", fleet.reason("unsaved"));
    fleet.wait(3_600);
    fleet.play([job("urgent", "a", 1, 1, 1)]);
    assert_eq!(fleet.victims(), [key("younger")]);
}
