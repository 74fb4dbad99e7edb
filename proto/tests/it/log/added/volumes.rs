//! Named volumes, and the report that frees an attempt's GPUs.

use std::sync::Arc;

use expect_test::expect;
use muster_model::*;

use super::super::samples::{self, at};
use super::{check_command, check_spec};

#[test]
fn volumes_of_a_job() {
    let mut files = JobFiles::default();
    files.volumes.push(VolumeUse { name: "scratch".into(), mount: Some("/s".into()) });
    *files.volume_checkpoint = Some(VolumeCheckpoint { volume: "scratch".into(), path: "/s/run".into() });
    let mut spec = JobSpec::default();
    spec.rules.files = Some(Arc::new(files));
    *spec.constraints.demands.claims = ClaimDemands { volumes_suffice: true, needs_image: true };
    check_spec(
        Spec::Job(Arc::new(spec)),
        level::VOLUMES,
        &expect![[r#"
        08011088d2b9c49f3420488a019a010a1d0a0c6a6f62732e6578616d706c6512
        067465616d2d611a05747261696e1249920146120408011001180630b0ea0142
        020a005200f20625921722320d0a077363726174636812022f733a110a077363
        726174636812062f732f72756efa0609921e062a0408011001180322003a0361
        64614210feed00000000000000000000000000028201120a100a1b2c3d000040
        008000000000000005
    "#]],
    );
}

#[test]
fn freed_gpus_in_a_report() {
    let report = AttemptReport {
        job: Key::job("team-a", "train"),
        uid: samples::uid(5),
        epoch: Epoch(7),
        state: ReportedState::Running { since: at(1) },
        pods: PodCounts::default(),
        completed_indexes: "".into(),
        index_failures: IndexFailures::default(),
        children: ChildProgress::default(),
        waiting: None,
        closed: Vec::new(),
        gpu_use: Some(Box::new(UseTotals { waited_gpu_ms: Added(3), ..UseTotals::default() })),
        faults: None,
        freed_at: Some(at(2)),
    };
    let member = MemberName::new("a");
    let command =
        Command::ReportAttempts { member, incarnation: samples::incarnation(), reports: vec![report] };
    check_command(
        command,
        level::FREED_GPUS,
        &expect![[r#"
        08011088d2b9c49f342049a201750a016112240a10f01d000000000000000000
        00000000011210b00700000000000000000000000000021a4a0a1b0a0a6a6f62
        732e626174636812067465616d2d611a05747261696e12100a1b2c3d00004000
        80000000000000051807220082010708f0d9b9c49f34f21a023003d02dd8e1b9
        c49f34
    "#]],
    );
}
