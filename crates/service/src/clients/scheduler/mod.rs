//! Shares a limited amount among clients, and among the connections of each client. No I/O.
//!
//! Any client may take the whole amount while no other wants any. Once requests wait, the client
//! that holds the least is served first, and ties are served round-robin. The same rule orders one
//! client's connections. A connection's own requests keep their order.
//!
//! `Limit` wraps a `Scheduler` in a lock. The usual path is `try_take`, or `enqueue` and
//! `serve_next`, and then `release`. A *client* is an IP address and a user name, if any.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;

use foldhash::HashMap;

/// The client and connection to which an amount is charged. The default is the node itself.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Holder {
    pub client: u64,
    pub connection: u64,
}

/// Identifies a waiting request by its holder and its sequence number.
pub type Ticket = (Holder, u64);

/// The amount that a client or a connection holds, and its number of waiting requests.
#[derive(Clone, Copy, Default)]
struct Share {
    held: usize,
    waiting: usize,
    /// The logical time at which it began to wait or was last served. The earliest wins a tie.
    turn: u64,
}

/// The decision on a request for a long-held resource, for which a request cannot wait.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Claim {
    Granted,
    /// Granted, but the given connection, which holds the most, must be closed to make room.
    Displaces(Holder),
    Rejected,
}

impl Claim {
    /// The largest capacity that stays within `total` units when `claim` adds its two 10% reserves.
    pub(crate) fn capacity_within(total: u64) -> u64 {
        total / 12 * 10
    }
}

/// The state of one limit. `W` is the handle that notifies a waiting request.
///
/// An ordinary grant must pass three tests (`lacking`). It must fit in `capacity`, together with
/// what is in use. `threshold` and `ceiling` look only at what is in use already, so they limit how
/// many requests run at a time, but not how large one may be. Both are off by default, and their
/// owners set them by the free memory. `try_borrow` and `claim` skip these tests, and may exceed
/// the capacity by a reserve.
pub struct Scheduler<W> {
    capacity: usize,
    /// A waiting request that asks for more than this is granted only this much.
    largest: usize,
    /// Requests wait while more than this amount is in use, not counting `borrowed`. It throttles
    /// the bytes of large requests.
    threshold: usize,
    max_waiting: usize,
    /// Requests wait while this much is in use, including `borrowed`. It bounds a number of calls.
    /// Waiting calls take memory too, so it also caps the length of a bounded queue.
    ceiling: usize,
    used: usize,
    /// The part of `used` that `try_borrow` has granted.
    borrowed: usize,
    clock: u64,
    clients: HashMap<u64, Share>,
    connections: HashMap<Holder, Share>,
    /// The waiting clients in serving order, as `(held, turn, client)`.
    client_order: BTreeSet<(usize, u64, u64)>,
    /// The waiting connections in serving order, as `(client, held, turn, connection)`.
    connection_order: BTreeSet<(u64, usize, u64, u64)>,
    /// The amount that each waiting request wants, and its handle.
    waiting: BTreeMap<Ticket, (usize, W)>,
}

impl<W> Scheduler<W> {
    pub fn new(capacity: usize, max_waiting: usize) -> Self {
        let (clients, connections, client_order, connection_order, waiting) = Default::default();
        Scheduler {
            capacity,
            largest: usize::MAX,
            threshold: usize::MAX,
            max_waiting,
            ceiling: usize::MAX,
            used: 0,
            borrowed: 0,
            clock: 0,
            clients,
            connections,
            client_order,
            connection_order,
            waiting,
        }
    }

    pub fn used(&self) -> usize {
        self.used
    }

    /// Makes requests wait while more than `threshold` is in use, not counting borrowed amounts.
    /// Unlike a lower capacity, this still grants large requests in full, but fewer at a time.
    pub fn throttle(&mut self, threshold: usize) {
        self.threshold = threshold;
    }

    /// Changes the capacity. Grants stay valid, and waiting requests are capped at the capacity.
    pub fn set_capacity(&mut self, capacity: usize) {
        self.capacity = capacity;
    }

    /// Caps waiting requests at `largest`. A request that is capped only at a lowered capacity
    /// needs the whole limit, so one lasting grant could block it.
    pub fn set_largest(&mut self, largest: usize) {
        self.largest = largest;
    }

    /// Grants nothing while `ceiling` or more is in use, and caps a bounded queue at that length.
    /// Requests that are already queued stay.
    pub fn narrow(&mut self, ceiling: usize) {
        self.ceiling = ceiling;
    }

    /// The amount in use, plus one for each waiting request.
    pub fn demand(&self) -> usize {
        self.used + self.waiting.len()
    }

    fn amount_of(&self, ticket: &Ticket) -> usize {
        self.waiting[ticket].0.min(self.capacity).min(self.largest)
    }

    /// How much must be released before an amount can be granted.
    fn lacking(&self, amount: usize) -> usize {
        // A throttle ignores borrowed amounts, or borrowers could keep its queue waiting forever.
        let throttled = (self.used - self.borrowed).saturating_sub(self.threshold());
        let excess = throttled.max(self.used.saturating_sub(self.ceiling - 1));
        excess.max((self.used + amount).saturating_sub(self.capacity))
    }

    fn threshold(&self) -> usize {
        self.threshold.min(self.capacity)
    }

    pub fn held_by(&self, client: u64) -> usize {
        self.clients.get(&client).map_or(0, |share| share.held)
    }

    /// The amount that one connection holds.
    pub fn held_on(&self, holder: Holder) -> usize {
        self.connections.get(&holder).map_or(0, |share| share.held)
    }

    /// Takes an amount if it is free, and nobody waits who would be served first.
    pub fn try_take(&mut self, holder: Holder, amount: usize) -> bool {
        let fits = self.lacking(amount) == 0
            && self.first().is_none_or(|(first, _)| self.holds_less(holder, first, 1));
        if fits {
            self.take(holder, amount);
        }
        fits
    }

    /// Takes a small amount ahead of waiting requests, from a `reserve` beyond the capacity, or
    /// beyond the threshold if that is lower.
    ///
    /// Afterwards, the unused reserve must still be at least twice what the borrower holds in all.
    /// So the last of the reserve stays for the lightest clients.
    ///
    /// A client with over half of `used` is judged by what this connection holds, so that its light
    /// connections can pass its heavy ones. It could open any number of connections, so only the
    /// first half of the reserve is open to it.
    pub fn try_borrow(&mut self, holder: Holder, amount: usize, reserve: usize) -> bool {
        // With the same holder twice, `holdings` returns what its connection holds.
        let (held, reserve) = match self.held_by(holder.client) {
            held if 2 * held > self.used => (self.holdings(holder, holder).0, reserve / 2),
            held => (held, reserve),
        };
        // `overdraft` is the part of the reserve that would be in use. Only borrowed amounts count,
        // because other grants may exceed a throttle, or a capacity that has since been lowered.
        let excess = (self.used + amount).saturating_sub(self.threshold());
        let overdraft = excess.min(self.borrowed + amount);
        let fits = overdraft + 2 * (held + amount) <= reserve;
        if fits {
            self.borrowed += amount;
            self.take(holder, amount);
        }
        fits
    }

    /// Gives a borrowed amount back to the reserve. The caller must also release it.
    pub fn repay(&mut self, amount: usize) {
        self.borrowed -= amount;
    }

    /// Releases an amount. Call [`Self::serve_next`] after this and after each method below.
    pub fn release(&mut self, holder: Holder, amount: usize) {
        self.used -= amount;
        self.update(holder, |share| share.held -= amount);
    }

    /// Queues a request. If the queue overflows, returns a rejected waiter, possibly this one: the
    /// newest on the connection with the most waiters, within the client with the most.
    pub fn enqueue(&mut self, holder: Holder, amount: usize, waiter: W) -> (Ticket, Option<W>) {
        self.clock += 1;
        let now = self.clock;
        self.update(holder, |share| {
            share.turn = if share.waiting == 0 { now } else { share.turn };
            share.waiting += 1;
        });
        self.waiting.insert((holder, now), (amount, waiter));
        let is_bounded = self.max_waiting < usize::MAX;
        if !is_bounded || self.waiting.len() <= self.max_waiting.min(self.ceiling) {
            return ((holder, now), None);
        }
        let most = self.most(holder, |share| share.waiting);
        let newest = self.waiting.range(..=(most, u64::MAX)).next_back().map(|(it, _)| *it);
        ((holder, now), newest.and_then(|newest| self.cancel(newest)))
    }

    /// Removes a request, unless it has been served or rejected.
    pub fn cancel(&mut self, ticket: Ticket) -> Option<W> {
        let (_, waiter) = self.waiting.remove(&ticket)?;
        self.update(ticket.0, |share| share.waiting -= 1);
        Some(waiter)
    }

    /// Gives the next request its amount, if that is free.
    pub fn serve_next(&mut self) -> Option<(Holder, usize, W)> {
        let ticket = self.first().filter(|it| self.lacking(self.amount_of(it)) == 0)?;
        let amount = self.amount_of(&ticket);
        let (_, waiter) = self.waiting.remove(&ticket)?;
        self.clock += 1;
        let turn = self.clock;
        self.used += amount;
        self.update(ticket.0, |share| {
            *share = Share { held: share.held + amount, waiting: share.waiting - 1, turn };
        });
        Some((ticket.0, amount, waiter))
    }

    /// Takes one unit without waiting. When none is free, a holder with at most half as much as the
    /// heaviest holder may use a reserve of 10% of the capacity. After that, each claim displaces
    /// the heaviest connection, and a second 10% covers the time until its units are released.
    pub fn claim(&mut self, holder: Holder) -> Claim {
        let (reserve, mut claim) = (self.capacity / 10, Claim::Granted);
        if self.used >= self.capacity {
            let heaviest = self.most(holder, |share| share.held);
            if !self.holds_less(holder, heaviest, 2) || self.used >= self.capacity + 2 * reserve {
                return Claim::Rejected;
            }
            if self.used >= self.capacity + reserve {
                claim = Claim::Displaces(heaviest);
            }
        }
        self.take(holder, 1);
        claim
    }

    /// Returns the slow connections to close so that the first queued request fits, heaviest first,
    /// or none if closing them would not be enough. `spares_own` exempts the request's own client.
    ///
    /// A connection qualifies if it holds at least twice what the waiter would then have, so equals
    /// do not close each other. Different clients are compared by their totals. That rule cannot
    /// help a very large request, so holding more than the waiter and over a quarter of the limit
    /// also qualifies, if `may_preempt` accepts the waiter. `Limit` does not accept the retry of a
    /// connection that was just closed, or two slow clients could keep closing each other.
    pub fn obstacles(
        &self,
        is_slow: impl Fn(Holder) -> bool,
        spares_own: bool,
        may_preempt: impl FnOnce(Holder) -> bool,
    ) -> Vec<Holder> {
        let Some(ticket @ (waiter, _)) = self.first() else { return Vec::new() };
        let (amount, may_preempt) = (self.amount_of(&ticket), may_preempt(waiter));
        let must_yield = |other: Holder| {
            let (own, held) = self.holdings(waiter, other);
            let is_huge = may_preempt && held > own && 4 * held > self.threshold();
            (held >= 2 * (own + amount) || is_huge)
                && !(spares_own && other.client == waiter.client)
        };
        let others = self.connections.iter().filter(|(it, share)| share.held > 0 && **it != waiter);
        let others = others.filter(|(it, _)| must_yield(**it) && is_slow(**it));
        let mut others = Vec::from_iter(others.map(|(it, share)| (share.held, *it)));
        others.sort_unstable();
        let mut lacking = self.lacking(amount);
        let mut chosen = Vec::new();
        while let Some((held, holder)) = others.pop().filter(|_| lacking > 0) {
            lacking = lacking.saturating_sub(held);
            chosen.push(holder);
        }
        if lacking == 0 { chosen } else { Vec::new() }
    }

    fn take(&mut self, holder: Holder, amount: usize) {
        self.used += amount;
        self.update(holder, |share| share.held += amount);
    }

    /// The request that is served next.
    fn first(&self) -> Option<Ticket> {
        let (.., client) = *self.client_order.first()?;
        let (.., connection) = *self.connection_order.range((client, 0, 0, 0)..).next()?;
        self.waiting.range((Holder { client, connection }, 0)..).next().map(|(ticket, _)| *ticket)
    }

    /// Whether `one`, with one more unit, would hold at most `1 / factor` of what `other` holds.
    fn holds_less(&self, one: Holder, other: Holder, factor: usize) -> bool {
        let (own, held) = self.holdings(one, other);
        (own + 1) * factor <= held
    }

    /// What two holders hold, at the level at which they compete: their clients' totals if the
    /// clients differ, and otherwise their connections' amounts.
    fn holdings(&self, one: Holder, other: Holder) -> (usize, usize) {
        let held = |it: Holder| match one.client == other.client {
            true => self.held_on(it),
            false => self.held_by(it.client),
        };
        (held(one), held(other))
    }

    /// The top connection by `measure`, within the top client by `measure`. `preferred` wins ties.
    fn most(&self, preferred: Holder, measure: fn(&Share) -> usize) -> Holder {
        let clients =
            self.clients.iter().map(|(id, it)| (measure(it), *id == preferred.client, *id));
        let client = clients.max().map_or(preferred.client, |(.., id)| id);
        let own = self.connections.iter().filter(|(holder, _)| holder.client == client);
        let own = own.map(|(holder, share)| (measure(share), *holder == preferred, *holder));
        own.max().map_or(preferred, |(.., holder)| holder)
    }

    /// Applies `change` to both the connection's share and its client's share.
    fn update(&mut self, holder: Holder, change: impl Fn(&mut Share)) {
        let Holder { client, connection } = holder;
        let place = |share: Share| (share.held, share.turn, client);
        update(&mut self.clients, client, &mut self.client_order, place, &change);
        let place = |share: Share| (client, share.held, share.turn, connection);
        update(&mut self.connections, holder, &mut self.connection_order, place, &change);
    }
}

/// Changes a share, re-sorts it in `order`, and removes it once it neither holds nor awaits any.
fn update<Id: Hash + Eq + Copy, Place: Ord>(
    shares: &mut HashMap<Id, Share>,
    id: Id,
    order: &mut BTreeSet<Place>,
    place: impl Fn(Share) -> Place,
    change: impl Fn(&mut Share),
) {
    let share = shares.entry(id).or_default();
    if share.waiting > 0 {
        order.remove(&place(*share));
    }
    change(share);
    if share.waiting > 0 {
        order.insert(place(*share));
    } else if share.held == 0 {
        shares.remove(&id);
    }
}

#[cfg(test)]
mod tests;
