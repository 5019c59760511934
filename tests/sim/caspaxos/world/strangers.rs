//! Who is none of the cluster: an acceptor with the data of an earlier one, or an
//! old copy of its own, and callers that make up what they say.

use caspaxos::{
    AcceptorId, Age, Ballot, Call, Caller, Configuration, Epoch, Event, Fence, Membership,
    MembershipRequest, RegisterRequest, RegisterValue, Request, StaleStore, StoreVersion,
    TombstoneFloor,
};
use identity::ClusterId;
use identity::generation::Generation;
use kv::{Key, Record};
use rand::RngExt;

use super::super::acceptor::IdleDisk;
use super::{Happening, World};

/// The earlier cluster.
const EARLIER: Option<ClusterId> = ClusterId::new(1);

impl World {
    /// An acceptor crashes and comes back with the data of an earlier cluster,
    /// whose ballots are higher and whose configuration may be newer.
    pub(super) fn replace_disk(&mut self, acceptor: usize, outage: u64) -> Result<(), String> {
        // A proposer that lost its data cannot tell the only acceptor there is.
        let is_alone_in = |it: &Configuration| it.prepare.acceptors.len() == 1;
        let is_alone = is_alone_in(&self.parameters.configuration)
            || self.proposers.iter().any(|it| is_alone_in(it.configuration()));
        if self.acceptors[acceptor].is_down() || !self.true_disks.is_empty() || is_alone {
            return Ok(());
        }
        self.statistics.strangers += 1;
        let earlier = self.earlier_disk();
        self.come_back_with(acceptor, earlier, outage)
    }

    /// An acceptor crashes and comes back with an old copy of its disk, if there is
    /// one and all others can tell: as nobody could else. Or its disk is copied.
    pub(super) fn put_back_copy(&mut self, acceptor: usize, outage: u64) -> Result<(), String> {
        if self.acceptors[acceptor].is_down() || !self.true_disks.is_empty() {
            return Ok(());
        }
        let copy = self.copies.remove(&acceptor);
        let Some(copy) = copy.filter(|copy| self.is_known_to_be_old(acceptor, copy)) else {
            let copied = self.acceptors[acceptor].copy_disk();
            self.note(|_| format!("the disk of a{} is copied", acceptor + 1));
            self.copies.insert(acceptor, copied);
            return Ok(());
        };
        self.statistics.old_copies += 1;
        self.had_old_copies.insert(acceptor);
        // It takes several exchanges to find a copy out.
        self.come_back_with(acceptor, copy, 2 * outage)
    }

    pub(super) fn is_known_to_be_old(&self, acceptor: usize, copy: &IdleDisk) -> bool {
        let mut opened = copy.stored.membership.clone();
        opened.open(0);
        if opened.cluster.is_none() {
            // It is admitted again, as one of the founders.
            opened.admitted = self.acceptors[acceptor].stored().membership.admitted;
        }
        let all = (0..self.acceptors.len()).filter(|other| *other != acceptor);
        let mut others = all.map(|other| &self.acceptors[other].stored().membership);
        let can_tell = |other: &Membership| {
            let known = other.known.get(&self.names[acceptor]);
            known.is_some_and(|known| !opened.claim().continues(*known))
        };
        self.acceptors.len() > 1 && others.all(can_tell)
    }

    /// Nobody is taken for an old copy who is none.
    pub(super) fn on_old_copy(&mut self, old: &StaleStore) -> Result<(), String> {
        self.note(|_| format!("found: {old:?}"));
        let place =
            |id: &AcceptorId| self.names.iter().position(|name| name == id).expect("it is listed");
        let (acceptor, witness) = (place(&old.acceptor), place(&old.witness));
        match self.true_disks.contains_key(&acceptor) {
            true => self.statistics.old_copies_found += 1,
            false if self.parameters.repairs && self.had_old_copies.contains(&acceptor) => {}
            // A slow proposer has admitted a new store in the step that had admitted the lost one.
            false
                if self.repairing.destroyed.iter().any(|(of, lost)| {
                    *of == acceptor && lost.epoch == old.told.epoch && lost.epoch == old.known.epoch
                }) => {}
            // What an old copy of the witness was told by an old copy of it.
            false if self.had_old_copies.contains(&witness) => {}
            // It may have its newest disk back by now.
            false
                if self.acceptors[acceptor].stored().membership.claim().store_version()
                    != old.told => {}
            false => return Err(format!("a{} is no old copy: {old:?}", acceptor + 1)),
        }
        Ok(())
    }

    /// Whether disks are copied: where acceptors are not just taken for what they
    /// should be, and all know each other from the beginning.
    pub(super) fn has_copies(&self) -> bool {
        self.checks_generations() && self.parameters.changes.is_none()
    }

    pub(super) fn plan_marks(&mut self) {
        if self.has_copies() {
            let after = self.random.random_range(5_000..80_000);
            self.plan(after, Happening::Marks);
        }
    }

    pub(super) fn on_marks(&mut self) -> Result<(), String> {
        if self.is_settling {
            return Ok(());
        }
        self.plan_marks();
        let proposer = self.random.random_range(0..self.proposers.len());
        let life = self.proposers[proposer].life;
        self.give(proposer, life, Event::MarkDue)
    }

    fn come_back_with(
        &mut self,
        acceptor: usize,
        disk: IdleDisk,
        outage: u64,
    ) -> Result<(), String> {
        self.crash_acceptor(acceptor, outage)?;
        self.note(|_| {
            format!("a{} comes back with {:?}", acceptor + 1, disk.stored.membership.claim())
        });
        let own = self.acceptors[acceptor].exchange_disk(disk);
        self.true_disks.insert(acceptor, own);
        let stay = self.random.random_range(1..20) * outage;
        self.plan(outage + stay, Happening::AcceptorIsItselfAgain(acceptor));
        Ok(())
    }

    pub(super) fn give_back_disk(&mut self, acceptor: usize) -> Result<(), String> {
        let Some(own) = self.true_disks.remove(&acceptor) else { return Ok(()) };
        self.note(|_| format!("a{} is itself again", acceptor + 1));
        self.cut_power(acceptor);
        self.acceptors[acceptor].exchange_disk(own);
        self.restart_acceptor(acceptor)
    }

    fn earlier_disk(&mut self) -> IdleDisk {
        let epoch = Epoch(self.random.random_range(1..9));
        let configuration = Configuration { epoch, ..self.parameters.configuration.clone() };
        let fence = Fence { epoch, configuration: Some(configuration), ..Fence::default() };
        let admit = MembershipRequest::Admit { fence, counter: 0, is_founding: true };
        let store_version = StoreVersion { epoch, generation: Generation { count: 1, tag: 0 } };
        let confirm = MembershipRequest::Confirm { store_version, tag: 0 };
        let proposer = "old".parse().expect("it is short");
        let ballot = Ballot { counter: 1 << 30, proposer, ..Ballot::ZERO };
        let record =
            Record { value: Some("old".into()), created_index: 1, modified_index: 1 << 30 };
        let accept = |key: &Key| {
            let value = RegisterValue { record: record.clone(), ..RegisterValue::default() };
            Request::Register(key.clone(), RegisterRequest::Accept { ballot, value, next: ballot })
        };
        let membership = [admit, confirm].map(Request::Membership);
        let requests = membership.into_iter().chain(self.keys.iter().map(accept));
        let caller = Caller { cluster: EARLIER, epoch, age: Age::default() };
        let calls: Vec<Call> = requests.map(|request| caller.call(request)).collect();
        IdleDisk::after(&calls)
    }

    /// A call of somebody who knows nothing, or belongs elsewhere, or makes up an
    /// epoch, an age or a ballot. It must change nothing at all.
    pub(super) fn call_of_a_stranger(&mut self, acceptor: usize) -> Result<(), String> {
        if self.acceptors[acceptor].is_down() {
            return Ok(());
        }
        let known = self.acceptors[acceptor].stored().clone();
        let key = self.keys[self.random.random_range(0..self.keys.len())].clone();
        let far = Ballot { counter: u64::MAX, ..Ballot::ZERO };
        let fence = known.membership.fence.clone();
        let floor = TombstoneFloor { counter: u64::MAX, index: 0 };
        let (same, none) = (known.membership.cluster, None);
        let (now, age) = (fence.epoch, fence.age);
        let made_up = Epoch(now.0 + self.random.random_range(1..4));
        let read = Request::Register(key.clone(), RegisterRequest::Read);
        let value = RegisterValue::default();
        let accept = Request::Register(
            key.clone(),
            RegisterRequest::Accept { ballot: far, value, next: far },
        );
        let calls = [
            (none, now, read.clone()),
            (EARLIER, now, read.clone()),
            (same, made_up, read),
            (EARLIER, made_up, Request::Membership(MembershipRequest::Wipe)),
            (same, now, Request::Register(key, RegisterRequest::Prepare { ballot: far })),
            (same, now, accept),
            (
                same,
                now,
                Request::Membership(MembershipRequest::RaiseFence {
                    fence: Fence { floor, ..fence.clone() },
                }),
            ),
            (
                same,
                made_up,
                Request::Membership(MembershipRequest::RaiseFence {
                    fence: Fence { epoch: made_up, ..fence.clone() },
                }),
            ),
            (
                EARLIER,
                made_up,
                Request::Membership(MembershipRequest::RaiseFence {
                    fence: Fence { age: Age(u64::MAX), ..fence },
                }),
            ),
        ];
        let (cluster, epoch, request) = calls[self.random.random_range(0..calls.len())].clone();
        let call: Call = Caller { cluster, epoch, age }.call(request);
        // Of the cluster that it is of for the moment, anybody may be a caller.
        if self.true_disks.contains_key(&acceptor) && call.cluster == EARLIER {
            return Ok(());
        }
        self.note(|_| format!("a stranger calls a{}: {call:?}", acceptor + 1));
        self.acceptors[acceptor].serve(std::slice::from_ref(&call))?;
        match *self.acceptors[acceptor].stored() == known {
            true => Ok(()),
            false => Err(format!("a stranger has changed a{}: {call:?}", acceptor + 1)),
        }
    }
}
