//! The reply to `INFO`. It has the fields that clients and redis_exporter read, as far as they have
//! a meaning here.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use prometheus::proto::{Metric, MetricFamily};
use redis_commands::{REDIS_VERSION, Reply};

use super::discovery::Identity;
use super::server::Api;

/// The inputs from which one client's `INFO` reply is rendered.
pub(super) struct Info<'a> {
    pub api: &'a Api,
    pub is_serving: bool,
    /// Whether the client treats this node as a Sentinel.
    pub is_sentinel: bool,
}

/// A section's name, and the function that renders its fields.
type Section<T> = (&'static str, fn(&T) -> String);

#[derive(Default)]
struct Calls {
    count: u64,
    microseconds: f64,
    failed: u64,
}

impl Info<'_> {
    pub fn render(&self, wanted: &[Bytes]) -> Reply {
        let is_named = |name: &str| wanted.iter().any(|it| it.eq_ignore_ascii_case(name.as_ref()));
        let is_all = is_named("all") || is_named("everything");
        let is_default = is_all || wanted.is_empty() || is_named("default");
        let sections: [Section<Self>; 8] = [
            ("Server", Self::server),
            ("Clients", Self::clients),
            ("Memory", Self::memory),
            ("Persistence", |_| "loading:0".into()),
            ("Stats", Self::stats),
            ("Replication", Self::replication),
            ("Commandstats", Self::commands),
            ("Cluster", |_| "cluster_enabled:0".into()),
        ];
        let mut text = String::new();
        for (name, fields) in sections {
            if is_named(name) || if name == "Commandstats" { is_all } else { is_default } {
                let gap = if text.is_empty() { "" } else { "\r\n" };
                let _ = write!(text, "{gap}# {name}\r\n");
                text.extend(fields(self).lines().flat_map(|line| [line, "\r\n"]));
            }
        }
        Reply::Text(text.into())
    }

    fn server(&self) -> String {
        let Identity { cluster, node, address, .. } = &self.api.discovery.identity;
        format!(
            "redis_version:{REDIS_VERSION}\nredis_mode:{}\narch_bits:{}\nprocess_id:{}\n\
             tcp_port:{}\nuptime_in_seconds:{}\ngryadka_version:{}\ngryadka_cluster:{cluster}\n\
             gryadka_node:{node}",
            if self.is_sentinel { "sentinel" } else { "standalone" },
            usize::BITS,
            std::process::id(),
            address.port(),
            self.api.metrics.age().as_secs(),
            env!("CARGO_PKG_VERSION"),
        )
    }

    fn clients(&self) -> String {
        format!("connected_clients:{}\nblocked_clients:0", self.api.service.quorum.connections())
    }

    fn memory(&self) -> String {
        let resident = self.api.metrics.gauge("process_resident_memory_bytes");
        let used = resident.map(|bytes| format!("used_memory:{bytes}\nused_memory_rss:{bytes}\n"));
        used.unwrap_or_default() + "maxmemory:0\nmaxmemory_policy:noeviction"
    }

    fn stats(&self) -> String {
        format!(
            "total_connections_received:{}\ntotal_commands_processed:{}\nexpired_keys:{}\n\
             evicted_keys:0",
            self.api.sessions.load(Relaxed),
            self.calls().values().map(|calls| calls.count).sum::<u64>(),
            self.api.service.ttl_counts().expired,
        )
    }

    fn replication(&self) -> String {
        let role = if self.is_serving { "master" } else { "slave\nmaster_link_status:down" };
        format!("role:{role}\nconnected_slaves:0")
    }

    fn commands(&self) -> String {
        let line = |(name, Calls { count, microseconds, failed })| {
            format!(
                "cmdstat_{name}:calls={count},usec={microseconds:.0},usec_per_call={:.2},\
                 rejected_calls=0,failed_calls={failed}\n",
                microseconds / count.max(1) as f64
            )
        };
        self.calls().into_iter().map(line).collect()
    }

    /// The statistics of key commands and scripts, by command name.
    fn calls(&self) -> BTreeMap<String, Calls> {
        let families = self.api.metrics.latencies();
        let mut calls = BTreeMap::<String, Calls>::new();
        for metric in families.iter().flat_map(MetricFamily::get_metric) {
            if label(metric, "api") == "redis" {
                let own = calls.entry(label(metric, "method").to_owned()).or_default();
                let count = metric.get_histogram().get_sample_count();
                own.count += count;
                own.microseconds += 1e6 * metric.get_histogram().get_sample_sum();
                own.failed += if label(metric, "outcome") == "done" { 0 } else { count };
            }
        }
        calls
    }
}

fn label<'a>(metric: &'a Metric, name: &str) -> &'a str {
    metric.get_label().iter().find(|label| label.name() == name).map_or("", |label| label.value())
}
