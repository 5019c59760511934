//! What an acceptor has stored, and how that may change.

use std::collections::BTreeMap;

use acceptor_store::EmbeddedStore;
use caspaxos::acceptor::Register;
use caspaxos::{Fence, Incarnation, Membership};
use kv::Key;
use storage::{Disk, Space, decode};

/// Registers and membership.
#[derive(Clone, Default, PartialEq)]
pub struct Stored {
    pub registers: BTreeMap<Key, Register>,
    pub membership: Membership,
}

impl Stored {
    pub fn read(store: &EmbeddedStore, disk: &Disk) -> Stored {
        let pairs = disk.view().scan(Space::Registers, b"", None, usize::MAX);
        let register = |(name, register): (_, _)| {
            let key = std::str::from_utf8(&name as &bytes::Bytes).expect("a key is text");
            let register: &bytes::Bytes = &register;
            (key.try_into().expect("it is a key"), decode(register).expect("it is a register"))
        };
        let registers = pairs.expect("the disk works").into_iter().map(register).collect();
        let configuration = store.membership().fence.configuration.as_ref();
        let level = configuration.map(|stored| stored.feature_level()).unwrap_or_default();
        assert_eq!(disk.feature_level().expect("the disk works"), level, "the format stamp");
        Stored { registers, membership: store.membership().clone() }
    }

    /// Checks what became of it. An error is a broken invariant: what was promised,
    /// accepted or fenced off goes back.
    pub fn check_change(&self, new: &Stored, is_wiped: bool) -> Result<(), String> {
        let (old, now) = (&self.membership, &new.membership);
        // A wipe drops the age with the cluster: see `Membership::serve`.
        let has_left = is_wiped && now.cluster.is_none();
        if goes_back(&old.fence, &now.fence)
            || (now.fence.age < old.fence.age && !has_left)
            || (old.cluster.is_some() && now.cluster != old.cluster && !is_wiped)
            || now.counter < old.counter
            || !now.claim().continues(old.claim().store_version())
        {
            return Err(format!("the membership goes back: {old:?} to {now:?}"));
        }
        let kept = self.registers.iter().filter(|_| !is_wiped);
        kept.into_iter().try_for_each(|(key, old)| {
            // One group of calls may remove a register and then prepare its key again. That ballot
            // is higher, unless it is a ticket for a turn, under which nothing is ever accepted.
            let is_prepared_again = |new: &Register| {
                let is_ticket = new.promise.incarnation == Incarnation(0);
                let was_collectable = old.promise.counter <= now.fence.floor.counter;
                new.accepted.is_zero()
                    && (new.promise > old.promise || (is_ticket && was_collectable))
            };
            let is_removed =
                |new: Option<&Register>| old.is_dead() && new.is_none_or(is_prepared_again);
            let goes_back = match new.registers.get(key) {
                Some(new) if new.promise >= old.promise && new.accepted >= old.accepted => {
                    new.accepted == old.accepted && new.value != old.value
                }
                new => !is_removed(new),
            };
            match goes_back {
                true => Err(format!("{key} goes back: {old:?} to {:?}", new.registers.get(key))),
                false => Ok(()),
            }
        })
    }
}

fn goes_back(old: &Fence, new: &Fence) -> bool {
    let told = |fence: &Fence| fence.configuration.as_ref().map(|told| told.epoch);
    new.epoch < old.epoch
        || new.floor.counter < old.floor.counter
        || new.floor.index < old.floor.index
        || told(new) < told(old)
}
