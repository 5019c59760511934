//! Garbage collection: removes tombstones from all acceptors (CASPaxos §3.1).
//!
//! The *age* is a number that every call must have reached, so raising it restarts every round in
//! the cluster. The *floor* is a bound on removed ballots and indices. The paper raises the age for
//! each removal. Here one age covers all tombstones that exist when it is raised:
//!
//! 1. A **watermark** is a new age, with a floor above the ballots in use. Once all acceptors have
//!    raised it, none accepts a value under a ballot below that floor again. So a ballot below it
//!    also proves that a tombstone is older than the watermark.
//! 2. A **sweep** reads a key from all acceptors. If each has either the same tombstone, below the
//!    watermark, or no value, then no older value exists or can still arrive. Each acceptor then
//!    removes the register, unless it has promised a ballot above the watermark. Acceptors that
//!    disagree are repaired by an ordinary round, and a later sweep removes the key.
//!
//! A watermark is *due*, so that its tombstones may go, only after [`GRACE_WATERMARKS`] later ones.
//! The latest floor must cover the tombstone's index, so that the key's indices keep rising. A
//! write that has been unresolved for more watermarks than that fails as unknown unless the lineage
//! includes its attempt, because the register that recorded the attempt may be gone. A watcher's
//! cursor expires after as many watermarks.
//!
//! Keys are independent, and every step can be lost or repeated: a lost message leaves one key for
//! the next sweep.
//!
//! This file handles the replies, and `steps.rs` starts both steps. `is_planted!` marks deliberate
//! bugs that only tests turn on.

mod steps;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use identity::is_planted;
use kv::{Key, Record};

use super::context::{Context, GRACE_WATERMARKS};
use super::round::state::note;
use crate::ballot::Ballot;
use crate::configuration::{AcceptorId, Epoch};
use crate::fence::{Fence, TombstoneFloor};
use crate::message::observe::Observed;
use crate::message::{RegisterRequest, Reply, Request};
use crate::proposer::event::{Collected, CommandId, Effect, Instant, Token};

/// A watermark that is being raised.
#[derive(Clone, Debug)]
struct PendingWatermark {
    id: CommandId,
    round: u64,
    fence: Fence,
    /// How old an earlier watermark must be before it becomes due.
    retain: Duration,
    /// The acceptors that have raised their age for this watermark.
    aged: Vec<AcceptorId>,
}

/// What the acceptors have reported about one key of a sweep.
#[derive(Clone, Debug, Default)]
struct Item {
    /// The ballot that each acceptor has accepted.
    read: Vec<(AcceptorId, Ballot)>,
    is_live: bool,
    highest_index: u64,
    removed: Vec<AcceptorId>,
}

/// What to do with a key that all acceptors have reported: remove its registers, rewrite it because
/// the acceptors disagree or it is live, or leave it because it is newer than the due watermark.
#[derive(PartialEq, Eq, Debug)]
enum Verdict {
    Remove,
    Repair,
    Leave,
}

impl Item {
    /// A key is removed only if all acceptors that have a value hold the same tombstone, and `due`
    /// covers both of its numbers. The counter shows that the tombstone predates the due watermark.
    /// The index must be covered because a re-created key continues from the floor's index.
    fn verdict(&self, due: TombstoneFloor) -> Verdict {
        let mut accepted = self.read.iter().map(|(_, ballot)| *ballot).filter(|it| !it.is_zero());
        let newest = accepted.clone().max().unwrap_or(Ballot::ZERO);
        let is_clean = !self.is_live && accepted.all(|ballot| ballot == newest);
        if newest.counter > due.counter {
            Verdict::Leave
        } else if !is_clean && !is_planted!(SweepsWithoutAgreement) {
            Verdict::Repair
        } else if self.highest_index > due.index && !is_planted!(SweepsAnyIndex) {
            Verdict::Leave
        } else {
            Verdict::Remove
        }
    }
}

/// A batch of keys that is being swept.
#[derive(Clone, Debug)]
struct Sweep {
    id: CommandId,
    due: TombstoneFloor,
    began: Instant,
    deadline: Instant,
    /// The acceptors that have replied, and how long the slowest of them took.
    heard: (Vec<AcceptorId>, Duration),
    items: BTreeMap<Key, Item>,
    /// The result so far. Every key counts as `left` until it is removed.
    collected: Collected,
}

/// The watermarks and sweeps of a proposer, under one configuration.
#[derive(Clone, Debug, Default)]
pub struct GarbageCollection {
    epoch: Epoch,
    acceptors: Vec<AcceptorId>,
    raising: Option<PendingWatermark>,
    /// The completion time and ballot counter of each watermark that is not due yet.
    watermarks: VecDeque<(Instant, u64)>,
    /// The bound for removal: the newest due watermark's counter, and the latest watermark's index.
    due: Option<TombstoneFloor>,
    /// The sweeps in progress, by round number.
    sweeps: BTreeMap<u64, Sweep>,
    /// When a sweep last got a reply.
    replied_at: Instant,
}

impl GarbageCollection {
    pub fn is_meant(&self, token: &Token) -> bool {
        self.sweeps.contains_key(&token.round)
            || self.raising.as_ref().is_some_and(|raising| raising.round == token.round)
    }

    /// Ends all work if the configuration has changed, because the acceptors may differ.
    pub fn follow_configuration(&mut self, context: &mut Context) {
        if self.epoch != context.configuration.epoch {
            self.end_raising(false, context);
            while let Some((&round, _)) = self.sweeps.first_key_value() {
                self.end_sweep(round, context);
            }
            let (epoch, acceptors) =
                (context.configuration.epoch, context.configuration.acceptors());
            let acceptors = acceptors.cloned().collect();
            *self = GarbageCollection { epoch, acceptors, ..GarbageCollection::default() };
        }
    }

    fn end_raising(&mut self, is_raised: bool, context: &mut Context) -> Option<PendingWatermark> {
        let raising = self.raising.take()?;
        let collected = Collected { removed: 0, left: usize::from(!is_raised) };
        context.effects.push(Effect::Collected { id: raising.id, collected });
        Some(raising)
    }

    fn end_sweep(&mut self, round: u64, context: &mut Context) {
        if let Some(Sweep { id, collected, .. }) = self.sweeps.remove(&round) {
            context.effects.push(Effect::Collected { id, collected });
        }
    }

    /// Handles a reply to a new watermark. Returns its fence once every acceptor has replied that
    /// this request, and not an earlier one, raised its age. Proposers adopt a floor only with a
    /// new age. So if another request had raised the same age with a lower floor, a proposer could
    /// pass the fence with ballots below this floor.
    fn on_raised(
        &mut self,
        from: AcceptorId,
        reply: Option<Reply>,
        context: &mut Context,
    ) -> Option<Fence> {
        if !matches!(reply, Some(Reply::FenceRaised { is_aged: true, .. })) {
            self.end_raising(false, context);
            return None;
        }
        let aged = &mut self.raising.as_mut()?.aged;
        note(aged, from);
        if aged.len() < self.acceptors.len() {
            return None;
        }
        let PendingWatermark { fence, retain, .. } = self.end_raising(true, context)?;
        let mut counter = self.due.map(|due| due.counter);
        while self.watermarks.len() as u64 >= GRACE_WATERMARKS
            && let Some(&(raised_at, older)) = self.watermarks.front()
            && context.now - raised_at >= retain
        {
            counter = Some(older);
            self.watermarks.pop_front();
        }
        self.due = counter.map(|counter| TombstoneFloor { counter, index: fence.floor.index });
        self.watermarks.push_back((context.now, fence.floor.counter));
        Some(fence)
    }

    /// Handles a reply to a sweep. Returns true if the key must be rewritten to all acceptors.
    fn on_swept(
        &mut self,
        token: &Token,
        from: AcceptorId,
        reply: Option<Reply>,
        context: &mut Context,
    ) -> bool {
        self.replied_at = context.now;
        let all = self.acceptors.len();
        let Some(sweep) = self.sweeps.get_mut(&token.round) else { return false };
        if !sweep.heard.0.contains(&from) {
            sweep.heard.0.push(from.clone());
            sweep.heard.1 = context.now - sweep.began;
        }
        let Some(item) = sweep.items.get_mut(&token.key) else { return false };
        let verdict = match reply {
            Some(
                Reply::WasRead { accepted, record }
                | Reply::Observed(Observed::WasRead(accepted, record, _)),
            ) => {
                if !note_read(item, from, accepted, &record) || item.read.len() < all {
                    return false;
                }
                item.verdict(sweep.due)
            }
            Some(Reply::Removed { is_gone: true }) => {
                note(&mut item.removed, from);
                if item.removed.len() < all {
                    return false;
                }
                // The key is gone from all acceptors. `Leave` then only ends the work on it.
                sweep.collected.removed += 1;
                sweep.collected.left -= 1;
                Verdict::Leave
            }
            _ => Verdict::Leave,
        };
        if verdict == Verdict::Remove {
            let forgets_promises = is_planted!(ForgetsPromises);
            let floor = if forgets_promises { u64::MAX } else { sweep.due.counter };
            for (to, accepted) in &item.read {
                let remove = RegisterRequest::Remove { accepted: *accepted, floor };
                let request = Request::Register(token.key.clone(), remove);
                context.send(to, token, request);
            }
            return false;
        }
        sweep.items.remove(&token.key);
        if sweep.items.is_empty() {
            self.end_sweep(token.round, context);
        }
        verdict == Verdict::Repair
    }

    /// Ends a sweep at its deadline. It ends earlier if every acceptor has replied to it at least
    /// once and no sweep has had a reply for a while, because the missing replies were then lost.
    pub fn on_timer(&mut self, round: u64, context: &mut Context) {
        let Some(sweep) = self.sweeps.get(&round) else {
            self.end_raising(false, context);
            return;
        };
        let (heard, took) = &sweep.heard;
        let max_wait = (context.settings.round_timeout / 2).max(*took * 2);
        let since = if heard.len() < self.acceptors.len() { context.now } else { self.replied_at };
        match sweep.deadline.min(since + max_wait).checked_sub(context.now) {
            Some(after) if !after.is_zero() => {
                context.set_timer(Token { key: Key::configuration(), round }, after);
            }
            _ => self.end_sweep(round, context),
        }
    }

    fn ask_all(&self, token: &Token, request: &Request, context: &mut Context) {
        let caller = context.caller();
        let asked = self.acceptors.iter().map(|to| caller.send(to, token, request.clone()));
        context.effects.extend(asked);
    }
}

/// Records an acceptor's reply to a sweep's read. Returns false if it had already replied.
fn note_read(item: &mut Item, from: AcceptorId, accepted: Ballot, record: &Record) -> bool {
    let is_new = item.read.iter().all(|(id, _)| *id != from);
    if is_new {
        item.read.push((from, accepted));
        item.is_live |= record.is_live();
        item.highest_index = item.highest_index.max(record.modified_index);
    }
    is_new
}
