//! The state that the rounds and the tasks of a proposer share.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::rngs::SmallRng;

use super::super::planted::{Bug, Planted};
use super::super::resumption::Resumption;
use super::super::{
    AcceptorId, Age, Annotation, Ballot, Caller, CommandId, Configuration, Effect, Failure, Fence,
    Instant, Leases, Quorum, RegisterValue, Request, Settings, Token, TombstoneFloor, Version,
};
use super::contest::Contest;
use super::large_keys::LargeKeys;
use super::settings::Counts;
use identity::{ClusterId, RestoreMark};
use kv::{Cache, Key, Outcome, Record, Weighed};

/// How many later watermarks must be complete before one is due.
pub const GRACE_WATERMARKS: u64 = 3;
/// No proposer counts this far: a million ballots a second take 146,000 years.
const MAX_COUNTER: u64 = 1 << 62;

/// What rounds report to the observer, in order.
#[derive(Clone, Debug)]
pub enum Report {
    /// The version is chosen, and no older than those reported before.
    Chosen(Key, Version),
    /// A command of the observer ended: whether it changed the key, or `None` without a quorum.
    Ended(u64, Option<bool>),
}

/// What all that a proposer does has in common.
#[derive(Clone)]
pub struct Context {
    /// The time of the event that is handled.
    pub now: Instant,
    /// What it leads to, in this order.
    pub effects: Vec<Effect>,
    /// How the command has ended by which a reconfiguration is decided.
    pub decision: Option<Result<Outcome, Failure>>,
    /// The leases of answered commands, until their caller takes them.
    pub leases: BTreeMap<CommandId, Leases>,
    /// Those that the current step of a round added, still without their remaining times.
    pub answered_leases: Vec<(CommandId, Leases)>,
    /// What the observer has yet to take in.
    pub reports: Vec<Report>,
    /// Whether there is an observer.
    pub is_observed: bool,
    /// Whether it also needs the chosen values that have no annotation.
    pub reports_all: bool,
    /// The last ballot that was made.
    pub last: Ballot,
    /// The cluster that it is of, once it knows.
    pub cluster: Option<ClusterId>,
    /// See [`Next::Halt`](crate::repair::Next::Halt).
    pub is_halted: bool,
    pub configuration: Configuration,
    /// That of the configuration, which is slow to look up.
    pub restore_mark: RestoreMark,
    /// Likewise.
    pub index_floor: u64,
    /// Likewise.
    pub resumption: Option<Resumption>,
    /// Up to where it knows of collected registers.
    pub age: Age,
    /// All ages after this one, up to `age`, were watermarks.
    pub watermarks_since: Age,
    /// Where absent registers stand.
    pub floor: TombstoneFloor,
    /// Whether a value was sent since the acceptors were marked.
    pub has_written: bool,
    /// See [`skipping`](super::skipping).
    pub skips_ballots: bool,
    pub cached: Cache<CachedPromise>,
    pub contests: Cache<Contest>,
    pub large_keys: LargeKeys,
    /// The last round that was named.
    pub rounds: u64,
    /// For people alone: nothing is decided by it.
    pub counts: Counts,
    /// How long a quorum takes to answer, smoothed.
    pub round_trip: Duration,
    /// The fastest response of a quorum, which unlike `round_trip` does not grow with load.
    pub fastest_round_trip: Option<Duration>,
    /// Acceptors that were asked, and since when they owe an answer.
    pub awaited: Vec<(AcceptorId, Instant)>,
    /// Acceptors that refused the last change for want of space.
    pub full: Vec<AcceptorId>,
    pub settings: Settings,
    pub random: SmallRng,
    pub planted: Planted,
}

/// A ballot that a prepare quorum has promised, never used so far, and the value
/// that is current as long as nobody prepares a higher one (CASPaxos §2.2.1).
#[derive(Clone, Debug)]
pub struct CachedPromise {
    pub ballot: Ballot,
    pub value: RegisterValue,
}

impl Weighed for CachedPromise {
    fn size_bytes(&self) -> usize {
        self.value.size_bytes()
    }
}

impl Context {
    pub fn is_planted(&self, bug: Bug) -> bool {
        self.planted.is(bug)
    }

    pub fn caller(&self) -> Caller {
        Caller { cluster: self.cluster, epoch: self.configuration.epoch, age: self.age }
    }

    /// What this proposer knows, as a fence.
    pub fn fence(&self) -> Fence {
        let configuration = Some(self.configuration.clone());
        let (epoch, age, floor) = (self.configuration.epoch, self.age, self.floor);
        Fence { epoch, configuration, age, floor, ..Fence::default() }
    }

    /// A new name for a round of a key or, under that of the configuration, a task.
    pub fn next_round(&mut self) -> u64 {
        self.rounds += 1;
        self.rounds
    }

    /// A ballot above all that this proposer has made and met (rule 5).
    pub fn next_ballot(&mut self) -> Ballot {
        self.last.counter += 1;
        self.last
    }

    /// The next ballot will count higher than this.
    pub fn pass(&mut self, counter: u64) {
        // Beyond what can be reached honestly nobody is followed.
        if counter < MAX_COUNTER {
            self.last.counter = self.last.counter.max(counter);
        }
    }

    /// Somebody else is at work on a key: what is cached of it would be refused.
    pub fn on_preempted(&mut self, key: Key, by: Ballot) {
        self.pass(by.counter);
        self.note_rival(&key);
        if let Some(cached) = self.cached.take(&key).filter(|cached| cached.ballot > by) {
            self.cached.insert(key, cached);
        }
    }

    /// The acceptors without which there is no quorum for a change, and that are full.
    pub fn full_quorum(&self) -> Option<&[AcceptorId]> {
        let (full, Configuration { prepare, accept, .. }) = (&self.full[..], &self.configuration);
        let is_missed = |quorum: &Quorum| quorum.is_out_of_reach_without(full);
        (!full.is_empty() && (is_missed(prepare) || is_missed(accept))).then_some(full)
    }

    /// Whether a command expires the overdue key that it meets. During a restore or on full disks
    /// the delete may be rejected, and reads must not wait for that.
    pub fn expires_on_access(&self) -> bool {
        self.restore_mark.admits(None) && self.full_quorum().is_none()
    }

    /// No tombstone has been removed that was written under this age or a later one.
    pub fn keeps_tombstones_since(&self) -> Age {
        self.watermarks_since.max(Age(self.age.0.saturating_sub(GRACE_WATERMARKS)))
    }

    /// Reports a chosen value to the observer, if it may need it.
    pub fn report_chosen(&mut self, key: &Key, record: &Record, annotation: Option<Annotation>) {
        if self.reports_all || (self.is_observed && annotation.is_some()) {
            self.reports
                .push(Report::Chosen(key.clone(), Version::new(record.clone(), annotation)));
        }
    }

    pub fn set_timer(&mut self, token: Token, after: Duration) {
        self.effects.push(Effect::SetTimer { token, after });
    }

    /// Asks an acceptor something that no round waits for.
    pub fn tell(&mut self, to: &AcceptorId, request: Request) {
        let token = Token { key: Key::configuration(), round: 0 };
        self.effects.push(self.caller().send(to, &token, request));
    }

    pub fn send_to_all(&mut self, request: Request) {
        let acceptors: Vec<AcceptorId> = self.configuration.acceptors().cloned().collect();
        acceptors.iter().for_each(|to| self.tell(to, request.clone()));
    }
}
