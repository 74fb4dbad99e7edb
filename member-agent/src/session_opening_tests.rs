//! Tests of replicas that accept a connection, but open its session late or never.

use super::*;

#[test]
fn a_hub_that_hangs_up_is_dialled_with_pauses() -> Test {
    one_hub(|mut member, hub| async move {
        hub.hangs_up.store(true, Ordering::Relaxed);
        member.run_for(Duration::from_secs(60)).await;
        // At most two seconds between two tries, and half of that at least.
        let tries = hub.connections.load(Ordering::Relaxed);
        assert!((25..=70).contains(&tries), "{tries} tries in 60 s");
        hub.hangs_up.store(false, Ordering::Relaxed);
        let back = member.until(Word::Received(1)).await;
        assert!(back <= Duration::from_secs(5), "{back:?}");
        member
    })
}

#[test]
fn a_busy_hub_gets_no_second_handshake() {
    let result = one_hub(|mut member, hub| async move {
        let busy = hub.busy.lock().await;
        member.run_for(Duration::from_secs(9)).await;
        drop(busy);
        member.until(Word::Received(1)).await;
        assert_eq!(hub.connections.load(Ordering::Relaxed), 1);
        member
    });
    result.unwrap();
}

#[cfg(debug_assertions)]
#[test]
fn a_mutant_that_dials_a_busy_hub_again_is_caught() {
    muster_model::mutants::assert_each_is_caught(&[(
        "busy_hub_is_dialled_again",
        a_busy_hub_gets_no_second_handshake as fn(),
    )]);
}

#[test]
fn a_hub_that_opens_no_session_is_left_as_soon_as_a_silent_one() -> Test {
    let hubs = HUBS.map(|name| (name, FakeHub::default()));
    let _busy = hubs[0].1.busy.try_lock()?;
    let (mut sim, tls) = simulate(&hubs, 5);
    sim.client("member", async move {
        let opened = Member::start(tls, &HUBS).until(Word::Opened(1)).await;
        assert!(opened <= NOTICED, "{opened:?}");
        Ok(())
    });
    sim.run()?;
    assert_eq!(hubs[0].1.connections.load(Ordering::Relaxed), 1);
    Ok(())
}
