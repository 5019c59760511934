//! The acceptors' statuses that a proposer has polled, and which of them a repair may count on.

use std::collections::BTreeMap;

use identity::{ClusterId, is_planted};

use crate::configuration::AcceptorId;
use crate::message::AcceptorStatus;

/// A node adds this key to [`AcceptorStatus::known`] while a scrub (a check of its whole store) is
/// running or has found corruption.
pub const SUSPECT: &str = "#suspect";

/// The statuses of the acceptors that have responded.
pub type Statuses = BTreeMap<AcceptorId, AcceptorStatus>;

/// Whether the acceptor has not responded, or another cluster's store has responded in its place.
pub(super) fn is_absent(ours: ClusterId, id: &AcceptorId, statuses: &Statuses) -> bool {
    statuses.get(id).is_none_or(|status| status.cluster.is_some_and(|held| held != ours))
}

/// Whether the acceptor serves the cluster `ours`.
pub(super) fn is_intact(ours: ClusterId, status: &AcceptorStatus) -> bool {
    status.cluster == Some(ours) && status.is_confirmed
}

/// Whether the acceptor is intact and not [`SUSPECT`], so that another may be given up.
pub(super) fn is_trusted(ours: ClusterId, status: &AcceptorStatus) -> bool {
    let is_suspect = status.known.contains_key(&SUSPECT.into()) && !is_planted!(CountsOnSuspects);
    is_intact(ours, status) && !is_suspect
}
