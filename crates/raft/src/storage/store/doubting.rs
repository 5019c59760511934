//! A doubt about the store outlasts restarts until the member has caught up.

use super::{fact, put_fact, read_fact};
use crate::membership::doubt::{Doubt, SelfRepair};
use crate::membership::generations::StoredGeneration;
use crate::planted::ShortcutBug;
use crate::settings::Options;
use crate::support::levels::REPAIR_LEVEL;
use disk::{Disk, Durability, Space, StoreError, Writes};
use identity::generation::Generation;

/// The doubt with which a replica starts. A new one is durable on return.
pub fn first_doubt(
    disk: &Disk,
    options: Options,
    has_cluster: bool,
) -> Result<Option<Doubt>, StoreError> {
    let heeds_tails =
        options.self_repair == SelfRepair::On && !ShortcutBug::TrustsTornTail.is_planted();
    let doubt = match read_fact(&disk.view(), fact::DOUBT)? {
        // Turning self-repair off is how an operator accepts the risk.
        Some(Doubt::Torn) if !heeds_tails => write_doubt(disk, None, None).map(|()| None)?,
        Some(Doubt::Stale) => Some(Doubt::Torn),
        Some(stored) => Some(stored),
        None if !has_cluster => options.doubt,
        None if heeds_tails && disk.log().was_torn() && disk.feature_level()? >= REPAIR_LEVEL => {
            write_doubt(disk, Some(Doubt::Torn), None).map(|()| Some(Doubt::Torn))?
        }
        None => None,
    };
    if heeds_tails {
        disk.log().guard_tail();
    }
    Ok(doubt)
}

/// Records a doubt or its end, durably, and gives the store a new generation.
pub fn write_doubt(
    disk: &Disk,
    doubt: Option<Doubt>,
    own: Option<Generation>,
) -> Result<(), StoreError> {
    let mut writes = Writes::default();
    match doubt {
        Some(doubt) => put_fact(&mut writes, fact::DOUBT, &doubt),
        None => writes.remove(Space::Meta, fact::DOUBT),
    }
    if let Some(own) = own {
        put_fact(&mut writes, fact::STORE_GENERATION, &StoredGeneration { own, took_part: false });
    }
    // Earlier releases would ignore the doubt.
    disk.stamp(REPAIR_LEVEL, &mut writes)?;
    disk.commit(writes, Durability::Now)
}
