//! Counts calls under etcd's metric names, and adds unary calls to the node's latency histogram.
//!
//! Each thread's `Endpoint` for a method has a `MethodMetrics`, and begins a `Measurement` for each
//! call. Its end also completes the request's per-client accounting and audit log entry.

use std::cell::OnceCell;
use std::rc::Rc;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use etcd_proto::{Code, Error};
use futures::{StreamExt, TryStreamExt};
use prometheus::{
    Histogram, HistogramVec, IntCounter, IntCounterVec, register_histogram_vec,
    register_int_counter, register_int_counter_vec,
};
use service::clients;
use service::clients::RequestSummary;

use super::call::Requests;
use super::method::{Access, Method, Shape};
use crate::frontend::{ClientState, Metrics};

const LABELS: [&str; 4] = ["grpc_type", "grpc_service", "grpc_method", "grpc_code"];

static STARTED: LazyLock<IntCounterVec> =
    LazyLock::new(|| counters("grpc_server_started_total", "v3 calls started.", &LABELS[..3]));

static HANDLED: LazyLock<IntCounterVec> =
    LazyLock::new(|| counters("grpc_server_handled_total", "v3 calls completed.", &LABELS));

static RECEIVED: LazyLock<IntCounterVec> =
    LazyLock::new(|| counters("grpc_server_msg_received_total", "v3 requests.", &LABELS[..3]));

static SENT: LazyLock<IntCounterVec> =
    LazyLock::new(|| counters("grpc_server_msg_sent_total", "v3 responses.", &LABELS[..3]));

static HANDLING: LazyLock<HistogramVec> = LazyLock::new(|| {
    register_histogram_vec!("grpc_server_handling_seconds", "Duration of v3 calls.", &LABELS[..3])
        .expect("it is registered once")
});

pub static RECEIVED_BYTES: LazyLock<IntCounter> = LazyLock::new(|| {
    counter("etcd_network_client_grpc_received_bytes_total", "Bytes of v3 requests.")
});

pub static SENT_BYTES: LazyLock<IntCounter> = LazyLock::new(|| {
    counter("etcd_network_client_grpc_sent_bytes_total", "Bytes of v3 responses.")
});

static PROMOTIONS: LazyLock<IntCounter> = LazyLock::new(|| {
    counter("gryadka_learner_promotions_total", "Successful calls to promote a learner.")
});

static FAILED_PROMOTIONS: LazyLock<IntCounterVec> = LazyLock::new(|| {
    let help = "Failed calls to promote a learner.";
    counters("gryadka_learner_promotion_failures_total", help, &["Reason"])
});

/// Counts the outcome of a `MemberPromote` call.
pub fn count_promotion(error: Option<&Error>) {
    let reason = match error {
        None => return PROMOTIONS.inc(),
        Some(
            error @ (Error::LearnerNotReady | Error::MemberNotLearner | Error::MemberNotFound),
        ) => error.to_string(),
        // Other texts vary, and each would add a series.
        Some(error) => format!("{:?}", error.code()),
    };
    FAILED_PROMOTIONS.with_label_values(&[reason]).inc();
}

fn counter(name: &str, help: &str) -> IntCounter {
    register_int_counter!(name, help).expect("it is registered once")
}

fn counters(name: &str, help: &str, labels: &[&str]) -> IntCounterVec {
    register_int_counter_vec!(name, help, labels).expect("it is registered once")
}

/// The metrics of one method. A successful call looks up no labels.
pub struct MethodMetrics {
    node: Metrics,
    labels: [&'static str; 3],
    /// The latency histogram's `api` label. `None` for long calls, whose latency is not recorded.
    api: Option<&'static str>,
    /// Started calls. This counter and `succeeded` are exported even at zero, because etcd's
    /// Grafana dashboard subtracts them to count open streams.
    started: IntCounter,
    succeeded: IntCounter,
    /// The number of request messages. `sent` counts responses. A stream may have many of each.
    received: IntCounter,
    sent: IntCounter,
    /// The duration of calls. Present only if `extensive_metrics` is set.
    handling: Option<Histogram>,
    latency: OnceCell<Histogram>,
    /// The latencies of failed calls and of successful calls, in that order.
    etcd_latencies: [OnceCell<Histogram>; 2],
}

impl MethodMetrics {
    pub fn new(method: &Method, state: &ClientState) -> Rc<Self> {
        LazyLock::force(&RECEIVED_BYTES);
        LazyLock::force(&SENT_BYTES);
        LazyLock::force(&PROMOTIONS);
        let (service, name) = method.path[1..].split_once('/').expect("a gRPC path");
        let kind = match method.shape {
            Shape::Unary | Shape::Waiting => "unary",
            Shape::ServerStream => "server_stream",
            Shape::Duplex => "bidi_stream",
        };
        let api = if matches!(method.access, Access::Keys(_)) { "v3" } else { "admin" };
        let (labels, api) = ([kind, service, name], (method.shape == Shape::Unary).then_some(api));
        // Create an empty series of failures. Without it, etcd's dashboard shows "no data", not 0.
        HANDLED.with_label_values(&[kind, service, name, "Unavailable"]);
        Rc::new(MethodMetrics {
            node: state.metrics.clone(),
            labels,
            api,
            started: STARTED.with_label_values(&labels),
            succeeded: HANDLED.with_label_values(&[kind, service, name, "OK"]),
            received: RECEIVED.with_label_values(&labels),
            sent: SENT.with_label_values(&labels),
            handling: state.api().extensive_metrics.then(|| HANDLING.with_label_values(&labels)),
            latency: OnceCell::new(),
            etcd_latencies: Default::default(),
        })
    }

    pub fn begin(self: &Rc<Self>) -> Measurement {
        self.started.inc();
        Measurement { method: self.clone(), began: Instant::now(), has_ended: false }
    }

    /// Counts the requests of a call as they arrive.
    pub fn count_requests(&self, requests: Requests) -> Requests {
        match requests {
            Requests::One(request) => {
                self.received.inc();
                Requests::One(request)
            }
            Requests::Stream(requests) => {
                let received = self.received.clone();
                Requests::Stream(requests.inspect_ok(move |_| received.inc()).boxed_local())
            }
        }
    }

    pub fn count_response(&self) {
        self.sent.inc();
    }

    fn etcd_latency(&self, succeeded: bool) -> &Histogram {
        self.etcd_latencies[usize::from(succeeded)].get_or_init(|| {
            // etcd labels this metric with the type of the request's Raft entry, not the method.
            let request_type = match self.labels {
                [.., "Compact"] => "Compaction".into(),
                [_, "etcdserverpb.Auth", name] if !name.starts_with("Auth") => {
                    format!("Auth{name}")
                }
                [.., name] => name.into(),
            };
            self.node.etcd_latency(&request_type, succeeded)
        })
    }

    fn handled(&self, code: &str) -> IntCounter {
        let [kind, service, name] = self.labels;
        HANDLED.with_label_values(&[kind, service, name, code])
    }
}

/// A call in flight. If it is dropped before its end, the client has canceled it.
pub struct Measurement {
    method: Rc<MethodMetrics>,
    began: Instant,
    has_ended: bool,
}

impl Measurement {
    /// The call's latency, or zero if the client decides how long the call lasts.
    fn took(&self) -> Duration {
        self.method.api.map_or(Duration::ZERO, |_| self.began.elapsed())
    }

    pub fn end(mut self, error: Option<&Error>) {
        self.has_ended = true;
        let method = &self.method;
        match error {
            None => method.succeeded.inc(),
            Some(error) => method.handled(&format!("{:?}", error.code())).inc(),
        }
        let ([.., name], outcome) = (method.labels, error.map_or("done", outcome));
        let took = self.took();
        if let Some(api) = method.api {
            let labels = [api, name, outcome];
            let latency = || method.node.latency(labels);
            match error {
                None => method.latency.get_or_init(latency).observe(took.as_secs_f64()),
                Some(_) => latency().observe(took.as_secs_f64()),
            }
            method.etcd_latency(error.is_none()).observe(took.as_secs_f64());
            method.node.warn_if_slow(labels, took);
        }
        if let Some(Error::AuthFailed | Error::InvalidAuthToken) = error {
            clients::update_audit(|entry| entry.login_failed = true);
        }
        clients::end_request(RequestSummary { api: "v3", operation: name, outcome, took });
    }
}

impl Drop for Measurement {
    fn drop(&mut self) {
        if !self.has_ended {
            self.method.handled("Canceled").inc();
            let ([.., operation], took) = (self.method.labels, self.took());
            clients::end_request(RequestSummary { api: "v3", operation, outcome: "unknown", took });
        }
        if let Some(handling) = &self.method.handling {
            handling.observe(self.began.elapsed().as_secs_f64());
        }
    }
}

/// Maps an error to the `outcome` label that the metrics of the HTTP APIs also use. `unknown` means
/// that the request may have taken effect.
fn outcome(error: &Error) -> &'static str {
    match (error, error.code()) {
        (Error::Timeout | Error::Stopped | Error::DeadlineExceeded, _) => "unknown",
        (Error::NoSpace, _) | (_, Code::Unavailable | Code::Internal | Code::DataLoss) => "failed",
        (_, Code::NotFound | Code::FailedPrecondition | Code::OutOfRange) => "precondition",
        _ => "refused",
    }
}
