//! Clients that follow the lockers' directory as etcd's do: they list it, wait at the next index,
//! and list again after error 401. They change connections and proposers, and lose responses.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use caspaxos::{Listing, Notice, Observed, Reply, WatcherId};
use kv::v2::{Cursor, ErrorCode, Failure, Since, Watch};
use kv::{Key, Scope};
use rand::RngExt;
use seeds::pick;

use super::locking::observer_settings;
use super::{Happening, World};

const DIRECTORY: &str = "d";

#[derive(Clone, Copy)]
struct Connection {
    id: u64,
    proposer: usize,
    life: u64,
}

#[derive(Default)]
pub struct IndexWatcher {
    /// The probability that it opens a new connection for a request.
    reconnects: f64,
    longest_pause: u64,
    connection: Option<Connection>,
    /// The watch in flight, and when it was sent.
    watch: Option<(WatcherId, u64)>,
    /// The index to resume from; `None` if it must list.
    index: Option<u64>,
    /// The state that it knows, from the last cursor that it received. It never sends this.
    digest: String,
    pub values: BTreeMap<Key, Bytes>,
}

/// A cursor without its garbage collection number.
fn digest(cursor: Option<Cursor>) -> String {
    let cursor = cursor.expect("a directory has a cursor");
    cursor.as_str().split_once('.').expect("a cursor has several numbers").1.to_owned()
}

impl World {
    pub(super) fn plan_index_watchers(&mut self) {
        for reconnects in [0.0, 0.2, 1.0, 1.0] {
            self.plan(0, Happening::IndexWatcherWakes(self.index_watchers.len()));
            self.index_watchers.push(IndexWatcher {
                reconnects,
                longest_pause: *pick(&mut self.random, &[10_000, 30_000, 100_000]),
                ..IndexWatcher::default()
            });
        }
    }

    pub(super) fn on_index_watcher(&mut self, number: usize) -> Result<(), String> {
        let IndexWatcher { reconnects, longest_pause, connection, watch, .. } =
            self.index_watchers[number];
        let pause = self.random.random_range(1_000..longest_pause);
        self.plan(pause, Happening::IndexWatcherWakes(number));
        let open = connection.filter(|it| {
            self.proposers[it.proposer].life == it.life && self.can_coordinate(it.proposer)
        });
        if let (Some(open), Some((id, _))) = (open, watch) {
            if self.loses_connection(number) {
                self.proposers[open.proposer].core().unwatch(id);
            }
            return Ok(());
        }
        let kept = open.filter(|_| !self.random.random_bool(reconnects));
        let connection = kept.unwrap_or_else(|| {
            let proposer = self.random.random_range(0..self.proposers.len());
            Connection { id: self.step, proposer, life: self.proposers[proposer].life }
        });
        let is_served = self.can_coordinate(connection.proposer)
            && self.now >= self.proposers[connection.proposer].sleeps_until;
        let watcher = &mut self.index_watchers[number];
        (watcher.connection, watcher.watch) = (is_served.then_some(connection), None);
        match watcher.index {
            _ if !is_served => Ok(()),
            None => self.list_directory(number, connection),
            Some(index) => self.watch_directory(number, connection, index),
        }
    }

    /// Sometimes closes a watcher's connection, with any response that is on its way.
    fn loses_connection(&mut self, number: usize) -> bool {
        let is_lost = !self.is_settling && self.random.random_ratio(1, 8);
        if is_lost {
            self.note(|_| format!("index watcher {number} loses its connection"));
            let watcher = &mut self.index_watchers[number];
            (watcher.connection, watcher.watch) = (None, None);
        }
        is_lost
    }

    /// Lists from a random quorum. Writes are in flight, so the result may never become chosen.
    fn list_directory(&mut self, number: usize, connection: Connection) -> Result<(), String> {
        let core = self.proposers[connection.proposer].core();
        let (configuration, prefix) = (core.configuration().clone(), format!("{DIRECTORY}/"));
        let mut listing =
            Listing::new(core.caller(), configuration, prefix, Scope::All).with_leases();
        let first = self.random.random_range(0..self.names.len());
        for acceptor in (first..self.names.len()).chain(0..first) {
            let (name, host) = (&self.names[acceptor], &mut self.acceptors[acceptor]);
            if !listing.is_complete()
                && listing.acceptors().contains(name)
                && !host.is_down()
                && let Some(Reply::Observed(Observed::Scanned(page, annotations))) =
                    host.serve(&[listing.request(None)])?.pop()
            {
                let next = listing.on_scanned(name.clone(), Some(page), annotations);
                assert!(matches!(next, Ok(None)), "the directory fits one page");
            }
        }
        if !listing.is_complete() {
            self.index_watchers[number].connection = None;
            return Ok(());
        }
        let (host, age) = (&mut self.proposers[connection.proposer], listing.age());
        let now = host.local_time(Duration::from_micros(self.now));
        let listed =
            host.core().listed(now, DIRECTORY, connection.id, age, listing.into_versions());
        self.note(|_| format!("index watcher {number} lists {listed:?}"));
        if !self.loses_connection(number) {
            let watcher = &mut self.index_watchers[number];
            (watcher.index, watcher.digest) = (Some(listed.index), digest(listed.cursor));
            let nodes = listed.value.into_iter();
            watcher.values = nodes.filter_map(|node| Some((node.key, node.value?))).collect();
        }
        Ok(())
    }

    fn watch_directory(&mut self, number: usize, at: Connection, index: u64) -> Result<(), String> {
        let watch = Watch::new(DIRECTORY, true, Since::Index(index + 1));
        let watch = Watch { connection: at.id, ..watch };
        self.note(|_| format!("index watcher {number} asks p{} for {watch:?}", at.proposer));
        self.index_watchers[number].watch = Some((self.step, self.now));
        let (host, mut effects) = (&mut self.proposers[at.proposer], Vec::new());
        let now = host.local_time(Duration::from_micros(self.now));
        host.core().watch(now, self.step, watch, &mut effects);
        self.notify_watchers(at.proposer)?;
        effects.into_iter().try_for_each(|effect| self.run_effect(at.proposer, effect))
    }

    /// Checks that a watch starts from its client's state, and so waits only if that is current.
    pub(super) fn notify_index_watcher(
        &mut self,
        proposer: usize,
        id: WatcherId,
        notice: Notice,
    ) -> Result<(), String> {
        let sent_at = |it: &IndexWatcher| it.watch.filter(|it| it.0 == id).map(|it| it.1);
        let mut watchers = self.index_watchers.iter().enumerate();
        let found = watchers.find_map(|(number, it)| Some((number, sent_at(it)?)));
        let Some((number, sent_at)) = found else { return Ok(()) };
        let watcher = &mut self.index_watchers[number];
        match notice {
            Notice::Started(_, result) => match *result {
                Ok(started) => {
                    self.statistics.watches_resumed_by_index += 1;
                    if digest(started.cursor) != watcher.digest {
                        return Err(format!("the state of index watcher {number} is guessed"));
                    }
                }
                Err(Failure::Refused(_)) => (watcher.connection, watcher.watch) = (None, None),
                Err(Failure::Rejected(error)) => {
                    assert_eq!(error.code, ErrorCode::EventIndexCleared);
                    self.statistics.watches_sent_to_list += 1;
                    (watcher.index, watcher.watch) = (None, None);
                    if Duration::from_micros(self.now - sent_at) < observer_settings().timeout / 3 {
                        return Err(format!("index watcher {number} may spin on error 401"));
                    }
                }
            },
            Notice::Dropped(_) => watcher.watch = None,
            Notice::Changed(_) => {}
        }
        let core = self.proposers[proposer].core();
        let Some((event, cursor)) = core.next_event(id) else { return Ok(()) };
        core.unwatch(id);
        self.note(|_| format!("index watcher {number} is sent {event:?}"));
        if self.loses_connection(number) {
            self.statistics.events_lost += 1;
            return Ok(());
        }
        let watcher = &mut self.index_watchers[number];
        watcher.index = Some(event.node.modified_index);
        (watcher.watch, watcher.digest) = (None, digest(cursor));
        match event.node.value {
            Some(value) => watcher.values.insert(event.node.key, value),
            None => watcher.values.remove(&event.node.key),
        };
        Ok(())
    }

    /// After the faults, each watcher catches up and then waits, instead of listing over and over.
    pub(super) fn settle_index_watchers(&mut self) -> Result<(), String> {
        if self.index_watchers.is_empty() {
            return Ok(());
        }
        self.run_for(1_000_000)?;
        let since = self.now - 200_000;
        let waits = |it: &IndexWatcher| it.watch.is_some_and(|(_, sent_at)| sent_at < since);
        match self.index_watchers.iter().position(|it| !waits(it)) {
            Some(number) => Err(format!("index watcher {number} never comes to wait")),
            None => Ok(()),
        }
    }
}
