//! All replicas are down for a day (L2). No attempt under `Keep` or `DuplicateOk` is ended or duplicated by that;
//! fenced attempts end at their deadline and are requeued once; attempts that ended meanwhile are reported when the hub
//! returns.

use PartitionPolicy::{DuplicateOk, Fence, Keep};
use muster_member_machine::PodEnd;
use muster_model::{Job, JobPhase, Key, PartitionPolicy};

use super::stage_actions::{job, stubborn};
use crate::base::{MEMBERS, REPLICAS};
use crate::invariants::{
    EndedAlone, FencedAlone, RanAlone, check_ended_alone, check_fenced_alone, check_ran_once,
};
use crate::members::{Pod, PodLife};
use crate::world::{Memory, Sign, Stage, World};

const DAY_MS: u64 = 86_400_000;
const HOUR_MS: u64 = 3_600_000;
const FENCE_AFTER_MS: u64 = 45_000;
/// How long the longest pods outlast the day.
const LATER_MS: u64 = 120_000;
/// Slowdown factor for agent ticks and dials while no hub answers.
const PACE: u64 = 20;
/// Name, policy, and how long its pod runs. No name is a part of another.
const JOBS: [(&str, PartitionPolicy, u64); 20] = [
    ("keep-minute", Keep, 60_000),
    ("keep-1h", Keep, HOUR_MS),
    ("keep-8h", Keep, 8 * HOUR_MS),
    ("keep-12h", Keep, 12 * HOUR_MS),
    ("keep-16h", Keep, 16 * HOUR_MS),
    ("keep-20h", Keep, 20 * HOUR_MS),
    ("keep-almost", Keep, DAY_MS - 5_000),
    ("keep-on-a", Keep, DAY_MS + LATER_MS),
    ("keep-on-b", Keep, DAY_MS + LATER_MS),
    ("keep-on-c", Keep, DAY_MS + LATER_MS),
    ("keep-on-d", Keep, DAY_MS + LATER_MS),
    ("keep-on-e", Keep, DAY_MS + LATER_MS),
    ("dup-2h", DuplicateOk, 2 * HOUR_MS),
    ("dup-on-a", DuplicateOk, DAY_MS + LATER_MS),
    ("dup-on-b", DuplicateOk, DAY_MS + LATER_MS),
    ("fence-a", Fence, DAY_MS + LATER_MS),
    ("fence-b", Fence, DAY_MS + LATER_MS),
    ("fence-c", Fence, DAY_MS + LATER_MS),
    ("fence-d", Fence, DAY_MS + LATER_MS),
    ("fence-e", Fence, DAY_MS + LATER_MS),
];

pub(super) const STAGES: &[Stage] = &[
    Stage { name: "jobs of all policies are submitted", within_ms: 20_000, step: submit },
    Stage { name: "all run; all replicas go down", within_ms: 20_000, step: go_down },
    Stage { name: "fenced attempts end at their deadline", within_ms: FENCE_AFTER_MS + 5_000, step: fenced },
    Stage { name: "a day has passed; the replicas start", within_ms: DAY_MS + 60_000, step: day_passed },
    Stage {
        name: "finished attempts are reported, and fenced jobs run again",
        within_ms: 90_000,
        step: reported,
    },
];

fn submit(world: &mut World, _memory: &mut Memory, _sign: &Sign) -> bool {
    if !world.stands() {
        return false;
    }
    for (name, policy, runs_ms) in JOBS {
        world.pods_behave(name, stubborn(runs_ms));
        world.submit(&Key::job("default", name), job(policy, FENCE_AFTER_MS, 1));
    }
    true
}

fn go_down(world: &mut World, memory: &mut Memory, sign: &Sign) -> bool {
    if let Sign::Runs { member, pod } = sign {
        memory.pods.push((*member, *pod));
    }
    if memory.pods.len() < JOBS.len() {
        return false;
    }
    (0..REPLICAS).for_each(|replica| world.stop_replica(replica, false));
    memory.at = world.now;
    memory.pods.retain(|(member, id)| {
        let pod = world.members[*member].pods.get(id);
        pod.is_some_and(|pod| policy_of(pod) == Fence)
    });
    true
}

/// Checks, as each fenced pod ends, that it did so on time.
fn fenced(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let after_ms = world.now - memory.at;
    let World { members, checks, .. } = world;
    memory.pods.retain(|(member, id)| {
        let pod = members[*member].pods.get(id).filter(|pod| !pod.runs());
        let Some(pod) = pod else { return true };
        let (member, name) = (*member, &*pod.start.name);
        let fenced = FencedAlone { member, name, after_ms, fence_after_ms: FENCE_AFTER_MS };
        check_fenced_alone(fenced, &mut checks.found);
        false
    });
    let is_over = memory.pods.is_empty();
    if is_over {
        world.set_pace(PACE);
    }
    is_over
}

fn day_passed(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if world.now < memory.at + DAY_MS {
        return false;
    }
    for member in 0..MEMBERS {
        for pod in world.members[member].pods.values() {
            let reason = match &pod.life {
                PodLife::Ended(PodEnd { reason, .. }) => Some(*reason),
                PodLife::Launching | PodLife::Running { .. } => None,
            };
            let ended = EndedAlone { member, name: &pod.start.name, policy: policy_of(pod), reason };
            check_ended_alone(ended, &mut world.checks.found);
        }
    }
    for (name, _, _) in JOBS {
        let of_job = |pod: &&Pod| &*pod.start.attempt.job.name == name;
        let all = world.members.iter().flat_map(|member| member.pods.values());
        let ran = RanAlone { name, pods: all.filter(of_job).count() };
        check_ran_once(ran, &mut world.checks.found);
    }
    // The requeued fenced jobs should not run for another day.
    for (name, _, _) in JOBS.iter().filter(|(_, policy, _)| *policy == Fence) {
        world.pods_behave(name, stubborn(60_000));
    }
    world.set_pace(1);
    (0..REPLICAS).for_each(|replica| world.restart_replica_in(replica, 1));
    true
}

fn policy_of(pod: &Pod) -> PartitionPolicy {
    pod.start.attempt.policy.partition
}

/// Checks the hub's state of each job after it has returned.
fn reported(world: &mut World, _memory: &mut Memory, _sign: &Sign) -> bool {
    let job = |name: &str| world.object(&Key::job("default", name)).and_then(|object| object.job());
    let is_reported = |(name, policy, runs_ms): &(&str, PartitionPolicy, u64)| {
        let Some(job) = job(name) else { return false };
        match policy {
            Fence => job.attempts == 2 && job.pods.active > 0,
            Keep | DuplicateOk if *runs_ms < DAY_MS => matches!(job.phase, JobPhase::Finished(_)),
            Keep | DuplicateOk => job.attempts == 1 && job.pods.active > 0,
        }
    };
    if !JOBS.iter().all(is_reported) {
        return false;
    }
    let was_kept = |job: &Job| job.attempts == 1 && job.pods.failed == 0;
    let doubled = JOBS.iter().filter(|(_, policy, _)| *policy != Fence);
    let doubled: Vec<&str> =
        doubled.map(|(name, _, _)| *name).filter(|name| !job(name).is_some_and(was_kept)).collect();
    let count = |of: fn(&PartitionPolicy) -> bool, ends: bool| {
        let wanted = JOBS.iter().filter(|(_, policy, ms)| of(policy) && (!ends || *ms < DAY_MS));
        wanted.count() as u64
    };
    let outage = &mut world.counts.outages;
    outage.days += 1;
    outage.kept += count(|policy| *policy != Fence, false);
    outage.completions += count(|policy| *policy != Fence, true);
    outage.fenced += count(|policy| *policy == Fence, false);
    if !doubled.is_empty() {
        world.checks.fail("L2", format!("jobs changed during the outage: {}", doubled.join(", ")));
    }
    true
}

#[cfg(test)]
mod tests {
    use muster_member_machine::EndReason;

    use super::*;

    #[test]
    fn only_what_is_fenced_may_have_been_ended() {
        let ended = |policy, reason| {
            let mut found = Vec::new();
            check_ended_alone(EndedAlone { member: 0, name: "x", policy, reason }, &mut found);
            found.len()
        };
        assert_eq!(ended(Keep, None), 0);
        assert_eq!(ended(Keep, Some(EndReason::Completed)), 0);
        assert_eq!(ended(Keep, Some(EndReason::Stopped)), 1);
        assert_eq!(ended(DuplicateOk, Some(EndReason::Fenced)), 1);
        assert_eq!(ended(Fence, Some(EndReason::Fenced)), 0);
        assert_eq!(ended(Fence, None), 1);
    }

    #[test]
    fn a_fenced_attempt_ends_at_its_deadline_and_not_before() {
        let ended = |after_ms| {
            let mut found = Vec::new();
            let fenced = FencedAlone { member: 0, name: "x", after_ms, fence_after_ms: 45_000 };
            check_fenced_alone(fenced, &mut found);
            found.len()
        };
        assert_eq!([ended(34_000), ended(41_000), ended(45_000), ended(45_001)], [1, 0, 0, 1]);
    }

    #[test]
    fn names_are_told_apart() {
        for (name, _, _) in JOBS {
            assert_eq!(JOBS.iter().filter(|(other, _, _)| other.contains(name)).count(), 1, "{name}");
        }
    }
}
