//! The proposer's interface for TTLs, watches and restores, and for commands that a function
//! computes. Most methods forward to the observer, the task that expires keys and serves watches
//! (`observer/mod.rs`). A *lease* is one key's TTL. All of this needs the cluster's feature level
//! (its format version) to be at least 2.
//!
//! A node may run several proposers, of which the first times all TTLs. The others pass it their
//! leases (`time_lease`), and delete the keys that it finds overdue (`expire`).

use std::time::Duration;

use identity::{RestoreMark, is_planted};
use kv::v2::{self, Cursor, Indexed, Node, Ttl, Watch};
use kv::{Command, Key};

use super::Proposer;
use super::observer::{Countdown, Notice, Observer, ObserverSettings, WatcherId, index_of};
use super::round::queue::{Intent, Pending, Requester};
use crate::configuration::AcceptorId;
use crate::configuration::age::Age;
use crate::proposer::event::{CommandId, Effect, Event, Instant};
use crate::register::annotation::{Lease, Leases, Lifetime, Version};
use crate::register::change_function::{ChangeFunction, rewrite};

impl Proposer {
    /// Makes this proposer expire keys and serve watches, from the next event on.
    pub fn observe(&mut self, settings: ObserverSettings) {
        self.context.is_observed = true;
        self.observer = Some(Box::new(Observer::new(settings)));
    }

    /// Handles an event like [`Proposer::handle`], and gives a submitted command this TTL
    /// behaviour. The caller must call [`Proposer::take_leases`] when the command is answered.
    /// If `run` is set, the command is part of the restore that `run` identifies, and fails unless
    /// that is the cluster's current restore.
    pub fn handle_with(
        &mut self,
        now: Instant,
        event: Event,
        lifetime: Lifetime,
        run: Option<RestoreMark>,
        effects: &mut Vec<Effect>,
    ) {
        self.step(now, effects, |proposer| match event {
            Event::Submitted { id, key, submission, deadline } => {
                let pending =
                    Pending::new(Requester::Client(id), submission, deadline).with_run(run);
                proposer.submit(key, pending.with_intent(Intent::Timed(lifetime)));
            }
            other => proposer.take(other),
        });
    }

    /// Removes and returns the key's leases from before and after an answered command.
    pub fn take_leases(&mut self, id: CommandId) -> Leases {
        self.context.leases.remove(&id).unwrap_or_default()
    }

    /// The time that a lease has left on this proposer's clock.
    pub fn remaining(&self, now: Instant, key: &Key, lease: Lease) -> Ttl {
        let ends_at = self.observer.as_ref().and_then(|it| it.expiry.ends_at(key, lease));
        let left = ends_at.map_or(lease.ttl(), |ends_at| ends_at.saturating_sub(now));
        // Report at least 1 ms: an overdue key still exists, and clients take 0 for "no TTL".
        Ttl::from_millis((left.as_millis() as u64).max(1))
    }

    /// How many keys with a TTL the proposer tracks, and how many it has expired.
    pub fn ttl_counts(&self) -> (u64, u64) {
        self.observer.as_ref().map_or((0, 0), |observer| observer.expiry.counts())
    }

    /// Starts a watch; a [`Notice::Started`] follows.
    ///
    /// # Panics
    ///
    /// Without a previous call of [`Proposer::observe`].
    pub fn watch(&mut self, now: Instant, id: WatcherId, watch: Watch, effects: &mut Vec<Effect>) {
        self.step(now, effects, |Proposer { observer, context, .. }| {
            let observer = observer.as_mut().expect("the proposer observes");
            observer.watching.add(id, watch, &mut observer.following, context);
            observer.has_news = true;
        });
    }

    /// Ends a watch.
    pub fn unwatch(&mut self, id: WatcherId) {
        if let Some(observer) = &mut self.observer {
            observer.watching.remove(id, self.context.now);
        }
    }

    /// Removes and returns the notices for watchers that have accumulated since the last call.
    pub fn take_notices(&mut self) -> Vec<Notice> {
        self.observer.as_mut().map_or_default(|it| std::mem::take(&mut it.watching.notices))
    }

    /// The next event of a watcher, with a cursor if it watches a prefix. After `None`, a
    /// [`Notice`] announces the next one.
    pub fn next_event(&mut self, id: WatcherId) -> Option<(v2::Event, Option<Cursor>)> {
        let now = self.context.now;
        let (change, cursor) = self.observer.as_mut()?.watching.next(id, now)?;
        let node = |version: &Version| self.node(now, change.key.clone(), version.clone());
        let (action, mut previous) = (change.after.action(), change.before.as_ref().map(node));
        // On expiry, report a TTL of 0 for `prevNode`. Without a timer it would show its full TTL.
        if action == v2::Action::Expire {
            previous = previous.map(|node| node.with_ttl(Some(Ttl::from_millis(0))));
        }
        Some((v2::Event::new(action, node(&change.after), previous), cursor))
    }

    /// Turns the listing of directory `name` into v2 nodes, and remembers it so that a [`Watch`]
    /// can resume from it. `age` is `Listing::age`. `connection` is the client's connection ID, or
    /// 0.
    pub fn listed(
        &mut self,
        now: Instant,
        name: &str,
        connection: u64,
        age: Age,
        versions: Vec<(Key, Version)>,
    ) -> Indexed<Vec<Node>> {
        let highest = versions.iter().map(|(_, version)| version.index()).max().unwrap_or(0);
        let bookmarks = self.observer.as_mut().map(|observer| &mut observer.watching.bookmarks);
        let state = bookmarks.map(|it| it.on_listing(connection, name, age, &versions));
        let index = state.as_ref().map_or(highest, |state| index_of(state, highest));
        let cursor = state.map(|state| state.cursor());
        let nodes = versions.into_iter().map(|(key, version)| self.node(now, key, version));
        Indexed::new(nodes.collect(), index, None).with_cursor(cursor)
    }

    fn node(&self, now: Instant, key: Key, version: Version) -> Node {
        let ttl = version.lease().map(|lease| self.remaining(now, &key, lease));
        Node::from_record(key, version.record).with_ttl(ttl)
    }

    /// Runs the observer and submits its commands, until it has nothing more to process.
    pub(super) fn advance_observer(&mut self) {
        while let Some(observer) = &mut self.observer
            && (observer.has_news
                || !self.context.reports.is_empty()
                || observer.is_behind(&self.context))
        {
            for (key, pending) in observer.advance(self.works.len(), &mut self.context) {
                self.submit(key, pending);
            }
        }
    }
}

impl Proposer {
    /// Submits a command that `function` computes from the key's value. The caller must collect its
    /// leases afterwards, as for [`Proposer::handle_with`].
    pub fn submit_function(
        &mut self,
        now: Instant,
        id: CommandId,
        key: Key,
        function: ChangeFunction,
        deadline: Instant,
        effects: &mut Vec<Effect>,
    ) {
        // This `Delete` is a placeholder that makes the round a write. It is never applied.
        let pending = Pending::new(Requester::Client(id), Command::Delete.into(), deadline);
        let pending = pending.with_intent(Intent::Computed(function));
        self.step(now, effects, |proposer| proposer.submit(key, pending));
    }

    /// Fails a command whose client has gone, so that it is not applied to any value that is found
    /// from now on. An accept that was sent already may still be chosen.
    pub fn withdraw(&mut self, now: Instant, id: CommandId, key: &Key, effects: &mut Vec<Effect>) {
        self.step(now, effects, |proposer| {
            proposer.at_work(key, |round| round.work.waiting.withdraw(id, round.context));
        });
    }

    /// Starts timing a lease that another proposer of this node found chosen, without waiting for
    /// the feeds to report it.
    pub fn time_lease(&mut self, now: Instant, key: &Key, lease: Lease, effects: &mut Vec<Effect>) {
        self.step(now, effects, |Proposer { observer, context, .. }| {
            observer.iter_mut().for_each(|it| it.on_lease(key, lease, context));
        });
    }

    /// How long the oldest due expiry has waited to start; `None` if no key expires soon.
    pub fn expiry_lag(&self) -> Option<Duration> {
        let (expiry, now) = (&self.observer.as_ref()?.expiry, self.context.now);
        expiry.expires_soon(now).then(|| now.saturating_sub(expiry.first_due().unwrap_or(now)))
    }

    /// The leases of a key that have run out, for [`Proposer::expire`].
    pub fn overdue(&mut self, now: Instant, key: &Key) -> Vec<Lease> {
        self.context.now = self.context.now.max(now);
        self.observer.as_ref().map_or_default(|it| it.expiry.overdue(key, &self.context))
    }

    /// Deletes the key, ahead of later commands, if it still has a lease that another proposer of
    /// this node found overdue.
    pub fn expire(
        &mut self,
        now: Instant,
        key: Key,
        lease: Lease,
        deadline: Instant,
        effects: &mut Vec<Effect>,
    ) {
        if self.context.expires_on_access() {
            let pending = Pending::new(Requester::Nobody, rewrite().into(), deadline);
            let pending = pending.with_intent(Intent::Expire(Box::new(lease)));
            self.step(now, effects, |proposer| proposer.submit(key, pending));
        }
    }

    /// Returns a page of the keys' remaining TTLs, and the key after which the next page starts.
    pub fn countdowns(&self, now: Instant, after: Option<&Key>) -> (Vec<Countdown>, Option<Key>) {
        self.observer.as_ref().map(|it| it.expiry.countdowns(after, now)).unwrap_or_default()
    }

    /// Adopts the remaining TTLs that another proposer reported. A late report is safe to adopt.
    pub fn learn_countdowns(
        &mut self,
        now: Instant,
        page: Vec<Countdown>,
        effects: &mut Vec<Effect>,
    ) {
        self.step(now, effects, |Proposer { observer, context, .. }| {
            let Some(observer) = observer else { return };
            page.into_iter().for_each(|it| observer.expiry.on_countdown(it, context));
            observer.has_news = true;
        });
    }

    /// Takes a lower bound on each acceptor's wall clock as a Unix time, if it is known. Returns
    /// the time that a majority has reached, which decides when absolute deadlines pass.
    pub fn read_clocks(
        &mut self,
        now: Instant,
        clock_of: impl Fn(&AcceptorId) -> Option<Duration>,
        effects: &mut Vec<Effect>,
    ) -> Option<Duration> {
        let mut clocks = Vec::from_iter(self.context.configuration.acceptors().map(clock_of));
        clocks.sort_unstable();
        let last = clocks.len().checked_sub(1)?;
        let trusts_one = is_planted!(TrustsOneClock);
        // Unknown clocks sort first. A majority of the clocks is at or above the lower median.
        let time = clocks[if trusts_one { last } else { last / 2 }]?;
        self.step(now, effects, |Proposer { observer, .. }| {
            if let Some(observer) = observer {
                observer.has_news |= observer.expiry.on_majority_time(now, time);
            }
        });
        Some(time)
    }
}
