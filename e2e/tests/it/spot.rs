//! Spot notices from the metadata services of three clouds reach jobs and the hub. All services listen on loopback.
//!
//! `MUSTER_NOTICES=100` repeats the notice of one cloud and prints the latencies.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use axum::routing::get;
use http::{HeaderMap, StatusCode};
use muster_e2e::local::{
    Federation, MemberAgent, Options, job, jobs_path, muster_exe, now_ms, runs_of, until,
};
use muster_e2e::tools::{self, Tool};
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::chaos::verbs::muster;

/// The metadata service of a cloud.
pub struct Service {
    pub cloud: &'static str,
    pub url: String,
    has_notice: watch::Sender<bool>,
    /// Amazon's mock, which is restarted for each change.
    mock: Option<(PathBuf, Option<Child>)>,
}

impl Service {
    pub fn aws(mock: PathBuf) -> Service {
        let address = TcpListener::bind("127.0.0.1:0").and_then(|free| free.local_addr()).expect("a port");
        let (url, has_notice) = (format!("http://{address}"), watch::Sender::new(false));
        let mut service = Service { cloud: "aws", url, has_notice, mock: Some((mock, None)) };
        service.announce(false);
        service
    }

    /// Serves the documented answers of Google Cloud and Azure, to requests with the header that each demands.
    pub async fn local(cloud: &'static str) -> Service {
        let has_notice = watch::Sender::new(false);
        let answer = |header: &'static str, text: fn(bool) -> String| {
            let has_notice = has_notice.subscribe();
            get(move |headers: HeaderMap| {
                let text = text(*has_notice.borrow());
                async move { if headers.contains_key(header) { Ok(text) } else { Err(StatusCode::FORBIDDEN) } }
            })
        };
        let router = axum::Router::new()
            .route(
                "/computeMetadata/v1/instance/preempted",
                answer("metadata-flavor", |is| is.to_string().to_uppercase()),
            )
            .route("/metadata/instance/compute/name", answer("metadata", |_| "gpu_1".to_owned()))
            .route("/metadata/scheduledevents", answer("metadata", azure_events));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        tokio::spawn(axum::serve(listener, router).into_future());
        Service { cloud, url, has_notice, mock: None }
    }

    pub fn announce(&mut self, has_notice: bool) {
        self.has_notice.send_replace(has_notice);
        self.stop_mock();
        let Some((program, process)) = &mut self.mock else { return };
        let (port, delay) =
            (self.url.rsplit(':').next().expect("a port"), if has_notice { "0" } else { "86400" });
        let mut command = Command::new(program);
        command.args([
            "spot",
            "--imdsv2",
            "--hostname",
            "127.0.0.1",
            "--port",
            port,
            "--mock-delay-sec",
            delay,
        ]);
        command.args(["--rebalance-delay-sec", "86400"]).stdout(Stdio::null()).stderr(Stdio::null());
        *process = Some(command.spawn().expect("the mock starts"));
    }

    fn stop_mock(&mut self) {
        if let Some(mut process) = self.mock.as_mut().and_then(|(_, process)| process.take()) {
            let _gone_already = process.kill().and_then(|()| process.wait());
        }
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        self.stop_mock();
    }
}

/// A neighbour's preemption and a freeze of this machine are always listed, and must be ignored.
fn azure_events(has_notice: bool) -> String {
    let at = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(30);
    let not_before = at.strftime("%a, %d %b %Y %H:%M:%S GMT").to_string();
    let event = |kind, machine| json!({"EventType": kind, "Resources": [machine], "NotBefore": not_before});
    let own = has_notice.then(|| event("Preempt", "gpu_1"));
    let events: Vec<Value> =
        [event("Preempt", "gpu_0"), event("Freeze", "gpu_1")].into_iter().chain(own).collect();
    json!({"DocumentIncarnation": 1, "Events": events}).to_string()
}

/// Joins a spot member that is cheaper than those of `muster up`, for jobs that ask for T4 or L4 GPUs in this order.
async fn join(federation: &Federation, service: &Service, flags: &[&str]) -> MemberAgent {
    let entry = json!({
        "name": service.cloud, "priceClass": "spot", "location": {"provider": service.cloud, "region": "test"},
        "nodes": [{"count": 1, "cpu": "8", "memory": "8Gi", "gpu": {"model": "NVIDIA-T4", "count": 1}}],
    });
    let notices = ["--spot-notices", service.cloud, "--metadata-url", &service.url];
    MemberAgent::join_with(federation, &entry, &[&notices[..], flags].concat()).await
}

/// A job that writes the time of its signal to `board/NAME`, and then ends only when `board/NAME.go` exists.
fn slow_to_stop(name: &str, board: &Path) -> Value {
    let file = board.join(name).display().to_string();
    let on_signal = format!(
        "date +%s%3N > {file}.new; mv {file}.new {file}; until [ -e {file}.go ]; do sleep 0.05; done; exit 143"
    );
    let mut job = job(name, &format!("trap '{on_signal}' TERM; touch {file}.runs; sleep 600 & wait"), 1);
    let options = json!({"gpus": {"ordered": [{"model": "NVIDIA-T4"}, {"model": "NVIDIA-L4"}]}});
    job["metadata"]["annotations"] = json!({"muster.sh/placement-spec": options.to_string()});
    job["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = json!(60);
    job["spec"]["backoffLimit"] = json!(0);
    job
}

/// Moves one job by a notice, and withdraws the notice. Returns the milliseconds until the signal and the reservation.
async fn move_one(federation: &Federation, service: &mut Service, name: &str) -> [u64; 2] {
    let (board, member) = (&federation.dir, service.cloud);
    federation.create(&jobs_path(), &slow_to_stop(name, board)).await;
    until("the job to run", || async { board.join(format!("{name}.runs")).exists().then_some(()) }).await;
    service.announce(true);
    let noticed = now_ms();
    let why = format!("/muster/v1/namespaces/default/jobs/{name}/why");
    until("a reservation", || async {
        federation.get(&why).await?["summary"].as_str()?.contains("onprem-paris").then_some(())
    })
    .await;
    let reserved = now_ms();
    let signalled: u64 =
        until("the signal", || async { std::fs::read_to_string(board.join(name)).ok()?.trim().parse().ok() })
            .await;
    assert_eq!(runs_of(federation, name).await.len(), 1, "the next attempt waits for the end of the first");
    std::fs::write(board.join(format!("{name}.go")), "").expect("a file");
    let expected = [(member, "Stopped"), ("onprem-paris", "Running")];
    until("the job to run again, although it allows no failure", || async {
        runs_of(federation, name)
            .await
            .iter()
            .map(|run| (&*run.cluster, &*run.phase))
            .eq(expected)
            .then_some(())
    })
    .await;
    service.announce(false);
    let cluster = format!("/apis/muster.sh/v1alpha1/clusters/{member}");
    until("the Node to open", || async {
        federation.get(&cluster).await?["status"]["notices"].is_null().then_some(())
    })
    .await;
    [signalled, reserved].map(|at| at.saturating_sub(noticed))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_follows_the_notices_of_three_clouds() {
    let Some([mock]) = tools::or_skip([Tool::Ec2MetadataMock]) else { return };
    let federation = Federation::start(&Options::steady());
    let services = [Service::aws(mock), Service::local("azure").await, Service::local("gcp").await];
    let causes =
        ["AWS spot interruption (terminate)", "Azure scheduled event (Preempt)", "Google Cloud preemption"];
    for (mut service, cause) in services.into_iter().zip(causes) {
        let (name, _agent) = (format!("on-{}", service.cloud), join(&federation, &service, &[]).await);
        move_one(&federation, &mut service, &name).await;
        let events = String::from_utf8_lossy(&muster(&federation, &["events", &name]).stdout).into_owned();
        assert!(
            events.contains(&format!("{cause} on {}; it continues on onprem-paris", service.cloud)),
            "{events}"
        );
        if let Some(count) = std::env::var("MUSTER_NOTICES").ok().filter(|_| service.cloud == "gcp") {
            measure(&federation, &mut service, count.parse().expect("a number")).await;
        }
        assert!(muster(&federation, &["cluster", "cordon", service.cloud]).status.success());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_notice_of_google_lasts_for_the_notice_period() {
    let federation = Federation::start(&Options::steady());
    let mut service = Service::local("gcp").await;
    let _agent = join(&federation, &service, &["--notice-period", "120s"]).await;
    let before = now_ms() / 1000;
    service.announce(true);
    let end: jiff::Timestamp = until("the notice at the hub", || async {
        let cluster = federation.get("/apis/muster.sh/v1alpha1/clusters/gcp").await?;
        cluster["status"]["notices"][0]["until"].as_str()?.parse().ok()
    })
    .await;
    let noticed = end.as_second().unsigned_abs() - 120;
    assert!((before..=now_ms() / 1000).contains(&noticed), "{end}");
}

#[test]
fn a_notice_period_that_cannot_apply_is_refused() {
    let folder = tempfile::tempdir().expect("a folder");
    // An agent that wrongly starts must not ask a real metadata service.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    for (flags, reason) in [
        ("notices --node n --cloud aws --notice-period 120s", "only gcp needs it"),
        ("notices --node n --cloud gcp --notice-period 120m", "must be at most 1h"),
        ("--name m --state state --spot-notices azure --notice-period 120s", "only gcp needs it"),
        ("--name m --state state --notice-period 120s", "--spot-notices"),
    ] {
        let mut agent = Command::new(muster_exe());
        agent.arg("agent").args(flags.split(' ')).current_dir(folder.path());
        agent.args(["--metadata-url", &url, "--kubeconfig", "missing"]);
        let output = agent.output().expect("it runs");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && said.contains(reason), "{flags}: {said}");
    }
}

async fn measure(federation: &Federation, service: &mut Service, count: usize) {
    let mut all = [Vec::new(), Vec::new()];
    for name in (0..count).map(|number| format!("n{number:04}")) {
        let times = move_one(federation, service, &name).await;
        all.iter_mut().zip(times).for_each(|(all, ms)| all.push(ms));
        assert!(muster(federation, &["delete", "job", &name]).status.success());
    }
    for (what, mut times) in ["signal", "committed replacement"].into_iter().zip(all) {
        times.sort_unstable();
        println!("notice to {what}: p50 {} ms, p99 {} ms", times[count / 2], times[count * 99 / 100]);
    }
}
