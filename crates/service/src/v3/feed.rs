//! `V3Feed` observes a Raft replica's store, which calls it after each applied batch of etcd v3
//! changes. It passes the changes to the watchers, the lease timers, the calls that wait for locks,
//! and the record of how much each user has written.

use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use config::ApiConfig;
use mvcc::watch::{Limits, SharedCounters};
use mvcc::{Changes, Lease, Lessor, Observer};
use os::lock;
use raft::{Clock, LeaseTimers, Store};
use tokio::sync::{Notify, watch};

use super::leases::Leases;
use super::locks::contenders::Contenders;
use super::metrics::{COUNTERS, LeaseCounter};
use super::watches::Watches;
use super::watches::fan_out::Shared;
use super::watches::pages::Pages;
use crate::limits::quota_users::QuotaUsers;
use crate::node::context::Context;

/// Extra time for leases after an election, for clients to reconnect (Go's retries every 500 ms).
const GRACE: Duration = Duration::from_secs(2);
/// The default interval of progress notifications. kubeadm configures etcd likewise.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// The shortest progress interval, as in etcd. Each round of notifications visits every watcher.
const MIN_PROGRESS_INTERVAL: Duration = Duration::from_millis(100);
/// A cap above the fair-share limits on watchers and waiting calls combined, so those act first.
const MAX_WATCHERS: usize = 200_000;

/// The parameters of a member's watches and leases.
pub struct FeedSettings {
    pub watch_limits: Limits,
    pub progress_interval: Duration,
    pub lease_grace: Duration,
    pub lease_clock: Clock,
}

impl FeedSettings {
    pub fn new(options: &ApiConfig) -> FeedSettings {
        let watch_limits = Limits { watchers: MAX_WATCHERS, ..Limits::default() };
        let interval = options.watch_progress_interval.unwrap_or(PROGRESS_INTERVAL);
        let progress_interval = interval.max(MIN_PROGRESS_INTERVAL);
        let lease_clock = Clock::default();
        FeedSettings { watch_limits, progress_interval, lease_grace: GRACE, lease_clock }
    }
}

#[derive(Clone)]
pub struct V3Feed {
    pub watches: Watches,
    pub leases: Leases,
    /// The Lock and Campaign calls in progress. Each recognizes its own put by a random *tag*.
    pub(super) contenders: Arc<Contenders>,
    /// The users who have written lately, among whom the storage quota is shared.
    pub(super) quota_users: Arc<Mutex<QuotaUsers>>,
    /// Signals that users or roles may have changed.
    pub auth_changes: watch::Sender<()>,
    activity: Arc<Notify>,
    /// Counts lease events for the metrics. Only the clone that observes the store uses it.
    lease_counter: LeaseCounter,
}

impl V3Feed {
    /// Observes a store that is not yet applying entries. `activity` is notified of changes while
    /// there are watchers, so that a follower can ask its leader not to delay entries.
    pub fn attach(
        context: Arc<Context>,
        store: &mut Store,
        activity: Arc<Notify>,
        settings: FeedSettings,
    ) -> Self {
        let FeedSettings { watch_limits, progress_interval, lease_grace, lease_clock } = settings;
        let timers = LeaseTimers::new(Lessor::new(lease_grace), lease_clock);
        let leases = Leases::new(timers, &context.calls);
        let watches = Watches::new(Shared {
            common: SharedCounters::default(),
            pages: Pages::new(context, store.state().clone()),
            limits: watch_limits,
            progress_interval,
            is_stale: false.into(),
        });
        let feed = V3Feed {
            watches,
            leases,
            contenders: Arc::default(),
            quota_users: Arc::default(),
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
        for (user, written) in std::mem::take(&mut changes.writers) {
            lock(&self.quota_users).note(user, written);
        }
        if !changes.leases.is_empty() {
            self.lease_counter.count(&changes.leases);
            self.leases.timers.change(std::mem::take(&mut changes.leases));
        }
        if !self.watches.has_watchers() {
            return self.watches.skip_to(changes.revision, changes.compacted);
        }
        // `None` means that the events were omitted, and watchers must read them from the store.
        if changes.events.as_ref().is_none_or(|events| !events.is_empty()) {
            self.activity.notify_one();
        }
        self.watches.publish(changes);
    }

    /// Starts again from a whole state, such as an installed snapshot.
    fn reset(&mut self, revision: i64, compacted: i64, leases: &mut dyn Iterator<Item = Lease>) {
        self.auth_changes.send_replace(());
        self.lease_counter = LeaseCounter::default();
        self.leases.timers.reset(leases.inspect(|lease| self.lease_counter.add(lease)));
        self.watches.skip_to(revision, compacted);
    }

    /// Whether events must carry each key's previous value.
    fn needs_previous(&mut self) -> bool {
        self.watches.needs_previous()
    }
}
