//! An acceptor loses its disk while the membership changes, and requests that admitted its
//! previous store arrive once more.

use caspaxos::{AcceptorId, Call, Configuration, MembershipRequest, Request, Token};
use kv::Key;
use rand::RngExt;
use seeds::pick;

use super::super::acceptor::IdleDisk;
use super::{Happening, World};

/// The state of this fault. A seed loses one disk at most.
#[derive(Default)]
pub struct DiskLoss {
    /// Admission requests of which the network holds a duplicate, with their acceptors.
    duplicates: Vec<(usize, Call)>,
    is_planned: bool,
    lost: Option<usize>,
}

impl World {
    /// Holds back a duplicate of an admission, and may plan the loss of the admitted disk.
    pub(super) fn watch_admission(&mut self, acceptor: usize, call: &Call) {
        let Request::Membership(
            MembershipRequest::Admit { is_founding, .. }
            | MembershipRequest::AdmitStore { is_founding, .. },
        ) = call.request
        else {
            return;
        };
        self.disk_loss.duplicates.push((acceptor, call.clone()));
        if !self.parameters.loses_a_disk || self.disk_loss.lost.is_some() {
            return;
        }
        let chance = if is_founding { 0.01 } else { 0.3 };
        if !self.disk_loss.is_planned && self.random.random_bool(chance) {
            let longest = *pick(&mut self.random, &[10_000, 30_000, 300_000]);
            let after = self.random.random_range(0..longest);
            self.plan_disk_loss(acceptor, after);
        }
    }

    /// May take an acceptor down as a step comes into effect, until the newest one loses its
    /// disk: the first then misses all that the second promised and accepted.
    pub(super) fn watch_step(&mut self, configuration: &Configuration) -> Result<(), String> {
        let members: Vec<usize> = configuration.acceptors().map(|id| self.index_of(id)).collect();
        let [others @ .., newest] = &members[..] else { return Ok(()) };
        let is_due = self.parameters.loses_a_disk && !self.disk_loss.is_planned;
        if !is_due || self.is_settling || others.len() < 2 {
            return Ok(());
        }
        let outage = self.random.random_range(20_000..200_000);
        self.plan_disk_loss(*newest, outage);
        let absent = *pick(&mut self.random, others);
        self.crash_acceptor(absent, outage)
    }

    fn plan_disk_loss(&mut self, acceptor: usize, after: u64) {
        self.disk_loss.is_planned = true;
        self.plan(after, Happening::DiskIsLost(acceptor));
    }

    pub(super) fn on_disk_lost(&mut self, acceptor: usize) -> Result<(), String> {
        // While a cluster is bootstrapped, the remedy is to start again with empty stores.
        let founders = self.parameters.configuration.acceptors();
        let is_admitted = |id| self.acceptors[self.index_of(id)].stored().membership.cluster;
        if self.is_settling || founders.map(is_admitted).any(|cluster| cluster.is_none()) {
            return Ok(());
        }
        self.note(|_| format!("a{} loses its disk", acceptor + 1));
        self.statistics.disks_lost += 1;
        self.disk_loss.lost = Some(acceptor);
        self.cut_power(acceptor);
        self.acceptors[acceptor].exchange_disk(IdleDisk::empty());
        self.restart_acceptor(acceptor)?;
        self.replay_admissions(acceptor);
        // One of those that knew the lost store may be unable to say so.
        let witness = self.random.random_range(0..3);
        let outage = self.random.random_range(1_000..200_000);
        self.crash_acceptor(witness, outage)
    }

    /// Delivers the held duplicates to an acceptor that has another store now.
    pub(super) fn replay_admissions(&mut self, acceptor: usize) {
        let duplicates = std::mem::take(&mut self.disk_loss.duplicates);
        for (_, call) in duplicates.into_iter().filter(|(to, _)| *to == acceptor) {
            self.statistics.late_admissions += 1;
            let (requester, after) = (self.operator_index(), self.random.random_range(0..5_000));
            let token = Token { key: Key::configuration(), round: 0 };
            self.plan(after, Happening::Request { requester, life: 0, acceptor, token, call });
        }
    }

    /// Whether a configuration that a proposer or an acceptor still holds has no quorum without
    /// the lost disk. Progress is not required then; a linearizable history is.
    pub(super) fn is_quorum_lost(&self) -> bool {
        let Some(lost) = self.disk_loss.lost else { return false };
        let lost = std::slice::from_ref(&self.names[lost]);
        let stored = self.acceptors.iter().filter_map(|acceptor| {
            let register = acceptor.stored().registers.get(&Key::configuration())?;
            serde_json::from_slice::<Configuration>(register.value.record.value.as_ref()?).ok()
        });
        let newest = stored.max_by_key(|configuration| configuration.epoch);
        let in_use = self.proposers.iter().map(|proposer| proposer.configuration());
        in_use.chain(&newest).any(|Configuration { prepare, accept, .. }| {
            prepare.is_out_of_reach_without(lost) || accept.is_out_of_reach_without(lost)
        })
    }

    pub(super) fn index_of(&self, id: &AcceptorId) -> usize {
        self.names.iter().position(|name| name == id).expect("it is listed")
    }
}
