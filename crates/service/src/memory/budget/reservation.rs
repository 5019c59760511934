//! `Reservation`, the memory that one message has taken from a budget and from its pool.
//!
//! A `Budget` limits the memory of one kind of message, in *units* of 1 KiB. Its *pool*, if it has
//! one, is a second budget that all responses share. The `_own` methods leave the pool alone. A
//! budget consists of fair semaphores (`Limit`), and a `Grant` is an amount taken from one. Every
//! reservation takes from the limit `all`, and a large one also from `large`, so that large
//! messages cannot fill the whole budget.

use std::sync::Arc;

use kv::RequestError;
use tokio::time::Instant;

use super::{Budget, UNIT_BYTES, large_units};
use crate::clients::{Grant, Limit};

/// Memory reserved from a budget. Dropping the reservation releases it.
pub struct Reservation {
    pub(super) budget: Arc<Budget>,
    /// The requested size. `all` covers less if the budget was too small to grant all of it.
    pub(super) granted_bytes: usize,
    pub(super) all: Option<Grant>,
    /// For a large reservation, the same number of units from the budget's `large` limit.
    pub(super) large: Option<Grant>,
    /// The matching reservation in the pool, if the budget takes from one.
    pub(super) pooled: Option<Box<Reservation>>,
    /// False if the reservation bypasses the pool, because the pool already covers its data.
    pub(super) is_pooled: bool,
}

fn try_grow(grant: &mut Option<Grant>, limit: &Limit, units: usize) -> bool {
    units == 0 || grant.get_or_insert_with(|| limit.nothing()).try_grow_to(units)
}

/// Shrinks a grant. An empty one is dropped, because a grant is tied to one client, and the
/// connection's next request may come from another user.
fn shrink(grant: &mut Option<Grant>, units: usize) {
    grant.take_if(|_| units == 0);
    grant.iter_mut().for_each(|grant| grant.shrink_to(units));
}

impl Reservation {
    pub fn budget(&self) -> &Arc<Budget> {
        &self.budget
    }

    /// Changes its size without waiting. Shrinking always succeeds; a failure changes nothing.
    #[must_use]
    pub fn try_resize(&mut self, bytes: usize) -> bool {
        let held_bytes = self.bytes();
        if !self.try_resize_own(bytes) {
            return false;
        }
        let Some(pool) = self.budget.pool().filter(|_| self.is_pooled) else { return true };
        if bytes == 0 {
            self.pooled = None;
            return true;
        }
        let pooled = self.pooled.get_or_insert_with(|| pool.nothing().into());
        let fits = pooled.try_resize_own(bytes);
        if !fits {
            self.shrink_own(held_bytes);
        }
        fits
    }

    pub(crate) fn bytes(&self) -> usize {
        self.all.as_ref().map_or(0, Grant::amount) * UNIT_BYTES
    }

    pub(crate) fn pooled_bytes(&self) -> Option<usize> {
        self.pooled.as_ref().map(|pooled| pooled.bytes())
    }

    /// Releases the memory taken from the pool, but not from the budget. A resize takes it again.
    pub fn release_pool(&mut self) {
        self.pooled = None;
    }

    /// Releases the reservation, and waits until the deadline at most for a new one of `bytes`.
    pub(in crate::memory) async fn replace(
        mut self,
        bytes: usize,
        deadline: Instant,
    ) -> Result<Self, RequestError> {
        self.shrink_to(0);
        let is_pooled = self.is_pooled;
        let pooled_bytes = if is_pooled { bytes } else { 0 };
        let replaced = self.budget.reserve_with_pool(bytes, pooled_bytes, deadline).await?;
        Ok(Reservation { is_pooled, ..replaced })
    }

    pub(super) fn try_resize_own(&mut self, bytes: usize) -> bool {
        let budget = &self.budget;
        let held = self.all.as_ref().map_or(0, Grant::amount);
        // Before growing, update the budget's size, which depends on what other budgets use.
        if bytes > self.bytes() {
            budget.fit_to_total();
        }
        let units = budget.units_for(bytes);
        // `units` is capped by the budget's size, so an oversized message may hold fewer units than
        // its bytes need. If the budget has grown since, a size that was granted must still succeed
        // without more units.
        if units <= held || bytes <= self.granted_bytes {
            self.shrink_own(bytes);
            return true;
        }
        let has_grown = try_grow(&mut self.large, &budget.large, large_units(units))
            && try_grow(&mut self.all, &budget.all, units);
        match has_grown {
            true => {
                self.granted_bytes = bytes;
                budget.record_peak();
            }
            false => shrink(&mut self.large, large_units(held)),
        }
        has_grown
    }

    /// Like `try_resize`, but a client that holds little may also use the room for small messages.
    #[must_use]
    pub fn try_resize_or_borrow(&mut self, bytes: usize) -> bool {
        self.try_resize(bytes) || self.try_borrow(bytes)
    }

    /// Tries to grow into the part of the budget that is kept for small messages.
    pub(super) fn try_borrow(&mut self, bytes: usize) -> bool {
        let budget = &self.budget;
        if !budget.has_reserve_for_small {
            return false;
        }
        let units = budget.units_for(bytes);
        let grant = self.all.get_or_insert_with(|| budget.all.nothing());
        let kept_units = budget.kept_units(budget.units());
        let has_grown = large_units(units) == 0 && grant.try_borrow_to(units, kept_units);
        budget.record_peak();
        has_grown
    }

    /// Releases the part of the reservation that exceeds `bytes`.
    pub fn shrink_to(&mut self, bytes: usize) {
        self.shrink_with_pool(bytes, bytes);
    }

    /// Like `shrink_to`, with a separate pool size for a message that is copied before sending.
    pub(crate) fn shrink_with_pool(&mut self, bytes: usize, pooled_bytes: usize) {
        self.shrink_own(bytes);
        self.pooled.iter_mut().for_each(|pooled| pooled.shrink_own(pooled_bytes));
    }

    fn shrink_own(&mut self, bytes: usize) {
        self.granted_bytes = self.granted_bytes.min(bytes);
        let units = bytes.div_ceil(UNIT_BYTES);
        shrink(&mut self.all, units);
        shrink(&mut self.large, large_units(units));
    }

    /// Lets the next large message be read, while this one's memory stays reserved.
    pub fn release_large(&mut self) {
        self.large = None;
    }
}
