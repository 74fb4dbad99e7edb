//! Tests of faults on links and disks. Those of links run on a paused clock.

use std::sync::Arc;
use std::time::Duration;

use muster_model::{Direction, DurationMs, FaultKind, FaultNews, FaultOptions, TimeMs};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::time::{Instant, timeout};

use crate::{ActiveFault, Effects, FaultyStream, Socket};

const LONG: Duration = Duration::from_secs(10);

fn under(kind: FaultKind, options: FaultOptions) -> Effects {
    let effects = Effects::default();
    effects.set(vec![Arc::new(ActiveFault::new("f", kind, options, TimeMs(0)))]);
    effects
}

fn silence(direction: Direction) -> Effects {
    under(FaultKind::Silence, FaultOptions { direction, ..FaultOptions::default() })
}

/// Ends the fault, and returns whether it missed.
fn end(effects: &Effects) -> bool {
    let revert = effects.subscribe().borrow()[0].revert();
    effects.set(Vec::new());
    let news = revert.borrow().expect("nothing holds the fault");
    matches!(news, FaultNews::Reverted { missed: true, .. })
}

fn connect(effects: &Effects) -> (FaultyStream<DuplexStream>, DuplexStream) {
    let (own, peer) = duplex(1 << 16);
    (FaultyStream::new(own, effects.clone()), peer)
}

/// Sends bytes and closes the connection. Returns the milliseconds until all have arrived, with the end.
async fn transfer(mut from: impl Socket, mut to: impl Socket, count: usize) -> u128 {
    let began = Instant::now();
    let sent: Vec<u8> = (0..count).map(|at| (at % 251) as u8).collect();
    let mut received = Vec::new();
    let send = async {
        from.write_all(&sent).await.unwrap();
        drop(from);
    };
    tokio::join!(send, to.read_to_end(&mut received)).1.unwrap();
    assert!(received == sent, "{} of {count} bytes", received.len());
    began.elapsed().as_millis()
}

#[tokio::test(start_paused = true)]
async fn silence_holds_bytes_and_the_close_in_its_direction_until_it_ends() {
    for (direction, want) in [
        (Direction::Both, (10_000, 10_000)),
        (Direction::Inbound, (10_000, 0)),
        (Direction::Outbound, (0, 10_000)),
    ] {
        // The last size is more than a lane holds.
        for count in [0, 100, 3 << 20] {
            let effects = silence(direction);
            let (own, peer) = connect(&effects);
            let inbound = tokio::spawn(transfer(peer, own, count));
            let (own, peer) = connect(&effects);
            let outbound = tokio::spawn(transfer(own, peer, count));
            assert!(timeout(LONG, effects.wait_for_round_trip()).await.is_err());
            assert!(!end(&effects));
            assert_eq!((inbound.await.unwrap(), outbound.await.unwrap()), want, "{direction:?} {count}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn silence_in_one_direction_stalls_the_other_after_its_first_bytes() {
    let effects = silence(Direction::Outbound);
    let (mut own, mut peer) = connect(&effects);
    peer.write_u8(1).await.unwrap();
    assert_eq!(own.read_u8().await.unwrap(), 1);
    tokio::time::advance(LONG).await;
    peer.write_u8(2).await.unwrap();
    assert!(timeout(LONG, own.read_u8()).await.is_err());
    assert!(!end(&effects));
    assert_eq!(own.read_u8().await.unwrap(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_silent_link_holds_a_limited_amount() {
    let (mut own, mut peer) = connect(&silence(Direction::Both));
    let much = vec![0; 2 << 20];
    assert!(timeout(LONG, own.write_all(&much)).await.is_err());
    let (written, _) = tokio::join!(timeout(LONG, peer.write_all(&much)), timeout(LONG, own.read_u8()));
    assert!(written.is_err());
}

#[tokio::test(start_paused = true)]
async fn delay_is_added_once_in_each_direction() {
    let effects = under(FaultKind::Delay, FaultOptions { delay: DurationMs(200), ..FaultOptions::default() });
    let (own, peer) = connect(&effects);
    assert_eq!(transfer(own, peer, 500_000).await, 200);
    let (mut own, mut peer) = connect(&effects);
    let began = Instant::now();
    tokio::spawn(async move {
        let byte = peer.read_u8().await.unwrap();
        peer.write_u8(byte).await.unwrap();
    });
    own.write_u8(7).await.unwrap();
    assert_eq!(own.read_u8().await.unwrap(), 7);
    assert_eq!(began.elapsed().as_millis(), 400);
}

#[tokio::test(start_paused = true)]
async fn connections_share_the_bandwidth_of_each_direction() {
    let effects =
        under(FaultKind::Bandwidth, FaultOptions { bytes_per_second: 10_000, ..FaultOptions::default() });
    let send = || {
        let (own, peer) = connect(&effects);
        transfer(own, peer, 20_000)
    };
    let (own, peer) = connect(&effects);
    let (first, second, inbound) = tokio::join!(send(), send(), transfer(peer, own, 20_000));
    for (took, want) in [(first, 4_000), (second, 4_000), (inbound, 2_000)] {
        assert!(took.abs_diff(want) <= 60, "{took} ms instead of {want}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_fault_that_held_nothing_has_missed() {
    let effects = silence(Direction::Inbound);
    let (own, peer) = connect(&effects);
    transfer(own, peer, 100).await;
    effects.wait_for_disk();
    assert!(end(&effects));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_fault_blocks_a_write_until_its_end_or_the_shutdown() {
    for (kind, delay) in
        [(FaultKind::FullDisk, DurationMs(0)), (FaultKind::SlowDisk, FaultOptions::DELAY_MAX)]
    {
        for shuts_down in [false, true] {
            let effects = under(kind, FaultOptions { delay, ..FaultOptions::default() });
            let disk = effects.clone();
            let mut write = tokio::task::spawn_blocking(move || disk.wait_for_disk());
            assert!(timeout(Duration::from_millis(100), &mut write).await.is_err());
            if shuts_down {
                effects.release_disk_at(async {}).await;
            } else {
                effects.set(Vec::new());
            }
            timeout(LONG, write).await.unwrap().unwrap();
        }
    }
}
