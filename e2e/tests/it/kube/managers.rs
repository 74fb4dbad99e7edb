//! The hub as a worker of real MultiKueue managers: the session `e2e/shell/kube/managers.sh`.

use muster_e2e::kube::{clusters, session};

#[test]
fn jobs_of_a_teams_own_cluster_run_once_on_the_fleet() {
    let Some(clusters) = clusters() else { return };
    let _alone = super::TURN.blocking_lock();
    session::run("managers", &clusters, tempfile::tempdir().unwrap().path()).unwrap();
}
