//! Polls the change feeds of all acceptors, and scans their registers for changes that a feed has
//! dropped. A `Follower` reads one feed of one acceptor, and `FeedPoller` drives them all. Each
//! acceptor has a feed for keys with a TTL and one for all keys. Their entries are *hints*:
//! accepted versions, which may not be chosen. A *round* here is a call's sequence number.
//!
//! A feed is a bounded list of an acceptor's recent accepts. `Coverage::Leased` selects the feed
//! for expiry, and `Coverage::All` the feed for watches. A `Scope` is a watched key or subtree.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use kv::Key;

use super::mirror::Scope;
use super::settings::ObserverSettings;
use crate::ballot::Ballot;
use crate::configuration::{AcceptorId, Configuration, Quorum};
use crate::message::observe::{Coverage, FeedPosition, Hint, Observe, Observed};
use crate::message::page::{ListKind, ListRequest};
use crate::message::{RegisterRequest, Reply, Request};
use crate::proposer::context::Context;
use crate::proposer::event::{Instant, Token};
use crate::register::annotation::Version;

/// The most scans in flight per feed.
const MAX_SCANS: usize = 128;
const PAGE_BYTES: u32 = 64 << 10;

/// The information that a reply to a poll or a scan has revealed.
pub enum FeedUpdate {
    Hints(Coverage, Vec<Hint>),
    /// Changes of watched keys may have been missed at this acceptor.
    Gap,
}

/// How much the watches need the feed of all changes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Demand {
    /// Nothing is watched, or hints arrive faster than they are read.
    None,
    /// No watcher is left, but the watched keys stay mirrored in case one returns.
    Lingering,
    Watched,
}

#[derive(Clone)]
struct Follower {
    acceptor: AcceptorId,
    coverage: Coverage,
    /// Where the next poll continues; `None` until the first reply.
    position: Option<FeedPosition>,
    /// When the feed was last polled; `None` makes the next poll due immediately.
    polled_at: Option<Instant>,
    is_polling: bool,
    /// After a failed call, nothing is sent before this time.
    retry_at: Instant,
    /// The round of the last poll that reached the end of the feed.
    caught_up: u64,
    /// Scans to send, with the key after which each continues.
    queued: BTreeMap<Scope, Option<Key>>,
    /// Scans in flight, with their rounds.
    scanning: BTreeSet<(Scope, u64)>,
}

#[derive(Clone)]
struct Call {
    follower: usize,
    /// The scope of a scan and the key after which it continues; `None` for a poll of the feed.
    scan: Option<(Scope, Option<Key>)>,
    deadline: Instant,
}

#[derive(Clone)]
pub struct FeedPoller {
    settings: ObserverSettings,
    followers: Vec<Follower>,
    /// The calls in flight, by round number, which is also the order of their deadlines.
    calls: BTreeMap<u64, Call>,
}

impl FeedPoller {
    pub fn new(settings: ObserverSettings) -> Self {
        FeedPoller { settings, followers: Vec::new(), calls: BTreeMap::new() }
    }

    /// Starts following both feeds of each acceptor from scratch, and forgets the calls in flight.
    pub fn reset(&mut self, configuration: &Configuration) {
        let followers = configuration.acceptors().flat_map(|acceptor| {
            [Coverage::Leased, Coverage::All].map(|coverage| Follower {
                acceptor: acceptor.clone(),
                coverage,
                position: None,
                polled_at: None,
                is_polling: false,
                retry_at: Instant::ZERO,
                caught_up: 0,
                queued: BTreeMap::new(),
                scanning: BTreeSet::new(),
            })
        });
        self.followers = followers.collect();
        self.calls.clear();
    }

    pub fn awaits(&self, round: u64) -> bool {
        self.calls.contains_key(&round)
    }

    /// The followers that serve watches, at one acceptor or at all.
    fn for_watches(&mut self, at: Option<&AcceptorId>) -> impl Iterator<Item = &mut Follower> {
        self.followers.iter_mut().filter(move |follower| {
            follower.coverage == Coverage::All && at.is_none_or(|at| *at == follower.acceptor)
        })
    }

    pub fn poll_soon(&mut self, at: Option<&AcceptorId>) {
        self.for_watches(at).for_each(|follower| follower.polled_at = None);
    }

    pub fn scan(&mut self, scope: &Scope, at: Option<&AcceptorId>) {
        self.for_watches(at).for_each(|it| drop(it.queued.insert(scope.clone(), None)));
    }

    pub fn cancel_scan(&mut self, scope: &Scope) {
        self.for_watches(None).for_each(|follower| drop(follower.queued.remove(scope)));
    }

    /// Whether a quorum has reported everything in `scope` that it accepted before `round`.
    pub fn has_reported(&self, quorum: &Quorum, scope: &Scope, round: u64) -> bool {
        let complete = self.followers.iter().filter(|follower| {
            let rounds = || (scope.clone(), 0)..(scope.clone(), u64::MAX);
            follower.coverage == Coverage::All
                && follower.caught_up > round
                && quorum.acceptors.contains(&follower.acceptor)
                && !follower.queued.contains_key(scope)
                && follower.scanning.range(rounds()).next().is_none()
        });
        complete.count() >= quorum.size
    }

    /// Sends the polls and scans that are due. Returns when the next one is due.
    pub fn send_due(
        &mut self,
        lease_interval: Duration,
        demand: Demand,
        context: &mut Context,
    ) -> Option<Instant> {
        while let Some((&round, call)) = self.calls.first_key_value()
            && call.deadline <= context.now
        {
            self.on_reply(round, None, context.now);
        }
        let due = (0..self.followers.len()).filter_map(|at| {
            let Follower { acceptor, coverage, .. } = &self.followers[at];
            let is_fast =
                !self.settings.is_notified && context.settings.nearest.as_ref() == Some(acceptor);
            let interval = match (coverage, demand) {
                (Coverage::Leased, _) => lease_interval,
                (Coverage::All, Demand::None) => return None,
                (Coverage::All, Demand::Watched) if is_fast => self.settings.fast_poll,
                (Coverage::All, Demand::Watched | Demand::Lingering) => self.settings.poll,
            };
            self.drive(at, interval, context)
        });
        let due = due.min();
        due.into_iter().chain(self.calls.values().next().map(|call| call.deadline)).min()
    }

    /// Sends follower `at`'s queued scans, and its poll if due. Returns when to call again.
    fn drive(&mut self, at: usize, interval: Duration, context: &mut Context) -> Option<Instant> {
        let (follower, now) = (&mut self.followers[at], context.now);
        if now < follower.retry_at {
            return Some(follower.retry_at);
        }
        let mut send = |request, scan| {
            let (round, deadline) = (context.next_round(), now + self.settings.timeout);
            let token = Token { key: Key::configuration(), round };
            context.send(&follower.acceptor, &token, request);
            self.calls.insert(round, Call { follower: at, scan, deadline });
            round
        };
        // Scan only once the feed position is known, so that no change after the scan is missed.
        while follower.position.is_some()
            && follower.scanning.len() < MAX_SCANS
            && let Some((scope, after)) = follower.queued.pop_first()
        {
            let request = scan_request(follower.coverage, &scope, after.clone());
            let round = send(request, Some((scope.clone(), after)));
            follower.scanning.insert((scope, round));
        }
        let due = follower.polled_at.map_or(now, |polled_at| polled_at + interval);
        if !follower.is_polling && due <= now {
            (follower.is_polling, follower.polled_at) = (true, Some(now));
            send(Request::Observe(Observe::Feed(follower.coverage, follower.position)), None);
        }
        (!follower.is_polling).then_some(due)
    }

    /// Handles a reply, which is `None` if none will come. A failed call delays the follower's next
    /// one, though only briefly if it was fenced: the proposer then has the newer fence.
    pub fn on_reply(
        &mut self,
        round: u64,
        reply: Option<Reply>,
        now: Instant,
    ) -> Option<FeedUpdate> {
        let call = self.calls.remove(&round)?;
        let follower = &mut self.followers[call.follower];
        let is_fenced = matches!(reply, Some(Reply::Fenced(_)));
        let news = match call.scan {
            None => follower.on_polled(round, reply),
            Some((scope, after)) => follower.on_scanned(round, scope, after, reply),
        };
        if news.is_none() {
            let pause = if is_fenced { self.settings.fast_poll } else { self.settings.poll };
            follower.retry_at = now + pause;
        }
        news
    }
}

impl Follower {
    fn on_polled(&mut self, round: u64, reply: Option<Reply>) -> Option<FeedUpdate> {
        self.is_polling = false;
        match reply? {
            Reply::Observed(Observed::Hints(hints, next)) => {
                self.position = Some(next);
                match hints.len() < FeedPosition::PAGE_HINTS {
                    true => self.caught_up = round,
                    false => self.polled_at = None,
                }
                Some(FeedUpdate::Hints(self.coverage, hints))
            }
            Reply::Observed(Observed::Gap(end)) => {
                (self.position, self.caught_up) = (Some(end), round);
                if self.coverage == Coverage::All {
                    return Some(FeedUpdate::Gap);
                }
                // On the first poll, or if the feed has lost entries, scan all keys with a TTL.
                self.queued.insert(Scope::Tree("".into()), None);
                Some(FeedUpdate::Hints(self.coverage, Vec::new()))
            }
            Reply::Fenced(_) => {
                self.polled_at = None;
                None
            }
            _ => None,
        }
    }

    fn on_scanned(
        &mut self,
        round: u64,
        scope: Scope,
        after: Option<Key>,
        reply: Option<Reply>,
    ) -> Option<FeedUpdate> {
        self.scanning.remove(&(scope.clone(), round));
        let hints = match (reply, scope) {
            (Some(Reply::WasRead { accepted, record }), Scope::Key(key)) => {
                vec![hint(key, accepted, Version::new(record, None))]
            }
            (Some(Reply::Observed(Observed::WasRead(accepted, record, _))), Scope::Key(key)) => {
                vec![hint(key, accepted, Version::new(record, None))]
            }
            (Some(Reply::Observed(Observed::Scanned(page, annotations))), scope) => {
                if page.more_after.is_some() {
                    self.continue_scan(scope, page.more_after);
                }
                let hints = page.entries.into_iter().zip(annotations).map(|(entry, annotation)| {
                    hint(entry.key, entry.accepted, Version::new(entry.record, annotation))
                });
                hints.collect()
            }
            (_, scope) => {
                self.continue_scan(scope, after);
                return None;
            }
        };
        Some(FeedUpdate::Hints(self.coverage, hints))
    }

    /// Queues the rest of a scan. If the scope is already queued, the earlier start key wins.
    fn continue_scan(&mut self, scope: Scope, after: Option<Key>) {
        let queued = self.queued.entry(scope).or_insert_with(|| after.clone());
        *queued = after.min(queued.take());
    }
}

fn hint(key: Key, accepted: Ballot, version: Version) -> Hint {
    Hint { key, accepted, index: version.index(), lease: version.lease() }
}

fn scan_request(coverage: Coverage, scope: &Scope, after: Option<Key>) -> Request {
    match scope {
        Scope::Key(key) => Request::Register(key.clone(), RegisterRequest::Read),
        Scope::Tree(name) => {
            let (kind, prefix) = (ListKind::Accepted, name.to_string());
            let request = ListRequest { kind, prefix, after, limit_bytes: PAGE_BYTES };
            Request::Observe(Observe::Scan(coverage, request))
        }
    }
}
