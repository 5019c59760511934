//! Clients that watch the keys of the lockers, and move between proposers.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use caspaxos::{Lifetime, Notice, WatcherId};
use kv::v2::{Action, Cursor, ErrorCode, Event, Failure, Since, Watch};
use kv::{Command, Key};
use rand::RngExt;

use super::locking::{LOCK, LOCKERS, LONGEST_TTL, PERMANENT};
use super::{Happening, World};

pub struct Watcher {
    watch: Watch,
    /// The proposer, its life, and the id of the watch there.
    at: Option<(usize, u64, WatcherId)>,
    values: BTreeMap<Key, Bytes>,
}

impl World {
    pub(super) fn plan_coordination(&mut self) {
        (0..LOCKERS).for_each(|locker| self.plan(0, Happening::LockerWakes(locker)));
        if !self.parameters.has_only_locks {
            self.plan_counters();
            self.plan_redis_clients();
            self.plan_countdowns();
        }
        if self.parameters.has_index_watchers {
            self.plan_index_watchers();
        }
        for (name, recursive) in [("d", true), (LOCK, false), (PERMANENT[0], false)] {
            self.plan(0, Happening::WatcherWakes(self.watchers.len()));
            let watch = Watch::new(name, recursive, Since::Index(1));
            self.watchers.push(Watcher { watch, at: None, values: BTreeMap::new() });
        }
    }

    /// Reconnects if the watch has ended, and sometimes for no reason.
    pub(super) fn on_watcher(&mut self, watcher: usize) -> Result<(), String> {
        self.plan(30_000, Happening::WatcherWakes(watcher));
        if let Some((proposer, life, id)) = self.watchers[watcher].at
            && self.proposers[proposer].life == life
        {
            if !self.is_settling && self.random.random_ratio(1, 8) {
                self.proposers[proposer].core().unwatch(id);
                self.watchers[watcher].at = None;
            }
            return Ok(());
        }
        let proposer = self.random.random_range(0..self.proposers.len());
        if !self.can_coordinate(proposer) || self.now < self.proposers[proposer].sleeps_until {
            return Ok(());
        }
        let (id, mut effects, host) = (self.step, Vec::new(), &mut self.proposers[proposer]);
        let Watcher { watch, at, .. } = &mut self.watchers[watcher];
        *at = Some((proposer, host.life, id));
        let now = host.local_time(Duration::from_micros(self.now));
        host.core().watch(now, id, watch.clone(), &mut effects);
        self.note(|world| format!("p{proposer} watches {:?}", world.watchers[watcher].watch));
        self.notify_watchers(proposer)?;
        effects.into_iter().try_for_each(|effect| self.run_effect(proposer, effect))
    }

    pub(super) fn notify_watchers(&mut self, proposer: usize) -> Result<(), String> {
        for notice in self.proposers[proposer].core().take_notices() {
            self.note(|_| format!("p{proposer} notifies: {notice:?}"));
            let (Notice::Started(id, _) | Notice::Changed(id) | Notice::Dropped(id)) = notice;
            let is_meant = |watcher: &Watcher| watcher.at.is_some_and(|at| at.2 == id);
            let Some(number) = self.watchers.iter().position(is_meant) else {
                self.notify_index_watcher(proposer, id, notice)?;
                continue;
            };
            let watcher = &mut self.watchers[number];
            match notice {
                Notice::Started(_, result) => match *result {
                    Ok(_) => self.statistics.watches_started += 1,
                    Err(Failure::Refused(_)) => watcher.at = None,
                    Err(Failure::Rejected(error)) => {
                        assert_eq!(error.code, ErrorCode::EventIndexCleared);
                        (watcher.at, watcher.watch.since) = (None, Since::Index(1));
                        watcher.values.clear();
                    }
                },
                Notice::Dropped(_) => watcher.at = None,
                Notice::Changed(_) => {}
            }
            while let Some((event, cursor)) = self.proposers[proposer].core().next_event(id) {
                self.on_watched(number, event, cursor)?;
            }
        }
        Ok(())
    }

    fn on_watched(
        &mut self,
        number: usize,
        event: Event,
        cursor: Option<Cursor>,
    ) -> Result<(), String> {
        self.note(|_| format!("watcher {number} sees {event:?}"));
        self.statistics.events_watched += 1;
        let Watcher { watch, values, .. } = &mut self.watchers[number];
        let (key, index) = (event.node.key, event.node.modified_index);
        if matches!(watch.since, Since::Index(least) if index < least) {
            return Err(format!("a watch goes back: {key} #{index} after {:?}", watch.since));
        }
        watch.since = cursor.map_or(Since::Index(index + 1), Since::Cursor);
        if event.action == Action::Expire {
            self.statistics.expiries_watched += 1;
            self.locking.check_expiry(index, self.now)?;
        }
        match event.node.value {
            Some(value) => {
                self.locking.check_chosen(&key, index, &value)?;
                values.insert(key, value);
            }
            None => drop(values.remove(&key)),
        }
        Ok(())
    }

    /// After the faults, the lock expires unread and every watcher reaches the final values.
    pub(super) fn settle_coordination(&mut self) -> Result<(), String> {
        if !self.can_coordinate(0) {
            return Ok(());
        }
        self.run_for(3 * LONGEST_TTL)?;
        self.settle_index_watchers()?;
        for name in PERMANENT.into_iter().chain([LOCK]) {
            let key = Key::try_from(name).expect("it is short");
            // Taken first, because the read would itself bring a mirror up to date.
            let seen = self.watched_values(&key);
            self.request((0, 0), name, Command::Get, Lifetime::Permanent, 10_000_000)?;
            while !self.locking.is_idle() {
                self.advance()?;
            }
            let result = self.locking.last_results.remove(&key);
            let value = result.ok_or(format!("cannot read {key} after the faults"))?.value;
            if name == LOCK && value.is_some() {
                return Err(format!("the lock never expires: {value:?}"));
            }
            if seen.iter().any(|seen| *seen != value) {
                return Err(format!("missed the final value of {key}: {seen:?}, not {value:?}"));
            }
        }
        self.settle_counter()
    }

    fn watched_values(&self, key: &Key) -> Vec<Option<Bytes>> {
        let covering = self.watchers.iter().filter(|watcher| watcher.watch.covers(key.as_str()));
        let by_index = self.index_watchers.iter().map(|watcher| &watcher.values);
        let all = covering.map(|watcher| &watcher.values).chain(by_index);
        all.map(|values| values.get(key).cloned()).collect()
    }

    pub(super) fn run_for(&mut self, time: u64) -> Result<(), String> {
        let end = self.now + time;
        while self.queue.peek().is_some_and(|Reverse((at, _))| *at < end) {
            self.advance()?;
        }
        Ok(())
    }
}
