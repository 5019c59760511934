//! The cases in which a property cannot hold. The random faults do not avoid them. A checker that
//! meets one names it, and the manual states each.

use raft::{Cause, ReplicaId};

use super::world::World;

/// A documented limit.
#[derive(Clone, Copy, Debug)]
pub enum Limit {
    /// A peer has recorded the generation of a copy, and rejects the newest store, which has the
    /// same count (`docs/internals/repair.md`).
    AmbiguousCopy,
    /// Copies have served without being detected, and their leader has overwritten the log of the
    /// right store (`docs/internals/repair.md`).
    UndetectedCopy,
    /// A member with a torn tail needs a quorum of the others (`docs/internals/repair.md`).
    TornTail,
    /// The leader serves another majority, and no member of the quorum that is willing to lead is
    /// in contact with more voters (`docs/internals/raft.md`).
    NoBetterLeader,
    /// A TTL is shorter than the replacement of a leader (`docs/internals/raft.md`).
    ShortTtl,
    /// A change of members that was in flight has gone on, so the healthy ones may not be a quorum.
    VotersChanged,
}

impl Limit {
    pub fn note(self, world: &World) {
        world.note(|| format!("a documented limit: {self:?}"));
        world.count(|counts| match self {
            Limit::AmbiguousCopy => counts.limit_ambiguous_copy += 1,
            Limit::UndetectedCopy => counts.limit_undetected_copy += 1,
            Limit::TornTail => counts.limit_torn_tail += 1,
            Limit::NoBetterLeader => counts.limit_no_better_leader += 1,
            Limit::VotersChanged => counts.limit_voters_changed += 1,
            Limit::ShortTtl => counts.limit_short_ttl += 1,
        });
    }
}

/// Whether the rejection of a member's newest store is a [`Limit::AmbiguousCopy`].
pub fn is_mistaken_for_copy(world: &World, id: ReplicaId) -> bool {
    let machines = world.machines.borrow();
    let rejection = machines[&id].replica().and_then(|it| it.rejection());
    let Some((Cause::OlderCopy { witness, known, own }, _)) = rejection else { return false };
    known == own && machines[&id].other_generations.contains(&machines[&witness].generations.of(id))
}
