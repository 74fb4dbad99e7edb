//! Checkpoint folders, datasets that pods fetch, and the minimum run time.

use super::*;

fn writer() -> CheckpointWriter {
    CheckpointWriter {
        job: Key::job("a", "j"),
        job_uid: uid(1),
        epoch: Epoch(2),
        member: MemberName::new("m"),
        slot: 3,
    }
}

#[test]
fn checkpoint_folder_of_a_job() {
    let dir = CheckpointDir {
        path: "out".into(),
        settle: DurationMs(1),
        marker: Some("done".into()),
        depends_on_image: true,
        source: Some(CheckpointSource { kind: kinds::JOB.into(), name: "old".into(), is_optional: true }),
        original_indexes: "2-3".into(),
    };
    let mut spec = JobSpec::default();
    spec.rules.files = Some(Arc::new(JobFiles { checkpoint: Added(Some(dir)), ..JobFiles::default() }));
    check_spec(
        Spec::Job(Arc::new(spec)),
        level::CHECKPOINT_DIRS,
        &expect![[r#"
        08011088d2b9c49f3420298a0197010a1d0a0c6a6f62732e6578616d706c6512
        067465616d2d611a05747261696e1246920143120408011001180630b0ea0142
        020a005200f2062e92172b22290a036f757410011a04646f6e6520012a130a0a
        6a6f62732e626174636812036f6c6418013203322d33180322003a0361646142
        10feed00000000000000000000000000028201120a100a1b2c3d000040008000
        000000000005
    "#]],
    );
}

#[test]
fn upload_of_a_checkpoint() {
    let checkpoint = StoredCheckpoint {
        writer: writer(),
        written: at(4),
        began: at(5),
        changed_bytes: 6,
        failed_at: Some(at(7)),
        is_spare: true,
        final_place: Default::default(),
    };
    let purpose = TreePurpose::Checkpoint(checkpoint);
    let open = OpenUpload {
        upload: Key::upload("a", "1"),
        purpose,
        bytes: 8,
        places: vec![],
        keep: DurationMs(9),
        quota_bytes: 0,
        cap_bytes: 0,
    };
    check_command(
        Command::Tree(Box::new(TreeCommand::Open(open))),
        level::CHECKPOINT_DIRS,
        &expect![[r#"
        08011088d2b9c49f3420299217720a700a1e0a0f74726565732e6d7573746572
        2e73681201611a0875706c6f61643a31124a2a480a2d0a120a0a6a6f62732e62
        617463681201611a016a12100a1b2c3d00004000800000000000000118022201
        6d280310a8f1b9c49f341890f9b9c49f34200628e088bac49f34300118082809
    "#]],
    );
}

#[test]
fn report_on_a_slot() {
    let report = ReportCheckpoints {
        writer: writer(),
        end: Some(SlotEnd::Failed),
        suspect: Some(ContentDigest([4; 32])),
        problem: Some("full".into()),
    };
    check_command(
        Command::Tree(Box::new(TreeCommand::Checkpoints(report))),
        level::CHECKPOINT_DIRS,
        &expect![[r#"
            08011088d2b9c49f34202992175b32590a2d0a120a0a6a6f62732e6261746368
            1201611a016a12100a1b2c3d000040008000000000000001180222016d280310
            021a200404040404040404040404040404040404040404040404040404040404
            040404220466756c6c
        "#]],
    );
}

#[test]
fn record_of_a_job_and_progress_of_its_attempt() {
    let place = Some(Location::region("aws", "us-east-1"));
    let record = CheckpointRecord {
        last: Some(MeasuredCheckpoint {
            written: at(1),
            bytes: 2,
            changed_bytes: 3,
            took: DurationMs(4),
            gap: DurationMs(5),
            place,
        }),
        problem: Some(CheckpointProblem { slot: 6, cause: "full".into() }),
        losses: vec![LostWork { at: at(7), member: MemberName::new("m"), lost: DurationMs(8) }],
    };
    let data = DataUse { dataset: "d".into(), version: "1".into(), digest: ContentDigest([9; 32]) };
    let data = vec![DataNeed { data, fetch: None, direct_bytes: Added(Some(10)) }];
    let mut attempt = Attempt::new(Epoch(1), Assignment { data, ..samples::assignment() }, at(1));
    attempt.progress = Some(SavedProgress { until: at(11), lost: DurationMs(12) });
    let job = Job {
        checkpoints: Some(Arc::new(record)),
        attempt: Some(Box::new(attempt)),
        ..Job::new(&Arc::default(), at(1))
    };
    check_status(
        Status::Job(Box::new(job)),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a009201d0020a140a12120408011001180630b0ea0142020a00520012ed0108
        0112d2010a0d6177732d757365312d73706f741207080110ac0218021a154e56
        494449412d413130302d53584d342d38304742220e08c03e1080ee0518808080
        808024288092d60b3204080110023204080210043206080310c0ee6d32040804
        10083204080510093a06080210e0a71242260a1b0a0a6a6f62732e6261746368
        12067465616d2d621a05737765657010f8a38080808080014a0d636865617065
        7374206f662033e2032c0a280a01641201311a20090909090909090909090909
        0909090909090909090909090909090909090909180a18f0d9b9c49f34820100
        b215090880a8bac49f34100c220038f0d9b9c49f348a01008a1b3b0a2108f0d9
        b9c49f34100218032004280532100a03617773120975732d656173742d311208
        0806120466756c6c1a0c08e088bac49f3412016d1808
    "#]],
    );
}

#[test]
fn minimum_run_time_of_a_queue() {
    let queue = ClusterQueue { min_runtime: Added(DurationMs(1)), ..ClusterQueue::default() };
    check_spec(
        Spec::Quota(QuotaSpec::ClusterQueue(Arc::new(queue))),
        level::MIN_RUNTIME,
        &expect![[r#"
        08011088d2b9c49f34202a8a01670a1f0a0e71756f7461732e6578616d706c65
        12067465616d2d611a05747261696e1214920d118a010e0a0028013204080110
        013a004801180322003a036164614210feed0000000000000000000000000002
        8201120a100a1b2c3d000040008000000000000005
    "#]],
    );
}
