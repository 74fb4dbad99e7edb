//! The fault schedule. It is generated from the seed before the run, so that a failing run can be retried with fewer
//! faults.

use super::fault_kind::FaultKind;
use super::story::Story;
use crate::base::Random;

/// The safety phase: faults strike in it, and clients work.
pub const SAFETY_MS: u64 = 480_000;
/// Minimum duration of a run, including the liveness phase.
pub const WHOLE_MS: u64 = 600_000;
/// Time of the first fault, by which the federation is founded.
const FIRST_MS: u64 = 6_000;
/// Minimum time between the last fault's start and the end of the safety phase.
const LAST_MS: u64 = 3_000;

/// Minimum gap between two faults that take a replica's folder. The first replica has recovered by then, if the others
/// run.
pub(crate) const FOLDERS_APART_MS: u64 = 10_000;

/// One `mixed` seed in this many has a burst pool.
const MIXED_WITH_POOLS: u64 = 7;

/// The fault kinds of the `burst-pools` scenario.
const FAULTS_AROUND_POOLS: &[FaultKind] = &[
    FaultKind::ApplyFails,
    FaultKind::ApplyDies,
    FaultKind::LockLeft,
    FaultKind::TerraformHangs,
    FaultKind::DestroyFails,
    FaultKind::CloudFull,
    FaultKind::NeverJoins,
    FaultKind::JoinsLate,
    FaultKind::PoolPriceRises,
    FaultKind::MachineTaken,
    FaultKind::MachineCut,
    FaultKind::MembersUnwanted,
    FaultKind::LeaderKilled,
    FaultKind::LeaderKilled,
    FaultKind::LeaderPaused,
    FaultKind::LeaderPaused,
    FaultKind::LeaderCut,
    FaultKind::Handover,
    FaultKind::AllPower,
];

/// The fault mix or named history of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scenario {
    /// Everything at random.
    Mixed,
    /// Members freeze for about as long as leases and deadlines last; queued messages arrive before their timers.
    ThawedAgent,
    /// A leader is cut off together with a member.
    DeposedLeader,
    /// Messages from the hub to a member are delayed.
    BufferedStart,
    /// Leadership changes constantly.
    LeaderChurn,
    /// Burst pool members are created and removed while all related parts fail.
    BurstPools,
    /// The faults of `Mixed`, while many jobs have independent pods and run as shares.
    SpreadJobs,
    /// The faults of `Mixed`, while jobs compete for the quota of a random tree and preempt each other.
    Queues,
    /// A named history, without random faults.
    Story(Story),
}

/// One fault of a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The start time.
    pub at: u64,
    /// The duration, for kinds that have one.
    pub lasts: u64,
    pub kind: FaultKind,
    /// Random bits that select the target.
    pub pick: u64,
}

impl Scenario {
    /// The scenarios with random faults.
    pub const ALL: [Scenario; 8] = [
        Scenario::Mixed,
        Scenario::ThawedAgent,
        Scenario::DeposedLeader,
        Scenario::BufferedStart,
        Scenario::LeaderChurn,
        Scenario::BurstPools,
        Scenario::SpreadJobs,
        Scenario::Queues,
    ];

    /// Returns the name used on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Scenario::Mixed => "mixed",
            Scenario::ThawedAgent => "thawed-agent",
            Scenario::DeposedLeader => "deposed-leader",
            Scenario::BufferedStart => "buffered-start",
            Scenario::LeaderChurn => "leader-churn",
            Scenario::BurstPools => "burst-pools",
            Scenario::SpreadJobs => "spread-jobs",
            Scenario::Queues => "queues",
            Scenario::Story(story) => story.name(),
        }
    }

    /// The scenario of this name.
    pub fn named(name: &str) -> Option<Scenario> {
        Scenario::all().into_iter().find(|scenario| scenario.name() == name)
    }

    /// Returns the random-fault scenarios and all named histories.
    pub fn all() -> Vec<Scenario> {
        Scenario::ALL.into_iter().chain(Story::ALL.iter().copied().map(Scenario::Story)).collect()
    }

    /// The history that is played, if it is a named one.
    pub fn story(self) -> Option<Story> {
        match self {
            Scenario::Story(story) => Some(story),
            _ => None,
        }
    }

    /// Whether most jobs shall be under `Fence`.
    pub fn is_about_fences(self) -> bool {
        matches!(self, Scenario::ThawedAgent | Scenario::DeposedLeader | Scenario::BufferedStart)
    }

    /// Whether the run has a burst pool. Only some `mixed` seeds do, because extra members cost time.
    pub fn has_pools(self, seed: u64) -> bool {
        match self {
            Scenario::BurstPools | Scenario::Story(Story::LeaderDiesMidApply) => true,
            Scenario::Mixed => seed.is_multiple_of(MIXED_WITH_POOLS),
            _ => false,
        }
    }

    /// Returns the scenario's fault kinds and the maximum gap between two faults.
    fn mix(self, seed: u64) -> (&'static [FaultKind], u64) {
        use FaultKind::*;
        match self {
            Scenario::Mixed if self.has_pools(seed) => (FaultKind::ALL, 5_100),
            Scenario::Mixed | Scenario::SpreadJobs | Scenario::Queues | Scenario::Story(_) => {
                (FaultKind::without_pools(), 5_100)
            }
            Scenario::ThawedAgent => (
                &[
                    AgentPaused,
                    MemberSuspended,
                    SuspendedAndCut,
                    PausedAndCut,
                    PausedAtHeartbeat,
                    PausedAtHeartbeat,
                    CutToDeadline,
                    MemberCut,
                    MemberDeaf,
                    Delay,
                    AgentKilled,
                    ClockAhead,
                    LeaderKilled,
                ],
                12_000,
            ),
            Scenario::DeposedLeader => (
                &[
                    LeaderAndMemberCut,
                    LeaderPausedMemberHeld,
                    LeaderPausedMemberHeld,
                    LeaderPaused,
                    LeaderCut,
                    StreamReset,
                    OneWayCut,
                    Delay,
                ],
                18_000,
            ),
            Scenario::BufferedStart => (
                &[MemberDeaf, MemberDeaf, AgentPaused, Delay, LeaderPaused, StreamReset, MemberCut, OldOrder],
                12_000,
            ),
            Scenario::LeaderChurn => (
                &[
                    LeaderKilled,
                    LeaderKilled,
                    LeaderPaused,
                    LeaderCut,
                    Handover,
                    HeldBack,
                    ReplicaDiesInTurn,
                    AllPower,
                    Loss,
                    MemberCut,
                ],
                4_000,
            ),
            Scenario::BurstPools => (FAULTS_AROUND_POOLS, 9_000),
        }
    }

    /// The faults of a seed.
    pub fn plan(self, seed: u64) -> Vec<Fault> {
        if self.story().is_some() {
            return Vec::new();
        }
        let mut random = Random::new(seed, 1);
        let (kinds, gap) = self.mix(seed);
        let mut faults = Vec::new();
        let mut folders_from = 0;
        let mut at = FIRST_MS;
        while at < SAFETY_MS - LAST_MS {
            let kind = *random.pick(kinds);
            if (kind.leaves_unknowns() && !random.chance(300)) || (kind.takes_a_folder() && at < folders_from)
            {
                continue;
            }
            if kind.takes_a_folder() {
                folders_from = at + FOLDERS_APART_MS;
            }
            let lasts = lasts(&mut random, kind).min(SAFETY_MS - at);
            faults.push(Fault { at, lasts, kind, pick: random.bits() });
            at += random.between(50, gap);
            // Insert occasional quiet periods, so that jobs make progress.
            if random.chance(30) {
                at += random.between(8_000, 25_000);
            }
        }
        faults
    }
}

/// Picks a fault's duration: mostly short, sometimes about as long as leases and fence deadlines.
fn lasts(random: &mut Random, kind: FaultKind) -> u64 {
    use FaultKind::*;
    let (short, long_permille) = match kind {
        Loss | Delay | Doubling | Flapping | OneWayCut | PairCut | Reordering | Bridge => (4_000, 80),
        StreamsStalled | AnswersLost | DiskSlow | LeaderDeaf | LeaderMute | HubShattered => (5_000, 60),
        MemberCloned | GpuFails | NodeLost | PodUnknown => (40_000, 300),
        FeedStale | FeedSilent | FeedMad | FeedForeign | FeedAhead => return random.between(5_000, 110_000),
        ChaosDrain | ChaosPartition | ChaosKill | ChaosPause => return random.between(1_000, 30_000),
        PodsSeenLate | SlowStarts | MemberReachesOne => (20_000, 200),
        LeaderAndMemberCut | PausedAndCut | SuspendedAndCut => (20_000, 500),
        CutToDeadline => {
            let fence_after = *random.pick(&[14_000, 30_000, 45_000]);
            return fence_after - 1_000 + random.below(3_000);
        }
        TerraformHangs | CloudFull | PoolPriceRises => return random.between(5_000, 50_000),
        PausedAtHeartbeat | LeaderPausedMemberHeld => return random.between(4_000, 9_800),
        MemberCut | MemberDeaf | MemberMute | AgentPaused | MemberSuspended => (8_000, 250),
        _ => (3_000, 60),
    };
    match random.chance(long_permille) {
        true => random.between(10_000, 60_000),
        false => random.between(20, short),
    }
}
