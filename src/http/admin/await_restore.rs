//! `--await-restore`: a new cluster serves no client before its restore has finished.
//!
//! The cluster's *restore mark* is a replicated number that says whether a restore is blocking
//! clients. A node with the flag rejects clients until the first restore has ended, so the flag has
//! no effect afterwards. It also raises the mark to block clients on every node, durably, but only
//! in an unused cluster: a stray flag must not take a live one down.

use std::time::Duration;

use caspaxos::ListKind;
use futures::future::join_all;
use identity::{FeatureLevel, Raise, RestoreMark};
use os::spawn_background;
use service::V3;

use super::restore::is_empty;
use crate::http::{ApiError, ClientState};

const RETRY_AFTER: Duration = Duration::from_millis(50);

impl ClientState {
    /// Makes this node reject clients from now on. Once there is a quorum, a background task makes
    /// all nodes reject them, if the cluster is unused.
    pub(crate) fn await_restore(&mut self) {
        self.service.awaits_restore = true;
        let state = self.clone();
        spawn_background(async move {
            while state.hold_cluster().await.is_err() {
                tokio::time::sleep(RETRY_AFTER).await;
            }
        });
    }

    async fn hold_cluster(&self) -> Result<(), ApiError> {
        let (node, mut mark) = (&self.node, self.restore_mark().await?);
        if mark == RestoreMark::default() {
            if !self.is_unused().await? {
                log::error!(
                    "{node}: --await-restore: the cluster is already in use, so only this node \
                     rejects clients; restart it without the flag, or wipe all nodes to restore"
                );
                return Ok(());
            }
            mark = RestoreMark::AWAITED;
            self.upgrader().raise(Raise::Restore(mark)).await?;
        }
        match mark.admits(None) {
            true => log::info!("{node}: --await-restore has no effect: the cluster was restored"),
            false => log::warn!("{node}: clients are rejected: {}", mark.rejection()),
        }
        Ok(())
    }

    /// Whether the cluster is new and has never been written.
    async fn is_unused(&self) -> Result<bool, ApiError> {
        let first_index = self.api().first_index;
        let is_new = |v3: V3| {
            let status = v3.status();
            status.revision <= 1 && status.leases == 0 && v3.auth().is_empty()
        };
        Ok(self.upgrader().index().await? <= first_index
            && self.upgrader().known_level() > FeatureLevel::BASE
            && self.service.v3().is_none_or(is_new)
            && is_empty(self).await?
            && !self.has_tombstones().await)
    }

    /// Whether an acceptor holds a tombstone. `is_unused` must ask, because on CASPaxos a deleted
    /// key raises the cluster's index only once it has been garbage-collected.
    async fn has_tombstones(&self) -> bool {
        let Some(acceptors) = self.upgrader().acceptors else { return false };
        let configuration = acceptors.configuration();
        let pages = configuration
            .acceptors()
            .map(|id| acceptors.page(id.clone(), None, ListKind::Dead, None));
        let mut dead = join_all(pages).await.into_iter().flatten().flat_map(|page| page.entries);
        dead.any(|entry| entry.record.modified_index > 0)
    }
}
