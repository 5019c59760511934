//! Decides whether a pipelined Redis write runs, waits or is *withdrawn* (canceled without effect).
//! `Rules::govern` attaches the decision to a write as a callback, which gets the write's `Effect`
//! on its key once that is known. Writes are identified by their sequence numbers on the
//! connection.
//!
//! Many libraries release a lock with a plain `DEL`, which frees the next holder's lock if it runs
//! late. Others take a lock or count a request with one command, and set the TTL with a second. The
//! first of these rules that applies decides:
//!
//! 1. A write that gives its key the first TTL runs, because the key would otherwise stay forever.
//!    That holds only if the value is known to be older than the write (see
//!    `crate::execution::origin`). On any other value, a first TTL is a release under rules 2 and
//!    3, and runs if it passes them.
//! 2. A stale write is withdrawn. A write is stale if its time is up, if the process was paused
//!    after it may have been sent, or if it waited behind a command that timed out. A large value
//!    gets more time while its client waits, unless the write is a release.
//! 3. A release, which deletes its key or shortens its TTL, is withdrawn if its client has gone.
//! 4. A deletion waits for the earlier writes of its connection.
//! 5. A release is withdrawn if an earlier write of its connection has an unknown outcome, since
//!    that write may yet take effect under the next holder's lock. This applies until the client
//!    has had time to learn of the unknown outcome.
//!
//! A write that is tried ahead of its turn (`queue.rs`) has one rule instead: it runs only if it is
//! not stale, and its only effect is to lengthen its key's TTL.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use identity::is_planted;
use kv::RequestError;

use super::node::Node;
use super::order::{Turn, WriteOrder};
use crate::execution::origin::{Origin, Sender};
use crate::{Effect, Reply, Request, Verdict, WITHDRAWN};

/// A client is assumed to have seen an unknown-outcome error `timeout / LEARNING_FRACTION` later.
const LEARNING_FRACTION: u32 = 3;
/// Input left unread for less than `timeout / UNREAD_FRACTION` counts as just sent. This saves the
/// system call that checking for input after every command would cost.
const UNREAD_FRACTION: u32 = 100;
/// A write of a value this large gets `TRANSFER_TIME` extra, as it does from a proposer. On a slow
/// link, it must wait for the transfer of the key's previous value, and of competing writes.
pub(super) const LARGE_BYTES: usize = 16 << 10;
const TRANSFER_TIME: Duration = Duration::from_secs(60);

/// The connection state shared with the writes in flight.
struct Shared {
    node: Arc<Node>,
    has_client_gone: AtomicBool,
    order: Arc<WriteOrder>,
}

/// The facts about one write that are fixed when it starts.
struct Write {
    shared: Arc<Shared>,
    /// A lower bound on when the write was sent. `None` if the write is stale from the start.
    fresh_since: Option<Duration>,
    arrived_at: Duration,
    deadline: Duration,
    is_large: bool,
    /// The number of the latest write whose unknown outcome the client had seen before this write.
    learned: u64,
    turn: Option<Arc<Turn>>,
}

impl Write {
    /// The current effect. An absolute deadline comes nearer while its command waits, so it may
    /// shorten the TTL instead of lengthening it.
    fn current(&self, effect: Effect) -> Effect {
        let waited = || self.shared.node.clock.now().saturating_sub(self.arrived_at);
        match effect {
            Effect::Lengthens { within: Some(within) } if waited() > within => Effect::Shortens,
            effect => effect,
        }
    }

    fn verdict_ahead_of_turn(&self, effect: Effect) -> Verdict {
        match self.current(effect) {
            _ if is_planted!(PassesWithAnyEffect) => self.verdict(effect),
            Effect::Lengthens { .. } if !self.is_stale(effect) => Verdict::Run,
            _ => Verdict::Withdraw,
        }
    }

    /// Applies the five rules above, in order.
    fn verdict(&self, effect: Effect) -> Verdict {
        let effect = self.current(effect);
        if effect == Effect::AddsTtl && !is_planted!(DropsFirstTtl) {
            return Verdict::Run;
        }
        if self.is_stale(effect) {
            return Verdict::Withdraw;
        }
        if !effect.is_release() {
            return Verdict::Run;
        }
        if self.shared.has_client_gone.load(Relaxed) {
            return Verdict::Withdraw;
        }
        // This is a first TTL on a value of unknown age, to which only rules 2 and 3 apply.
        if effect == Effect::AddsTtlToNewer {
            return Verdict::Run;
        }
        if let Some(turn) = self.turn.as_ref().filter(|_| effect != Effect::Shortens) {
            turn.note_deletion(effect == Effect::Deletes);
            if !turn.is_first() {
                return Verdict::Wait;
            }
        }
        match self.shared.order.latest_unknown() > self.learned {
            true if is_planted!(ReleasesAfterUnknown) => Verdict::Run,
            true => Verdict::Withdraw,
            false => Verdict::Run,
        }
    }

    fn is_stale(&self, effect: Effect) -> bool {
        let Some(since) = self.fresh_since else { return true };
        let clock = &self.shared.node.clock;
        let now = clock.now();
        let may_wait =
            self.is_large && !effect.is_release() && !self.shared.has_client_gone.load(Relaxed);
        let deadline = if may_wait { self.deadline + TRANSFER_TIME } else { self.deadline };
        now > deadline || clock.latest_pause(now).is_some_and(|it| it.resumed_at > since)
    }
}

/// The state of the rules on one connection.
///
/// Commands carry no send time, and a delay in the network is invisible. So the rules infer three
/// facts from the moments at which the connection waits for input (`on_waiting`): `sent_at` for
/// rule 1, `fresh_since` for rule 2, and `learned` for rule 5.
pub(super) struct Rules {
    shared: Arc<Shared>,
    connection: u64,
    /// When the current burst of input was first seen, or the end of a pause that it waited
    /// through. `None` between bursts. All its commands count as sent then. Another connection's
    /// value is known to be older than they are only if its write started before this time.
    sent_at: Option<Duration>,
    /// The latest time at which the connection was known to have no stale input. A pause of the
    /// process after it makes the waiting input stale. `None` if that input is stale already,
    /// because it may have waited through a pause or a timeout.
    fresh_since: Option<Duration>,
    /// The number of the latest write whose unknown outcome the client knew of when it sent the
    /// input that has not started yet.
    learned: u64,
    /// The number of the latest write that was replied to with an unknown outcome, and the time by
    /// which the client is assumed to know of it. It then becomes `learned`.
    learning: Option<(u64, Duration)>,
    /// The number of the latest write with an unknown outcome at the time of the last `WAIT`.
    reported: u64,
    /// The number of the latest write with an unknown outcome that `WAIT` ignores, because the
    /// client has learned of that outcome and has written again since.
    left_behind: u64,
}

impl Rules {
    pub fn new(node: Arc<Node>) -> Rules {
        let fresh_since = Some(node.clock.now());
        let connection = node.connections.fetch_add(1, Relaxed);
        let shared = Shared { node, has_client_gone: false.into(), order: Arc::default() };
        Rules {
            shared: Arc::new(shared),
            connection,
            sent_at: None,
            fresh_since,
            learned: 0,
            learning: None,
            reported: 0,
            left_behind: 0,
        }
    }

    /// The time in `fresh_since`, or `None` if input that was sent during the latest pause may have
    /// arrived after that time.
    fn fresh_since(&self, now: Duration) -> Option<Duration> {
        let pause = self.shared.node.clock.latest_pause(now);
        self.fresh_since.filter(|since| pause.is_none_or(|pause| pause.settled_at <= *since))
    }

    /// Sets the current input's send time as a command starts. Input that waited through a process
    /// pause counts as sent at the pause's end, since no request can start during a pause.
    pub(crate) fn on_input(&mut self, now: Duration) {
        if self.sent_at.is_none() {
            let pause = self.shared.node.clock.latest_pause(now);
            let pause = pause.filter(|_| self.fresh_since(now).is_none());
            self.sent_at = Some(pause.map_or(now, |pause| pause.resumed_at.min(now)));
        }
    }

    /// Whether `WAIT` must reply 0 because a write has an unknown outcome. The next write after
    /// that reply clears the condition, because a pooled connection may have a new user by then.
    pub(crate) fn report_unknown_outcome(&mut self) -> bool {
        self.reported = self.shared.order.latest_unknown();
        self.reported > self.left_behind
    }

    /// Whether a write is canceled without reading its key: it is stale, and cannot set a TTL.
    pub(crate) fn withdraws_unseen(&self, request: &Request, now: Duration) -> bool {
        self.fresh_since(now).is_none() && !request.may_set_ttl()
    }

    /// Attaches the rules to a write, so each evaluation decides whether it runs, waits or is
    /// canceled. Returns its place in the write order if the connection's keys commit concurrently.
    pub(crate) fn govern(
        &mut self,
        request: &mut Request,
        number: u64,
        arrived_at: Duration,
        now: Duration,
    ) -> Option<Arc<Turn>> {
        self.left_behind = self.reported.max(self.learned);
        let Shared { node, order, .. } = &*self.shared;
        let key = request.key().filter(|_| node.is_key_order);
        let turn = key.map(|key| order.append(number, key, request.is_deletion()));
        let write = Write { turn: turn.clone(), ..self.describe(request, arrived_at, now) };
        request.sender = Some(Sender {
            origin: Origin { connection: self.connection, started_at: now, is_counter: false },
            sent_at: self.sent_at.unwrap_or_default(),
            origins: node.origins.clone(),
        });
        request.decide_with(move |effect| write.verdict(effect));
        turn
    }

    /// Makes a write that is tried ahead of its turn run only if it is a renewal.
    pub(crate) fn govern_attempt(
        &self,
        request: &mut Request,
        arrived_at: Duration,
        now: Duration,
    ) {
        let write = self.describe(request, arrived_at, now);
        request.is_attempt = true;
        request.decide_with(move |effect| write.verdict_ahead_of_turn(effect));
    }

    fn describe(&self, request: &Request, arrived_at: Duration, now: Duration) -> Write {
        Write {
            shared: self.shared.clone(),
            fresh_since: self.fresh_since(now),
            arrived_at,
            deadline: now + self.shared.node.clock.timeout_for(request.size_bytes()),
            is_large: request.value_bytes() >= LARGE_BYTES,
            learned: self.learned,
            turn: None,
        }
    }

    pub(crate) fn on_write_ended(
        &self,
        number: u64,
        turn: Option<&Turn>,
        rejection: Option<&RequestError>,
    ) {
        match turn {
            Some(turn) => turn.end(rejection),
            None => self.shared.order.note_outcome(number, rejection),
        }
    }

    /// Makes the waiting input stale (rule 2) if a command has failed after at least half of its
    /// timeout.
    pub(crate) fn on_reply(&mut self, result: &Result<Reply, RequestError>, took: Duration) {
        let has_failed = result.as_ref().map_or(true, |reply| *reply == WITHDRAWN);
        if has_failed && took >= self.shared.node.clock.timeout_for(0) / 2 {
            self.fresh_since = None;
        }
    }

    pub(crate) fn on_reply_to_write(
        &mut self,
        number: u64,
        result: &Result<Reply, RequestError>,
        now: Duration,
    ) {
        if result.as_ref().is_err_and(RequestError::may_take_effect) {
            let learning_time = self.shared.node.clock.timeout_for(0) / LEARNING_FRACTION;
            self.learning = Some((number, now + learning_time));
        }
    }

    /// Updates the bounds on when new input was sent, as the connection is about to wait for input.
    /// Returns the time until the client is assumed to know of an unknown outcome, if one is due.
    pub(crate) fn on_waiting(&mut self, has_input: impl Fn() -> bool) -> Option<Duration> {
        let now = self.shared.node.clock.now();
        // Old input cannot be distinguished from the new input that follows it. So once input is
        // stale, all of it is, until the connection has none left.
        let is_fresh = self.fresh_since(now).is_some() || !has_input();
        self.fresh_since = is_fresh.then_some(now);
        // The burst ends if no input is left. Unless its input is stale, a burst younger than
        // `brief` ends without that check.
        let brief = self.shared.node.clock.timeout_for(0) / UNREAD_FRACTION;
        self.sent_at.take_if(|at| is_fresh && (now < *at + brief || !has_input()));
        let (number, learns_at) = self.learning?;
        if now < learns_at {
            return Some(learns_at - now);
        }
        // Input that is already here may have been sent before the client knew of the outcome.
        if !has_input() {
            self.learned = number;
            self.learning = None;
        }
        None
    }

    pub(crate) fn on_client_gone(&self) {
        self.shared.has_client_gone.store(true, Relaxed);
    }

    pub(crate) fn has_client_gone(&self) -> bool {
        self.shared.has_client_gone.load(Relaxed)
    }
}
