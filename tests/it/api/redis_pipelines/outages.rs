//! Commands that time out because their node has no quorum.

use super::{Client, metric};
use crate::api::redis::prepare;
use crate::support::{Cluster, freeze, wait_until};

/// With the shipped timeout, which these tests wait for.
fn start(order: &str) -> Cluster {
    prepare(3, &[], |file, _| file["redis_order"] = order.into()).started()
}

/// Sends a command on new connections until it gets this reply.
fn repeat(cluster: &Cluster, command: &str, is_expected: impl Fn(&str) -> bool) {
    wait_until(command, || {
        let mut client = Client::to(cluster, 0);
        client.send(&[command]) && client.read().is_some_and(|reply| is_expected(&reply))
    });
}

#[test]
fn a_release_behind_a_write_with_an_unknown_outcome_is_dropped() {
    for order in ["connection", "key"] {
        let mut cluster = start(order);
        repeat(&cluster, "SET lock me PX 3600000", |reply| reply == "+OK");
        repeat(&cluster, "SET data old", |reply| reply == "+OK");
        let mut client = Client::to(&cluster, 0);
        (1..3).for_each(|node| freeze(cluster.node(node)));
        let sent = std::time::Instant::now();
        client.send(&["SET data new"]);
        wait_until("the write has started", || metric(&cluster, "gryadka_commands_under_way") > 0);
        // The release must have time left when the write ends.
        std::thread::sleep(std::time::Duration::from_secs(2).saturating_sub(sent.elapsed()));
        client.send(&["DEL lock"]);
        let written = client.read().unwrap();
        (1..3).for_each(|node| cluster.node(node).signal("CONT"));
        if written.starts_with("-UNKNOWN") {
            assert!(client.read().is_none_or(|reply| reply.starts_with("-TRYAGAIN")), "{order}");
            repeat(&cluster, "GET lock", |reply| reply == "me");
        }
        assert!(written.starts_with('-'), "{order}: {written}");
    }
}
