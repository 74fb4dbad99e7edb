//! Random interleavings with a small hub and a small backend: messages late, lost with their session, or twice; clocks
//! that jump; freezes; agents that die between any two actions; reboots.

use proptest::prelude::*;

use crate::world::{JOBS, World};

/// One thing that happens to the world.
#[derive(Clone, Debug)]
pub enum Op {
    /// Time passes; the agent ticks every 500 ms unless it is frozen or dead.
    Pass {
        half_seconds: u8,
        frozen: bool,
    },
    /// Only the real-time clock moves.
    Jump {
        seconds: i8,
    },
    /// All messages in flight are delivered.
    Exchange,
    ToHub {
        copies: u8,
    },
    ToMember {
        copies: u8,
    },
    Break,
    /// The hub's answers come this late, and then contact is lost for longer than any deadline.
    Away {
        late_half_seconds: u8,
    },
    Open,
    Grant {
        job: u64,
        fence: bool,
    },
    Stop {
        job: u64,
    },
    /// The hub names an attempt that is over, as one restored from an old backup would.
    Stale {
        pick: u8,
    },
    Exit {
        pick: u8,
        ok: bool,
    },
    Observe,
    /// The agent dies after `after` actions of its next step and restarts at once.
    Crash {
        after: u8,
    },
    Reboot,
}

fn ops() -> impl Strategy<Value = Vec<Op>> {
    let op = prop_oneof![
        6 => (1..12u8, 0..5u8).prop_map(|(half_seconds, die)| Op::Pass { half_seconds, frozen: die == 0 }),
        1 => (-60..60i8).prop_map(|seconds| Op::Jump { seconds }),
        3 => Just(Op::Exchange),
        8 => (1..3u8).prop_map(|copies| Op::ToHub { copies }),
        8 => (1..3u8).prop_map(|copies| Op::ToMember { copies }),
        1 => Just(Op::Break),
        2 => (0..16u8).prop_map(|late_half_seconds| Op::Away { late_half_seconds }),
        3 => Just(Op::Open),
        4 => (0..JOBS, any::<bool>()).prop_map(|(job, fence)| Op::Grant { job, fence }),
        1 => (0..JOBS).prop_map(|job| Op::Stop { job }),
        1 => any::<u8>().prop_map(|pick| Op::Stale { pick }),
        2 => (any::<u8>(), any::<bool>()).prop_map(|(pick, ok)| Op::Exit { pick, ok }),
        4 => Just(Op::Observe),
        1 => (0..6u8).prop_map(|after| Op::Crash { after }),
        1 => prop::sample::select(vec![Op::Reboot, Op::Open]),
    ];
    prop::collection::vec(op, 1..250)
}

fn run(ops: &[Op]) {
    let mut world = World::new();
    ops.iter().for_each(|op| world.apply(op));
    world.heal();
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, ..ProptestConfig::default() })]

    #[test]
    fn whatever_happens_no_promise_is_broken_and_every_job_ends(ops in ops()) {
        run(&ops);
    }
}

#[cfg(debug_assertions)]
#[test]
fn each_mutant_is_caught_by_random_sequences() {
    use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
    let bugs =
        ["deadline_from_receipt", "start_after_deadline", "fenced_epoch_revived", "older_epoch_accepted"];
    muster_model::mutants::assert_each_is_found(&bugs, || {
        let config =
            Config { cases: 20_000, failure_persistence: None, max_shrink_iters: 0, ..Config::default() };
        // A fixed seed makes every run catch the same mutants.
        let random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
        let found = TestRunner::new_with_rng(config, random).run(&ops(), |ops| {
            run(&ops);
            Ok(())
        });
        found.is_err()
    });
}
