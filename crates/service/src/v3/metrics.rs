//! etcd's counters of reads, health checks, watches and leases. They start at 0 with the process.

use std::sync::LazyLock;

use mvcc::Lease;
use prometheus::{
    Histogram, IntCounter, IntGauge, exponential_buckets, register_histogram, register_int_counter,
    register_int_gauge,
};

const ONCE: &str = "it is registered once";

pub static COUNTERS: LazyLock<Counters> = LazyLock::new(|| {
    let counter = |name, help| register_int_counter!(name, help).expect(ONCE);
    let gauge = |name, help| register_int_gauge!(name, help).expect(ONCE);
    let (name, help) = ("gryadka_v3_lease_ttl_seconds", "TTLs of the granted v3 leases.");
    let buckets = exponential_buckets(1.0, 2.0, 24).expect("they grow");
    Counters {
        ranges: counter("etcd_mvcc_range_total", "v3 ranges and read-only transactions served."),
        failed_reads: counter(
            "etcd_server_read_indexes_failed_total",
            "Linearizable v3 reads that no leader confirmed in time.",
        ),
        healthy: counter(
            "gryadka_health_successes_total",
            "Requests for etcd's /health that passed.",
        ),
        unhealthy: counter(
            "gryadka_health_failures_total",
            "Requests for etcd's /health that failed.",
        ),
        streams: gauge("gryadka_v3_watch_streams", "Open v3 watch streams."),
        watchers: gauge("gryadka_v3_watchers", "Watchers on v3 watch streams."),
        lagging: gauge(
            "gryadka_v3_lagging_watchers",
            "v3 watchers that are catching up from disk.",
        ),
        events: counter("etcd_debugging_mvcc_events_total", "Events sent to v3 watchers."),
        fitting_compactions: counter(
            "gryadka_v3_fit_compactions_total",
            "Compactions that this member has made because the history exceeded its budget.",
        ),
        granted: counter("etcd_debugging_lease_granted_total", "Granted v3 leases."),
        renewed: counter("etcd_debugging_lease_renewed_total", "Renewals of v3 leases."),
        revoked: counter("etcd_debugging_lease_revoked_total", "Revoked or expired v3 leases."),
        ttls: register_histogram!(name, help, buckets).expect(ONCE),
    }
});

pub struct Counters {
    pub ranges: IntCounter,
    pub failed_reads: IntCounter,
    pub healthy: IntCounter,
    pub unhealthy: IntCounter,
    pub streams: IntGauge,
    pub watchers: IntGauge,
    pub lagging: IntGauge,
    pub events: IntCounter,
    pub fitting_compactions: IntCounter,
    granted: IntCounter,
    renewed: IntCounter,
    revoked: IntCounter,
    ttls: Histogram,
}

/// Counts lease events. It keeps each lease's `stamp`, which changes with every renewal.
#[derive(Clone, Default)]
pub(super) struct LeaseCounter(kv::packed::Table<1, 2>);

impl LeaseCounter {
    /// Records a lease that was granted earlier.
    pub fn add(&mut self, lease: &Lease) {
        self.0.insert([lease.id as u64, lease.stamp]);
    }

    pub fn count(&mut self, changes: &[(i64, Option<Lease>)]) {
        for (id, lease) in changes {
            let Some(lease) = lease else {
                COUNTERS.revoked.inc_by(self.0.remove([*id as u64]).is_some().into());
                continue;
            };
            match self.0.insert([*id as u64, lease.stamp]) {
                Some([_, stamp]) => COUNTERS.renewed.inc_by((stamp != lease.stamp).into()),
                None => {
                    COUNTERS.granted.inc();
                    COUNTERS.ttls.observe(lease.ttl as f64);
                }
            }
        }
    }
}
