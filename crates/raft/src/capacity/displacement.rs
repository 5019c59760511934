//! What a replica does while its store [is displaced](storage::Disk::is_displaced).
//!
//! The next start would not find what it stores now. So it appends no command as the leader, and
//! counts towards no command's quorum as a follower. It still votes and takes heartbeats, so that
//! it can hand over its leadership, and so that reads and backups work if it has the only copy.
//!
//! While the others serve without it, it falls behind, as a follower with a full or hung disk
//! does. None of them lets a client wait for entries that it rejects.

use std::pin::pin;

use kv::RequestError;
use mvcc::{AuthChange, AuthCommand};
use storage::DISPLACED;
use tokio::time::{Instant, timeout};

use super::Capacity;
use crate::core::leader_calls::PAUSE;
use crate::message::Call;
use crate::transport::reachability::is_quorum;
use crate::types::Payload;
use crate::types::command::LogCommand;

/// Whether a displaced replica serves a peer's call. It takes the blank entry with which a new
/// leader begins, because that leader serves no reads until the entry is committed.
pub fn is_served_while_displaced(call: &Call) -> bool {
    match call {
        Call::Append(rpc) => rpc.entries.iter().all(|it| matches!(it.payload, Payload::Blank)),
        Call::Snapshot(_) => false,
        _ => true,
    }
}

/// Whether a command only offers the key for login tokens. The cluster's first login writes it, and
/// that login may be the one for a backup. If the key is lost, clients just log in again.
pub fn is_token_key(command: &LogCommand) -> bool {
    let LogCommand::V3(proposal) = command else { return false };
    matches!(
        proposal.command(),
        Ok(mvcc::Command::Auth(AuthCommand { change: Some(AuthChange::OfferTokenKey(_)) }))
    )
}

impl Capacity {
    pub(crate) fn is_displaced(&self) -> bool {
        self.core.state.disk().is_displaced()
    }

    /// Whether this replica takes no entries, while a quorum of the others has recently said that
    /// it can serve.
    pub(crate) fn is_left_behind(&self) -> bool {
        (self.is_displaced() || self.rejects_entries() || self.disk_hangs()) && {
            let eligible = self.core.quorum.reachability.eligible(Instant::now());
            self.core.consensus.with_membership(|membership| is_quorum(&eligible, membership))
        }
    }

    /// Whether this replica should turn all clients away. A full one does not, because operators
    /// free its space through it.
    pub(crate) fn turns_clients_away(&self) -> bool {
        self.is_displaced() && self.is_left_behind()
    }

    /// Waits for `applied`, unless this replica is left behind without the entry at `index`.
    pub(crate) async fn unless_left_behind(
        &self,
        index: u64,
        applied: impl Future<Output = ()>,
    ) -> Result<(), RequestError> {
        let mut applied = pin!(applied);
        while timeout(PAUSE, &mut applied).await.is_err() {
            if self.core.appended.get() < Some(index) && self.is_left_behind() {
                let why = self.why_unwritable().unwrap_or("it is full, or its disk hangs");
                let why = format!("this replica is behind, because {why}; use another one");
                return Err(RequestError::Blocked(why));
            }
        }
        Ok(())
    }

    /// Whether this replica must reject these commands because it is displaced.
    pub(crate) fn is_displaced_for(&self, commands: &[LogCommand]) -> bool {
        self.is_displaced() && !commands.iter().all(is_token_key)
    }

    /// Why this replica should not lead, if it cannot store new data.
    pub(crate) fn why_unwritable(&self) -> Option<&'static str> {
        let disk = self.core.state.disk();
        disk.is_displaced().then_some(DISPLACED).or(disk.rejects_growth().then(|| disk.why_full()))
    }
}
