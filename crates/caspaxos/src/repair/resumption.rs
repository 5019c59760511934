//! *Resumption*: how a cluster returns to service after all acceptors were restored from copies of
//! their stores that were taken at different times.
//!
//! The newer copies show that the older ones are stale, and too few remain to repair those. A
//! quorum of the copies holds each write that was acknowledged before the earliest copy was taken.
//! A later write may be in only one.
//!
//! 1. Once **all** acceptors respond, a proposer derives a configuration from what they say, and
//!    raises every fence to it. No quorum could decide it, so its epoch skips far ahead. Its
//!    prepare quorum is all acceptors, so the newest value of any copy counts. Ballots and indices
//!    skip ahead too.
//! 2. An acceptor saves a [safety copy](crate::repair::safety_copy), and adopts that epoch as its
//!    admission epoch. Its store then no longer looks stale, and it is confirmed as after a
//!    restart.
//! 3. After a rescan, an ordinary step returns to the former prepare quorum.
//!
//! Volumes that were reverted by mistake look the same, except that another acceptor is still
//! running. No acceptor is confirmed while its records show half of all to be stale. So if a
//! confirmed one has such records, it was running before those copies started. An operator must
//! then decide.
//!
//! An early copy may hold a value whose tombstone was collected before the other copies were taken.
//! So a value is ignored if the later copies that lack its key show that it cannot be current.
//!
//! A cluster also resumes if too many stores have a torn tail (`torn_tail.rs`). Unless a store is
//! stale as well, no acknowledged write is lost then. So no safety copy is saved, no index is
//! skipped and no value is ignored. If an acceptor fails during that rescan, an operator may end it
//! early (`finish_without_self_repair`), which loses only what the torn stores have lost.
//!
//! A *fence* is the lowest epoch (configuration version) and age (garbage collection number) that
//! an acceptor serves. A *rescan* rewrites every key. An acceptor serves once it is *confirmed*:
//! the others' records do not show it to be stale. A *torn tail* is an incomplete last write.

use std::collections::BTreeMap;

use identity::Raise;
use xxhash_rust::xxh3::xxh3_64;

use crate::configuration::resumption::{ENTRY, Resumption};
use crate::configuration::{AcceptorAddress, AcceptorId, Configuration, Quorum};
use crate::fence::{CollectedKeys, Fence};
use crate::message::AcceptorStatus;

/// A resumption advances the epoch by 1 to 2 times this. The exact jump comes from a hash, so that
/// proposers that have seen different copies do not give one epoch to two configurations.
pub(crate) const SKIPPED_EPOCHS: u64 = 1 << 12;
/// How far the indices jump. It is assumed to exceed any key's growth since the copies were made,
/// so that fencing tokens keep rising.
const SKIPPED_INDICES: u64 = 1 << 32;
/// How far ballot counters jump. No ballot in a copy is this far above the copy's recorded counter.
const SKIPPED_BALLOTS: u64 = 1 << 30;

/// Merges these acceptors' fences into the newest one.
pub(crate) fn newest_fence(copies: &BTreeMap<AcceptorId, AcceptorStatus>) -> Fence {
    let mut fence = Fence::default();
    copies.values().for_each(|status| fence.raise(&status.fence));
    fence
}

/// The fence with which a cluster resumes from the stores of all its acceptors, or why it cannot.
/// `is_from_copies` is false if stores are only torn, and none is stale.
pub(crate) fn begin(
    copies: &BTreeMap<AcceptorId, AcceptorStatus>,
    is_from_copies: bool,
) -> Result<Fence, &'static str> {
    let Fence { configuration, age, mut floor, .. } = newest_fence(copies);
    let mut next = configuration.ok_or("no copy has a configuration")?;
    // The copies are known to hold each earlier write only if all have the same accept quorum, and
    // none was taken during a change of acceptors. An unfinished resumption is not such a change.
    let is_alike = |it: &Configuration| {
        (it.is_settled() || it.resumption().is_some())
            // Torn stores can do without an acceptor that has left the lists. Old copies cannot,
            // because it may have returned after they were taken.
            && it.repairing().is_none_or(|target| !is_from_copies && !it.has(&target.id))
            && it.accept == next.accept
    };
    if !copies.values().all(|it| it.fence.configuration.as_ref().is_some_and(is_alike)) {
        return Err(match is_from_copies {
            true => "the acceptors changed while the copies were taken",
            false => "an acceptor was being added, removed or repaired",
        });
    }
    // An unfinished resumption has already raised the prepare quorum and the stores' ages. So take
    // the original size from its record, and the ages too if it resumed from copies.
    let earlier = next.resumption();
    let prepare = earlier.as_ref().map_or(next.prepare.size, |it| it.prepare);
    // The ages show which copies are later, so that a collected key's value can be ignored. A torn
    // store may lack a value that is still current, so give all the same age, which ignores none.
    let age_of = |it: &AcceptorStatus| if is_from_copies { it.fence.age } else { age };
    let ages = earlier.filter(Resumption::is_from_copies).map_or_else(
        || copies.iter().map(|(id, it)| (id.clone(), age_of(it))).collect(),
        |it| it.ages,
    );
    if is_from_copies {
        let index = next.index_floor().max(floor.index);
        next.raise(Raise::IndexFloor(index.saturating_add(SKIPPED_INDICES)));
    }
    next.prepare.size = next.prepare.acceptors.len();
    // Until the rescan, a value may be held by any single acceptor.
    next.held = vec![Quorum { size: 1, ..next.prepare.clone() }];
    let digest =
        xxh3_64(&serde_json::to_vec(&(&next, &ages)).expect("they have only plain values"));
    next.epoch.0 += SKIPPED_EPOCHS + digest % SKIPPED_EPOCHS;
    let (epoch, is_only_torn) = (next.epoch, !is_from_copies);
    let entry = serde_json::to_string(&Resumption { epoch, prepare, ages, is_only_torn });
    next.addresses
        .insert(ENTRY.into(), AcceptorAddress(entry.expect("it has only plain values").into()));
    if !next.is_usable() {
        return Err("the indices cannot skip any further");
    }
    floor.counter = floor.counter.saturating_add(SKIPPED_BALLOTS);
    // Raise the age too, because running proposers adopt the new `floor` only with a new age.
    Ok(Fence {
        epoch,
        configuration: Some(next),
        age: age.next_in(epoch),
        floor,
        collected: CollectedKeys::default(),
    })
}
