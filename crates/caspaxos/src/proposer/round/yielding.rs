//! Makes a proposer wait while a rival proposer's large value for the key crosses a slow link.
//!
//! Promises and accepts carry the whole value, but a prepare is small. It overtakes a transfer that
//! has run for seconds, and makes it useless. So a proposer that knows of a higher ballot sends
//! neither its value nor another prepare. It waits until the rival's accept reaches its local
//! acceptor. The highest ballot waits for nobody, so its round finishes if its links work.
//!
//! The rival may crash, or this proposer may have no local acceptor. The wait is therefore limited
//! to a multiple of this proposer's own latest phase on the key, which grows with each lost round.
//! A proposer with fast links is thus never held up by one with slow links. None of this affects
//! safety.

use std::time::Duration;

use identity::is_planted;
use kv::Key;
use rand::RngExt;

use super::Round;
use super::state::Phase;
use crate::ballot::Ballot;
use crate::proposer::Proposer;
use crate::proposer::event::{Effect, Event, Instant, Token};

/// How long to wait for a rival, as a multiple of the time that this proposer's latest phase took.
/// The rival needs a prepare and an accept, and may share a link with a lost round's traffic.
const RIVAL_PHASES: u32 = 3;
/// Each lost round adds one phase to `RIVAL_PHASES`, up to this many.
const MAX_ADDED_PHASES: u32 = 3;

impl Proposer {
    /// Whether the key is known to have a large value.
    pub fn is_large(&self, key: &Key) -> bool {
        self.context.large_keys.contains(key)
    }

    /// Reports that a round's timer is about to fire while a quorum is responsive. Commands that
    /// are waiting for a rival then get more time.
    pub fn prolong_wait(&mut self, now: Instant, token: &Token) {
        self.context.now = self.context.now.max(now);
        self.in_round(token, |round| {
            if matches!(round.work.phase, Phase::BackingOff) {
                round.allow_for_rivals();
            }
        });
    }

    /// Reports that another proposer has sent this node's acceptor a prepare or an accept that
    /// promises the ballot `by`. `value_bytes` is the size of an accept's value, and `None` for a
    /// prepare. This also handles an [`Event::Preempted`], so the caller need not send one.
    pub fn overhear(
        &mut self,
        now: Instant,
        key: Key,
        by: Ballot,
        value_bytes: Option<usize>,
        effects: &mut Vec<Effect>,
    ) {
        self.step(now, effects, |proposer| {
            let large_keys = &mut proposer.context.large_keys;
            if let Some(bytes) = value_bytes {
                let awaited = large_keys.slow(&key).filter(|it| it.promise <= by);
                large_keys.note_newest(&key, bytes);
                large_keys.update(&key, |it| it.note_accept(by));
                if let Some(known) = awaited {
                    proposer.at_work(&key, |round| {
                        round.stop_yielding(known.phase_time);
                        round.read_nearest_again();
                    });
                }
            } else {
                large_keys.update(&key, |it| it.note_rival(now, by));
            }
            if is_planted!(WaitsForCachedPromise) && value_bytes.is_some() {
                proposer.context.lines.note(&key, by, now + Duration::from_secs(1));
            }
            proposer.take(Event::Preempted { key, by });
        });
    }
}

impl Round<'_> {
    /// Extends the commands' deadlines if a rival competes for a key whose transfers are slow.
    pub(super) fn allow_for_rivals(&mut self) {
        if self.work.is_contended && self.context.large_keys.slow(self.key).is_some() {
            self.postpone_deadlines(self.context.now);
        }
    }

    /// Records how long the current phase has taken. A lost phase may have ended early, so it can
    /// only raise the estimate.
    pub(super) fn note_phase_time(&mut self, is_complete: bool) {
        let took = self.context.now - self.work.began_at;
        self.context.large_keys.update(self.key, |it| match is_complete {
            true => it.note_quorum(took),
            false => it.phase_time = took.max(it.phase_time),
        });
    }

    /// Whether the key's transfers are slow, and a ballot above this one is known to be promised.
    pub(super) fn is_outbid(&mut self, ballot: Ballot) -> bool {
        self.context.large_keys.slow(self.key).is_some_and(|it| it.promise > ballot)
    }

    /// Pauses instead of preparing if a rival is at work. Returns whether it did.
    pub(super) fn yield_to_rival(&mut self) -> bool {
        let Round { key, work, context } = self;
        let Some(known) = context.large_keys.slow(key) else { return false };
        let Some(rival_since) = known.rival_since else { return false };
        let turn_time = known.phase_time * (RIVAL_PHASES + work.failures.min(MAX_ADDED_PHASES));
        // Cap the total wait, or rivals that react sooner could pass the key around forever.
        let rivals = context.configuration.accept.acceptors.len().max(2) as u32 - 1;
        let turn_at = *work.yielding_since.get_or_insert(context.now) + turn_time * rivals;
        let left = turn_at.min(rival_since + turn_time).saturating_sub(context.now);
        if left.is_zero() {
            return false;
        }
        // The jitter keeps two proposers that time out from starting together.
        let time = left + known.phase_time.mul_f64(context.random.random());
        work.is_contended = true;
        self.pause(time);
        true
    }

    /// Ends the pause early, because the rival's value has reached the local acceptor.
    fn stop_yielding(&mut self, phase_time: Duration) {
        if matches!(self.work.phase, Phase::BackingOff) {
            // Wait half a phase more, unless this acceptor and the rival's already make a quorum.
            let is_chosen = self.context.configuration.accept.size <= 2;
            self.pause(if is_chosen { Duration::ZERO } else { phase_time / 2 });
        }
    }
}
