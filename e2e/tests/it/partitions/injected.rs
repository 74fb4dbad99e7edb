//! The hub reacts to an injected silence as it does to a packet filter between network namespaces.

use futures::future::join_all;
use muster_e2e::local::{Cut, Federation, Options, Outside, Script, TestNetwork, now_ms, until};
use serde_json::json;

use super::{granted_again, in_test_network, only, start_on, suspected};
use crate::chaos::verbs;
use crate::fencing::{Watched, the_old_ends};

const SAME_WITHIN_MS: u64 = 3_000;

#[test]
fn an_injected_silence_causes_the_transitions_of_a_packet_filter() {
    let all = [(Cut::Both, "both"), (Cut::FromMember, "out"), (Cut::FromHub, "in")];
    let count =
        if std::env::var("MUSTER_PARTITIONS").is_ok_and(|value| value == "all") { all.len() } else { 1 };
    for (cut, direction) in all.into_iter().take(count) {
        in_test_network(|network| async move { Box::pin(compare(&network, cut, direction)).await });
    }
}

async fn compare(network: &TestNetwork, cut: Cut, direction: &str) {
    let federation = &Federation::start_in_memory(&Options::steady());
    let (filtered, injected) = tokio::join!(
        Outside::join(federation, network, "filtered", 1),
        Outside::join(federation, network, "injected", 2),
    );
    let policy = || json!({"partitionPolicy": "DuplicateOk"});
    let first = start_on(federation, &filtered, "first", policy(), Script::Endless).await;
    let second = start_on(federation, &injected, "second", policy(), Script::Endless).await;
    only(federation, &federation.names("agent")).await;
    let both = [(&filtered, &first), (&injected, &second)];

    let fault =
        verbs::json(federation, &["chaos", "silence", "injected", "--direction", direction, "--for", "5m"]);
    let id = fault["id"].as_str().unwrap();
    until("the silence", || async {
        verbs::fault(federation, id).await.filter(|it| it["state"] == "active")
    })
    .await;
    let filters = filtered.cable.member.drop_packets(cut);
    let since = now_ms();
    let lost = join_all(both.map(|(member, job)| loss(federation, member, job, since))).await;

    verbs::json(federation, &["chaos", "abort", id]);
    drop(filters);
    let since = now_ms();
    let back = join_all(both.map(|(member, job)| recovery(federation, member, job, since))).await;

    println!(
        "{direction}, ms with the filter and injected: suspected and granted again {lost:?}, ready {back:?}"
    );
    for (real, injected) in [(lost[0].0, lost[1].0), (lost[0].1, lost[1].1)] {
        assert!(
            real.abs_diff(injected) <= SAME_WITHIN_MS,
            "{real} ms with the filter, {injected} ms injected"
        );
    }
    // Behind the filter, a new connection also waits for the kernel to repeat its SYN, so only one bound is certain.
    assert!(back[1] <= back[0] + SAME_WITHIN_MS, "{back:?}");
    until("the same attempts", || async {
        let phases = first.phases(federation).await;
        (phases.len() == 2 && phases == second.phases(federation).await).then_some(())
    })
    .await;
}

/// Returns the milliseconds until the member is suspected, and until its job is granted again.
async fn loss(federation: &Federation, member: &Outside, job: &Watched, since: u64) -> (u64, u64) {
    let times = tokio::join!(suspected(federation, member, since), granted_again(federation, job, since));
    job.second_life().await;
    times
}

/// Returns the milliseconds until the member is ready again.
async fn recovery(federation: &Federation, member: &Outside, job: &Watched, since: u64) -> u64 {
    member.until_ready(federation).await;
    let ready = now_ms() - since;
    the_old_ends(job).await;
    ready
}
