//! Passes the v3 changes of a store to the watch hubs, the lessor and contenders for locks.

use std::sync::{Arc, LazyLock};

use mvcc::{Changes, Lease, Observer};
use tokio::sync::{Notify, watch};

use super::contenders::Contenders;
use super::counters::{COUNTERS, LeaseCounter};
use super::leases::Leases;
use super::watches::Watches;
use crate::config::EtcdOptions;
use crate::raft::Store;

#[derive(Clone)]
pub(crate) struct V3Feed {
    pub watches: Watches,
    pub leases: Leases,
    pub contenders: Arc<Contenders>,
    pub auth_changes: watch::Sender<()>,
    activity: Arc<Notify>,
    /// Only the clone that observes the store uses it.
    lease_counter: LeaseCounter,
}

impl V3Feed {
    /// Observes a store that is not yet applying entries. `activity` is notified of
    /// changes while there are watchers.
    pub fn attach(store: &mut Store, activity: Arc<Notify>, options: &EtcdOptions) -> Self {
        let watches = Watches::new(store.state().clone(), options.watch_progress_interval);
        let feed = V3Feed {
            watches,
            leases: Leases::new(),
            contenders: Arc::default(),
            auth_changes: watch::Sender::new(()),
            activity,
            lease_counter: LeaseCounter::default(),
        };
        LazyLock::force(&COUNTERS);
        store.observe_v3(feed.clone());
        feed
    }
}

impl Observer for V3Feed {
    fn changed(&mut self, mut changes: Changes) {
        if changes.has_changed_access {
            self.auth_changes.send_replace(());
        }
        if !changes.tags.is_empty() {
            self.contenders.applied(&changes.tags);
        }
        if !changes.leases.is_empty() {
            self.lease_counter.count(&changes.leases);
            self.leases.timers.change(std::mem::take(&mut changes.leases));
        }
        if !self.watches.has_watchers() {
            return self.watches.skip_to(changes.revision, changes.compacted);
        }
        if changes.events.as_ref().is_none_or(|events| !events.is_empty()) {
            self.activity.notify_one();
        }
        self.watches.publish(changes);
    }

    fn reset(&mut self, revision: i64, compacted: i64, leases: Vec<Lease>) {
        self.auth_changes.send_replace(());
        self.leases.timers.reset(&leases);
        self.lease_counter = LeaseCounter::of(&leases);
        self.watches.skip_to(revision, compacted);
    }

    fn needs_previous(&mut self) -> bool {
        self.watches.needs_previous()
    }
}
