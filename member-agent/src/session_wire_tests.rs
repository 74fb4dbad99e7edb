//! Tests of sessions on a network that holds, drops and delays packets. Turmoil simulates network and time; TLS, HTTP/2
//! and the session are real.

#[path = "session_opening_tests.rs"]
mod opening;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use futures::{Stream, StreamExt};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use muster_chaos_inject::Gate;
use muster_model::{Epoch, EventSeverity, Key, ToHub, Uid};
use muster_proto::federation::JobNote;
use muster_proto::federation::pb::federation_server::{Federation, FederationServer};
use parking_lot::Mutex;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::time::Instant;
use tokio_rustls::TlsAcceptor;
use tonic::{Request, Response, Status};

use super::*;
use crate::events::{Heard, Inbox};

type Test = Result<(), Box<dyn std::error::Error>>;

/// Hub names on the simulated network.
const HUBS: [&str; 2] = ["hub-1", "hub-2"];
const PORT: u16 = 7451;
/// Time to detect a dead link: a 5 s keepalive interval, a 5 s timeout, and event delivery.
const NOTICED: Duration = Duration::from_millis(10_500);
/// Time to reconnect: a dial in flight, the longest backoff, and another dial.
const BACK: Duration = Duration::from_secs(9);

/// The messages that a hub received, with their stream numbers.
type Said = Arc<Mutex<Vec<(u64, MemberMessage)>>>;

/// A hub that acknowledges heartbeats.
#[derive(Clone, Default)]
struct FakeHub {
    said: Said,
    streams: Arc<AtomicU64>,
    connections: Arc<AtomicU64>,
    /// Makes the hub close connections right after accepting them.
    hangs_up: Arc<AtomicBool>,
    /// Makes the hub accept streams without reading them.
    is_deaf: Arc<AtomicBool>,
    /// Calls for a session wait while a test holds this lock.
    busy: Arc<tokio::sync::Mutex<()>>,
}

type Outgoing<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl Federation for FakeHub {
    type SessionStream = Outgoing<pb::HubMessage>;
    type ExecStream = Outgoing<pb::ExecFrame>;

    async fn session(
        &self,
        request: Request<Streaming<pb::MemberMessage>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        drop(self.busy.lock().await);
        let number = self.streams.fetch_add(1, Ordering::Relaxed) + 1;
        let (sender, answers) = mpsc::channel(64);
        let (said, is_deaf, mut frames) = (self.said.clone(), self.is_deaf.clone(), request.into_inner());
        tokio::spawn(async move {
            wait_while(&is_deaf, &sender).await;
            let mut assembler = Assembler::default();
            while let Ok(Some(frame)) = frames.message().await {
                let Ok(Some(message)) = assembler.push(frame) else { continue };
                let message = MemberMessage::try_from(message).expect("a message of ours");
                if let MemberMessage::ToHub(ToHub::Heartbeat { seq, .. }) = &message {
                    let ack = HubMessage::ToMember(ToMember::Ack { seq: *seq, epochs: vec![] });
                    for frame in frames_of(&ack) {
                        let _gone_already = sender.send(Ok(frame)).await;
                    }
                }
                said.lock().push((number, message));
            }
        });
        Ok(Response::new(ReceiverStream::new(answers).boxed()))
    }

    async fn join(&self, _: Request<pb::JoinRequest>) -> Result<Response<pb::JoinResponse>, Status> {
        Err(Status::unimplemented("not asked here"))
    }

    async fn declare(&self, _: Request<pb::DeclareRequest>) -> Result<Response<pb::DeclareResponse>, Status> {
        Err(Status::unimplemented("like an older hub"))
    }

    async fn renew(&self, _: Request<pb::RenewRequest>) -> Result<Response<pb::RenewResponse>, Status> {
        Err(Status::unimplemented("not asked here"))
    }

    async fn faults(&self, _: Request<pb::FaultsRequest>) -> Result<Response<pb::FaultsResponse>, Status> {
        Err(Status::unimplemented("not asked here"))
    }

    async fn exec(&self, _: Request<Streaming<pb::ExecFrame>>) -> Result<Response<Self::ExecStream>, Status> {
        Err(Status::unimplemented("not asked here"))
    }
}

/// Waits until `is_deaf` is cleared or the stream closes.
async fn wait_while<T>(is_deaf: &AtomicBool, stream: &mpsc::Sender<T>) {
    while is_deaf.load(Ordering::Relaxed) && !stream.is_closed() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

fn frames_of(message: &HubMessage) -> Vec<pb::HubMessage> {
    frames(pb::HubMessage::from(message))
}

impl FakeHub {
    /// Serves on the simulated network until the host ends.
    async fn serve(self, identity: Arc<rustls::ServerConfig>) -> Test {
        let listener = turmoil::net::TcpListener::bind(("0.0.0.0", PORT)).await?;
        loop {
            let (tcp, _) = listener.accept().await?;
            self.connections.fetch_add(1, Ordering::Relaxed);
            if self.hangs_up.load(Ordering::Relaxed) {
                continue;
            }
            let (hub, acceptor) = (self.clone(), TlsAcceptor::from(identity.clone()));
            tokio::spawn(async move {
                let Ok(tls) = acceptor.accept(tcp).await else { return };
                let mut builder = Builder::new(TokioExecutor::new());
                builder.http2().timer(TokioTimer::new());
                let service = TowerToHyperService::new(FederationServer::new(hub));
                let _gone_already = builder.serve_connection(TokioIo::new(tls), service).await;
            });
        }
    }

    fn heard_on(&self, stream: u64) -> usize {
        self.said.lock().iter().filter(|(number, _)| *number == stream).count()
    }
}

/// Both ends' TLS: one certificate with the names of all hubs.
struct Identities {
    server: Arc<rustls::ServerConfig>,
    client: Arc<ClientConfig>,
}

impl Identities {
    fn new() -> Identities {
        let names = HUBS.map(str::to_owned);
        let made = rcgen::generate_simple_self_signed(names).expect("a certificate");
        let certificate = CertificateDer::from(made.cert.der().to_vec());
        let key = PrivateKeyDer::try_from(made.signing_key.serialize_der()).expect("a key");
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let server = rustls::ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .expect("it has TLS 1.3")
            .with_no_client_auth()
            .with_single_cert(vec![certificate.clone()], key)
            .expect("they belong together");
        let mut roots = rustls::RootCertStore::empty();
        roots.add(certificate).expect("a certificate");
        let client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .expect("it has TLS 1.3")
            .with_root_certificates(roots)
            .with_no_client_auth();
        Identities { server: Arc::new(server), client: Arc::new(client) }
    }
}

/// A stand-in for the agent's loop that records session events and sends a heartbeat every two seconds.
struct Member {
    inbox: Inbox,
    outbox: Option<Outbox>,
    give_up: watch::Sender<GiveUp>,
    /// All session events, in order.
    log: Vec<(Instant, Word)>,
    next_beat: Instant,
    seq: u64,
    _gate: watch::Sender<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Word {
    Opened(u64),
    Lost(u64),
    /// A message from the hub arrived on this session.
    Received(u64),
}

impl Member {
    fn start(tls: Arc<ClientConfig>, hubs: &[&str]) -> Member {
        let (events, inbox) = Events::new();
        let (give_up, given_up) = watch::channel(GiveUp::default());
        let (closed, gate) = Gate::new();
        let (orders, _) = watch::channel(Vec::new());
        let sessions = Sessions {
            addresses: HubAddresses::open(
                hubs.iter().map(|hub| format!("{hub}:{PORT}")).collect(),
                Path::new("no-folder"),
            ),
            tls,
            events,
            give_up: given_up,
            renew: Arc::default(),
            seed: 7,
            contact_file: None,
            faults: Faults {
                gate,
                effects: Default::default(),
                orders: Arc::new(watch::channel(Vec::new()).0),
            },
            datasets: DatasetsLink { orders: Arc::new(orders) },
        };
        tokio::spawn(sessions.run());
        let (log, next_beat) = (Vec::new(), Instant::now());
        Member { inbox, outbox: None, give_up, log, next_beat, seq: 0, _gate: closed }
    }

    /// Runs until this event occurs, and returns the elapsed time.
    async fn until(&mut self, want: Word) -> Duration {
        let began = Instant::now();
        loop {
            let word = self.hear().await;
            if word == Some(want) {
                return began.elapsed();
            }
        }
    }

    async fn run_for(&mut self, time: Duration) {
        let end = Instant::now() + time;
        while Instant::now() < end {
            let _ = tokio::time::timeout_at(end, self.hear()).await;
        }
    }

    async fn hear(&mut self) -> Option<Word> {
        let heard = tokio::select! {
            heard = self.inbox.next() => heard,
            () = tokio::time::sleep_until(self.next_beat) => {
                self.beat();
                return None;
            }
        };
        let word = match heard {
            Heard::FromHub(Event::Opened(outbox)) => {
                let session = outbox.session;
                self.outbox = Some(outbox);
                Word::Opened(session)
            }
            Heard::FromHub(Event::Input(Input::SessionLost { session })) => Word::Lost(session),
            Heard::FromHub(Event::Input(Input::FromHub { session, .. })) => Word::Received(session),
            Heard::FromHub(_) | Heard::Here(_) => return None,
        };
        self.log.push((Instant::now(), word));
        Some(word)
    }

    fn beat(&mut self) {
        self.next_beat = Instant::now() + Duration::from_secs(2);
        self.seq += 1;
        if let Some(outbox) = &self.outbox {
            let beat = MemberMessage::ToHub(ToHub::Heartbeat { seq: self.seq, clock: None });
            let _full_or_gone = outbox.control.try_send(beat);
        }
    }

    /// Fills the session's queue without waiting; gives how many messages it took.
    fn fill(&self, limit: usize) -> usize {
        let outbox = self.outbox.as_ref().expect("a session");
        (0..limit).take_while(|_| outbox.control.try_send(note()).is_ok()).count()
    }
}

/// Returns a message of about 1 KiB.
fn note() -> MemberMessage {
    MemberMessage::Note(JobNote {
        job: Key::job("default", "j"),
        uid: Uid(1),
        epoch: Epoch(1),
        reason: "Note".into(),
        message: "x".repeat(1_000),
        severity: EventSeverity::Normal,
    })
}

fn simulate<'a>(hubs: &[(&'static str, FakeHub)], seed: u64) -> (turmoil::Sim<'a>, Arc<ClientConfig>) {
    let mut sim = turmoil::Builder::new()
        .simulation_duration(Duration::from_secs(600))
        .tick_duration(Duration::from_millis(5))
        .min_message_latency(Duration::from_millis(1))
        .max_message_latency(Duration::from_millis(20))
        .rng_seed(seed)
        .build();
    let identities = Identities::new();
    for (name, hub) in hubs {
        let (hub, server) = (hub.clone(), identities.server.clone());
        sim.host(*name, move || hub.clone().serve(server.clone()));
    }
    (sim, identities.client)
}

/// Runs a member against one hub.
fn one_hub<F: Future<Output = Member> + 'static>(
    script: impl FnOnce(Member, FakeHub) -> F + 'static,
) -> Test {
    let hub = FakeHub::default();
    let (mut sim, tls) = simulate(&[(HUBS[0], hub.clone())], 3);
    sim.client("member", async move {
        script(Member::start(tls, &HUBS[..1]), hub).await;
        Ok(())
    });
    sim.run()
}

#[test]
fn silence_is_noticed_and_dialled_again() -> Test {
    one_hub(|mut member, _| async move {
        member.until(Word::Opened(1)).await;
        member.until(Word::Received(1)).await;
        turmoil::hold("member", HUBS[0]);
        let noticed = member.until(Word::Lost(1)).await;
        assert!(noticed <= NOTICED, "{noticed:?}");
        member.run_for(Duration::from_secs(60)).await;
        turmoil::release("member", HUBS[0]);
        let back = member.until(Word::Opened(2)).await;
        assert!(back <= BACK, "{back:?}");
        member.until(Word::Received(2)).await;
        member
    })
}

#[test]
fn a_link_that_loses_everything_in_one_direction_is_noticed() -> Test {
    for (from, to) in [("member", HUBS[0]), (HUBS[0], "member")] {
        one_hub(move |mut member, _| async move {
            member.until(Word::Received(1)).await;
            turmoil::partition_oneway(from, to);
            let noticed = member.until(Word::Lost(1)).await;
            assert!(noticed <= NOTICED, "{from} to {to}: {noticed:?}");
            turmoil::repair_oneway(from, to);
            let back = member.until(Word::Opened(2)).await;
            assert!(back <= BACK, "{from} to {to}: {back:?}");
            member
        })?;
    }
    Ok(())
}

#[test]
fn what_an_old_session_says_late_reaches_nobody() -> Test {
    let hubs = HUBS.map(|name| (name, FakeHub::default()));
    let (mut sim, tls) = simulate(&hubs, 5);
    let (first, second) = (hubs[0].1.clone(), hubs[1].1.clone());
    sim.client("member", async move {
        let mut member = Member::start(tls, &HUBS);
        member.until(Word::Received(1)).await;
        turmoil::hold("member", HUBS[0]);
        // These notes and the hub's acknowledgements are in flight when the session ends.
        let filled = member.fill(50);
        assert_eq!(filled, 50);
        member.until(Word::Opened(2)).await;
        let (old, lost_at) = (first.heard_on(1), member.log.len());
        member.until(Word::Received(2)).await;
        turmoil::release("member", HUBS[0]);
        member.run_for(Duration::from_secs(30)).await;
        let late = member.log[lost_at..].iter().filter(|(_, word)| *word == Word::Received(1)).count();
        assert_eq!(late, 0, "a session that was lost says nothing more");
        assert!(first.heard_on(1) > old, "what was under way arrived, on the old stream");
        let notes = |hub: &FakeHub| {
            hub.said.lock().iter().filter(|(_, message)| matches!(message, MemberMessage::Note(_))).count()
        };
        assert_eq!(notes(&second), 0, "and nothing of it on the new one");
        assert!(second.heard_on(1) > 10);
        Ok(())
    });
    sim.run()
}

#[test]
fn a_hub_that_does_not_read_fills_a_bounded_queue_and_no_more() -> Test {
    one_hub(|mut member, hub| async move {
        hub.is_deaf.store(true, Ordering::Relaxed);
        member.until(Word::Opened(1)).await;
        let mut taken = 0;
        for _ in 0..100 {
            taken += member.fill(100_000);
            member.run_for(Duration::from_millis(20)).await;
        }
        // The queue, the hub's 1 MiB window in messages of 1 KiB, and the buffers between them.
        assert!(
            (4_096..4_096 + 1_100).contains(&taken),
            "{taken} messages wait for a hub that does not read"
        );
        member.give_up.send_replace(GiveUp { session: 1, same: false });
        hub.is_deaf.store(false, Ordering::Relaxed);
        member.until(Word::Received(2)).await;
        let late = |(stream, message): &&(u64, MemberMessage)| {
            *stream == 2 && matches!(message, MemberMessage::Note(_))
        };
        assert_eq!(hub.said.lock().iter().filter(late).count(), 0, "a new session begins with nothing");
        member
    })
}

/// After a certificate renewal the agent redials the same replica. It switches if that replica stopped accepting
/// messages.
#[test]
fn a_session_that_is_made_anew_is_with_the_same_hub() -> Test {
    let (first, second) = (FakeHub::default(), FakeHub::default());
    let (mut sim, tls) = simulate(&[(HUBS[0], first.clone()), (HUBS[1], second.clone())], 5);
    sim.client("member", async move {
        let mut member = Member::start(tls, &HUBS);
        member.until(Word::Received(1)).await;
        for session in 1..=3 {
            member.give_up.send_replace(GiveUp { session, same: true });
            member.until(Word::Received(session + 1)).await;
        }
        let dialled = |hub: &FakeHub| hub.connections.load(Ordering::Relaxed);
        assert_eq!((dialled(&first), dialled(&second)), (4, 0));
        member.give_up.send_replace(GiveUp { session: 4, same: false });
        member.until(Word::Received(5)).await;
        assert_eq!((dialled(&first), dialled(&second)), (4, 1));
        Ok(())
    });
    sim.run()
}

#[test]
fn a_hub_that_crashes_and_comes_back_has_its_member_back() -> Test {
    let hub = FakeHub::default();
    let (mut sim, tls) = simulate(&[(HUBS[0], hub)], 9);
    let (stage, seen) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
    let shared = stage.clone();
    sim.client("member", async move {
        let mut member = Member::start(tls, &HUBS[..1]);
        for life in 1..=3 {
            member.until(Word::Received(life)).await;
            shared.store(life, Ordering::Relaxed);
            if life < 3 {
                let noticed = member.until(Word::Lost(life)).await;
                assert!(noticed <= NOTICED, "{noticed:?}");
                let back = member.until(Word::Opened(life + 1)).await;
                assert!(back <= Duration::from_secs(10) + BACK, "{back:?}");
            }
        }
        Ok(())
    });
    let mut bounce_at = None;
    while !sim.step()? {
        let life = stage.load(Ordering::Relaxed);
        if life > seen.load(Ordering::Relaxed) && life < 3 {
            seen.store(life, Ordering::Relaxed);
            sim.crash(HUBS[0]);
            bounce_at = Some(sim.elapsed() + Duration::from_secs(10));
        }
        if bounce_at.is_some_and(|at| sim.elapsed() >= at) {
            bounce_at = None;
            sim.bounce(HUBS[0]);
        }
    }
    Ok(())
}
