//! One-way partitions with a leader change: the new leader counts from its election, so it waits longer, never shorter.

use muster_e2e::local::{Cut, Federation, Options, Outside, Script, TestNetwork, now_ms, until_within};
use nix::sys::signal::Signal;

use super::{GRANTED_WITHIN_MS, PATIENCE, end_of_fenced, granted_again, in_test_network, only, start_on};
use crate::fencing::{FENCE_AFTER_MS, fence};

/// Delay from the partition until the leader is killed.
const ELECTION_MS: u64 = 5_000;

#[test]
fn a_new_leader_gives_members_that_hear_or_speak_no_more_the_whole_time_again() {
    in_test_network(|network| async move { Box::pin(election(&network)).await });
}

async fn election(network: &TestNetwork) {
    let federation = Federation::start_in_memory(&Options::default());
    let (deaf, mute) = tokio::join!(
        Outside::join(&federation, network, "deaf", 1),
        Outside::join(&federation, network, "mute", 2)
    );
    let unheard = start_on(&federation, &deaf, "unheard", fence(), Script::Stubborn).await;
    let unsaid = start_on(&federation, &mute, "unsaid", fence(), Script::Stubborn).await;
    only(&federation, &federation.names("agent")).await;

    let since = now_ms();
    network.cut(&deaf.cable, Cut::FromHub);
    network.cut(&mute.cable, Cut::FromMember);
    let what = "the moment of the election";
    until_within(PATIENCE, what, || async { (now_ms() > since + ELECTION_MS).then_some(()) }).await;
    assert!(federation.signal(&federation.leader().await, Signal::SIGKILL));
    let killed = now_ms() - since;
    let (first, second) =
        tokio::join!(granted_again(&federation, &unheard, since), granted_again(&federation, &unsaid, since));
    let dead = [&deaf, &mute].map(|member| end_of_fenced(member) - since);
    println!(
        "ms after one direction was cut: leader killed {killed}, attempts dead {dead:?}, granted again {first} and {second}"
    );
    for (dead, granted) in dead.into_iter().zip([first, second]) {
        assert!(dead < FENCE_AFTER_MS, "{dead} ms");
        assert!(granted > killed + FENCE_AFTER_MS, "a new leader counts from its election: {granted} ms");
        assert!(granted <= killed + GRANTED_WITHIN_MS, "{granted} ms");
    }
    for job in [&unheard, &unsaid] {
        job.second_life().await;
        job.witness.assert_alone();
    }
    network.mend(&deaf.cable, Cut::FromHub);
    network.mend(&mute.cable, Cut::FromMember);
    tokio::join!(deaf.until_ready(&federation), mute.until_ready(&federation));
    for job in [&unheard, &unsaid] {
        assert!(job.witness.is_alive() && job.witness.lives().len() == 2, "{}", job.name);
        job.witness.assert_alone();
    }
}
