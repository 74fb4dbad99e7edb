//! Jobs, placements and attempts.

use std::sync::Arc;

use muster_model::*;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::Of;
use super::clusters::incarnation;
use super::data::cost_line;
use super::transfers::data_need;
use super::words::*;

pub fn job_spec() -> Of<JobSpec> {
    let pod_set = each!(PodSet { name: text(), count: any::<u32>(), request: resources() });
    let completion = each!(Completion {
        parallelism: any::<u32>(),
        completions: option::of(any::<u32>()),
        indexed: any::<bool>(),
    });
    let placement = prop_oneof![
        Just(PlacementChoice::Default),
        text().prop_map(PlacementChoice::Named),
        placement().prop_map(|spec| PlacementChoice::Inline(Arc::new(spec))),
    ];
    each!(JobSpec {
        pod_sets: vec(pod_set, 0..3),
        completion: completion,
        backoff_limit: any::<u32>(),
        active_deadline: option::of(duration()),
        ttl_after_finished: option::of(duration()),
        grace: duration(),
        suspend: any::<bool>(),
        placement: placement,
        tolerations: vec(toleration(), 0..3),
        node_selector: selector(),
        gpu_model: option::of(gpu_model()),
        rules: rules(),
        constraints: constraints(),
    })
}

fn constraints() -> Of<Constraints> {
    each!(Constraints {
        affinities: vec(vec(selector(), 0..3).prop_map(|terms| NodeAffinity { terms }), 0..3),
        needs_kubernetes: option::of(text()),
        needs_mounts: option::of(text()),
        fenced_on_spot: any::<bool>(),
        independent: any::<bool>(),
        volume_claims: vec(text(), 0..3),
        device_claims: vec(device_claim(), 0..2),
        queueing: option::of(super::quota::request().prop_map(Arc::new)),
        data_versions: vec(super::transfers::data_use(), 0..3),
        checkpointed_in: option::of(location().prop_map(Arc::new)),
        pod_traits: vec(super::quota::pod_traits(), 0..2),
        demands: each!(Demands {
            non_root: any::<bool>(),
            topology: option::of(text()),
            prefers_amd64: any::<bool>(),
            launcher: any::<bool>().prop_map(Added),
            batch: any::<[bool; 3]>().prop_map(|[has_options, whole_nodes, all_memory]| Added(
                BatchDemands { has_options, whole_nodes, all_memory }
            )),
            claims: each!(ClaimDemands { volumes_suffice: any::<bool>(), needs_image: any::<bool>() })
                .prop_map(Added)
        })
        .prop_map(Added),
        image: each!(ImageUse { key: option::of(any::<u32>().prop_map(ImageKey)), suffices: any::<bool>() })
            .prop_map(Added),
    })
}

fn device_claim() -> Of<DeviceClaim> {
    each!(DeviceClaim {
        pod_set: any::<u16>(),
        template: option::of(text()),
        is_resolved: any::<bool>(),
        spec: option::of(text()),
        gpus: any::<u32>(),
        by_class: vec(super::quota::quota_amount(), 0..2),
        devices: vec(text(), 0..3),
        uncounted: option::of(text()),
    })
}

fn rules() -> Of<JobRules> {
    let action = one_of![
        FailureAction::Count,
        FailureAction::FailIndex,
        FailureAction::FailJob,
        FailureAction::Ignore,
    ];
    let codes = each!(ExitCodes {
        container: option::of(text()),
        negated: any::<bool>(),
        values: vec(any::<i32>(), 0..3),
    });
    let conditions = vec(each!(ConditionPattern { kind: text(), status: text() }), 0..3);
    let pattern = prop_oneof![
        codes.prop_map(FailurePattern::ExitCodes),
        conditions.prop_map(FailurePattern::PodConditions),
    ];
    each!(JobRules {
        backoff_limit_per_index: option::of(any::<u32>()),
        max_failed_indexes: option::of(any::<u32>()),
        on_failure: vec(each!(FailureRule { action: action, pattern: pattern }), 0..3),
        on_success: vec(
            each!(SuccessRule { indexes: option::of(text()), count: option::of(any::<u32>()) }),
            0..3
        ),
        gang_restart: any::<bool>(),
        containers: vec(text(), 0..3),
        child_jobs: option::of(child_jobs().prop_map(Arc::new)),
        managed_by: option::of(text()),
        written: option::of(written_status().prop_map(Arc::new)),
        share_of: option::of(any::<u128>().prop_map(Uid)),
        checkpoint_layout: option::of(one_of![
            CheckpointLayout::Shared,
            CheckpointLayout::PerIndex,
            CheckpointLayout::FirstIndexShared
        ]),
        checkpoint_has_kind: any::<bool>(),
        files: option::of(super::trees::job_files().prop_map(Arc::new)),
        serving: option::of(serving().prop_map(Arc::new)),
        models: vec(super::registry::model_use(), 0..3),
        hang_timeout: option::of(duration()),
        sizes: option::of(each!(GangSizes { min: any::<u32>(), max: any::<u32>() })),
        chain: option::of(chain().prop_map(Arc::new)),
        delegation: option::of(delegation().prop_map(Arc::new)),
    })
}

fn delegation() -> Of<Delegation> {
    each!(Delegation {
        user: text(),
        groups: texts(),
        source: option::of(key()),
        ends: option::of(time()),
        depth: any::<u32>()
    })
}

fn chain() -> Of<Chain> {
    let series = || vec(each!(SeriesJob { job: key(), uid: uid(), indexes: text() }), 0..3).prop_map(Added);
    let dependency = each!(Dependency {
        job: key(),
        uid: uid(),
        until: one_of![Until::Success, Until::End, Until::Failure],
        input: option::of(text()),
        stage: one_of![DependencyStage::Open, DependencyStage::Gathering, DependencyStage::Met],
        path: text().prop_map(Added),
        series: series(),
    });
    let files = each!(InputFiles { tree: text(), bytes: any::<u64>() });
    let input =
        each!(JobInput { name: text(), data: super::transfers::data_use(), files: option::of(files) });
    let reader =
        any::<u32>().prop_map(|backoff_limit| Arc::new(JobSpec { backoff_limit, ..JobSpec::default() }));
    each!(Chain {
        after: vec(dependency, 0..3),
        inputs: vec(input, 0..3),
        output_bytes: any::<u64>(),
        readers: vec(reader, 0..2),
        series: series(),
        last_retry: text().prop_map(Added)
    })
}

fn serving() -> Of<Serving> {
    let rule =
        || each!(ApartRule { topology_key: text(), max_skew: option::of(any::<u32>()), group: text() });
    let spread = each!(SpreadRule { apart: rule(), is_required: any::<bool>(), min_domains: any::<u32>() });
    each!(Serving {
        deployment: text(),
        apart: vec(rule(), 0..2).prop_map(Added),
        spread: vec(spread, 0..2).prop_map(Added),
        links_ports: any::<bool>().prop_map(Added),
        spot: option::of(one_of![SpotUse::Never, SpotUse::Require])
    })
}

fn written_status() -> Of<WrittenStatus> {
    let failure = each!(FinishReason { reason: text(), message: text() });
    each!(WrittenStatus { text: text(), is_finished: any::<bool>(), failure: option::of(failure) })
}

fn child_jobs() -> Of<ChildJobs> {
    let completion = each!(Completion {
        parallelism: any::<u32>(),
        completions: option::of(any::<u32>()),
        indexed: any::<bool>(),
    });
    let set = each!(ChildSet {
        jobs: any::<u32>(),
        completion: completion,
        backoff_limit: any::<u32>(),
        active_deadline: option::of(duration()),
        rules: Just(JobRules::default()),
        after: vec(each!(StartAfter { set: any::<u32>(), complete: any::<bool>() }), 0..2),
        template: text(),
        labels: vec(each!(PodLabel { name: text(), value: text() }), 0..3),
    });
    let action = one_of![
        ChildFailureAction::FailAll,
        ChildFailureAction::Restart,
        ChildFailureAction::RestartUncounted,
    ];
    let sets = || vec(any::<u32>(), 0..3);
    let rule = each!(ChildFailureRule { action: action, reasons: vec(text(), 0..2), sets: sets() });
    let policy = each!(ChildFailurePolicy { max_restarts: any::<u32>(), rules: vec(rule, 0..3) });
    let network = each!(PodNetwork { subdomain: option::of(text()), publish_not_ready: any::<bool>() });
    each!(ChildJobs {
        sets: vec(set, 0..3),
        on_failure: option::of(policy),
        success: each!(ChildSuccess { any: any::<bool>(), sets: sets() }),
        network: option::of(network),
    })
}

fn child_progress() -> Of<ChildProgress> {
    each!(ChildProgress {
        restarts: any::<u32>(),
        counted_restarts: any::<u32>(),
        ready: text(),
        active: text(),
    })
}

fn index_failures() -> Of<IndexFailures> {
    each!(IndexFailures { failed: text(), counts: text() })
}

pub fn placement() -> Of<PlacementSpec> {
    let choice = || vec(each!(GpuChoice { model: gpu_model(), count: option::of(any::<u32>()) }), 0..3);
    let gpus = prop_oneof![
        Just(GpuChoices::Any),
        choice().prop_map(GpuChoices::AnyOf),
        choice().prop_map(GpuChoices::Ordered),
    ];
    each!(PlacementSpec {
        cluster_selector: selector(),
        gpus: gpus,
        datasets: texts(),
        spot: one_of![SpotUse::Never, SpotUse::Prefer, SpotUse::Require],
        max_hourly_cost: option::of(money()),
        spread: option::of(one_of![SpreadOver::Clusters, SpreadOver::Cluster]),
        expected_duration: option::of(duration()),
        restart_time: option::of(duration()),
        cuda: option::of(any::<u32>().prop_map(CudaVersion)),
        deadline: option::of(time()),
        checkpoint: option::of(checkpoint()),
        partition_policy: option::of(partition_policy()),
        fence_after: option::of(duration()),
    })
}

fn checkpoint() -> Of<Checkpoint> {
    each!(Checkpoint {
        path: text(),
        interval: duration(),
        size_bytes: any::<u64>(),
        location: option::of(location())
    })
}

pub fn partition_policy() -> Of<PartitionPolicy> {
    one_of![PartitionPolicy::Keep, PartitionPolicy::Fence, PartitionPolicy::DuplicateOk]
}

pub fn claim() -> Of<PodClaim> {
    each!(PodClaim { pod_set: any::<u16>(), node: any::<u32>(), pods: any::<u32>() })
}

pub fn assignment() -> Of<Assignment> {
    let policy = each!(GrantPolicy { partition: partition_policy(), fence_after: duration() });
    each!(Assignment {
        member: member(),
        claims: vec(claim(), 0..3),
        gpu_model: option::of(gpu_model()),
        requests: vec(resources(), 0..3),
        hourly: money(),
        one_off: vec(cost_line(), 0..3),
        policy: policy,
        after: vec((key(), epoch()), 0..3),
        because: text(),
        data: vec(data_need(), 0..3),
        charge: option::of(super::quota::charge().prop_map(Arc::new)),
    })
}

pub fn job() -> Of<Job> {
    let reservation = each!(Reservation { assignment: assignment(), expires: time(), held: any::<bool>() });
    let finish = each!(Finish {
        at: time(),
        failure: option::of(finish_reason()),
        member: member(),
        because: text(),
        granted_at: time(),
    });
    let phase = prop_oneof![
        Just(JobPhase::Suspended),
        Just(JobPhase::Queued),
        reservation.clone().prop_map(|reservation| JobPhase::Reserved(Box::new(reservation))),
        Just(JobPhase::Active),
        finish.prop_map(Box::new).prop_map(JobPhase::Finished),
    ];
    each!(Job {
        spec: job_spec().prop_map(Arc::new),
        phase: phase,
        attempt: option::of(attempt().prop_map(Box::new)),
        start_time: option::of(time()),
        pods: pod_counts(),
        completed_indexes: text(),
        attempts: any::<u32>(),
        queued_at: time(),
        suspension_changed: option::of(time()),
        spread: option::of(spread().prop_map(Box::new)),
        index_failures: index_failures(),
        children: child_progress(),
        priority: any::<i32>(),
        saved_work: option::of(duration()),
        arrival: any::<u64>().prop_map(|revision| Added(Revision(revision))),
        images: vec(super::trees::image_digest(), 0..2).prop_map(Added),
        missing_outputs: vec(super::trees::missing_outputs(), 0..2),
        faults: option::of(super::health::job_faults().prop_map(Arc::new)),
        checkpoints: option::of(super::checkpoints::record().prop_map(std::sync::Arc::new)),
        idle: option::of(super::gpu_use::idle_state().prop_map(Box::new)),
        workload: option::of(super::quota::workload(reservation).prop_map(Box::new)),
    })
}

fn spread() -> Of<Spread> {
    let retry = each!(Retry {
        index: any::<u32>(),
        failures: any::<u32>(),
        counts: text(),
        failed_on: vec(text().prop_map(MemberName), 0..3),
        not_before: option::of(time()),
        is_assigned: any::<bool>()
    });
    (any::<[u32; 6]>(), vec(retry.prop_map(Arc::new), 0..3), attempt(), option::of(time()))
        .prop_map(|(numbers, retries, attempt, paused_until)| {
            let [shares, peak, adopted, succeeded, failed, silent] = numbers;
            let (free, cost, closed_runs) =
                (numbers.into_iter().collect(), attempt.assignment.hourly, vec![attempt.epoch]);
            let mut spread =
                Spread { shares, peak, adopted, free, retries, cost, closed_runs, ..Spread::default() };
            spread.completed.add(&IndexSet::all(peak).without(&spread.free));
            let member = spread.on_mut(&attempt.assignment);
            let Attempt { silence, waiting, .. } = attempt;
            *member = MemberShares {
                shares,
                succeeded,
                failed,
                silent,
                paused_until,
                silence,
                waiting,
                ..member.clone()
            };
            spread
        })
        .boxed()
}

pub fn finish_reason() -> Of<FinishReason> {
    each!(FinishReason { reason: text(), message: text() })
}

pub fn attempt() -> Of<Attempt> {
    let reason = one_of![StopReason::Deleted, StopReason::Suspended, StopReason::Evicted];
    let state =
        prop_oneof![
            Just(AttemptState::Granted),
            Just(AttemptState::Accepted),
            time().prop_map(|since| AttemptState::Running { since }),
            (reason, time(), option::of(time()))
                .prop_map(|(reason, since, started)| AttemptState::Stopping { reason, since, started }),
        ];
    each!(Attempt {
        epoch: epoch(),
        assignment: assignment(),
        granted_at: time(),
        incarnation: option::of(incarnation()),
        state: state,
        waiting: waiting(),
        checkpoint: option::of(checkpoint().prop_map(Arc::new)),
        closed: vec(claim(), 0..3),
        silence: option::of(silence()),
        meter: option::of(super::billing::meter().prop_map(Box::new)),
        rented: vec(super::billing::rented_gpus(), 0..2),
        progress: option::of(super::checkpoints::progress()),
        recorded_faults: any::<u32>(),
        quarantined: vec(any::<u32>(), 0..3),
        freed: option::of(each!(Freed { at: time(), requests: vec(resources(), 0..3) }).prop_map(Box::new)),
    })
}

fn silence() -> Of<Silence> {
    let cause = one_of![SilenceCause::Agent, SilenceCause::ApiServer, SilenceCause::Replaced];
    each!(Silence { since: time(), cause: cause, game_day: text().prop_map(Added) })
}

fn waiting() -> Of<Option<Box<Waiting>>> {
    let waiting = each!(Waiting { reason: text(), message: text(), since: time() });
    option::of(waiting.prop_map(Box::new)).boxed()
}

pub fn pod_counts() -> Of<PodCounts> {
    each!(PodCounts {
        active: any::<u32>(),
        ready: any::<u32>(),
        succeeded: any::<u32>(),
        failed: any::<u32>(),
        terminating: any::<u32>(),
    })
}

pub fn attempt_report() -> Of<AttemptReport> {
    let outcome = prop_oneof![
        Just(AttemptOutcome::Succeeded),
        finish_reason().prop_map(AttemptOutcome::Failed),
        Just(AttemptOutcome::Stopped),
        Just(AttemptOutcome::Fenced),
        Just(AttemptOutcome::Lost),
    ];
    let state = prop_oneof![
        Just(ReportedState::Accepted),
        time().prop_map(|since| ReportedState::Running { since }),
        (outcome, option::of(any::<i32>()), time())
            .prop_map(|(outcome, exit_code, at)| ReportedState::Ended { outcome, exit_code, at }),
    ];
    each!(AttemptReport {
        job: key(),
        uid: uid(),
        epoch: epoch(),
        state: state,
        pods: pod_counts(),
        completed_indexes: text(),
        index_failures: index_failures(),
        children: child_progress(),
        waiting: waiting(),
        closed: vec(claim(), 0..3),
        gpu_use: super::gpu_use::totals(),
        faults: option::of(super::health::attempt_faults().prop_map(Arc::new)),
        freed_at: option::of(time()),
    })
}
