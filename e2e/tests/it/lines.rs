//! Real processes over faulty links: agents to replicas, between replicas, and users to the API. Jobs run once, stalls
//! are detected, and late messages have no effect.

mod world;

use std::cell::Cell;
use std::time::Duration;

use muster_e2e::local::{FaultyProxy, NetworkConditions, Script, Witness, now_ms, until, until_within};
use muster_sim::splitmix::SplitMix64;

use world::World;

const SEED: u64 = 20_261_121;
const JOBS: usize = 8;
/// Heartbeats per job, about 50 ms each.
const BEATS: u32 = 100;
/// How long all jobs may take.
const PATIENCE: Duration = Duration::from_secs(180);
/// Interval between connection resets or half-closes.
const CUT_EVERY: Duration = Duration::from_millis(700);
/// Time limit to detect a stalled connection and redial: a keepalive after five seconds with a five-second timeout, or
/// the member's own limit.
const NOTICED: Duration = Duration::from_secs(15);

fn bad() -> NetworkConditions {
    NetworkConditions {
        delay_ms: 50..200,
        bytes_per_second: Some(4 << 20),
        lost_one_in: 100,
        retransmission: Duration::from_millis(300),
    }
}

/// Agents and people are 50 to 200 ms away, one way; replicas half of that, as between regions.
#[tokio::test(flavor = "multi_thread")]
async fn jobs_run_once_over_slow_lines_that_are_cut() {
    let replicas = NetworkConditions { delay_ms: 25..100, ..bad() };
    let world = World::start(replicas, bad(), SEED).await;
    let began = now_ms();
    let names: Vec<String> = (0..JOBS).map(|number| format!("once-{number}")).collect();
    let mut witnesses = Vec::new();
    let cuts = Cell::new(0);
    let cutting = cut_until_dropped(&world, &cuts);
    let working = async {
        for name in &names {
            witnesses.push(world.submit(name, Script::Beats(BEATS)).await);
        }
        for name in &names {
            until_within(PATIENCE, "a job to complete", || async {
                world.is_complete(name).await.then_some(())
            })
            .await;
        }
    };
    tokio::select! {
        () = cutting => {}
        () = working => {}
    }
    let cuts = cuts.get();
    let (connections, bytes, lost) = counts(&world);
    println!(
        "{JOBS} jobs in {} ms over {connections} connections, {bytes} bytes, {lost} chunks late, {cuts} cuts",
        now_ms() - began
    );
    assert!(cuts > 10 && lost > 10, "the lines were bad: {cuts} cuts, {lost} chunks late");
    witnesses.iter().for_each(ran_once);
}

async fn cut_until_dropped(world: &World, cuts: &Cell<u64>) {
    let mut random = SplitMix64(SEED);
    let mut ticks = tokio::time::interval(CUT_EVERY);
    loop {
        ticks.tick().await;
        world.cut_one(&mut random);
        cuts.set(cuts.get() + 1);
    }
}

fn counts(world: &World) -> (u64, u64, u64) {
    let sum = |of: fn(&FaultyProxy) -> u64| world.lines().map(of).sum();
    (sum(FaultyProxy::connections), sum(FaultyProxy::bytes), sum(FaultyProxy::lost))
}

fn ran_once(witness: &Witness) {
    let lives = witness.lives();
    assert!(lives.len() == 1 && lives[0].ended, "one life, to its end: {lives:?}");
}

/// Stalled connections are detected and replaced. Their buffered data arrives later, when it is no longer expected.
#[tokio::test(flavor = "multi_thread")]
async fn silence_is_noticed_and_what_comes_late_does_nothing() {
    let mut world = World::start(NetworkConditions::slow(1..3), NetworkConditions::slow(1..3), SEED).await;
    world.until_on_lines().await;
    let witness = world.submit("through-silence", Script::Beats(600)).await;
    until("it to run", || async { witness.is_alive().then_some(()) }).await;

    let before = world.agent.values().map(FaultyProxy::connections).sum::<u64>();
    world.agent.values().for_each(FaultyProxy::hold);
    let held = now_ms();
    until_within(NOTICED, "the agents to dial anew", || async {
        (world.agent.values().map(FaultyProxy::connections).sum::<u64>() >= before + 2).then_some(())
    })
    .await;
    let noticed = now_ms() - held;
    for member in world::MEMBERS {
        world.until_ready(member, NOTICED).await;
    }
    println!("noticed after {noticed} ms, all Ready after {} ms", now_ms() - held);
    // Deliver the old sessions' buffered messages to both ends.
    world.agent.values().for_each(FaultyProxy::go_on);

    let after = world.submit("after", Script::Beats(20)).await;
    for name in ["through-silence", "after"] {
        until_within(PATIENCE, "a job to complete", || async { world.is_complete(name).await.then_some(()) })
            .await;
    }
    ran_once(&witness);
    ran_once(&after);
}

/// When a leader's peer connections stall in both directions, another is elected and writes continue. The old leader
/// follows once they resume.
#[tokio::test(flavor = "multi_thread")]
async fn a_leader_behind_silent_lines_is_replaced() {
    let world = World::start(NetworkConditions::slow(1..3), NetworkConditions::slow(1..3), SEED).await;
    let leader = until("a leader", || world.leader_by(1)).await;
    let of_leader = world.raft.iter().filter(|((from, to), _)| [*from, *to].contains(&leader));
    of_leader.for_each(|(_, line)| line.hold_all());
    let held = now_ms();
    let other = leader % 3 + 1;
    let next = until_within(NOTICED, "another leader", || async {
        world.leader_by(other).await.filter(|next| *next != leader)
    })
    .await;
    println!("{next} leads instead of {leader} after {} ms", now_ms() - held);
    let witness = world.submit("meanwhile", Script::Beats(20)).await;
    world.raft.values().for_each(FaultyProxy::go_on);
    until_within(PATIENCE, "it to complete", || async { world.is_complete("meanwhile").await.then_some(()) })
        .await;
    ran_once(&witness);
}
