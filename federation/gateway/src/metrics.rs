//! The gateway's metrics for Prometheus. Only Services that the hub knows have series, so callers cannot add any.

use std::time::Duration;

use http::StatusCode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;

const CLASSES: [&str; 5] = ["1xx", "2xx", "3xx", "4xx", "5xx"];

type Labels<const N: usize> = [(&'static str, String); N];

/// The counts and times of requests that the gateway exposes to Prometheus.
pub struct Metrics {
    pub retries: Counter,
    pub denials: Counter,
    pub tunnels: Gauge,
    pub hub_connected: Gauge,
    requests: Family<Labels<2>, Counter>,
    in_flight: Family<Labels<1>, Gauge>,
    seconds: Family<Labels<1>, Histogram>,
}

impl Metrics {
    pub fn new() -> Metrics {
        Metrics {
            retries: Counter::default(),
            denials: Counter::default(),
            tunnels: Gauge::default(),
            hub_connected: Gauge::default(),
            requests: Family::default(),
            in_flight: Family::default(),
            seconds: Family::new_with_constructor(|| Histogram::new(exponential_buckets(0.001, 3.0, 12))),
        }
    }

    pub fn answered(&self, service: &str, status: StatusCode, took: Duration) {
        let class = CLASSES[usize::from(status.as_u16() / 100).min(CLASSES.len()) - 1];
        self.requests.get_or_create(&of_class(service, class)).inc();
        self.seconds.get_or_create(&of(service)).observe(took.as_secs_f64());
    }

    pub fn set_in_flight(&self, service: &str, requests: u32) {
        self.in_flight.get_or_create(&of(service)).set(requests.into());
    }

    /// Removes the series of a deleted Service.
    pub fn forget(&self, service: &str) {
        self.in_flight.remove(&of(service));
        self.seconds.remove(&of(service));
        for class in CLASSES {
            self.requests.remove(&of_class(service, class));
        }
    }

    /// Renders a scrape as OpenMetrics.
    pub fn text(&self) -> String {
        let mut registry = Registry::with_prefix("muster_gateway");
        registry.register("requests", "Answers to admitted requests", self.requests.clone());
        registry.register("in_flight", "Requests under way", self.in_flight.clone());
        registry.register("answer_seconds", "Time until the head of the answer", self.seconds.clone());
        registry.register("retries", "Tries that reached no replica", self.retries.clone());
        registry.register("denials", "Requests that were not admitted", self.denials.clone());
        registry.register("tunnels", "Members with a tunnel", self.tunnels.clone());
        registry.register(
            "hub_connected",
            "Whether the hub took the last report",
            self.hub_connected.clone(),
        );
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).expect("a string takes all text");
        text
    }
}

fn of(service: &str) -> Labels<1> {
    [("service", service.to_owned())]
}

fn of_class(service: &str, class: &str) -> Labels<2> {
    [("service", service.to_owned()), ("code", class.to_owned())]
}
