//! A node's Prometheus metrics for requests, connections, disk syncs and its process.

use std::cell::OnceCell;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use actix_web::dev::ServiceResponse;
use actix_web::http::header::HeaderValue;
use actix_web::http::{Method, StatusCode};
use peer::TRAFFIC;
use prometheus::core::Collector;
use prometheus::proto::MetricFamily;
use prometheus::{Histogram, HistogramOpts, HistogramVec, IntGauge, Registry, exponential_buckets};
use service::clients::LogSuffix;
use storage::{Disk, Work};
use tokio::sync::watch;

use super::v2_counts::Operations;
use crate::frontend::idempotency;
use crate::frontend::outcome::Outcome;

/// The `api` labels of HTTP requests. `gryadka` is the API of the upstream Gryadka JS, `v2` is
/// etcd's v2 API, and in `raw` the path is the key and the body is the value.
const APIS: [&str; 4] = ["gryadka", "admin", "v2", "raw"];
const METHODS: [&str; 5] = ["GET", "PUT", "POST", "DELETE", "other"];

/// A node's metrics. Clones share them.
#[derive(Clone)]
pub struct Metrics {
    registry: Registry,
    requests: HistogramVec,
    etcd_requests: HistogramVec,
    connections: IntGauge,
    since: Instant,
    /// A request that takes longer than this is logged, at most once per second.
    slow: Duration,
    /// The log line for the latest slow request.
    slow_ones: watch::Sender<String>,
    /// The counts of v2 key operations.
    operations: Arc<Operations>,
}

impl Metrics {
    /// Creates the metrics, and starts observing the latencies of `disk`. Requests that take longer
    /// than `slow` are logged.
    pub fn new(disk: Option<&Disk>, slow: Duration) -> Self {
        // Register the peer traffic counters, so that they are exported before their first use.
        LazyLock::force(&TRAFFIC);
        let (registry, sound) = (Registry::new(), "the names are sound, and none comes twice");
        let requests = HistogramVec::new(
            histogram("gryadka_request_duration_seconds", "Client request latency."),
            &["api", "method", "outcome"],
        );
        let requests = requests.expect(sound);
        // The buckets are etcd's.
        let etcd_requests = HistogramVec::new(
            HistogramOpts::new("etcd_server_request_duration_seconds", "Latency of v3 requests.")
                .buckets(exponential_buckets(0.001, 2.0, 14).expect("they grow")),
            &["type", "success"],
        );
        let etcd_requests = etcd_requests.expect(sound);
        let connections = IntGauge::new("gryadka_client_connections", "Open client connections.");
        let connections = connections.expect(sound);
        let register = |collector: Box<dyn Collector>| registry.register(collector).expect(sound);
        register(Box::new(requests.clone()));
        register(Box::new(etcd_requests.clone()));
        register(Box::new(connections.clone()));
        if let Some(disk) = disk {
            let registered = |name, help| {
                let histogram = Histogram::with_opts(histogram(name, help)).expect(sound);
                register(Box::new(histogram.clone()));
                histogram
            };
            let help = "Latency of a write to the store, including fsync.";
            let syncs = registered("etcd_disk_wal_fsync_duration_seconds", help);
            // One store holds the Raft log and the state, so the same syncs make both durable.
            let help = "Latency of making applied changes durable; the same writes as the WAL's.";
            let commits = registered("etcd_disk_backend_commit_duration_seconds", help);
            let help = "Duration of background maintenance steps: preallocation and compaction.";
            let upkeep = registered("gryadka_log_upkeep_duration_seconds", help);
            disk.observe(move |work, took| match work {
                Work::Sync => {
                    [&syncs, &commits].iter().for_each(|it| it.observe(took.as_secs_f64()))
                }
                Work::Upkeep => upkeep.observe(took.as_secs_f64()),
            });
        }
        let (since, slow_ones) = (Instant::now(), watch::Sender::default());
        Metrics {
            registry,
            requests,
            etcd_requests,
            connections,
            since,
            slow,
            slow_ones,
            operations: Arc::default(),
        }
    }

    pub(crate) fn operations(&self) -> &Operations {
        &self.operations
    }

    /// The histogram for an API, a method and an outcome.
    pub(crate) fn latency(&self, labels: [&str; 3]) -> Histogram {
        self.requests.with_label_values(&labels)
    }

    /// Returns the request latency histograms of every API, method and outcome.
    pub(crate) fn latencies(&self) -> Vec<MetricFamily> {
        self.requests.collect()
    }

    /// The histogram of one type of v3 request, under the name that it has in etcd.
    pub(crate) fn etcd_latency(&self, request_type: &str, succeeded: bool) -> Histogram {
        let success = if succeeded { "true" } else { "false" };
        self.etcd_requests.with_label_values(&[request_type, success])
    }

    /// Logs a slow request that has no URL to show.
    pub(crate) fn warn_if_slow(&self, [api, method, outcome]: [&str; 3], took: Duration) {
        if took >= self.slow && api != "admin" {
            let seconds = took.as_secs_f64();
            self.slow_ones.send_replace(format!(
                "slow: {api} {method} took {seconds:.1} s (outcome: {outcome}){LogSuffix}"
            ));
        }
    }

    /// The lines about slow requests, for the task that logs them.
    pub(crate) fn slow_requests(&self) -> watch::Receiver<String> {
        self.slow_ones.subscribe()
    }

    /// The time since these metrics were created, which is the node's uptime.
    pub fn age(&self) -> Duration {
        self.since.elapsed()
    }

    /// Collects the current values of this node's metrics and of the process-wide ones.
    pub(crate) fn gather(&self) -> Vec<MetricFamily> {
        [self.registry.gather(), prometheus::gather()].concat()
    }

    /// The value of a gauge without labels, wherever it was registered.
    pub(crate) fn gauge(&self, name: &str) -> Option<f64> {
        let family = self.gather().into_iter().find(|family| family.name() == name)?;
        Some(family.get_metric().first()?.get_gauge().get_value())
    }

    /// The gauge of open client connections.
    pub fn connections(&self) -> IntGauge {
        self.connections.clone()
    }

    /// A recorder for the calling thread.
    pub(crate) fn recorder(&self) -> Recorder {
        Recorder { metrics: self.clone(), histograms: Default::default() }
    }

    fn log_if_slow<'a>(
        &self,
        (method, path): (&Method, &str),
        id: impl FnOnce() -> Option<&'a HeaderValue>,
        status: StatusCode,
        took: Duration,
    ) {
        // Admin requests such as health checks may have to wait, so they are not logged.
        if took >= self.slow && APIS[api_of(path)] != "admin" {
            let method = METHODS[method_of(method)];
            let id = id().map_or_else(String::new, |id| format!(" (request {id:?})"));
            self.slow_ones.send_replace(format!(
                "slow: {method} {path}{id} took {:.1} s and was answered with {status}{LogSuffix}",
                took.as_secs_f64()
            ));
        }
    }
}

/// Records the HTTP requests of one thread. It keeps the histograms that it has used, because
/// finding one by its labels takes a lock that all threads share.
pub(crate) struct Recorder {
    metrics: Metrics,
    histograms: [[[OnceCell<Histogram>; Outcome::COUNT]; METHODS.len()]; APIS.len()],
}

impl Recorder {
    pub fn record(&self, response: &ServiceResponse, began: Instant) {
        let (request, took) = (response.request(), began.elapsed());
        let (path, outcome) = (request.path(), Outcome::of(response.response()));
        let (api, method) = (api_of(path), method_of(request.method()));
        self.histograms[api][method][outcome as usize]
            .get_or_init(|| self.metrics.latency([APIS[api], METHODS[method], outcome.label()]))
            .observe(took.as_secs_f64());
        let id = || request.headers().get(idempotency::HEADER);
        self.metrics.log_if_slow((request.method(), path), id, response.status(), took);
    }
}

fn histogram(name: &str, help: &str) -> HistogramOpts {
    let buckets = exponential_buckets(0.0001, 2.0, 16).expect("they grow");
    HistogramOpts::new(name, help).buckets(buckets)
}

/// Which of [`APIS`] a path of the client listener belongs to.
fn api_of(path: &str) -> usize {
    match path {
        "/change" | "/register-change" => 0,
        "/configuration" | "/metrics" | "/health" | "/readyz" | "/livez" | "/version" => 1,
        health::status::STATUS_PATH => 1,
        path if path == "/v2" || path.starts_with("/v2/") => 2,
        _ => 3,
    }
}

/// Which of [`METHODS`] a request counts as.
fn method_of(method: &Method) -> usize {
    match *method {
        Method::GET | Method::HEAD => 0,
        Method::PUT => 1,
        Method::POST => 2,
        Method::DELETE => 3,
        _ => 4,
    }
}
