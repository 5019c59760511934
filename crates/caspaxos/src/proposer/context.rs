//! The state that the rounds and the tasks of a proposer share, and the helpers with which they
//! emit effects.
//!
//! A *round* is one attempt to read or change a key. A *task* is cluster-wide work, such as
//! reconfiguration or garbage collection. A *rival* is another proposer that writes the same key,
//! and a *lease* is one key's TTL.

use std::collections::BTreeMap;
use std::time::Duration;

use identity::{ClusterId, RestoreMark};
use kv::{ByteSize, Cache, Key, Outcome, Record};
use rand::rngs::SmallRng;

use super::round::contention::Contention;
use super::round::large_keys::LargeKeys;
use super::round::line::Lines;
use super::settings::{Counts, Settings};
use crate::ballot::Ballot;
use crate::configuration::age::Age;
use crate::configuration::resumption::Resumption;
use crate::configuration::{AcceptorId, Configuration, Quorum};
use crate::fence::{Fence, TombstoneFloor};
use crate::message::{Caller, Request};
use crate::proposer::error::Failure;
use crate::proposer::event::{CommandId, Effect, Instant, Token};
use crate::register::RegisterValue;
use crate::register::annotation::{Annotation, Leases, Version};

/// A *watermark* is a bound on ballots that garbage collection raises
/// (`garbage_collection/mod.rs`). The tombstones below one may be removed once this many further
/// watermarks are complete.
pub const GRACE_WATERMARKS: u64 = 3;
/// Ballot counters from here on are ignored as bogus: at a million a second, this is 146,000 years.
const MAX_COUNTER: u64 = 1 << 62;

/// A result that a round reports to the observer. Reports arrive in order.
#[derive(Clone, Debug)]
pub enum Report {
    /// The version is chosen, and no older than those reported before.
    Chosen(Key, Version),
    /// The observer's command with this ID ended: whether it changed the key, or `None` on failure.
    Ended(u64, Option<bool>),
}

/// The state that all rounds and tasks of a proposer share.
#[derive(Clone)]
pub struct Context {
    /// The time of the event that is handled.
    pub now: Instant,
    /// The effects of that event, in order.
    pub effects: Vec<Effect>,
    /// The result of the command that decides a reconfiguration.
    pub decision: Option<Result<Outcome, Failure>>,
    /// The leases of answered commands, until their caller takes them.
    pub leases: BTreeMap<CommandId, Leases>,
    /// The leases of the commands just answered. They move to `leases` with their remaining times.
    pub answered_leases: Vec<(CommandId, Leases)>,
    /// The reports that the observer has yet to process.
    pub reports: Vec<Report>,
    /// Whether the proposer runs the observer, the task that expires keys and serves watches.
    pub is_observed: bool,
    /// Whether the observer needs every chosen value, for watches, and not only annotated ones.
    pub reports_all: bool,
    /// The last ballot that was made.
    pub last: Ballot,
    /// The proposer's cluster, once it is known.
    pub cluster: Option<ClusterId>,
    /// Whether self-repair has stopped all rounds ([`Next::Halt`](crate::repair::Next::Halt)).
    pub is_halted: bool,
    pub configuration: Configuration,
    /// Whether a restore is unfinished. Cached from the configuration, where it is slow to look up.
    pub restore_mark: RestoreMark,
    /// Every change gets a higher modified index than this. Cached from the configuration.
    pub index_floor: u64,
    /// The restart from old copies that is in progress, if any. Cached from the configuration.
    pub resumption: Option<Resumption>,
    /// The number of the latest garbage collection that the proposer knows of.
    pub age: Age,
    /// The garbage collections after this age, up to `age`, named no keys (they were watermarks).
    pub watermarks_since: Age,
    /// The ballot counter and index of absent registers.
    pub floor: TombstoneFloor,
    /// Whether the next `Event::MarkDue` must advance the stores' generations, as after an accept.
    pub has_written: bool,
    /// Whether the ballot counter jumps ahead at startup
    /// ([`ballot_floor`](super::round::ballot_floor)).
    pub skips_ballots: bool,
    /// The keys whose next change can skip its prepare.
    pub cached: Cache<CachedPromise>,
    /// The keys on which this proposer has recently lost to a rival (`round/fairness.rs`).
    pub contests: Cache<Contention>,
    pub large_keys: LargeKeys,
    /// The rivals that wait for their turn on each key (`round/turns.rs`).
    pub lines: Lines,
    /// Whether the proposer has ever seen a rival's request, which needs an acceptor on its node.
    pub hears_rivals: bool,
    /// The last round number that was assigned.
    pub rounds: u64,
    /// Metrics only: no decision depends on them.
    pub counts: Counts,
    /// How long a quorum takes to answer, smoothed.
    pub round_trip: Duration,
    /// The fastest response of a quorum, which unlike `round_trip` does not grow with load.
    pub fastest_round_trip: Option<Duration>,
    /// The acceptors with an outstanding request, and since when.
    pub awaited: Vec<(AcceptorId, Instant)>,
    /// The acceptors whose latest call ended without a reply.
    pub unreachable: Vec<AcceptorId>,
    /// The acceptors that rejected the last change for lack of space.
    pub full: Vec<AcceptorId>,
    pub settings: Settings,
    pub random: SmallRng,
}

/// An unused ballot that a prepare quorum has promised, and the key's value. The value is current
/// as long as nobody prepares a higher ballot (CASPaxos §2.2.1).
#[derive(Clone, Debug)]
pub struct CachedPromise {
    pub ballot: Ballot,
    pub value: RegisterValue,
}

impl ByteSize for CachedPromise {
    fn size_bytes(&self) -> usize {
        self.value.size_bytes()
    }
}

impl Context {
    pub(crate) fn caller(&self) -> Caller {
        Caller { cluster: self.cluster, epoch: self.configuration.epoch, age: self.age }
    }

    /// The proposer's configuration, age and floor, as a fence.
    pub(crate) fn fence(&self) -> Fence {
        let configuration = Some(self.configuration.clone());
        let (epoch, age, floor) = (self.configuration.epoch, self.age, self.floor);
        Fence { epoch, configuration, age, floor, ..Fence::default() }
    }

    /// Assigns a new round number. Tasks use such numbers too, under the configuration key.
    pub(crate) fn next_round(&mut self) -> u64 {
        self.rounds += 1;
        self.rounds
    }

    /// A ballot above all that this proposer has made or seen (rule 5).
    pub(crate) fn next_ballot(&mut self) -> Ballot {
        self.last.counter += 1;
        self.last
    }

    /// Makes the next ballot's counter exceed `counter`.
    pub(crate) fn pass(&mut self, counter: u64) {
        // Ignore a counter that no correct proposer can have reached.
        if counter < MAX_COUNTER {
            self.last.counter = self.last.counter.max(counter);
        }
    }

    /// Records a rival's ballot on a key, and drops the cached promise unless that is higher.
    pub(crate) fn on_preempted(&mut self, key: Key, by: Ballot) {
        self.pass(by.counter);
        self.note_rival(&key);
        if let Some(cached) = self.cached.take(&key).filter(|cached| cached.ballot > by) {
            self.cached.insert(key, cached);
        }
    }

    /// The full acceptors, if a change cannot reach a quorum without them.
    pub(crate) fn full_quorum(&self) -> Option<&[AcceptorId]> {
        let (full, Configuration { prepare, accept, .. }) = (&self.full[..], &self.configuration);
        let is_missed = |quorum: &Quorum| quorum.is_out_of_reach_without(full);
        (!full.is_empty() && (is_missed(prepare) || is_missed(accept))).then_some(full)
    }

    /// Whether too many acceptors are unreachable for a prepare to succeed.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.configuration.prepare.is_out_of_reach_without(&self.unreachable)
    }

    /// Whether a command expires an overdue key on access. During a restore or on full disks
    /// the delete may be rejected, and reads must not wait for that.
    pub(crate) fn expires_on_access(&self) -> bool {
        self.restore_mark.admits(None) && self.full_quorum().is_none()
    }

    /// The earliest garbage collection number (age) since which no tombstone can have been removed.
    pub(crate) fn keeps_tombstones_since(&self) -> Age {
        self.watermarks_since.max(Age(self.age.0.saturating_sub(GRACE_WATERMARKS)))
    }

    /// Reports a chosen value to the observer, if it may need it.
    pub(crate) fn report_chosen(
        &mut self,
        key: &Key,
        record: &Record,
        annotation: Option<Annotation>,
    ) {
        if self.reports_all || (self.is_observed && annotation.is_some()) {
            self.reports
                .push(Report::Chosen(key.clone(), Version::new(record.clone(), annotation)));
        }
    }

    pub(crate) fn set_timer(&mut self, token: Token, after: Duration) {
        self.effects.push(Effect::SetTimer { token, after });
    }

    /// Sends an acceptor a request whose reply no round waits for.
    pub(crate) fn tell(&mut self, to: &AcceptorId, request: Request) {
        self.send(to, &Token { key: Key::configuration(), round: 0 }, request);
    }

    pub(crate) fn send(&mut self, to: &AcceptorId, token: &Token, request: Request) {
        self.effects.push(self.caller().send(to, token, request));
    }

    pub(crate) fn send_to_all(&mut self, request: Request) {
        let acceptors: Vec<AcceptorId> = self.configuration.acceptors().cloned().collect();
        acceptors.iter().for_each(|to| self.tell(to, request.clone()));
    }
}
