//! Counts the batches and replies between nodes, under etcd's metric names.

use std::sync::LazyLock;

use prometheus::{IntCounter, IntCounterVec, register_int_counter, register_int_counter_vec};

const ONCE: &str = "it is registered once";

/// The traffic of this process, which is one node.
pub static TRAFFIC: LazyLock<Traffic> = LazyLock::new(|| Traffic {
    sent_bytes: register_int_counter!("etcd_network_peer_sent_bytes_total", "Bytes sent to peers.")
        .expect(ONCE),
    received_bytes: register_int_counter!(
        "etcd_network_peer_received_bytes_total",
        "Bytes received from peers."
    )
    .expect(ONCE),
    failures: register_int_counter_vec!(
        "etcd_network_peer_sent_failures_total",
        "Batches of calls to a peer that got no reply.",
        &["To"]
    )
    .expect(ONCE),
});

pub struct Traffic {
    pub sent_bytes: IntCounter,
    pub received_bytes: IntCounter,
    /// The batches that got no reply, by peer URL.
    pub failures: IntCounterVec,
}
