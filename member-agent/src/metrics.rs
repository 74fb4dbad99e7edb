//! The agent's own metrics for Prometheus. No label names a job or a pod, so the number of series is fixed.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use http::header::CONTENT_TYPE;
use muster_model::{IDLE_PERCENT, UseReport, UseSource};
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

use crate::config::BadFlag;

const PREFIX: &str = "muster_agent";
const SESSIONS: &str = "sessions";
const PROBLEMS: &str = "gpu_sample_problems";

/// Gauges with one label.
type Labelled = Family<[(&'static str, &'static str); 1], Gauge<f64, AtomicU64>>;

/// The values. Clones share them.
#[derive(Clone)]
pub(crate) struct Metrics {
    member: Arc<str>,
    connected: Gauge,
    sessions: Counter,
    pods: Gauge,
    problems: Counter,
    sample_seconds: Histogram,
    /// `None` without a current sample.
    gpus: Arc<Mutex<Option<Gpus>>>,
    /// Why the agent cannot work; empty if it can, or stands by.
    obstacle: Arc<Mutex<String>>,
}

/// The sums of one report.
#[derive(Clone, Copy, Default)]
struct Gpus {
    source: Option<UseSource>,
    busy: f64,
    idle: f64,
    unmeasured: f64,
    /// The measured GPUs, weighted by their activity.
    work: f64,
    memory_bytes: f64,
}

impl Metrics {
    pub(crate) fn new(member: &str) -> Metrics {
        Metrics {
            member: member.into(),
            connected: Gauge::default(),
            sessions: Counter::default(),
            pods: Gauge::default(),
            problems: Counter::default(),
            sample_seconds: Histogram::new(exponential_buckets(0.001, 4.0, 9)),
            gpus: Arc::default(),
            obstacle: Arc::default(),
        }
    }

    /// Serves `/metrics` and `/readyz` until the handle is dropped.
    pub(crate) async fn serve(&self, address: SocketAddr) -> Result<AbortOnDropHandle<()>, BadFlag> {
        let refused = |error| BadFlag(format!("--metrics-address {address}: {error}; choose another"));
        let listener = TcpListener::bind(address).await.map_err(refused)?;
        let metrics = self.clone();
        let page =
            move || std::future::ready(([(CONTENT_TYPE, "text/plain; version=0.0.4")], metrics.text()));
        let obstacle = self.obstacle.clone();
        let readiness = move || {
            let obstacle = obstacle.lock().clone();
            let status = if obstacle.is_empty() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
            std::future::ready((status, obstacle))
        };
        let router = Router::new().route("/metrics", get(page)).route("/readyz", get(readiness));
        Ok(AbortOnDropHandle::new(tokio::spawn(async move {
            if let Err(error) = axum::serve(listener, router).await {
                tracing::warn!(%error, "metrics are not served any more");
            }
        })))
    }

    pub(crate) fn set_obstacle(&self, obstacle: &str) {
        obstacle.clone_into(&mut self.obstacle.lock());
    }

    pub(crate) fn session_opened(&self) {
        self.sessions.inc();
    }

    pub(crate) fn set_connected(&self, is_connected: bool) {
        self.connected.set(is_connected.into());
    }

    /// Records a sample.
    pub(crate) fn sampled(&self, report: &UseReport, live_pods: usize, took: Duration) {
        self.pods.set(live_pods as i64);
        self.sample_seconds.observe(took.as_secs_f64());
        if !report.problem.is_empty() {
            self.problems.inc();
        }
        *self.gpus.lock() = Some(Gpus::of(report));
    }

    /// Drops the gauges of a sample that is too old.
    pub(crate) fn forget_sample(&self) {
        *self.gpus.lock() = None;
    }

    fn text(&self) -> String {
        let member = ("member".into(), self.member.to_string().into());
        let mut registry = Registry::with_prefix_and_labels(PREFIX, [member].into_iter());
        registry.register(
            "connected",
            "Whether the agent has a session with the hub",
            self.connected.clone(),
        );
        registry.register(SESSIONS, "Sessions that were opened with the hub", self.sessions.clone());
        registry.register("pods", "Live pods at the last sample", self.pods.clone());
        registry.register(PROBLEMS, "Samples in which a source of GPU use failed", self.problems.clone());
        let seconds = self.sample_seconds.clone();
        registry.register("gpu_sample_duration_seconds", "The time that a sample takes", seconds);
        if let Some(gpus) = *self.gpus.lock() {
            gpus.register(&mut registry);
        }
        let mut text = String::new();
        prometheus_client::encoding::text::encode_registry(&mut text, &registry).expect("a string takes all");
        // The library writes OpenMetrics, where a counter's description lacks the suffix of its series.
        for counter in [SESSIONS, PROBLEMS] {
            text = text.replace(&format!("{PREFIX}_{counter} "), &format!("{PREFIX}_{counter}_total "));
        }
        text
    }
}

impl Gpus {
    fn of(report: &UseReport) -> Gpus {
        let mut sums = Gpus { source: report.source, ..Gpus::default() };
        for gpu in report.attempts.iter().flat_map(|attempt| &attempt.gpus) {
            let count = f64::from(gpu.gpu_milli) / 1000.0;
            match gpu.percent() {
                None => sums.unmeasured += count,
                Some(percent) if percent <= IDLE_PERCENT => sums.idle += count,
                Some(_) => sums.busy += count,
            }
            sums.work += count * f64::from(gpu.percent().unwrap_or(0)) / 100.0;
            sums.memory_bytes += gpu.memory_bytes.unwrap_or(0) as f64;
        }
        sums
    }

    fn register(&self, registry: &mut Registry) {
        let states = Labelled::default();
        for (state, count) in [("busy", self.busy), ("idle", self.idle), ("unmeasured", self.unmeasured)] {
            states.get_or_create(&[("state", state)]).set(count);
        }
        registry.register("gpus", "The GPUs of running pods", states);
        let memory = ConstGauge::new(self.memory_bytes);
        registry.register("gpu_memory_used_bytes", "The GPU memory that pods use", memory);
        let measured = self.busy + self.idle;
        if measured > 0.0 {
            let mean = ConstGauge::new(self.work / measured);
            registry.register("gpu_activity_ratio", "The mean activity of the measured GPUs", mean);
        }
        if let Some(source) = self.source {
            let sources = Labelled::default();
            sources.get_or_create(&[("source", source.word())]).set(1.0);
            registry.register("gpu_source_info", "The origin of the samples", sources);
        }
    }
}
