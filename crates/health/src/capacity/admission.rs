//! Admission control: decides whether a member has room for a command. All decisions are made
//! before a command is applied, so replicas never differ in what they apply.
//!
//! Start at `ResourceAccount::admit`, which has one rule for each `Role`. Memory pressure rises
//! through the stages `Ample`, `Low`, `Tight`, `Full` and `Exhausted`. *History* is old versions
//! and deleted keys that are not freed yet, and *backpressure* rejects the deletes that would add
//! to it. A command's `Effect` is ordered by the room that it needs: `Frees`, `FreesMany`,
//! `Rewrites` (a v2 TTL refresh), `Unblocks` (a small write that lets a compaction free deleted
//! keys), `Adds`. A v3 lease renewal counts as `Frees`.

use crate::capacity::account::ResourceAccount;
use crate::capacity::backpressure::Backpressure;
use crate::capacity::cost::{Cost, Effect};
use crate::capacity::limit::Resource;
use crate::capacity::stage::{HYSTERESIS_PERCENT, Stage};

/// The role of a member in handling the command that it admits or rejects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The member has received the command from a client.
    Entry {
        /// Whether the client is among those that have recently added the most data.
        is_heavy: bool,
    },
    /// The member appends the command to the Raft log, or accepts it on CASPaxos.
    Leader {
        /// Whether the members that have room are too few for a quorum.
        is_quorum_full: bool,
    },
    /// The member has received the command from its leader.
    Follower {
        /// Whether the members that have room are too few for a quorum.
        is_quorum_full: bool,
        /// Whether the others have committed the command without this member.
        is_committed: bool,
    },
}

/// Where the room for an admitted command comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// The member is not full.
    Free,
    /// The reserve that a full member keeps, mainly for commands that add no data. The store must
    /// still have space for the command.
    Reserve,
}

/// The reason for rejecting a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortage {
    /// The command would exceed the quota.
    Quota,
    /// Memory is tight, and the client is among those that add the most data.
    Allowance,
    /// The command is a delete, and the history left by earlier deletes must be freed first.
    History,
    /// This member's disk is full.
    Disk,
    /// This member's memory is full.
    Memory,
    /// Other members are out of disk space or memory, and the rest do not form a quorum.
    Quorum,
}

impl ResourceAccount {
    /// Admits a command, or returns the shortage for which it is rejected.
    pub fn admit(&self, role: Role, cost: Cost) -> Result<Source, Shortage> {
        match role {
            Role::Entry { is_heavy } => self.admit_at_entry(is_heavy, cost).map(|()| Source::Free),
            Role::Leader { is_quorum_full } => {
                let decision = self.admit_at_leader(is_quorum_full, cost);
                match decision {
                    Ok(source) => assert!(
                        source == Source::Free || !cost.adds_data(),
                        "a leader adds no data from its reserve"
                    ),
                    Err(_) => assert!(
                        cost.effect > Effect::Rewrites,
                        "a leader takes deletes and renewals"
                    ),
                }
                decision
            }
            Role::Follower { is_quorum_full, is_committed } => {
                let decision = self.admit_at_follower(is_quorum_full, is_committed, cost);
                if is_quorum_full && !is_committed {
                    assert!(decision.is_ok(), "a new leader can commit what earlier ones left");
                }
                decision
            }
        }
    }

    /// Applies the limits that single out clients or that the operator has set. Whether the disk or
    /// the memory is full is left to the leader.
    ///
    /// - A delete that leaves history is rejected under backpressure: `Heavy` stops only the heavy
    ///   clients, and `All` stops every client.
    /// - While memory is tight, a heavy client may add nothing that stays in memory.
    /// - No client may add v3 data beyond the quota.
    fn admit_at_entry(&self, is_heavy: bool, cost: Cost) -> Result<(), Shortage> {
        let least = if is_heavy { Backpressure::Heavy } else { Backpressure::All };
        if cost.effect == Effect::Frees && cost.history_bytes > 0 && self.backpressure() >= least {
            return Err(Shortage::History);
        }
        if cost.adds_data() && is_heavy && self.limits_clients() && self.lasting_bytes(cost) > 0 {
            return Err(Shortage::Allowance);
        }
        let wanted_bytes = self.quota.live_bytes + self.quota.history_bytes + cost.quota_bytes;
        if cost.quota_bytes > 0 && self.quota.limit_bytes.is_some_and(|it| wanted_bytes > it) {
            return Err(Shortage::Quota);
        }
        Ok(())
    }

    /// Rejects new data if this member is full or no quorum has room. Deletes and renewals always
    /// pass, from the reserve: deletes end a shortage, and a rejected renewal would let a key
    /// expire. An `Unblocks` write exists to free memory, so it passes unless this disk is full.
    fn admit_at_leader(&self, is_quorum_full: bool, cost: Cost) -> Result<Source, Shortage> {
        let shortage = match self.shortage() {
            Some(shortage) => shortage,
            None if is_quorum_full => Shortage::Quorum,
            None => return Ok(Source::Free),
        };
        match cost.effect {
            Effect::Frees | Effect::FreesMany | Effect::Rewrites => Ok(Source::Reserve),
            Effect::Unblocks if shortage != Shortage::Disk => Ok(Source::Reserve),
            Effect::Unblocks | Effect::Adds => Err(shortage),
        }
    }

    /// A follower accepts data until `Exhausted`, one stage longer than a leader, because a
    /// follower that falls behind also misses the deletes that would free its memory.
    ///
    /// If no quorum has room, it even accepts uncommitted data, which only earlier leaders can have
    /// appended. A new leader must commit those entries before it serves reads (Raft, §8).
    fn admit_at_follower(
        &self,
        is_quorum_full: bool,
        is_committed: bool,
        cost: Cost,
    ) -> Result<Source, Shortage> {
        let is_left_over = is_quorum_full && !is_committed;
        if cost.adds_data() && self.stage == Stage::Exhausted && !is_left_over {
            return Err(Shortage::Memory);
        }
        // Reject even deletes: members with more memory may keep deleting, and it is better to lag
        // behind them than to run out of memory.
        if cost.history_bytes > 0 && self.is_overflowing() && !is_quorum_full {
            return Err(Shortage::Memory);
        }
        if !self.is_disk_full {
            return Ok(Source::Free);
        }
        // The disk's reserve is for deletes, and for any entry that the leader cannot commit
        // without this follower. For other entries the follower falls behind.
        if is_quorum_full || cost.effect <= Effect::FreesMany {
            return Ok(Source::Reserve);
        }
        Err(Shortage::Disk)
    }

    /// The shortage that keeps this member from accepting new data, if any.
    pub fn shortage(&self) -> Option<Shortage> {
        if self.is_disk_full {
            Some(Shortage::Disk)
        } else if self.stage >= Stage::Full {
            Some(Shortage::Memory)
        } else {
            None
        }
    }

    /// Whether the member rejects the clients that add the most data. It does if a majority of the
    /// members is at least `Tight`. Their reports lag, so it also does if this member is at least
    /// `Tight` and a majority is at least `Low`.
    pub fn limits_clients(&self) -> bool {
        let majority = self.quorum_stage.unwrap_or(self.stage);
        majority >= Stage::Tight || self.stage >= Stage::Tight && majority >= Stage::Low
    }

    /// The room left in the quota, if adding `bytes` would take its use beyond the target. History
    /// that compaction in the mode `fit` will discard counts as room.
    pub fn scarce_quota_bytes(&self, bytes: u64) -> Option<u64> {
        let limit = self.present_limit(Resource::Quota)?;
        let lasting_history_bytes = if self.fits_history { 0 } else { self.quota.history_bytes };
        let used_bytes = self.quota.live_bytes + lasting_history_bytes;
        (used_bytes + bytes > limit.target_bytes)
            .then(|| limit.hard_bytes.saturating_sub(used_bytes))
    }

    /// Whether the member rejects some or all of its clients' deletes until history is freed.
    pub fn holds_back_deletes(&self) -> bool {
        self.backpressure() > Backpressure::None
    }

    fn backpressure(&self) -> Backpressure {
        self.own_backpressure().max(self.peer_backpressure)
    }

    /// The backpressure on deletes that this member asks the other members to apply. A Raft replica
    /// (`may_lag`) asks for none, because it can fall behind instead.
    pub fn asked_pressure(&self) -> Backpressure {
        if self.may_lag { Backpressure::None } else { self.own_backpressure() }
    }

    fn own_backpressure(&self) -> Backpressure {
        let memory = &self.memory;
        let is_nearly_full = memory.reaches(memory.held_bytes(), Stage::Full, HYSTERESIS_PERCENT);
        if memory.data_memory.history_bytes < memory.bytes_at(HYSTERESIS_PERCENT) {
            // There is so little history that freeing it would not help.
            Backpressure::None
        } else if self.stage == Stage::Exhausted || memory.is_overcommitted() {
            Backpressure::All
        } else if !self.may_lag && is_nearly_full {
            // A CASPaxos acceptor reserves no memory for deletes, so limit them before it fills.
            Backpressure::Heavy
        } else {
            Backpressure::None
        }
    }

    /// Whether the whole process, and not only its data, has reached its threshold for `Exhausted`.
    fn is_overflowing(&self) -> bool {
        self.memory.room_below_backstop(Stage::Exhausted.percent()) == 0
    }

    /// The bytes of a command's memory cost that are charged to its client. A write's history is
    /// not charged while automatic compaction keeps up with it (`history_yields`). A delete is
    /// charged only on CASPaxos (`!may_lag`), which sets no memory aside for tombstones.
    pub fn lasting_bytes(&self, cost: Cost) -> u64 {
        match cost.effect {
            Effect::Adds if cost.history_bytes > 0 && !self.history_yields() => {
                cost.live_bytes + cost.history_bytes
            }
            Effect::Adds => cost.live_bytes,
            Effect::Frees if !self.may_lag => cost.history_bytes,
            Effect::Frees | Effect::FreesMany | Effect::Rewrites | Effect::Unblocks => 0,
        }
    }
}
