//! Weights, missing and broken replicas, large bodies and slow callers.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http_body_util::BodyExt;
use muster_e2e::local::web::Caller;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::Signal;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::world::{OpenEcho, World, pod};

const MIB: usize = 1 << 20;

/// Returns the size of a large body. `MUSTER_BODY_MIB=1024` runs the full one.
fn large_mib() -> usize {
    std::env::var("MUSTER_BODY_MIB").map_or(256, |text| text.parse().unwrap())
}

/// Returns a large body, and the MiB that were taken from it.
fn large_body() -> (Body, Arc<AtomicUsize>) {
    let taken = Arc::<AtomicUsize>::default();
    let counter = Arc::clone(&taken);
    let parts = std::iter::repeat_n(Bytes::from(vec![7; MIB]), large_mib()).map(move |part| {
        counter.fetch_add(1, Ordering::Relaxed);
        std::io::Result::Ok(part)
    });
    (Body::from_stream(futures::stream::iter(parts)), taken)
}

fn peak_mib(pid: i32) -> usize {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let kib = status.split_whitespace().skip_while(|word| *word != "VmHWM:").nth(1).unwrap();
    kib.parse::<usize>().unwrap() >> 10
}

/// Opens more silent connections than one address may hold. The gateway closes the first long before its 75 s.
async fn crowd_the_gateway(world: &World) {
    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, most, most).unwrap();
    let address = world.federation.ready["gateway"].as_str().unwrap().trim_start_matches("http://");
    let mut first = tokio::net::TcpStream::connect(address).await.unwrap();
    let mut crowd = Vec::new();
    for _ in 0..2_048 {
        crowd.push(tokio::net::TcpStream::connect(address).await.unwrap());
    }
    let read = tokio::time::timeout(Duration::from_secs(30), first.read(&mut [0])).await;
    assert!(matches!(read, Ok(Ok(0))), "{read:?}");
    assert_eq!(Caller::admin(&world.federation, "default/web").ask("/", None).await, "200 one");
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_follow_weights_and_are_repeated_only_if_no_replica_received_them() {
    let Some(world) = World::new(1).await else { return };
    let mut large = pod("large");
    large["spec"]["containers"][0]["resources"] = json!({"limits": {"nvidia.com/gpu": 64}});
    world.apply(&large).await;
    let answer = world.admin.wait_for("503").await;
    assert!(answer.contains("has no ready serving replica: large: ") && answer.contains("GPU"), "{answer}");

    // This Pod counts as ready, but does not listen.
    let mut deaf = pod("deaf");
    deaf["spec"]["containers"][0]["command"] = json!(["sleep", "600"]);
    world.apply(&deaf).await;
    world.start_pod("stable", "onprem-berlin").await;
    for _ in 0..20 {
        let body = "x".repeat(3 * MIB);
        let answer = world.admin.ask("/echo", Some(body.clone().into())).await;
        assert!(answer == format!("200 {body}"), "{answer:.300}");
    }
    assert!(world.admin.ask("/break", None).await.starts_with("502"));
    assert_eq!(world.admin.ask("/broken", None).await, "200 1");
    let ops = world.federation.process("local_gateway")["addresses"]["ops"].take();
    let metrics = Caller::new(ops.as_str().unwrap(), "").ask("/metrics", None).await;
    assert!(
        metrics.contains(r#"muster_gateway_requests_total{service="default/web",code="5xx"}"#),
        "{metrics}"
    );
    assert!(!metrics.contains("muster_gateway_retries_total 0"), "{metrics}");

    world.run(r#"kubectl annotate service web 'muster.sh/weights={"stable": 9, "canary": 1}'"#).await;
    world.start_pod("canary", "onprem-paris").await;
    world.run("for name in stable canary; do kubectl label pod $name muster.sh/deployment=$name; done").await;
    // The next process starts with the current table, and the agents must find it.
    assert!(world.federation.signal("local_gateway", Signal::SIGKILL));
    world.admin.wait_for("200 canary").await;
    world.admin.wait_for("200 stable").await;
    let answers = futures::future::join_all((0..100).map(|_| world.admin.ask("/", None))).await;
    assert_eq!(answers.iter().filter(|answer| *answer == "200 canary").count(), 10, "{answers:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn large_bodies_stream_and_slow_callers_block_nobody() {
    let Some(world) = World::new(1).await else { return };
    world.start_pod("one", "onprem-berlin").await;
    let (body, taken) = large_body();
    let _never_read = world.admin.open("/echo", Some(body)).await.unwrap();
    let mut bystander = OpenEcho::open(&world.admin).await;

    let mut answer = world.admin.open("/echo", Some(large_body().0)).await.unwrap().into_body();
    let mut length = 0;
    while let Some(frame) = answer.frame().await {
        length += frame.unwrap().into_data().unwrap().len();
    }
    assert_eq!(length, large_mib() * MIB);
    assert!(taken.load(Ordering::Relaxed) < 200, "{taken:?} MiB left a caller who reads nothing");
    for process in ["local_gateway", "onprem-berlin"] {
        let peak = peak_mib(world.federation.pid(process));
        assert!(peak < 200, "{process}: {peak} MiB");
    }
    for _ in 0..15 {
        drop(futures::future::join_all((0..100).map(|_| OpenEcho::open(&world.admin))).await);
    }
    assert!(bystander.is_alive().await, "callers who hung up have ended the tunnel");
    crowd_the_gateway(&world).await;
    assert!(bystander.is_alive().await, "silent connections have displaced an admitted one");
    world.wait_for_row("two open requests", |row| row["traffic"]["inFlight"] == 2).await;

    world.run("kubectl annotate service web muster.sh/public=true").await;
    let (_gateway, url) = world.second_gateway("--idle-timeout 2s --answer-timeout 4s").await;
    let caller = Caller::new(&format!("{url}/default/web"), "");
    caller.wait_for("200").await;
    let mut unfinished = tokio::net::TcpStream::connect(url.trim_start_matches("http://")).await.unwrap();
    unfinished.write_all(b"GET /default/web HTTP/1.1\r\nHo").await.unwrap();
    OpenEcho::open(&caller).await.wait_for_end().await;
    assert_eq!(unfinished.read(&mut [0]).await.unwrap(), 0);

    // A replica that works on a whole request outlasts the idle timeout. A caller who stops sending does not.
    let endless = Body::from_stream(futures::stream::pending::<std::io::Result<Bytes>>());
    let (get, post, stalled) = tokio::join!(
        caller.ask("/ponder", None),
        caller.ask("/ponder", Some("why?".into())),
        caller.open("/ponder", Some(endless))
    );
    for answer in [get, post] {
        assert!(answer.starts_with("504") && answer.contains("within 4 s"), "{answer}");
    }
    assert!(stalled.is_err(), "{stalled:?}");
}
