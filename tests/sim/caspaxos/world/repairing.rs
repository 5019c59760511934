//! Acceptors are corrupted, wiped and rolled back, and the operator does only what a node with
//! self-repair does about that.

use std::time::Duration;

use caspaxos::repair::retirement::Space;
use caspaxos::repair::{Next, Repairer, Statuses};
use caspaxos::{Configuration, ConfigurationStep, Epoch, Reply, Request, StoreVersion};
use rand::RngExt;
use rand::seq::IteratorRandom;

use super::super::acceptor::IdleDisk;
use super::super::flaw::Flaw;
use super::{Happening, World};

#[derive(Default)]
pub struct Repairing {
    repairer: Option<Repairer>,
    is_founded: bool,
    /// Acceptors that have not been seen whole since their damage.
    damaged: Vec<usize>,
    /// The epoch from which the latest step of a repair was planned.
    planned_from: Option<Epoch>,
    /// So many were damaged at once that no repair is possible.
    pub has_lost_majority: bool,
    /// Each acceptor whose store was destroyed, with the version that the store had.
    pub destroyed: Vec<(usize, StoreVersion)>,
}

impl World {
    pub(super) fn plan_damage(&mut self) {
        if self.parameters.repairs && !self.is_settling {
            let after = self.random.random_range(5_000..120_000);
            self.plan(after, Happening::Damage);
        }
    }

    /// The newest configuration that an acceptor knows.
    fn newest_configuration(&self) -> Option<Configuration> {
        let known = self.acceptors.iter().map(|it| &it.stored().membership.fence.configuration);
        known.flatten().max_by_key(|it| it.epoch).cloned()
    }

    /// Whether no repair is under way, and each member has a store of the cluster.
    pub(super) fn is_whole(&mut self) -> bool {
        let Some(now) = self.newest_configuration() else { return false };
        let serves = |at: usize| {
            let membership = &self.acceptors[at].stored().membership;
            membership.cluster.is_some()
                && (membership.generations.serves() || !self.repairing.damaged.contains(&at))
        };
        let is_whole =
            now.repairing().is_none() && now.acceptors().all(|id| serves(self.index_of(id)));
        if is_whole {
            self.statistics.repairs += self.repairing.damaged.drain(..).count() as u64;
        }
        is_whole
    }

    /// Damages one or two members of a whole cluster, or the one under repair again.
    pub(super) fn on_damage(&mut self) -> Result<(), String> {
        self.plan_damage();
        // While a cluster is bootstrapped, the remedy is to start again with empty stores.
        self.repairing.is_founded |= self.proposers.iter().all(|it| it.caller().cluster.is_some());
        let is_due = self.repairing.is_founded && !self.is_settling;
        let Some(now) = self.newest_configuration().filter(|_| is_due) else {
            return Ok(());
        };
        let members = Vec::from_iter(now.acceptors().map(|id| self.index_of(id)));
        // A step that removes an acceptor may be decided before any fence shows it. That acceptor
        // then counts as one failure, so five members can have one more, and three cannot.
        let may_shrink = self.repairing.planned_from == Some(now.epoch);
        let can_fail = self.is_whole() && (!may_shrink || members.len() == 5);
        let victims = match (can_fail, &self.repairing.damaged[..]) {
            // A pause lets copies grow old.
            (true, _) if self.random.random_bool(0.5) => Vec::new(),
            (true, _) => {
                let has_two = self.parameters.changes.is_none()
                    && !may_shrink
                    && self.random.random_bool(if members.len() == 5 { 0.5 } else { 0.1 });
                self.repairing.has_lost_majority = has_two && members.len() == 3;
                members.iter().copied().sample(&mut self.random, 1 + usize::from(has_two))
            }
            (false, [only]) if self.random.random_bool(0.1) => {
                self.statistics.damage_during_repairs += 1;
                vec![*only]
            }
            (false, _) => Vec::new(),
        };
        for victim in victims {
            self.damage(victim, &members)?;
        }
        for member in members {
            if !self.repairing.damaged.contains(&member) {
                self.copies.entry(member).or_insert_with(|| self.acceptors[member].copy_disk());
            }
        }
        Ok(())
    }

    fn damage(&mut self, acceptor: usize, members: &[usize]) -> Result<(), String> {
        let is_told = |copy: &IdleDisk| {
            self.parameters.changes.is_none()
                && members.len() == 3
                && self.repairing.damaged.is_empty()
                && !self.repairing.has_lost_majority
                && self.is_known_to_be_old(acceptor, copy)
        };
        let is_copied = self.copies.get(&acceptor).is_some_and(is_told);
        let copy = self.copies.remove(&acceptor).filter(|_| is_copied);
        let is_corrupt = !is_copied && self.random.random_bool(0.5);
        self.note(|_| {
            format!("a{} is damaged: old {is_copied}, corrupt {is_corrupt}", acceptor + 1)
        });
        self.statistics.rollbacks += u64::from(is_copied);
        self.had_old_copies.extend(is_copied.then_some(acceptor));
        if !self.repairing.damaged.contains(&acceptor) {
            self.repairing.damaged.push(acceptor);
        }
        let version = self.acceptors[acceptor].stored().membership.claim().store_version();
        self.repairing.destroyed.push((acceptor, version));
        self.cut_power(acceptor);
        self.acceptors[acceptor].exchange_disk(copy.unwrap_or_else(IdleDisk::empty));
        self.acceptors[acceptor].volume.is_corrupt = is_corrupt;
        self.restart_acceptor(acceptor)?;
        self.replay_admissions(acceptor);
        Ok(())
    }

    /// The next step of a repair, as this proposer sees the acceptors.
    pub(super) fn plan_repair(
        &mut self,
        proposer: usize,
    ) -> Result<Option<ConfigurationStep>, String> {
        let (now, caller) =
            (self.proposers[proposer].configuration().clone(), self.proposers[proposer].caller());
        let Some(cluster) = caller.cluster else { return Ok(None) };
        let (mut statuses, target) = (Statuses::new(), now.repairing().map(|it| it.id));
        for id in now.acceptors().chain(&target) {
            let at = self.index_of(id);
            if self.acceptors[at].is_down() || self.random.random_bool(0.05) {
                continue;
            }
            let reply = self.acceptors[at].serve(&[caller.call(Request::Status)])?.remove(0);
            let Reply::Status(status) = &reply else { continue };
            statuses.insert(id.clone(), status.clone());
            if !status.is_confirmed {
                let event = caspaxos::Event::TurnedAway { by: id.clone(), reply };
                self.give(proposer, self.proposers[proposer].life, event)?;
            }
        }
        // Now and then, an acceptor that has missed a single poll is retired. Safety must not
        // depend on the timeout.
        let may_retire = self.flaw == Flaw::Nothing && self.repairing.damaged.is_empty();
        if may_retire && !self.is_settling && self.now.is_multiple_of(8) {
            let space = Space { limit_bytes: 0, tombstone_bytes: 1, free_bytes: 0 };
            statuses.values_mut().for_each(|status| status.note_space(space));
        }
        let repairer = self.repairing.repairer.get_or_insert_with(|| Repairer::new(Duration::ZERO));
        match repairer.next(Duration::ZERO, cluster, &now, statuses) {
            Next::Wipe(_) if self.repairing.has_lost_majority && now.repairing().is_none() => {
                return Err("a store is discarded while no majority is intact".into());
            }
            Next::Wipe(target) => self.wipe(&target.id)?,
            Next::Step(step) => {
                self.repairing.planned_from = self.repairing.planned_from.max(Some(step.from));
                return Ok(Some(step));
            }
            Next::Resume(..) | Next::Halt(_) => {
                return Err("it sees a restore that never was".into());
            }
            Next::Nothing | Next::Wait(_) => {}
        }
        Ok(None)
    }

    /// Without faults, redundancy must return.
    pub(super) fn settle_repairs(&mut self) -> Result<(), String> {
        let deadline = self.now + 30_000_000;
        while !self.is_whole() && self.now < deadline {
            self.advance()?;
        }
        let members = self.newest_configuration().map_or(0, |it| it.acceptors().count());
        let is_short = self.parameters.changes.is_none() && members < self.names.len();
        match self.is_whole() && !is_short {
            true => Ok(()),
            false => Err(format!("redundancy does not return: {:?}", self.newest_configuration())),
        }
    }
}
