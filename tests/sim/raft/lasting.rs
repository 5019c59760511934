//! The permanent faults of the [liveness phase](super::liveness). They spare only one quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use futures::future::join_all;
use raft::ReplicaId;
use rand::RngExt;
use rand::seq::SliceRandom;
use seeds::pick;

use super::coordination::pause;
use super::faults::kill;
use super::machine::{crash, start};
use super::network::Cut;
use super::parameters::{LastingCut, Span};
use super::replies::hang_at;
use super::world::World;

/// What a slow link carries in a second. Heartbeats alone almost fill the first.
const SLOW_BYTES: [u32; 3] = [8_000, 16_000, 40_000];
const UPTIME: Span = Span(200, 3_000);
const DOWNTIME: Span = Span(10, 1_500);

/// What is wrong with a member outside the quorum.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MemberFault {
    Down,
    HungDisk,
    Flapping,
}

/// The faults of one phase.
#[derive(Debug, Default)]
pub struct Faults {
    /// The healthy members. The links between them are healthy too.
    pub quorum: Vec<ReplicaId>,
    pub others: Vec<ReplicaId>,
    cuts: BTreeSet<Cut>,
    pub slow_links: BTreeMap<(ReplicaId, ReplicaId), u32>,
    members: BTreeMap<ReplicaId, MemberFault>,
}

impl Faults {
    /// `None` if the seed has no such phase, or a quorum needs all voters.
    pub fn draw(world: &World, voters: &[ReplicaId]) -> Option<Faults> {
        use MemberFault::{Down, Flapping, HungDisk};
        let shape = world.parameters.lasting_cut.filter(|_| voters.len() >= 3)?;
        let leader = world.leader()?;
        let mut quorum = voters.to_vec();
        quorum.shuffle(&mut *world.random());
        if !matches!(shape, LastingCut::Any | LastingCut::Slow) {
            quorum.sort_by_key(|id| *id == leader);
        }
        let others = quorum.split_off(voters.len() / 2 + 1);
        let mut faults = Faults { quorum, others, ..Faults::default() };
        for (from, to) in voters.iter().flat_map(|from| voters.iter().map(|to| (*from, *to))) {
            if from != to && (faults.others.contains(&from) || faults.others.contains(&to)) {
                faults.draw_link(world, shape, leader, (from, to));
            }
        }
        for id in faults.others.iter().filter(|_| shape == LastingCut::Any) {
            let kinds = [None, None, Some(Down), Some(HungDisk), Some(Flapping)];
            faults.members.extend(pick(&mut world.random(), &kinds).map(|kind| (*id, kind)));
        }
        Some(faults)
    }

    fn draw_link(
        &mut self,
        world: &World,
        shape: LastingCut,
        leader: ReplicaId,
        link @ (from, to): (ReplicaId, ReplicaId),
    ) {
        let is_bridge = [(leader, self.quorum[0]), (self.quorum[0], leader)].contains(&link);
        let kind = world.random().random_range(0..6);
        let cut = match (shape, kind) {
            (LastingCut::Bridge, _) if !is_bridge => Cut::all(from, to),
            (LastingCut::Deaf, _) if to == leader => Cut::calls(from, to),
            (LastingCut::Mute, _) if to == leader => Cut::all(from, to),
            (LastingCut::Firewall, _) if self.quorum.contains(&from) => Cut::calls(from, to),
            (LastingCut::Any, 0) => Cut::all(from, to),
            (LastingCut::Any, 1) => Cut::calls(from, to),
            (LastingCut::Any, 2) | (LastingCut::Slow, _) => {
                self.slow_links.insert(link, *pick(&mut world.random(), &SLOW_BYTES));
                return;
            }
            _ => return,
        };
        self.cuts.insert(cut);
    }

    /// Injects the faults, and keeps members flapping. It never ends.
    pub async fn inject(&self, world: &Rc<World>) {
        world.note(|| format!("permanently: {self:?}"));
        world.network.lasting_cuts.replace(self.cuts.clone());
        world.network.slow_links.replace(self.slow_links.clone());
        world.network.parameters.borrow_mut().told = *pick(&mut world.random(), &[0.0, 1.0]);
        let afflict = async |(id, fault): (&ReplicaId, &MemberFault)| match fault {
            MemberFault::Down => stop(world, *id),
            MemberFault::HungDisk => hang_at(world, *id, Some(|_| true)),
            MemberFault::Flapping => loop {
                stop(world, *id);
                pause(world, DOWNTIME).await;
                start(world, *id);
                pause(world, UPTIME).await;
            },
        };
        join_all(self.members.iter().map(afflict)).await;
        std::future::pending().await
    }

    /// Ends the faults. Members that are down start with the next healing.
    pub fn remove(&self, world: &World) {
        world.network.lasting_cuts.take();
        world.network.slow_links.take();
        self.others.iter().for_each(|id| hang_at(world, *id, None));
    }

    pub fn voters(&self) -> Vec<ReplicaId> {
        [&self.quorum[..], &self.others].concat()
    }

    pub fn are_only_cuts(&self) -> bool {
        self.slow_links.is_empty() && self.members.is_empty()
    }

    /// Whether `one` is always in contact with more voters than `other` ever is.
    pub fn is_better_connected(&self, one: ReplicaId, other: ReplicaId) -> bool {
        let is_cut = |from, to| self.cuts.iter().any(|it| (it.from, it.to) == (from, to));
        let ever = |from, to| {
            !is_cut(from, to)
                && !is_cut(to, from)
                && self.members.get(&to) != Some(&MemberFault::Down)
        };
        let always = |from, to| {
            ever(from, to)
                && [(from, to), (to, from)].iter().all(|it| !self.slow_links.contains_key(it))
                && self.members.get(&to) != Some(&MemberFault::Flapping)
        };
        let voters = self.voters();
        always(one, other)
            && voters.iter().filter(|id| always(one, **id)).count()
                > voters.iter().filter(|id| ever(other, **id)).count()
    }
}

/// Crashes a member, with or without closing its connections.
pub fn stop(world: &World, id: ReplicaId) {
    let is_killed = world.random().random_bool(0.5);
    if is_killed { kill(world, id) } else { crash(world, id) }
}
