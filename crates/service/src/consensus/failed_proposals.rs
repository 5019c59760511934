//! The counter of failed writes, which all client APIs of a Raft node share.

use std::sync::LazyLock;

use prometheus::{IntCounter, register_int_counter};

/// Counts the writes that failed or have an unknown outcome.
pub static FAILED_PROPOSALS: LazyLock<IntCounter> = LazyLock::new(|| {
    let help = "Writes submitted at this node that failed or have an unknown outcome.";
    register_int_counter!("etcd_server_proposals_failed_total", help)
        .expect("it is registered once")
});
