//! Named set-ups that narrow the world of a seed to one kind of fault and one workload.
//!
//! A planted bug is searched for under the focus in which it hurts. The world depends only on the
//! seed and the focus, never on the bug, so the same run without the bug can show that it is clean.

/// The kind of fault that dominates a seed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scenario {
    Any,
    /// Replicas crash for moments, voters above all, so that what was sent
    /// before a crash arrives after it.
    Blinking,
    /// Replicas, the leader above all, are cut off and know nothing of it.
    Parted,
    /// Replicas stay away until the log they need is purged, and snapshots
    /// come late.
    Behind,
    /// Replicas come back with other disks, while some of the others are cut off.
    Restored,
    /// Clients wait through several leaders, while replies get lost and snapshots are frequent.
    Forwarding,
}

/// What clients do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Workload {
    Keys,
    /// Locks, TTLs and directories.
    Locks,
    V3,
    /// Restores and merges.
    Restores,
}

/// What a replica comes back with.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OtherDisk {
    OldCopy,
    Nothing,
    Earlier,
}

/// What a run concentrates on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Focus {
    /// The seed draws everything.
    Anything,
    Only(Workload, Scenario),
    OtherDisks(OtherDisk),
    /// A copy of a snapshot finds its replica running, and further ahead.
    LateSnapshots,
    /// In the end, the leader's heartbeats arrive although it has no quorum.
    LeaderWithoutQuorum,
    /// In the end, nobody can call the leader.
    DeafLeader,
    /// In the end, only a quorum of this many members is healthy.
    Liveness(u64),
    /// In the end, a quorum of this many members has short faults, and the others are down.
    Interruptions(u64),
    /// In the end, all disks are full.
    FullDisks,
}

impl Focus {
    /// Every focus that a test uses, besides [`Focus::Anything`].
    pub const NARROW: [Focus; 23] = [
        Focus::Only(Workload::Keys, Scenario::Any),
        Focus::Only(Workload::Keys, Scenario::Blinking),
        Focus::Only(Workload::Keys, Scenario::Parted),
        Focus::Only(Workload::Keys, Scenario::Forwarding),
        Focus::Only(Workload::Locks, Scenario::Any),
        Focus::Only(Workload::Locks, Scenario::Blinking),
        Focus::Only(Workload::Locks, Scenario::Behind),
        Focus::Only(Workload::V3, Scenario::Blinking),
        Focus::Only(Workload::V3, Scenario::Behind),
        Focus::Only(Workload::V3, Scenario::Parted),
        Focus::Only(Workload::Restores, Scenario::Any),
        Focus::Only(Workload::Restores, Scenario::Parted),
        Focus::OtherDisks(OtherDisk::OldCopy),
        Focus::OtherDisks(OtherDisk::Nothing),
        Focus::OtherDisks(OtherDisk::Earlier),
        Focus::LateSnapshots,
        Focus::LeaderWithoutQuorum,
        Focus::DeafLeader,
        Focus::Liveness(3),
        Focus::Liveness(5),
        Focus::Interruptions(3),
        Focus::Interruptions(5),
        Focus::FullDisks,
    ];

    /// `None` leaves it to the seed.
    pub fn scenario(self) -> Option<Scenario> {
        match self {
            Focus::Anything => None,
            Focus::Only(_, scenario) => Some(scenario),
            Focus::OtherDisks(_) => Some(Scenario::Restored),
            Focus::LateSnapshots => Some(Scenario::Behind),
            Focus::LeaderWithoutQuorum
            | Focus::DeafLeader
            | Focus::Liveness(_)
            | Focus::Interruptions(_)
            | Focus::FullDisks => Some(Scenario::Any),
        }
    }

    /// `None` leaves it to the seed.
    pub fn workload(self) -> Option<Workload> {
        match self {
            Focus::Anything => None,
            Focus::Only(workload, _) => Some(workload),
            _ => Some(Workload::Keys),
        }
    }
}
