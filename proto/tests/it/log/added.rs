//! Fields that were added to existing messages. The golden samples leave them empty, so their bytes are pinned here.
//!
//! Give neighbouring fields different values, so that a swap shows. `UPDATE_EXPECT=1` fills in the bytes of a new sample;
//! those of the other samples must stay the same.

mod capabilities;
mod chains;
mod checkpoints;
mod demands;
mod faults;
mod game_days;
mod gpu_use;
mod health;
mod kept_files;
mod lines;
mod lines_13;
mod outputs;
mod provenance;
mod quotas;
mod transfers;
mod volumes;

use std::sync::Arc;

use expect_test::{Expect, expect};

use muster_model::*;
use muster_proto::log::{decode_entry, decode_object, encode_entry, encode_object, level_of};

use super::golden::hex_of;
use super::samples::{at, meta, put, uid};
use super::{burst_samples, samples};

/// Returns each line that the schema has gained since level 12, such as `Job.priority = 122 sint32`, with its [`level`].
pub fn added_lines() -> impl Iterator<Item = &'static (&'static str, u32)> {
    lines_13::LINES.iter().chain(lines::LINES)
}

/// Checks the level and the bytes of the entry that creates an object with this spec.
#[track_caller]
fn check_spec(spec: Spec, level: u32, bytes: &Expect) {
    let usual = put(spec, PutMode::Create { uid: uid(5) });
    let short = Put { document: Document::default(), finalizers: vec![], owners: vec![], ..usual };
    check_command(Command::Put(Box::new(short)), level, bytes);
}

/// Checks the level and the bytes of a command's entry.
#[track_caller]
fn check_command(command: Command, level: u32, bytes: &Expect) {
    let entry = Entry { time: at(0), command };
    assert_eq!(level_of(&entry.command), level);
    let encoded = encode_entry(&entry);
    bytes.assert_eq(&hex_of(&encoded));
    assert_eq!(decode_entry(&encoded), Ok(entry));
}

/// Checks the bytes that a snapshot has for an object with this status.
#[track_caller]
fn check_status(status: Status, bytes: &Expect) {
    let meta = Meta { finalizers: vec![], owners: vec![], ..meta() };
    let object = Object { key: Key::job("team-a", "train"), meta, document: Document::default(), status };
    let encoded = encode_object(&object);
    bytes.assert_eq(&hex_of(&encoded));
    assert_eq!(decode_object(&encoded), Ok(object));
}

#[test]
fn spread_and_restart_time_of_a_placement() {
    let spec = PlacementSpec {
        spread: Some(SpreadOver::Cluster),
        restart_time: Some(DurationMs::from_secs(300)),
        ..PlacementSpec::default()
    };
    check_spec(
        Spec::Placement(Arc::new(spec)),
        level::SPOT,
        &expect![[r#"
        08011088d2b9c49f34200c8a01690a230a12706c6163656d656e74732e657861
        6d706c6512067465616d2d611a05747261696e1212a2010f0a0012020a002002
        5802b004e0a712180322003a036164614210feed000000000000000000000000
        00028201120a100a1b2c3d000040008000000000000005
    "#]],
    );
}

#[test]
fn constraints_of_a_job() {
    let constraints = Constraints {
        needs_kubernetes: Some("volumes[0]".into()),
        needs_mounts: Some("volumeMounts[0]".into()),
        fenced_on_spot: true,
        volume_claims: vec!["scratch".into()],
        checkpointed_in: Some(Arc::new(Location::region("aws", "us-east-1"))),
        ..Constraints::default()
    };
    let spec = JobSpec { constraints, ..JobSpec::default() };
    check_spec(
        Spec::Job(Arc::new(spec)),
        level::CONSTRAINTS,
        &expect![[r#"
        08011088d2b9c49f34200c8a01a5010a1d0a0c6a6f62732e6578616d706c6512
        067465616d2d611a05747261696e1254920151120408011001180630b0ea0142
        020a005200fa063c120a766f6c756d65735b305d1a0f766f6c756d654d6f756e
        74735b305d20018a04100a03617773120975732d656173742d31d20507736372
        61746368180322003a036164614210feed000000000000000000000000000282
        01120a100a1b2c3d000040008000000000000005
    "#]],
    );
}

#[test]
fn models_of_a_job() {
    let used = ModelUse { mount: Some("/mnt/models".into()), ..ModelUse::numbered("iris", 3) };
    let spec =
        JobSpec { rules: JobRules { models: vec![used], ..JobRules::default() }, ..JobSpec::default() };
    assert_eq!(level::agent_level_of(&spec), level::MODELS);
    check_spec(
        Spec::Job(Arc::new(spec)),
        level::MODELS,
        &expect![[r#"
        08011088d2b9c49f34201f8a0182010a1d0a0c6a6f62732e6578616d706c6512
        067465616d2d611a05747261696e123192012e120408011001180630b0ea0142
        020a005200f20619921c160a04697269731201331a0b2f6d6e742f6d6f64656c
        73180322003a036164614210feed00000000000000000000000000028201120a
        100a1b2c3d000040008000000000000005
    "#]],
    );
}

#[test]
fn arrival_of_a_job() {
    let job = Job { arrival: Added(Revision(77)), ..Job::new(&Arc::default(), at(1)) };
    check_status(
        Status::Job(Box::new(job)),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a009201250a140a12120408011001180630b0ea0142020a005200220038f0d9
        b9c49f348a0100f81a4d
    "#]],
    );
}

#[test]
fn priority_and_saved_work_of_a_job() {
    let queued = Job::new(&Arc::default(), at(0));
    let job = Job { priority: 1000, saved_work: Some(DurationMs::from_secs(600)), ..queued };
    check_status(
        Status::Job(Box::new(job)),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a0092012b0a140a12120408011001180630b0ea0142020a00520022003888d2
        b9c49f348a0100b004c0cf24d007d00f
    "#]],
    );
}

#[test]
fn checkpoint_folders_of_a_job() {
    let checkpoint_layout = Some(CheckpointLayout::PerIndex);
    let rules = JobRules { checkpoint_layout, checkpoint_has_kind: true, ..JobRules::default() };
    let spec = JobSpec { rules, ..JobSpec::default() };
    check_spec(
        Spec::Job(Arc::new(spec)),
        level::CHECKPOINT_FOLDERS,
        &expect![[r#"
        08011088d2b9c49f34200d8a016f0a1d0a0c6a6f62732e6578616d706c651206
        7465616d2d611a05747261696e121e92011b120408011001180630b0ea014202
        0a005200f20606d80702e00701180322003a036164614210feed000000000000
        00000000000000028201120a100a1b2c3d000040008000000000000005
    "#]],
    );
}

#[test]
fn spread_rule_of_a_replica() {
    let apart = ApartRule { topology_key: "zone".into(), max_skew: Some(2), group: "".into() };
    let serving = Serving {
        deployment: "chat".into(),
        spot: None,
        apart: Added::default(),
        links_ports: Added::default(),
        spread: Added(vec![SpreadRule { apart, is_required: true, min_domains: 3 }]),
    };
    let rules = JobRules { serving: Some(Arc::new(serving)), ..JobRules::default() };
    let spec = JobSpec { rules, ..JobSpec::default() };
    check_spec(
        Spec::Job(Arc::new(spec)),
        level::FLEET_SERVING,
        &expect![[r#"
        08011088d2b9c49f3420418a0182010a1d0a0c6a6f62732e6578616d706c6512
        067465616d2d611a05747261696e123192012e120408011001180630b0ea0142
        020a005200f20619c21b160a04636861742a0e0a080a047a6f6e651002100118
        03180322003a036164614210feed00000000000000000000000000028201120a
        100a1b2c3d000040008000000000000005
    "#]],
    );
}

#[test]
fn replica_of_a_deployment() {
    let serving = Serving {
        deployment: "chat".into(),
        spot: Some(SpotUse::Require),
        apart: muster_model::Added::default(),
        links_ports: muster_model::Added::default(),
        spread: Added::default(),
    };
    let rules = JobRules { serving: Some(Arc::new(serving)), ..JobRules::default() };
    let spec = JobSpec { rules, ..JobSpec::default() };
    check_spec(
        Spec::Job(Arc::new(spec)),
        level::DEPLOYMENTS,
        &expect![[r#"
        08011088d2b9c49f34201e8a01740a1d0a0c6a6f62732e6578616d706c651206
        7465616d2d611a05747261696e1223920120120408011001180630b0ea014202
        0a005200f2060bc21b080a04636861741003180322003a036164614210feed00
        000000000000000000000000028201120a100a1b2c3d00004000800000000000
        0005
    "#]],
    );
}

#[test]
fn level_of_an_agent() {
    let status = ClusterStatus { agent_level: AgentLevel(17), ..ClusterStatus::default() };
    let spec = ClusterSpec::new(Location::region("aws", "us-east-1"));
    check_status(
        Status::Cluster(Box::new(Cluster { spec, status })),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a009a01250a160a100a03617773120975732d656173742d3110011801120b1a
        020a002a004002c81111
    "#]],
    );
}

#[test]
fn safeguards_in_the_status_of_a_pool() {
    let mut pool = burst_samples::pool();
    pool.status.failed_joins = FailedJoins(3);
    pool.status.intents[0].terminated = TerminatedMachines(vec!["agent".into()]);
    check_status(
        Status::BurstPool(Box::new(pool)),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a00820aec020ac6010a0f70726f636573732d636c757374657212140a04726f
        6f74120c222f7372762f6275727374221a500a1c0a03617773120975732d6561
        73742d311a0a75732d656173742d316110031801220c0a046469736b12046e76
        6d65220c0a04746965721204676f6c642a0e0a0473706f741204747275651802
        300122290a154e56494449412d413130302d53584d342d38304742120e08c03e
        1080ee05188080808080241801220f120b1080f4031880808080800818012801
        30043880dac40940e0a71248c0a90712a0010a6909efcdab8967452301120d73
        706f742d30313233343536371808209891bfc49f342898a0bac49f3430a8eeba
        c49f343880f0930940d6e41648015219697420646964206e6f74206a6f696e20
        77697468696e20356d5a0b33206a6f6273207761697462056167656e74122408
        0110011a05466f756e6422107465727261666f726d20312e31312e342890f9b9
        c49f341801209891bfc49f3428d6e4163003
    "#]],
    );
}

#[test]
fn power_off_time_of_a_pool() {
    let power_off_after = PowerOffAfter(Some(DurationMs::from_secs(48 * 3600)));
    let spec = BurstPoolSpec { power_off_after, ..burst_samples::pool_spec() };
    check_spec(
        Spec::BurstPool(Arc::new(spec)),
        level::POOL_SAFEGUARDS,
        &expect![[r#"
        08011088d2b9c49f34200e8a01a8020a240a1362757273742d706f6f6c732e65
        78616d706c6512067465616d2d611a05747261696e12cf01820acb010a0f7072
        6f636573732d636c757374657212140a04726f6f74120c222f7372762f627572
        7374221a500a1c0a03617773120975732d656173742d311a0a75732d65617374
        2d316110031801220c0a046469736b12046e766d65220c0a0474696572120467
        6f6c642a0e0a0473706f741204747275651802300122290a154e56494449412d
        413130302d53584d342d38304742120e08c03e1080ee05188080808080241801
        220f120b1080f403188080808080081801280130043880dac40940e0a71248c0
        a9075080f0b252180322003a036164614210feed000000000000000000000000
        00028201120a100a1b2c3d000040008000000000000005
    "#]],
    );
}

#[test]
fn reclaimable_pods_of_a_workload() {
    let workload = Workload { reclaimable_pods: vec![0, 3], ..Workload::default() };
    let job = Job { workload: Some(Box::new(workload)), ..Job::new(&Arc::default(), at(0)) };
    check_status(
        Status::Job(Box::new(job)),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a009201290a140a12120408011001180630b0ea0142020a00520022003888d2
        b9c49f348a0100da07046a020003
    "#]],
    );
}

#[test]
fn charge_of_the_shares_of_a_workload() {
    let charge = Charge { cluster_queue: "vision".into(), ..Charge::default() };
    let workload = Workload { charge_of_shares: Some(Box::new(charge)), ..Workload::default() };
    let job = Job { workload: Some(Box::new(workload)), ..Job::new(&Arc::default(), at(0)) };
    check_status(
        Status::Job(Box::new(job)),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a0092012f0a140a12120408011001180630b0ea0142020a00520022003888d2
        b9c49f348a0100da070a72080a06766973696f6e
    "#]],
    );
}

#[test]
fn rate_and_submission_of_a_run() {
    let submission = Submission {
        user: "ada".into(),
        queue: "main".into(),
        cluster_queue: "vision".into(),
        at: at(1),
        requests: Resources { gpu_milli: 8_000, cpu_milli: 500, memory_bytes: 1 << 30 },
        gpu_model: Some(GpuModel::new("A100")),
    };
    let rate = HourlyRate { since: at(2), hourly: MicroUsd(3) };
    let run = Run { rate: Some(rate), submission: Some(Box::new(submission)), ..samples::run() };
    check_status(
        Status::Run(Box::new(run)),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a00c201a2010a1b0a0a6a6f62732e626174636812067465616d2d611a057472
        61696e12100a1b2c3d00004000800000000000000518e7a4808080808001220d
        6177732d757365312d73706f7428063098a0bac49f3438f8c7ccc49f34409202
        4a06080110c0c17c5080be92015a0908d8e1b9c49f341006622e0a0361646112
        046d61696e1a06766973696f6e20f0d9b9c49f342a0c08c03e10f40318808080
        8004320441313030
    "#]],
    );
}

#[test]
fn meter_and_rented_gpus_of_an_attempt() {
    let pool = Key::new(kinds::BURST_POOL, "", "spot");
    let attempt = Attempt {
        meter: Some(Box::new(CostMeter { accrued: MicroUsd(2), ..CostMeter::new(MicroUsd(3)) })),
        rented: vec![RentedGpus { pool, intent: IntentId(4), gpu_milli: 5_000, since: at(6) }],
        ..Attempt::new(Epoch(1), samples::assignment(), at(0))
    };
    let job = Job { attempt: Some(Box::new(attempt)), ..Job::new(&Arc::default(), at(0)) };
    check_status(
        Status::Job(Box::new(job)),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a00920194020a140a12120408011001180630b0ea0142020a00520012ef0108
        0112a3010a0d6177732d757365312d73706f741207080110ac0218021a154e56
        494449412d413130302d53584d342d38304742220e08c03e1080ee0518808080
        808024288092d60b3204080110023204080210043206080310c0ee6d32040804
        10083204080510093a06080210e0a71242260a1b0a0a6a6f62732e6261746368
        12067465616d2d621a05737765657010f8a38080808080014a0d636865617065
        7374206f6620331888d2b9c49f34820100a21506080412021006aa15310a1c0a
        146275727374706f6f6c732e6d75737465722e73681a0473706f741104000000
        0000000018882720f880bac49f3422003888d2b9c49f348a0100
    "#]],
    );
}

#[test]
fn account_of_an_intent() {
    let mut pool = burst_samples::pool();
    pool.status.intents[0].account = Some(Box::new(IntentAccount {
        member: pool.spec.member.clone(),
        shapes: pool.spec.shapes.clone(),
        meter: CostMeter::new(MicroUsd(3)),
        paid_by_jobs: MicroUsd(4),
    }));
    check_status(
        Status::BurstPool(Box::new(pool)),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a00820afe030ac6010a0f70726f636573732d636c757374657212140a04726f
        6f74120c222f7372762f6275727374221a500a1c0a03617773120975732d6561
        73742d311a0a75732d656173742d316110031801220c0a046469736b12046e76
        6d65220c0a04746965721204676f6c642a0e0a0473706f741204747275651802
        300122290a154e56494449412d413130302d53584d342d38304742120e08c03e
        1080ee05188080808080241801220f120b1080f4031880808080800818012801
        30043880dac40940e0a71248c0a90712b2020afc0109efcdab8967452301120d
        73706f742d30313233343536371808209891bfc49f342898a0bac49f3430a8ee
        bac49f343880f0930940d6e41648015219697420646964206e6f74206a6f696e
        2077697468696e20356d5a0b33206a6f62732077616974a21596010a500a1c0a
        03617773120975732d656173742d311a0a75732d656173742d31611003180122
        0c0a046469736b12046e766d65220c0a04746965721204676f6c642a0e0a0473
        706f741204747275651802300112290a154e56494449412d413130302d53584d
        342d38304742120e08c03e1080ee05188080808080241801120f120b1080f403
        1880808080800818011a041202100620081224080110011a05466f756e642210
        7465727261666f726d20312e31312e342890f9b9c49f341801209891bfc49f34
        28d6e416
    "#]],
    );
}

#[test]
fn kind_of_an_object_that_violates_a_policy() {
    let record = Connect {
        principal: Principal::new("ada"),
        verb: AuditVerb::Create,
        kind: "configmaps".into(),
        namespace: "team-a".into(),
        name: "a".into(),
        detail: "no".into(),
    };
    let entry = Entry { time: at(0), command: Command::Connect(record) };
    assert_eq!(level_of(&entry.command), level::ADMISSION_POLICIES);
    let encoded = encode_entry(&entry);
    expect![[r#"
        08011088d2b9c49f3420179208220a0361646110011a067465616d2d61220161
        2a026e6f320a636f6e6669676d617073
    "#]]
    .assert_eq(&hex_of(&encoded));
    assert_eq!(decode_entry(&encoded), Ok(entry));
}
