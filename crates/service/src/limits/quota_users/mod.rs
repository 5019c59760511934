//! Shares the last of the storage quota among the users of etcd's v3 API, so that one user cannot
//! fill it for all. `v3/quota/sharing.rs` calls `admit` for its clients' writes. This module does
//! no I/O.
//!
//! Each member ranks the users by the entries that it applies, so it also knows those who write
//! through other members. The quota is *scarce* once its use passes a soft limit, the *target*.
//! Then the user who has added the most is rejected in favor of lighter ones, and each of those
//! gets half of the room that is left. A sole user gets the whole quota.
//!
//! A user's *rivals* are the others whose writes this member has applied lately, and since its
//! start. The user named root is the operator, who has no rivals and is nobody's rival.
//!
//! A user's amount is what it has written or tried to write, less what it has deleted itself. It
//! decays, and a restart resets it. A member cannot see what the others have admitted, so each
//! write in flight counts once for each member.
//!
//! *History* is old versions and tombstones. `fit` is the compaction mode that discards history to
//! make room, so in that mode only live data counts.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etcd_proto::share::ShareRequest;
use health::capacity::{Resource, ResourceAccount};
use mvcc::{Growth, ROOT, Written};
use os::lock;

use crate::clients::{DECAY_INTERVAL, decayed, is_modest};

/// A user is forgotten after this many decay intervals without a put or a grant, which is an hour.
const REMEMBERED_INTERVALS: u32 = 120;
/// The sizes that a client announces are capped at this, so that their sums cannot overflow.
const MAX_ANNOUNCED_BYTES: i64 = 1 << 56;

/// The users who have lately written.
#[derive(Default)]
pub struct QuotaUsers {
    users: BTreeMap<String, User>,
    /// The bytes of each user's writes that this member has admitted, and that are not applied yet.
    in_flight: BTreeMap<String, u64>,
    decayed_at: Duration,
}

#[derive(Clone, Copy, Default)]
struct User {
    /// What the user has lately added.
    added: Amount,
    /// The part of that which came after the quota had become scarce.
    added_while_scarce: Amount,
    /// The decay intervals until the user is forgotten.
    intervals_left: u32,
}

/// Added bytes, less those that the same user has deleted.
#[derive(Clone, Copy, Default)]
struct Amount {
    live_bytes: u64,
    /// The live data and the history.
    stored_bytes: u64,
}

impl Amount {
    fn add(&mut self, growth: Growth) {
        self.live_bytes = self.live_bytes.saturating_add_signed(growth.live_bytes);
        self.stored_bytes = self.stored_bytes.saturating_add_signed(growth.stored_bytes);
    }

    fn decay(&mut self) {
        self.live_bytes = decayed(self.live_bytes);
        self.stored_bytes = decayed(self.stored_bytes);
    }

    /// The amount without the history that is compacted already, or that `fit` will discard.
    fn lasting_bytes(self, account: &ResourceAccount) -> u64 {
        match account.fits_history {
            true => self.live_bytes,
            false => self.stored_bytes.min(self.live_bytes + account.quota.history_bytes),
        }
    }
}

/// A write that needs room in the quota.
#[derive(Clone, Copy)]
pub struct Write<'a> {
    pub user: &'a str,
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
    /// Records a user's applied commands. Deletes alone give no claim to a share, or else a
    /// user who frees some space would cut a sole writer's quota.
    pub fn note(&mut self, name: String, Written { growth, needs_room }: Written) {
        if name == ROOT || !needs_room && !self.users.contains_key(&name) {
            return;
        }
        let user = self.users.entry(name).or_default();
        user.added.add(growth);
        user.added_while_scarce.add(growth);
        if needs_room {
            user.intervals_left = REMEMBERED_INTERVALS;
        }
    }

    /// Follows the use of the quota, and lets the amounts decay. Call it periodically.
    pub fn tick(&mut self, now: Duration, account: &ResourceAccount) {
        self.note_use(account);
        if now < self.decayed_at + DECAY_INTERVAL {
            return;
        }
        self.decayed_at = now;
        self.users.retain(|_, user| user.intervals_left > 0);
        for user in self.users.values_mut() {
            user.added.decay();
            user.added_while_scarce.decay();
            user.intervals_left -= 1;
        }
    }

    fn note_use(&mut self, account: &ResourceAccount) {
        if account.scarce_quota_bytes(0).is_none() {
            self.users.values_mut().for_each(|user| user.added_while_scarce = Amount::default());
        }
    }

    /// Whether the user has rivals. Only such a user is limited by a share.
    pub fn has_rivals(&self, user: &str) -> bool {
        user != ROOT && self.users.keys().any(|name| name != user)
    }

    /// Whether [`Self::admit`] would admit all of the announced writes, if nobody else wrote. The
    /// puts come last and only use up the share, so it is enough to judge the state after them.
    pub fn admits_all(&self, mut account: ResourceAccount, user: &str, all: ShareRequest) -> bool {
        let [deleted, added, stored, tombstones] =
            [all.deleted_bytes, all.added_bytes, all.stored_bytes, all.tombstone_bytes]
                .map(|bytes| bytes.clamp(0, MAX_ANNOUNCED_BYTES));
        let mut after = QuotaUsers { users: self.users.clone(), ..QuotaUsers::default() };
        for (live_bytes, stored_bytes) in [(-deleted, 0), (added, stored)] {
            let growth = Growth { live_bytes, stored_bytes };
            after.note(user.into(), Written { growth, needs_room: true });
        }
        // The history grows by all that is stored, less the net growth of the live data.
        let quota = &mut account.quota;
        quota.live_bytes = quota.live_bytes.saturating_add_signed(added - deleted);
        quota.history_bytes = quota.history_bytes.saturating_add_signed(stored + deleted - added);
        account.tombstone_quota_bytes += tombstones as u64;
        // In the mode `fit`, only live data counts, so writes that add none need no share.
        account.fits_history && added == 0
            || !after.must_yield(&account, 0, Write { user, bytes: 0 }, 0)
    }

    /// Decides on a write. The caller must create an [`InFlight`] for an admitted one.
    /// Each of the cluster's `members` may have admitted as many writes as this one.
    pub fn admit(&mut self, account: &ResourceAccount, members: u64, write: Write) -> Verdict {
        self.note_use(account);
        // First ignore the writes in flight (0 copies): if the write fails even so, waiting is
        // useless.
        if self.must_yield(account, 0, write, write.bytes) {
            // Charge the rejected write to its user, or the decay would let a persistent user take
            // the rest bit by bit. A user who is over its share only by this write is not charged.
            if self.must_yield(account, 0, write, 0) {
                let bytes = write.bytes as i64;
                let growth = Growth { live_bytes: bytes, stored_bytes: bytes };
                self.note(write.user.into(), Written { growth, needs_room: true });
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

    /// Whether the write exceeds its user's share, if each write in flight counts `copies` times,
    /// and the user is charged `charge_bytes` for it.
    ///
    /// Shares apply only if another user is known, and the quota is scarce once this write, those
    /// in flight and the user's future tombstones are added. Then a user must yield in two cases:
    ///
    /// - It is *heavy*: it has added more than some rival, at least half as much as the top user,
    ///   and at least `MODEST_BYTES`.
    /// - Its additions since the quota became scarce, with this charge, exceed the room that is
    ///   left. Each byte that it takes also shrinks that room, so it stops at about half of it.
    fn must_yield(
        &self,
        account: &ResourceAccount,
        copies: u64,
        write: Write,
        charge_bytes: u64,
    ) -> bool {
        let own = self.users.get(write.user).copied().unwrap_or_default();
        // Unless `fit` discards tombstones, keep room for those that deleting the user's keys would
        // add.
        let tombstone_bytes = if account.fits_history { 0 } else { account.tombstone_quota_bytes };
        let coming_bytes = write.bytes
            + copies * self.in_flight.values().sum::<u64>()
            + tombstone_bytes.min(own.added.live_bytes);
        let Some(room_bytes) = account.scarce_quota_bytes(coming_bytes) else { return false };

        let in_flight_bytes = copies * self.in_flight.get(write.user).unwrap_or(&0);
        let own_bytes = own.added.lasting_bytes(account) + in_flight_bytes;
        let others = self.users.iter().filter(|(name, _)| *name != write.user);
        let others = others.map(|(_, user)| user.added.lasting_bytes(account));
        let Some(lightest_bytes) = others.clone().min() else { return false };
        let is_heavy = own_bytes > lightest_bytes
            && !is_modest(own_bytes, others.fold(own_bytes, u64::max), u64::MAX);
        // Count only the bytes above the target as taken, even if one batch has crossed the target.
        let limit = account.present_limit(Resource::Quota).expect("the quota is scarce");
        let gone_bytes = (limit.hard_bytes - limit.target_bytes).saturating_sub(room_bytes);
        let taken_bytes = own.added_while_scarce.lasting_bytes(account).min(gone_bytes);
        is_heavy || taken_bytes + in_flight_bytes + charge_bytes > room_bytes
    }
}

#[cfg(test)]
mod tests;
