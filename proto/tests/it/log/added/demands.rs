//! The demands of jobs, and the lessons of pools.

use std::sync::Arc;

use expect_test::expect;
use muster_model::*;

use super::{burst_samples, check_spec, check_status};

#[test]
fn demands_of_a_job() {
    let demands = Demands { non_root: true, topology: Some("rack".into()), prefers_amd64: false };
    let constraints = Constraints { demands: Added(demands), ..Constraints::default() };
    let spec = JobSpec { constraints, ..JobSpec::default() };
    check_spec(Spec::Job(Arc::new(spec)), level::DEMANDS, &expect![[""]]);
}

#[test]
fn lessons_and_console_of_a_pool() {
    let mut pool = BurstPool::new(&Arc::new(burst_samples::pool_spec()));
    *pool.status.lessons = burst_samples::lessons();
    *pool.status.console = burst_samples::console();
    check_status(Status::BurstPool(Box::new(pool)), &expect![[""]]);
}
