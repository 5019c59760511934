//! The proposer, a state machine that turns events into effects. Start reading at `round/mod.rs`.
//!
//! Per key there is at most one round at a time. Commands that arrive while
//! it runs wait, and the next round applies all of them in order (rule 9).
//! A round goes through these phases ([`round`]):
//!
//! ```text
//! only reads wait:      Reading ─▶ answer; if the answers differ, as a change
//! a promise is cached:  Accepting ─▶ answer
//! none is cached:       Preparing ─▶ Accepting ─▶ answer
//! a write is expected:  Preparing ─▶ the promise is cached
//! refused, or too late: BackingOff ─▶ starts again
//! ```
//!
//! Proposers that keep writing one key let each other write for a while (`round/fairness.rs`). One
//! that still loses, as a distant proposer does, takes a ticket for a turn (`round/turns.rs`). If
//! the value is large and slow to send, they let each other finish (`round/yielding.rs`).
//!
//! Safety rests on the acceptor's step and on three rules here. A ballot is used for only one
//! value: the counter never decreases, and a cached ballot leaves the cache before it is used
//! (rules 5 and 7). Commands are applied to the value with the highest accepted ballot in a prepare
//! quorum (rule 6). A command whose accept may have reached an acceptor is applied again only to a
//! value that provably does not descend from that attempt (rule 8, see
//! [`Lineage`](super::Lineage)).
//!
//! Besides the rounds, there are four cluster-wide tasks ([`cluster`]): discovering or
//! bootstrapping the cluster ([`cluster::bootstrap`]), confirming that an acceptor's store is not a
//! stale copy ([`cluster::confirmation`]), changing the configuration
//! ([`cluster::reconfiguration`]), and removing deleted registers ([`garbage_collection`]). An
//! optional fifth task expires keys and serves watches ([`observer`]).
//!
//! Rule numbers refer to the list in the crate's `lib.rs`.

mod cluster;
mod context;
mod coordination;
pub(crate) mod error;
pub(crate) mod event;
mod garbage_collection;
pub(crate) mod listing;
mod observer;
pub(crate) mod round;
mod settings;
#[cfg(test)]
mod timing_tests;

use std::collections::BTreeMap;
use std::fmt;

use cluster::bootstrap::ClusterDiscovery;
use cluster::confirmation::Confirmation;
use cluster::reconfiguration::Reconfiguration;
use context::Context;
use foldhash::HashMap;
use garbage_collection::GarbageCollection;
use identity::ClusterId;
use kv::{Cache, Key};
use observer::Observer;
pub use observer::{Countdown, Notice, ObserverSettings, WatcherId};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use round::Round;
use round::line::{GAVE_UP, Lines};
use round::queue::{Pending, Requester};
use round::state::{Phase, Work};
pub use settings::{Counts, Load, Settings};

use crate::ballot::{Ballot, Incarnation, ProposerId};
use crate::configuration::age::Age;
use crate::configuration::{AcceptorId, Configuration, Epoch};
use crate::fence::TombstoneFloor;
use crate::message::{Call, Caller, Request};
use crate::proposer::event::{Effect, Event, Instant, Token};

/// A CASPaxos proposer. It does no I/O: the caller feeds it events and runs its effects.
#[derive(Clone)]
pub struct Proposer {
    context: Context,
    /// The queue and the current round of each key that has pending commands.
    works: HashMap<Key, Box<Work>>,
    /// The cluster that the proposer belonged to before it started. It joins no other.
    previous_cluster: Option<ClusterId>,
    /// The discovery of the cluster, while it runs.
    identification: Option<ClusterDiscovery>,
    /// The acceptors that await confirmation, or whose store version the others must record.
    confirmations: BTreeMap<AcceptorId, Confirmation>,
    reconfiguration: Option<Reconfiguration>,
    sweeping: GarbageCollection,
    observer: Option<Box<Observer>>,
}

/// Prints all state that determines the proposer's behaviour, except for the jitter. Two proposers
/// with the same output behave the same.
impl fmt::Debug for Proposer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Context {
            last, cluster, configuration, age, floor, has_written, cached, rounds, ..
        } = &self.context;
        f.debug_struct("Proposer")
            .field("known", &(last, cluster, configuration, age, floor, has_written, rounds))
            .field("cached", cached)
            .field("works", &self.works.iter().collect::<BTreeMap<_, _>>())
            .field("identification", &self.identification)
            .field("confirmations", &self.confirmations)
            .field("reconfiguration", &self.reconfiguration)
            .field("sweeping", &self.sweeping)
            .finish_non_exhaustive()
    }
}

impl Proposer {
    /// Creates a proposer. `cluster` is the cluster that it belonged to before, if any. `seed`
    /// determines the jitter and the ballots' `Incarnation`, so it must differ at each start.
    pub fn new(
        id: ProposerId,
        cluster: Option<ClusterId>,
        configuration: Configuration,
        settings: Settings,
        seed: u64,
    ) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        let incarnation = Incarnation(random.random());
        let context = Context {
            now: Instant::ZERO,
            effects: Vec::new(),
            decision: None,
            leases: BTreeMap::new(),
            answered_leases: Vec::new(),
            reports: Vec::new(),
            is_observed: false,
            reports_all: false,
            last: Ballot { counter: 0, proposer: id, incarnation },
            cluster,
            is_halted: false,
            restore_mark: configuration.restore_mark(),
            index_floor: configuration.index_floor(),
            resumption: configuration.resumption(),
            configuration,
            age: Age::default(),
            watermarks_since: Age::default(),
            floor: TombstoneFloor::default(),
            has_written: false,
            skips_ballots: false,
            cached: Cache::new(settings.cached_bytes),
            contests: Cache::new(round::contention::CONTESTS_BYTES),
            large_keys: round::large_keys::LargeKeys::new(),
            lines: Lines::new(),
            hears_rivals: false,
            rounds: 0,
            counts: Counts::default(),
            round_trip: settings.round_trip,
            fastest_round_trip: None,
            awaited: Vec::new(),
            unreachable: Vec::new(),
            full: Vec::new(),
            settings,
            random,
        };
        Proposer {
            context,
            works: HashMap::default(),
            previous_cluster: cluster,
            identification: None,
            confirmations: BTreeMap::new(),
            reconfiguration: None,
            sweeping: GarbageCollection::default(),
            observer: None,
        }
    }

    /// Makes the proposer verify its recorded cluster with the acceptors before it serves, because
    /// its configuration or its cached state may have been replaced.
    pub fn confirm_cluster(&mut self) {
        self.context.cluster = None;
    }

    /// Halts or resumes the proposer. While halted, it begins no round, so commands time out.
    pub fn set_halted(&mut self, is_halted: bool) {
        self.context.is_halted = is_halted;
    }

    /// Changes the size of the cache of promises, which begins as [`Settings::cached_bytes`].
    pub fn resize_cache(&mut self, bytes: usize) {
        self.context.cached.resize(bytes);
    }

    /// The cluster, epoch and age that the proposer's calls carry.
    pub fn caller(&self) -> Caller {
        self.context.caller()
    }

    /// Wraps an operator's request to acceptor `to` in a call, or returns `None` if it would wipe a
    /// member. A member that joined in a step that this proposer has missed is safe too: it rejects
    /// the call, whose epoch is outdated.
    pub fn call(&self, to: &AcceptorId, request: Request) -> Option<Call> {
        let is_member = self.configuration().has(to);
        (!(request.is_wipe() && is_member)).then(|| self.caller().call(request))
    }

    /// The proposer's cluster, once it is known.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.context.cluster
    }

    /// The active configuration.
    pub fn configuration(&self) -> &Configuration {
        &self.context.configuration
    }

    /// The latest garbage collection that the proposer knows of.
    pub fn age(&self) -> Age {
        self.context.age
    }

    /// The last ballot that the proposer made.
    pub fn last_ballot(&self) -> Ballot {
        self.context.last
    }

    /// The proposer's load metrics. This iterates over all keys with pending commands.
    pub fn load(&self) -> Load {
        let is_backing_off = |work: &Work| matches!(work.phase, Phase::BackingOff);
        Load {
            cached: self.context.cached.len(),
            cached_bytes: self.context.cached.bytes(),
            keys: self.works.len(),
            commands: self.works.values().map(|work| work.waiting.len()).sum(),
            backing_off: self.works.values().filter(|work| is_backing_off(work)).count(),
            round_trip: self.context.round_trip,
            counts: self.context.counts,
        }
    }

    /// The acceptors that have rejected a write for lack of space, and have not advanced their
    /// store's generation since.
    pub fn full_acceptors(&self) -> &[AcceptorId] {
        &self.context.full
    }

    /// Whether new data is rejected because every quorum includes a full acceptor.
    pub fn is_quorum_full(&self) -> bool {
        self.context.full_quorum().is_some()
    }

    /// Whether a token's round or task is still in progress. If not, it never resumes, and its
    /// timers may be dropped.
    pub fn is_in_progress(&self, token: &Token) -> bool {
        self.is_round(token) || self.task_of(token).is_some()
    }

    fn is_round(&self, token: &Token) -> bool {
        self.works.get(&token.key).is_some_and(|work| work.round == token.round)
    }

    /// Handles one event and appends its effects, to be run in order. `now` must never decrease.
    pub fn handle(&mut self, now: Instant, event: Event, effects: &mut Vec<Effect>) {
        self.step(now, effects, |proposer| proposer.take(event));
    }

    /// Runs `input` at the time `now`, and then the work that it has caused. The effects are
    /// appended to `effects`.
    fn step(&mut self, now: Instant, effects: &mut Vec<Effect>, input: impl FnOnce(&mut Self)) {
        assert!(now >= self.context.now, "time goes back");
        self.context.now = now;
        std::mem::swap(&mut self.context.effects, effects);
        if self.context.cluster.is_none() {
            self.identify();
        }
        input(self);
        while let Some(result) = self.context.decision.take() {
            self.on_decided(result);
        }
        self.advance_observer();
        std::mem::swap(&mut self.context.effects, effects);
    }

    fn take(&mut self, event: Event) {
        match event {
            Event::Started if self.context.configuration.epoch == Epoch::FOUNDING => {
                self.identify();
            }
            // Ask for the statuses, which show the acceptors whose stores need confirmation.
            Event::Started => self.context.send_to_all(Request::Status),
            Event::Submitted { id, key, submission, deadline } => {
                self.submit(key, Pending::new(Requester::Client(id), submission, deadline));
            }
            Event::WriteExpected(key) => self.prepare_ahead(key),
            Event::Replied { token, from, reply } => self.on_replied(&token, from, reply),
            Event::TurnedAway { by, reply } => drop(self.learn(&by, &reply)),
            Event::FenceLearned(fence) => drop(self.follow(&fence)),
            Event::MarkDue => self.context.mark(),
            Event::Preempted { key, by } => self.on_rival_ballot(key, by),
            Event::Reconfigure { id, step, deadline } => self.reconfigure(id, step, deadline),
            Event::TimerFired { token } => match self.task_of(&token) {
                Some(task) => self.on_task_timer(task, &token),
                None => self.in_round(&token, |round| round.on_timer()),
            },
        }
    }

    /// Queues a command on a key, and begins a round if none is in flight. If the command is a
    /// client's and the key's TTL has run out, the key's deletion is queued before it.
    fn submit(&mut self, key: Key, pending: Pending) {
        let work = self.works.entry(key.clone()).or_default();
        if let (Some(observer), Some(deadline)) = (&mut self.observer, pending.client_deadline())
            && self.context.expires_on_access()
        {
            let deletes = observer.expiry.start_overdue(&key, deadline, &mut self.context);
            deletes.into_iter().for_each(|delete| work.waiting.push(delete));
        }
        self.context.large_keys.note_value(&key, pending.size_bytes());
        work.waiting.push(pending);
        let mut round = Round { key: &key, work, context: &mut self.context };
        if matches!(round.work.phase, Phase::Idle) || round.must_leave_line() {
            round.begin();
            let is_idle = matches!(work.phase, Phase::Idle);
            self.after_work(&key, is_idle);
        }
    }

    /// Runs `step` on the token's round, unless that round has ended.
    fn in_round(&mut self, token: &Token, step: impl FnOnce(&mut Round<'_>)) {
        self.at_work(&token.key, |round| {
            if round.work.round == token.round {
                step(round);
            }
        });
    }

    /// Runs `step` on a key's current round, and drops the key's state if no command is left.
    fn at_work(&mut self, key: &Key, step: impl FnOnce(&mut Round<'_>)) {
        let Some(work) = self.works.get_mut(key) else { return };
        step(&mut Round { key, work, context: &mut self.context });
        let is_idle = matches!(work.phase, Phase::Idle);
        self.after_work(key, is_idle);
    }

    fn after_work(&mut self, key: &Key, is_idle: bool) {
        if is_idle && let Some(mut work) = self.works.remove(key) {
            // If the proposer still holds a ticket for a turn on this key, let the next rival go.
            Round { key, work: &mut work, context: &mut self.context }.return_ticket(GAVE_UP);
        }
        // Compute the remaining TTLs now, before the observer drops the timers of replaced leases.
        while let Some((id, mut leases)) = self.context.answered_leases.pop() {
            let remaining = |lease| self.remaining(self.context.now, key, lease);
            leases.remaining_before = leases.before.map(remaining);
            leases.remaining_after = leases.after.map(remaining);
            self.context.leases.insert(id, leases);
        }
    }

    /// Restarts the round of every key whose phase satisfies `is_meant`. The keys are sorted, so
    /// that simulations are deterministic.
    fn restart_rounds(&mut self, is_meant: impl Fn(&Phase) -> bool) {
        let meant = self.works.iter().filter(|(_, work)| is_meant(&work.phase));
        let mut keys: Vec<Key> = meant.map(|(key, _)| key.clone()).collect();
        keys.sort_unstable();
        keys.iter().for_each(|key| self.at_work(key, |round| round.begin()));
    }
}

#[cfg(test)]
mod tests {
    use identity::Nonce;
    use kv::Command;

    use super::*;
    use crate::{
        ChangeFunction, Failure, Lifetime, MembershipRequest, MemoryAcceptor, Reply, Version,
    };

    #[test]
    fn a_full_disk_fails_a_function_by_what_it_does_to_the_current_value() {
        let (a1, cluster) = (AcceptorId::from("a1"), ClusterId::new(7).unwrap());
        let configuration = Configuration::uniform(Epoch(1), std::slice::from_ref(&a1), 1, 1);
        let mut acceptor = MemoryAcceptor::of_founder(Nonce(1), cluster, configuration.clone());
        let (id, now) = ("p1".parse().unwrap(), Instant::ZERO);
        let mut proposer = Proposer::new(id, Some(cluster), configuration, Settings::default(), 1);
        let mut run = |proposer: &mut Proposer, if_live: bool, command: Command| {
            let function = ChangeFunction::new(move |current: &Version| {
                (current.record.is_live() == if_live)
                    .then(|| (command.clone(), Lifetime::Permanent))
            });
            let (key, mut effects) = (Key::try_from("k").unwrap(), Vec::new());
            proposer.submit_function(now, 1, key, function, Instant::MAX, &mut effects);
            let mut answer = None;
            while let Some(effect) = effects.pop() {
                if let Effect::Send { to: from, token, call, .. } = effect {
                    let reply = acceptor.serve(&call).ok().map(|served| served.reply);
                    proposer.handle(now, Event::Replied { token, from, reply }, &mut effects);
                } else if let Effect::Answer { result, .. } = effect {
                    answer = Some(result.map(|outcome| outcome.before.value));
                }
            }
            answer.expect("it needs no timer")
        };
        assert_eq!(run(&mut proposer, false, Command::Set("a".into())), Ok(None));
        let full = Event::TurnedAway { by: a1.clone(), reply: Reply::Full };
        proposer.handle(now, full, &mut Vec::new());
        assert_eq!(
            run(&mut proposer, true, Command::Set("b".into())),
            Err(Failure::Full(vec![a1]))
        );
        assert_eq!(run(&mut proposer, true, Command::Delete), Ok(Some("a".into())));
    }

    #[test]
    fn a_member_is_not_wiped() {
        let configuration = Configuration::uniform(Epoch::FOUNDING, &["a1".into()], 1, 1);
        let id = "p1".parse().unwrap();
        let proposer = Proposer::new(id, None, configuration, Settings::default(), 1);
        let wipe = || Request::Membership(MembershipRequest::Wipe);
        assert_eq!(proposer.call(&"a1".into(), wipe()), None);
        assert!(proposer.call(&"a1".into(), Request::Status).is_some());
        let call = proposer.call(&"a2".into(), wipe()).expect("it is no member");
        assert_eq!(call.epoch, Epoch::FOUNDING);
    }
}
