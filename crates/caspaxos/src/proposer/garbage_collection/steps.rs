//! Starts the two steps of garbage collection, and passes replies to them. Read `mod.rs` first: it
//! defines the age, the floor and watermarks, and says why a removal is safe.

use std::collections::BTreeMap;
use std::time::Duration;

use identity::is_planted;
use kv::Key;

use super::{Item, PendingWatermark, Sweep};
use crate::configuration::AcceptorId;
use crate::fence::{CollectedKeys, Fence, TombstoneFloor};
use crate::message::{MembershipRequest, RegisterRequest, Reply, Request};
use crate::proposer::Proposer;
use crate::proposer::event::{Collected, CommandId, Effect, Instant, Token};
use crate::proposer::round::queue::{Pending, Requester};
use crate::register::change_function::rewrite;

/// A sweep rewrites no key on which acceptors disagree while this many keys have pending commands.
const MAX_BUSY_KEYS: usize = 4096;

impl Proposer {
    /// Makes all acceptors raise a watermark (a lower bound on ballots) to at least `floor`. An
    /// earlier watermark that is at least `retain` old may then allow removing the tombstones below
    /// it. The result is an [`Effect::Collected`], whose `left` is 0 on success.
    pub fn raise_watermark(
        &mut self,
        now: Instant,
        id: CommandId,
        floor: TombstoneFloor,
        retain: Duration,
        timeout: Duration,
        effects: &mut Vec<Effect>,
    ) {
        self.step(now, effects, |proposer| {
            let may_start = proposer.may_collect() && proposer.sweeping.raising.is_none();
            let Proposer { sweeping, context, .. } = proposer;
            if !may_start {
                let collected = Collected { removed: 0, left: 1 };
                return context.effects.push(Effect::Collected { id, collected });
            }
            sweeping.follow_configuration(context);
            let own = TombstoneFloor { counter: context.last.counter, ..context.floor };
            if is_planted!(CollectsWithoutAges) {
                sweeping.due = Some(floor.max(own));
                return context
                    .effects
                    .push(Effect::Collected { id, collected: Collected::default() });
            }
            let age = context.age.next_in(sweeping.epoch);
            // Every age after `since` was raised for a watermark. The fence says so, because a
            // proposer that has missed some of them must know how many watermarks have passed.
            // It cannot count across the jump in age at a new epoch, so `since` starts over there.
            let since =
                if age.0 == context.age.0 + 1 { context.watermarks_since } else { context.age };
            let fence = Fence {
                epoch: sweeping.epoch,
                configuration: None,
                age,
                floor: floor.max(own),
                collected: CollectedKeys::of_watermark(context.age, since),
            };
            let token = Token { key: Key::configuration(), round: context.next_round() };
            let raise = MembershipRequest::RaiseFence { fence: fence.clone() };
            sweeping.ask_all(&token, &Request::Membership(raise), context);
            let (round, aged) = (token.round, Vec::new());
            sweeping.raising = Some(PendingWatermark { id, round, fence, retain, aged });
            context.set_timer(token, timeout);
        });
    }

    /// The highest ballot counter and index of the tombstones that a sweep would remove now.
    pub fn due_floor(&self) -> Option<TombstoneFloor> {
        self.sweeping.due
    }

    /// Removes these keys' registers from all acceptors, if they are deleted and below `due_floor`.
    /// It ends with an [`Effect::Collected`]. Several sweeps may run concurrently.
    pub fn sweep(
        &mut self,
        now: Instant,
        id: CommandId,
        keys: Vec<Key>,
        timeout: Duration,
        effects: &mut Vec<Effect>,
    ) {
        self.step(now, effects, |proposer| {
            let due = proposer.sweeping.due.filter(|_| proposer.may_collect());
            let Proposer { sweeping, context, .. } = proposer;
            let collected = Collected { removed: 0, left: keys.len() };
            let keys = keys.into_iter().filter(|key| !key.is_reserved());
            let items: BTreeMap<Key, Item> = keys.map(|key| (key, Item::default())).collect();
            let Some(due) = due.filter(|_| !items.is_empty()) else {
                return context.effects.push(Effect::Collected { id, collected });
            };
            let round = context.next_round();
            for key in items.keys() {
                let read = Request::Register(key.clone(), RegisterRequest::Read);
                sweeping.ask_all(&Token { key: key.clone(), round }, &read, context);
            }
            let (began, deadline, heard) = (now, now + timeout, Default::default());
            let sweep = Sweep { id, due, began, deadline, heard, items, collected };
            sweeping.sweeps.insert(round, sweep);
            sweeping.on_timer(round, context);
        });
    }

    fn may_collect(&self) -> bool {
        self.context.cluster.is_some()
            && !self.context.is_halted
            && self.context.configuration.is_settled()
            && self.reconfiguration.is_none()
    }

    pub(in crate::proposer) fn on_sweeping_reply(
        &mut self,
        token: &Token,
        from: AcceptorId,
        reply: Option<Reply>,
    ) {
        let Proposer { sweeping, context, .. } = self;
        if token.key.is_reserved() {
            if let Some(fence) = sweeping.on_raised(from, reply, context) {
                self.follow(&fence);
            }
        } else if sweeping.on_swept(token, from, reply, context) && self.works.len() < MAX_BUSY_KEYS
        {
            // Allow the rewrite about one attempt, because retries would congest slow acceptors.
            let deadline = context.now + context.settings.round_timeout.max(context.round_trip * 4);
            let repair = Pending::new(Requester::Nobody, rewrite().into(), deadline);
            self.submit(token.key.clone(), repair);
        }
    }
}
