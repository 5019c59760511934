//! Stores why a replica's data may be incomplete (its "doubt"), until the replica has caught up.
//!
//! A replica in doubt is *fenced*: it does not vote, because it may have forgotten earlier votes
//! and entries. A store is *torn* if it may lack its last writes, as after a power cut. An
//! *admission* is the Raft log entry with which a leader lets a new store replace a lost one. A
//! store's *generation* is a counter that the other members record, to detect a stale copy.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use identity::generation::Generation;
use identity::{ClusterId, is_planted};
use storage::{Disk, Durability, Space, StoreError, Writes};

use super::records::{fact, put_fact, read_fact};
use crate::condition::cause::Cause;
use crate::condition::{Condition, InitialCondition, StoredDistrustReason};
use crate::feature_levels::REPAIR_LEVEL;
use crate::settings::Settings;
use crate::types::generations::StoredGeneration;
use crate::types::reports::{Position, SelfRepair};

/// Determines whether a starting replica trusts its store, and makes a new doubt durable.
/// `first_last` is the position of the last Raft log entry at this start.
///
/// `StoredDistrustReason::at_start` applies these rules in order:
///
/// 1. A stored doubt remains, because the replica has not caught up since it arose.
/// 2. A store without one becomes `Torn` if the disk has discarded an incomplete write, which may
///    have been acknowledged. That applies only if the store belongs to a cluster, and has the
///    feature level from which members can repair themselves.
/// 3. An `Emptied` store (one that replaces a lost store) becomes `Torn` once its log has reached
///    its admission, because it may then hold the last copy of a later entry.
/// 4. `Torn` is dropped unless self-repair is `On`: the operator accepts that risk.
pub fn first_condition(
    disk: &Disk,
    settings: &Settings,
    cluster: Option<ClusterId>,
    first_last: Option<Position>,
) -> Result<InitialCondition, StoreError> {
    let admission: Option<Position> = read_fact(&disk.view(), fact::ADMISSION)?;
    let heeds_tails = settings.self_repair == SelfRepair::On && !is_planted!(TrustsTornTail);
    let stored: Option<StoredDistrustReason> = read_fact(&disk.view(), fact::DOUBT)?;
    let is_torn = disk.log().was_torn() && disk.feature_level()? >= REPAIR_LEVEL;
    let has_admission = admission.is_some() && first_last >= admission;
    let next = StoredDistrustReason::at_start(
        stored,
        (cluster.is_some() && is_torn, has_admission),
        heeds_tails,
    );
    // Only a doubt that appears or ends needs a write. The one other change, from `Emptied` to
    // `Torn`, is derived again from the stored admission at each start.
    if next.is_some() != stored.is_some() {
        write_doubt(disk, next, None, None)?;
    }
    // `settings.doubt` says that the process has opened a new store or a placeholder instead of the
    // member's own. It applies only while that store has no cluster.
    let doubt =
        next.map(StoredDistrustReason::doubt).or(settings.doubt.filter(|_| cluster.is_none()));
    if heeds_tails {
        // Any doubt is durable by now, so reset the on-disk flag that records a torn write.
        disk.log().guard_tail();
    }
    let condition = match read_fact::<(ClusterId, ClusterId)>(&disk.view(), fact::SUPERSEDED)? {
        // Compare the IDs, so that disaster recovery, which sets a new one, lets the store serve.
        Some((second, first)) if Some(second) == cluster => {
            Condition::Stopped { cause: Cause::SecondCluster { cluster: first }, remedy: None }
        }
        _ => doubt.map_or(Condition::Intact, Condition::Fenced),
    };
    Ok(InitialCondition { condition, last: first_last, admission })
}

/// Durably records that the store must not serve, because it bootstrapped the cluster `second` by
/// mistake while the real cluster, `first`, already existed.
pub fn write_superseded(
    disk: &Disk,
    second: ClusterId,
    first: ClusterId,
) -> Result<(), StoreError> {
    let mut writes = Writes::default();
    put_fact(&mut writes, fact::SUPERSEDED, &(second, first));
    disk.commit(writes, Durability::Now)
}

/// Durably sets or clears why the store is distrusted. If given, `own` becomes its generation, and
/// `admission` the position of the log entry that admitted it in place of a lost store.
pub fn write_doubt(
    disk: &Disk,
    doubt: Option<StoredDistrustReason>,
    own: Option<Generation>,
    admission: Option<Position>,
) -> Result<(), StoreError> {
    let mut writes = Writes::default();
    match doubt {
        Some(doubt) => put_fact(&mut writes, fact::DOUBT, &doubt),
        None => writes.remove(Space::Meta, fact::DOUBT),
    }
    if let Some(own) = own {
        // The generation has no votes or entries yet (`took_part`), so a restart will keep it.
        put_fact(&mut writes, fact::STORE_GENERATION, &StoredGeneration { own, took_part: false });
    }
    if let Some(admission) = admission {
        put_fact(&mut writes, fact::ADMISSION, &admission);
    }
    // Raise the store's level, so that earlier releases, which would trust it, cannot open it.
    disk.stamp(REPAIR_LEVEL, &mut writes)?;
    disk.commit(writes, Durability::Now)
}

#[cfg(test)]
mod tests {
    use storage::SimulatedDirectory;

    use super::*;
    use crate::types::reports::DistrustReason;

    #[test]
    fn a_new_store_whose_log_has_its_admission_counts_as_torn() {
        let admission = Some((2, 10));
        for (self_repair, last, expected) in [
            (SelfRepair::On, Some((2, 9)), Some(DistrustReason::Emptied)),
            (SelfRepair::On, admission, Some(DistrustReason::Torn)),
            (SelfRepair::Off, Some((2, 9)), Some(DistrustReason::Emptied)),
            (SelfRepair::Off, admission, None),
        ] {
            let disk = Disk::simulated(&SimulatedDirectory::default(), 64 << 10);
            write_doubt(&disk, Some(StoredDistrustReason::Emptied), None, admission).unwrap();
            let repair = first_condition(
                &disk,
                &Settings { self_repair, ..Settings::default() },
                ClusterId::new(1),
                last,
            );
            assert_eq!(repair.unwrap().condition.doubt(), expected, "{self_repair:?}, {last:?}");
        }
    }
}
