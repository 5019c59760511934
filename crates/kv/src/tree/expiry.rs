//! Expiry as a replicated command.

use serde::{Deserialize, Serialize};

use crate::Key;
use crate::tree::nodes::{Kind, Lease, NodesMut};
use crate::tree::read::{directory, get};
use crate::tree::write::remove;
use crate::v2::{Action, Ttl};

/// A replica's report that a node's TTL (its `Lease`) has at most `remaining_ms` left.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Countdown {
    /// The kind of the node.
    pub kind: Kind,
    /// The node's path.
    pub key: Key,
    /// The [`Lease::index`] that was counted down.
    pub index: u64,
    /// Zero removes the node. Anything else is a checkpoint, from which a restart resumes.
    pub remaining_ms: u64,
}

/// Applies a countdown, unless its lease was replaced or removed.
pub fn count_down<N: NodesMut>(nodes: &mut N, countdown: &Countdown) -> Result<(), N::Error> {
    let Countdown { kind, ref key, index, remaining_ms } = *countdown;
    let Some(lease) = nodes.lease(kind, key).filter(|lease| lease.index == index) else {
        return Ok(());
    };
    if remaining_ms > 0 {
        let remaining_ms = remaining_ms.min(lease.remaining_ms);
        nodes.set_lease(kind, key, Some(Lease { remaining_ms, ..lease }));
        return Ok(());
    }
    let node = match kind {
        Kind::Key => get(nodes, key)?,
        Kind::Directory => directory(nodes, key)?,
    };
    match node {
        Some(node) => {
            drop(remove(nodes, Action::Expire, node.with_ttl(Some(Ttl::from_millis(0))))?)
        }
        None => nodes.set_lease(kind, key, None),
    }
    Ok(())
}
