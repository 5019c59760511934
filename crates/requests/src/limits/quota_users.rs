//! Shares the end of the quota among etcd's users. This module does no I/O.
//!
//! Each member ranks the users by the entries that it applies, so it also knows those who write
//! through other members. Near the quota, a user who adds much gives way to any user who has lately
//! written less. So the lightest user, and a sole one, can always use the whole quota.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use mvcc::Growth;
use room::Account;
use util::lock;

use super::clients::{DECAY_INTERVAL, decayed, is_modest};

/// A user is forgotten after this many decay intervals without a write, which is an hour.
const MAX_IDLE_INTERVALS: u32 = 120;

/// The users who have lately written.
#[derive(Default)]
pub struct QuotaUsers {
    users: BTreeMap<String, User>,
    /// The bytes of each user's writes that this member has admitted, and that are not applied yet.
    in_flight: BTreeMap<String, u64>,
    decayed_at: Duration,
}

/// What a user has lately added, less what the user has deleted. The amounts decay.
#[derive(Clone, Copy, Default)]
struct User {
    live_bytes: u64,
    /// The live data and the history.
    stored_bytes: u64,
    idle_intervals: u32,
}

/// A write that needs room in the quota.
#[derive(Clone, Copy)]
pub struct Write<'a> {
    pub user: &'a str,
    /// Whether the user has the role root, and so may be undoing another user's mistake.
    pub is_root: bool,
    /// The bytes that it adds, without the history that the mode `fit` will discard.
    pub bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Admit,
    /// The verdict depends on writes in flight, so the caller asks again later.
    Wait,
    Reject,
}

/// Counts an admitted write as in flight, until it is dropped.
pub struct InFlight {
    pub users: Arc<Mutex<QuotaUsers>>,
    pub user: String,
    pub bytes: u64,
}

impl Drop for InFlight {
    fn drop(&mut self) {
        lock(&self.users).settle(&self.user, self.bytes);
    }
}

impl QuotaUsers {
    /// Records what a user's applied commands have added.
    pub fn note_growth(&mut self, name: String, growth: Growth) {
        let user = self.users.entry(name).or_default();
        user.live_bytes = user.live_bytes.saturating_add_signed(growth.live_bytes);
        user.stored_bytes = user.stored_bytes.saturating_add_signed(growth.stored_bytes);
        user.idle_intervals = 0;
    }

    /// Lets the amounts decay, if that is due.
    pub fn decay(&mut self, now: Duration) {
        if now < self.decayed_at + DECAY_INTERVAL {
            return;
        }
        self.decayed_at = now;
        self.users.retain(|_, user| {
            user.live_bytes = decayed(user.live_bytes);
            user.stored_bytes = decayed(user.stored_bytes);
            user.idle_intervals += 1;
            user.idle_intervals <= MAX_IDLE_INTERVALS
        });
    }

    /// Whether anybody but this user has lately written.
    pub fn has_others(&self, user: &str) -> bool {
        self.users.keys().any(|name| name != user)
    }

    /// Decides on a write. The caller must create an [`InFlight`] for an admitted one.
    /// Each of the cluster's `members` may have admitted as many writes as this one.
    pub fn admit(&mut self, account: &Account, members: u64, write: Write) -> Verdict {
        if self.must_yield(account, 0, write, write.bytes) {
            // Without this, the decay would let a persistent user take the rest piece by piece.
            // A user whose only fault is the size of this write keeps its rank.
            if self.must_yield(account, 0, write, 0) {
                let bytes = write.bytes as i64;
                let attempt = Growth { live_bytes: bytes, stored_bytes: bytes };
                self.note_growth(write.user.into(), attempt);
            }
            return Verdict::Reject;
        }
        if self.must_yield(account, members, write, write.bytes) {
            return Verdict::Wait;
        }
        *self.in_flight.entry(write.user.into()).or_default() += write.bytes;
        Verdict::Admit
    }

    /// Records that an admitted write, which adds at least one byte, is no longer in flight.
    fn settle(&mut self, user: &str, bytes: u64) {
        let left_bytes = self.in_flight.get_mut(user).expect("the write was admitted");
        *left_bytes -= bytes;
        if *left_bytes == 0 {
            self.in_flight.remove(user);
        }
    }

    /// Whether the write must give way, if each write in flight counts `copies` times, and its user
    /// is charged `charge_bytes` for it.
    fn must_yield(&self, account: &Account, copies: u64, write: Write, charge_bytes: u64) -> bool {
        let in_flight_bytes = copies * self.in_flight.values().sum::<u64>();
        let Some(room_bytes) = account.scarce_quota_bytes(in_flight_bytes + write.bytes) else {
            return false;
        };
        let added = |it: &User| if account.fits_history { it.live_bytes } else { it.stored_bytes };
        let own_bytes = self.users.get(write.user).map_or(0, added)
            + copies * self.in_flight.get(write.user).unwrap_or(&0);
        let others = self.users.iter().filter(|(name, _)| *name != write.user);
        let others = others.map(|(_, user)| added(user));
        let top_bytes = others.clone().fold(own_bytes, u64::max);
        let is_among_top = !write.is_root && !is_modest(own_bytes, top_bytes, u64::MAX);
        // A second flood, which ranks far below the first, gets half of what the first has left.
        let exceeds_room = own_bytes + charge_bytes > room_bytes;
        let has_lighter = others.min().is_some_and(|bytes| bytes < own_bytes + charge_bytes);
        (is_among_top || exceeds_room) && has_lighter
    }
}

#[cfg(test)]
mod tests;
