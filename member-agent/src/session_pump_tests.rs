//! Tests of the session pump, polled by hand: priorities, and stalled or broken streams.

use muster_model::ToHub;
use muster_proto::federation::StreamChunk;
use tokio::sync::mpsc::error::TrySendError;
use tokio_test::task::{Spawn, spawn};
use tokio_test::{assert_pending, assert_ready};

use super::*;

/// A session whose stream takes one frame at a time, and only when it is read.
struct SlowSession<P> {
    control: mpsc::Sender<MemberMessage>,
    bulk: mpsc::Sender<MemberMessage>,
    pump: Spawn<P>,
    stream: mpsc::Receiver<pb::MemberMessage>,
}

fn line() -> SlowSession<impl Future<Output = ()>> {
    let (control, control_queue) = mpsc::channel(3);
    let (bulk, bulk_queue) = mpsc::channel(1);
    let (out, stream) = mpsc::channel(1);
    SlowSession {
        control,
        bulk,
        pump: spawn(pump(control_queue, bulk_queue, Wire { frames: out, capacity: None, takes_use: false })),
        stream,
    }
}

fn beat(seq: u64) -> MemberMessage {
    MemberMessage::ToHub(ToHub::Heartbeat { seq, clock: None })
}

fn chunk() -> MemberMessage {
    MemberMessage::Chunk(StreamChunk { request: 1, data: "a line".into(), eof: false, error: None })
}

impl<P: Future<Output = ()>> SlowSession<P> {
    /// Reads the next message from the stream.
    fn carried(&mut self) -> MemberMessage {
        let frame = self.stream.try_recv().expect("a frame");
        let message = Assembler::default().push(frame).expect("a whole frame").expect("a whole message");
        MemberMessage::try_from(message).expect("a message of ours")
    }
}

#[test]
fn a_heartbeat_overtakes_a_log() {
    let mut line = line();
    line.bulk.try_send(chunk()).expect("room");
    line.control.try_send(beat(1)).expect("room");
    assert_pending!(line.pump.poll());
    assert_eq!(line.carried(), beat(1));
    assert!(line.pump.is_woken(), "the stream takes more");
    assert_pending!(line.pump.poll());
    assert_eq!(line.carried(), chunk());
}

#[test]
fn a_stalled_stream_fills_its_queue_and_then_loses_nothing() {
    let mut line = line();
    for seq in 1..=3 {
        line.control.try_send(beat(seq)).expect("room");
    }
    assert_pending!(line.pump.poll());
    // One message is in the stream and one in the pump. The agent drops a session whose queue is full.
    for seq in 4..=5 {
        line.control.try_send(beat(seq)).expect("room");
    }
    assert!(matches!(line.control.try_send(beat(6)), Err(TrySendError::Full(_))));
    assert!(!line.pump.is_woken(), "nothing to do until the stream goes on");
    for seq in 1..=5 {
        assert_eq!(line.carried(), beat(seq));
        assert_pending!(line.pump.poll());
    }
}

#[test]
fn a_stream_that_breaks_ends_a_pump_that_waits_for_it() {
    let SlowSession { control, bulk: _bulk, mut pump, stream } = line();
    for seq in 1..=2 {
        control.try_send(beat(seq)).expect("room");
    }
    assert_pending!(pump.poll());
    drop(stream);
    assert!(pump.is_woken(), "it hears of it without another message");
    assert_ready!(pump.poll());
}
