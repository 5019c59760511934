//! Starts, advances and drops watchers. Each holds only a position, and pulls its events from the
//! in-memory copy of the watched keys (`mirror.rs`), so a slow watcher costs no memory. A *hint* is
//! an acceptor's report that a key may have changed, which `learner.rs` checks with a quorum read.
//! `watch_start.rs` decides where a watch starts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use identity::is_planted;
use kv::v2::{Cursor, Failure, Indexed, Watch};
use kv::{Key, RequestError};

use super::bookmarks::Bookmarks;
use super::cursor::State;
use super::feed_poller::{Demand, FeedPoller};
use super::learner::Learner;
use super::mirror::{Change, MIRROR_BYTES, Mirror, Scope, WatcherId};
use super::settings::ObserverSettings;
use super::watch_start::{Position, WatchStart};
use crate::configuration::AcceptorId;
use crate::configuration::age::Age;
use crate::message::observe::Hint;
use crate::proposer::context::Context;
use crate::proposer::event::Instant;
use crate::register::annotation::Version;

/// The most keys and prefixes that stay mirrored without a watcher.
const MAX_LINGERING: usize = 16_384;

/// A change in a watcher's status, for the proposer's caller.
#[derive(Clone, Debug)]
pub enum Notice {
    /// The watch is established and may have events, or it is rejected and gone.
    Started(WatcherId, Box<Result<Indexed<()>, Failure>>),
    /// The watcher may have new events.
    Changed(WatcherId),
    /// The watcher was dropped: it fell behind, or its keys are unreadable or too large to mirror.
    Dropped(WatcherId),
}

#[derive(Clone)]
struct Watcher {
    watch: Watch,
    scope: Scope,
    /// The last state that the watcher has seen; `None` until the watch is established.
    position: Option<Position>,
}

/// Holds a watch back until the mirror has everything that was chosen before it arrived.
#[derive(Clone)]
struct Barrier {
    /// The proposer's call number when the watch arrived. Only later polls of the feeds count.
    round: u64,
    /// The latest garbage collection that the proposer knew of then.
    age: Age,
    arrived_at: Instant,
    /// The keys to read, with their hinted indices; `None` until a prepare quorum has reported.
    doubts: Option<Vec<(Key, u64)>>,
}

#[derive(Clone)]
pub struct Watchers {
    settings: ObserverSettings,
    pub mirror: Mirror,
    pub learning: Learner,
    pub bookmarks: Bookmarks,
    pub notices: Vec<Notice>,
    watchers: BTreeMap<WatcherId, Watcher>,
    barriers: BTreeMap<WatcherId, Barrier>,
    /// The scopes in which the mirror is behind and cannot catch up.
    stalled: BTreeSet<Scope>,
    should_check: bool,
    swept_at: Instant,
}

impl Watchers {
    pub fn new(settings: ObserverSettings) -> Self {
        Watchers {
            mirror: Mirror::new(),
            learning: Learner::new(settings.clone()),
            bookmarks: Bookmarks::new(),
            settings,
            notices: Vec::new(),
            watchers: BTreeMap::new(),
            barriers: BTreeMap::new(),
            stalled: BTreeSet::new(),
            should_check: false,
            swept_at: Instant::ZERO,
        }
    }

    pub(crate) fn demand(&self) -> Demand {
        match self.watchers.is_empty() {
            _ if self.mirror.is_empty() || self.learning.is_overloaded() => Demand::None,
            true => Demand::Lingering,
            false => Demand::Watched,
        }
    }

    /// Adds a watcher. It starts immediately if the mirror can decide where, and otherwise waits at
    /// a `Barrier`.
    pub fn add(
        &mut self,
        id: WatcherId,
        watch: Watch,
        feeds: &mut FeedPoller,
        context: &mut Context,
    ) {
        let scope = match Key::try_from(watch.name.as_str()) {
            Ok(key) if !watch.recursive => Scope::Key(key),
            Ok(_) | Err(_) => Scope::Tree(watch.name.as_str().into()),
        };
        let (round, now) = (context.next_round(), context.now);
        if !self.mirror.views.contains_key(&scope) {
            self.mirror.open(&scope, round, now);
            feeds.scan(&scope, None);
            if let Scope::Key(key) = &scope {
                self.learning.read(key.clone(), now);
            }
        }
        let view = self.mirror.views.get_mut(&scope).expect("it is open");
        view.watchers.insert(id);
        let is_usable = view.is_loaded && !self.stalled.contains(&scope);
        self.watchers.insert(id, Watcher { watch, scope, position: None });
        if !(is_usable && self.try_start(id, None, context)) {
            let barrier = Barrier { round, age: context.age, arrived_at: now, doubts: None };
            self.barriers.insert(id, barrier);
            feeds.poll_soon(None);
        }
    }

    pub(crate) fn remove(&mut self, id: WatcherId, now: Instant) {
        self.barriers.remove(&id);
        let Some(watcher) = self.watchers.remove(&id) else { return };
        if let Some(view) = self.mirror.views.get_mut(&watcher.scope) {
            view.watchers.remove(&id);
            view.used_at = now;
        }
    }

    /// Establishes or rejects a watch, given the barrier that it has `passed`, if any. Returns
    /// false if it must be held back.
    fn try_start(&mut self, id: WatcherId, passed: Option<&Barrier>, context: &Context) -> bool {
        let Watchers { mirror, bookmarks, watchers, settings, .. } = self;
        let Watcher { watch, scope, position } = watchers.get_mut(&id).expect("it was added");
        let (is_current, now) = (passed.is_some(), context.now);
        let has_paused = passed.is_some_and(|it| now >= it.arrived_at + settings.timeout / 2);
        let mut resuming =
            WatchStart { mirror, bookmarks, watch, scope, is_current, has_paused, context };
        let Some(result) = resuming.start() else { return false };
        bookmarks.forget(watch.connection, &watch.name);
        match result {
            Ok((start, started)) => {
                *position = Some(start);
                self.notices.push(Notice::Started(id, Box::new(Ok(started))));
            }
            Err(error) => self.reject(id, error.into(), now),
        }
        true
    }

    fn reject(&mut self, id: WatcherId, why: Failure, now: Instant) {
        self.remove(id, now);
        self.notices.push(Notice::Started(id, Box::new(Err(why))));
    }

    pub(crate) fn on_hint(&mut self, hint: Hint, context: &Context) {
        let known = || self.mirror.keys.get(&hint.key).map_or(0, |change| change.after.index());
        if self.mirror.covers(&hint.key) && hint.index > known() {
            self.learning.on_hint(hint.key, hint.index, context.now);
        }
    }

    /// Handles an acceptor whose change feed has dropped hints, by scanning all watched scopes
    /// there.
    pub(crate) fn on_gap(&mut self, at: &AcceptorId, feeds: &mut FeedPoller, context: &Context) {
        if is_planted!(IgnoresFeedGaps) {
            return;
        }
        self.mirror.views.keys().for_each(|scope| feeds.scan(scope, Some(at)));
        // Read every live key too: a scan misses keys that were deleted and collected meanwhile.
        let live = self.mirror.keys.iter().filter(|(_, change)| change.after.record.is_live());
        live.for_each(|(key, _)| self.learning.read(key.clone(), context.now));
    }

    pub(crate) fn on_chosen(&mut self, key: Key, version: Version) {
        self.learning.on_chosen(&key, version.index());
        if !self.mirror.covers(&key) {
            return;
        }
        for scope in self.mirror.update(key, version) {
            let view = &self.mirror.views[&scope];
            if self.mirror.bytes > MIRROR_BYTES {
                self.evict(&scope);
            } else if view.is_loaded {
                self.notices.extend(view.watchers.iter().copied().map(Notice::Changed));
            }
        }
    }

    fn evict(&mut self, scope: &Scope) {
        for id in self.mirror.close(scope).into_iter().flat_map(|view| view.watchers) {
            let why = format!("watched keys exceed {MIRROR_BYTES} bytes; watch a narrower prefix");
            self.watchers.remove(&id);
            self.notices.push(match self.barriers.remove(&id) {
                Some(_) => Notice::Started(id, Box::new(Err(RequestError::TooLarge(why).into()))),
                None => Notice::Dropped(id),
            });
        }
    }

    /// Schedules a check of the watches that wait to start. A batch of replies shares one check.
    pub(crate) fn check_soon(&mut self) {
        self.should_check = !self.barriers.is_empty();
    }

    pub(crate) fn next_tick(&self, now: Instant) -> Option<Instant> {
        self.should_check.then_some(now)
    }

    /// Starts the waiting watches whose keys are now mirrored, and rejects those that timed out.
    pub(crate) fn on_tick(&mut self, feeds: &mut FeedPoller, context: &Context) {
        self.should_check = false;
        for (id, mut barrier) in std::mem::take(&mut self.barriers) {
            if self.pass(id, &mut barrier, feeds, context)
                && self.try_start(id, Some(&barrier), context)
            {
                continue;
            }
            if context.now < barrier.arrived_at + self.settings.timeout * 5 {
                self.barriers.insert(id, barrier);
            } else {
                let why = "could not read the watched keys from a quorum of acceptors in time";
                self.reject(id, RequestError::Failed(why.into()).into(), context.now);
            }
        }
        if context.now >= self.swept_at + self.settings.timeout {
            self.sweep(feeds, context.now);
            self.report_uncertain(context.now);
            self.drop_stalled(context.now);
        }
    }

    /// Whether the mirror has caught up with a barrier: a prepare quorum has reported its hints for
    /// the watch's scope, and the hinted keys have been read. The scope then counts as loaded.
    fn pass(
        &mut self,
        id: WatcherId,
        barrier: &mut Barrier,
        feeds: &FeedPoller,
        context: &Context,
    ) -> bool {
        let (scope, quorum) = (&self.watchers[&id].scope, &context.configuration.prepare);
        if barrier.doubts.is_none() && !feeds.has_reported(quorum, scope, barrier.round) {
            return false;
        }
        let doubts = barrier.doubts.get_or_insert_with(|| self.learning.doubts_in(scope));
        while doubts.pop_if(|(key, hinted)| self.learning.is_resolved(key, *hinted)).is_some() {}
        if !doubts.is_empty() {
            return false;
        }
        let view = self.mirror.views.get_mut(scope).expect("a watched scope is open");
        view.is_loaded = true;
        if let Some(state) = view.state.as_mut().filter(|state| state.age < barrier.age) {
            *state = State::new(state.digest, barrier.age);
        }
        true
    }

    /// Wakes the watchers that have long been `Position::Uncertain`, to report the current version.
    fn report_uncertain(&mut self, now: Instant) {
        for (id, watcher) in &mut self.watchers {
            if let Some(Position::Uncertain(_, since)) = watcher.position
                && now >= since + self.settings.timeout * 2
            {
                watcher.position = Some(Position::Key(None));
                self.notices.push(Notice::Changed(*id));
            }
        }
    }

    /// Ends the watchers of keys that cannot be read, so that they move to another proposer. This
    /// happens even while other keys can be read: a changed key may need a write to a full disk.
    fn drop_stalled(&mut self, now: Instant) {
        let unreadable = self.learning.unreadable(now);
        self.stalled = unreadable.flat_map(|key| self.mirror.scopes_of(key)).collect();
        let watchers = self.stalled.iter().flat_map(|scope| &self.mirror.views[scope].watchers);
        for id in Vec::from_iter(watchers.copied().filter(|id| !self.barriers.contains_key(id))) {
            self.remove(id, now);
            self.notices.push(Notice::Dropped(id));
        }
    }

    /// Stops mirroring the keys and prefixes that have had no watcher for a while.
    fn sweep(&mut self, feeds: &mut FeedPoller, now: Instant) {
        self.swept_at = now;
        let is_crowded = self.mirror.views.len() > self.watchers.len() + MAX_LINGERING;
        let unused = self.mirror.views.iter().filter(|(_, view)| {
            view.watchers.is_empty() && (is_crowded || now >= view.used_at + self.settings.linger)
        });
        for scope in unused.map(|(scope, _)| scope.clone()).collect::<Vec<Scope>>() {
            self.mirror.close(&scope);
            feeds.cancel_scan(&scope);
        }
    }

    /// Advances a watcher to its next event.
    pub fn next(&mut self, id: WatcherId, now: Instant) -> Option<(Arc<Change>, Option<Cursor>)> {
        let Watcher { watch, scope, position } = self.watchers.get_mut(&id)?;
        let known = match position.as_mut()? {
            Position::Tree(known) => known,
            &mut Position::Uncertain(seen, _) => {
                let (_, change) = scope.select(&self.mirror.keys).next()?;
                let written = Some(change.after.written_index()).filter(|it| *it != seen)?;
                *position = Some(Position::Key(Some(written)));
                return Some((change.clone(), None));
            }
            Position::Key(seen) => {
                let (_, change) = scope.select(&self.mirror.keys).next()?;
                let written = change.after.written_index();
                return (seen.replace(written) != Some(written)).then(|| (change.clone(), None));
            }
        };
        let view = &self.mirror.views[scope];
        while known.digest != view.state.as_ref()?.digest {
            let Some((change, state)) = self.mirror.transition(view, known) else {
                self.remove(id, now);
                self.notices.push(Notice::Dropped(id));
                return None;
            };
            *known = state.clone();
            if watch.covers(change.key.as_str()) {
                // A stream can end between any two events, so its client's state stays unknown.
                let connection = if watch.stream { 0 } else { watch.connection };
                self.bookmarks.on_event(connection, &watch.name, change.after.index(), state);
                return Some((change.clone(), Some(state.cursor())));
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use kv::Record;
    use kv::v2::Since;

    use super::super::Observer;
    use super::*;
    use crate::proposer::context::Report;
    use crate::{Configuration, Epoch, Proposer, Settings};

    struct Watched {
        observer: Observer,
        context: Context,
    }

    impl Watched {
        /// Watcher 0 is established on `a`, and watcher 1 on `b`. Both keys have changed since.
        fn new() -> Self {
            let configuration = Configuration::uniform(Epoch::FOUNDING, &["a1".into()], 1, 1);
            let proposer =
                Proposer::new("p1".parse().unwrap(), None, configuration, Settings::default(), 1);
            let observer = Observer::new(ObserverSettings::default());
            let mut watched = Watched { observer, context: proposer.context };
            watched.context.reports_all = true;
            for (name, id) in [("a", 0), ("b", 1)] {
                let (key, watching) =
                    (Key::try_from(name).unwrap(), &mut watched.observer.watching);
                watching.mirror.open(&Scope::Key(key.clone()), id, Instant::ZERO);
                watching.on_chosen(key.clone(), version(1));
                watching.mirror.views.values_mut().for_each(|view| view.is_loaded = true);
                watching.learning.on_hint(key, 2, Instant::ZERO);
                watched.watch(id, name);
            }
            assert_eq!(watched.run(0, &[]), ["0 started", "1 started"]);
            watched
        }

        fn watch(&mut self, id: WatcherId, name: &str) {
            let Observer { watching, following, .. } = &mut self.observer;
            watching.add(
                id,
                Watch::new(name, false, Since::Index(1)),
                following,
                &mut self.context,
            );
        }

        /// Lets time pass. Reads fail, except those of the `readable` keys.
        fn run(&mut self, seconds: u64, readable: &[&str]) -> Vec<String> {
            let Watched { observer, context } = self;
            for _ in 0..seconds {
                context.now += Duration::from_secs(1);
                let mut commands = Vec::new();
                observer.watching.learning.start_due(&mut commands, context);
                let first_id = context.rounds + 1 - commands.len() as u64;
                for ((key, _), id) in commands.into_iter().zip(first_id..) {
                    let is_done = readable.contains(&key.as_str());
                    if is_done {
                        observer.on_report(Report::Chosen(key, version(2)), context);
                    }
                    observer.on_report(Report::Ended(id, is_done.then_some(false)), context);
                }
                observer.on_timer(context);
            }
            let describe = |notice| match notice {
                Notice::Started(id, result) if result.is_ok() => format!("{id} started"),
                Notice::Started(id, _) => format!("{id} rejected"),
                Notice::Changed(id) => format!("{id} changed"),
                Notice::Dropped(id) => format!("{id} dropped"),
            };
            observer.watching.notices.drain(..).map(describe).collect()
        }
    }

    fn version(modified_index: u64) -> Version {
        Version::new(Record { value: Some("v".into()), created_index: 1, modified_index }, None)
    }

    #[test]
    fn a_watch_ends_if_its_changed_key_stays_unreadable() {
        let mut watched = Watched::new();
        assert!(watched.run(4, &[]).is_empty());
        assert_eq!(watched.run(3, &["b"]), ["1 changed", "0 dropped"]);
        watched.watch(2, "a");
        assert_eq!(watched.run(6, &["b"]), ["2 rejected"]);
        assert!(watched.run(1, &["a", "b"]).is_empty());
        watched.watch(3, "a");
        assert_eq!(watched.run(20, &["a", "b"]), ["3 started"]);
    }
}
