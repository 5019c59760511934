//! An acceptor as a node has it: the store that ships, on a log whose files lose what was
//! not synced.
//!
//! Calls are served in groups, and answered when the group is durable (rules 3 and 4).
//! A group is served at the moment when it ends, since nobody sees more of it before; if
//! the power is cut first, the disk fails in the middle of it.

use std::path::Path;

use acceptor_store::{AcceptorIdentity, AcceptorStore, EmbeddedStore};
use caspaxos::repair::{substitute, whole_in};
use caspaxos::{AcceptorId, Call, MembershipRequest, RegisterRequest, Reply, Request, Token};
use identity::start::{Flags, Mode, Response, Stage};
use kv::Key;
use seeds::volume::Volume;
use storage::{Disk, Durability, SimulatedDirectory, Space};

use super::flaw::Flaw;
use super::stored::Stored;
use crate::bugs::Bug;

/// A call and where its answer goes.
#[derive(Clone, Debug)]
pub struct PendingCall {
    pub requester: usize,
    /// The life of the asker.
    pub life: u64,
    pub token: Token,
    pub call: Call,
}

/// A disk that no acceptor runs on.
#[derive(Clone)]
pub struct IdleDisk {
    files: SimulatedDirectory,
    pub stored: Stored,
    /// Whether it may have been wiped when the power was cut.
    may_be_wiped: bool,
}

impl IdleDisk {
    /// A replacement for a lost disk.
    pub fn empty() -> IdleDisk {
        IdleDisk {
            files: SimulatedDirectory::default(),
            stored: Stored::default(),
            may_be_wiped: false,
        }
    }

    /// What an acceptor leaves that has served some calls.
    pub fn after(calls: &[Call]) -> IdleDisk {
        let mut acceptor = SimAcceptor::new(0, Flaw::Nothing);
        let replies = acceptor.running().0.serve(calls).expect("the disk works");
        let is_refused = |reply: &Reply| {
            !matches!(reply, Reply::FenceRaised { .. } | Reply::Confirmed(_) | Reply::Accepted)
        };
        assert!(!replies.iter().any(is_refused), "{replies:?}");
        acceptor.stop();
        IdleDisk { stored: acceptor.stored, files: acceptor.files, may_be_wiped: false }
    }
}

fn may_write(call: &Call) -> bool {
    !matches!(
        call.request,
        Request::Register(_, RegisterRequest::Read)
            | Request::List(_)
            | Request::Status
            | Request::Observe(_)
    )
}

pub struct SimAcceptor {
    /// Grows with each crash, so that the end of a group of an earlier life is told apart.
    pub life: u64,
    pub volume: Volume,
    /// Whether a stand-in responds. The files are then those that replace the corrupt ones.
    has_stand_in: bool,
    flaw: Flaw,
    files: SimulatedDirectory,
    /// None while it is down.
    running: Option<(EmbeddedStore, Disk)>,
    stored: Stored,
    /// See [`IdleDisk`].
    may_be_wiped: bool,
    group: Vec<PendingCall>,
    /// What comes while a group is served.
    next_group: Vec<PendingCall>,
    groups: u64,
}

const FLAGS: Flags = Flags {
    self_repair: true,
    is_alone: false,
    can_be_called: true,
    joins: false,
    replaces_cluster: false,
};

/// Gives a number below another one.
pub type Dice<'a> = &'a mut dyn FnMut(usize) -> usize;

impl SimAcceptor {
    /// An acceptor with a new disk.
    pub fn new(drawn: u64, flaw: Flaw) -> SimAcceptor {
        let mut acceptor = SimAcceptor {
            life: 0,
            volume: Volume::default(),
            has_stand_in: false,
            flaw,
            files: SimulatedDirectory::default(),
            running: None,
            stored: Stored::default(),
            may_be_wiped: false,
            group: Vec::new(),
            next_group: Vec::new(),
            groups: 0,
        };
        acceptor.start(drawn);
        let (store, disk) = acceptor.running();
        acceptor.stored = Stored::read(store, disk);
        acceptor
    }

    fn start(&mut self, drawn: u64) {
        let disk = Disk::simulated(&self.files, 16 << 10);
        if self.life.is_multiple_of(8) {
            disk.tidy().expect("the disk works");
        }
        if self.flaw == Flaw::ComesBackEmpty {
            for space in [Space::Registers, Space::Dead] {
                disk.remove_before(space, &[0xff]).expect("the disk works");
            }
            disk.commit(Default::default(), Durability::Now).expect("the disk works");
        }
        let identity = AcceptorIdentity { cluster: "sim".into(), acceptor: AcceptorId::from("a") };
        let store = EmbeddedStore::new(disk.clone(), Path::new("simulated"), identity, drawn);
        let store = store.expect("a disk is right after a crash");
        let mode = self.volume.start(FLAGS, |_| store.membership().cluster.is_some());
        self.has_stand_in = mode.expect("it can be repaired") == Mode::StandIn;
        self.running = Some((store, disk));
    }

    /// Starts again on its disk. An error is a broken invariant.
    pub fn restart(&mut self, is_confirmed: bool, drawn: u64) -> Result<(), String> {
        self.start(drawn);
        let membership = self.running().0.membership().clone();
        let fence = &membership.fence;
        if is_confirmed && let Some(cluster) = membership.cluster {
            let store_version = membership.claim().store_version();
            let request =
                Request::Membership(MembershipRequest::Confirm { store_version, tag: drawn });
            let (epoch, age) = (fence.epoch, fence.age);
            let call = Call { cluster: Some(cluster), epoch, age, request };
            let replies = self.running().0.serve(&[call]).expect("the disk works");
            assert!(matches!(replies[..], [Reply::Confirmed(_)]), "{replies:?}");
        }
        let is_forgetful =
            matches!(self.flaw, Flaw::ComesBackEmpty | Flaw::Acceptor(Bug::PromiseNotDurable));
        let may_be_wiped = std::mem::take(&mut self.may_be_wiped);
        self.note_change(is_forgetful || may_be_wiped)
    }

    fn running(&mut self) -> &mut (EmbeddedStore, Disk) {
        self.running.as_mut().expect("it runs")
    }

    pub fn is_down(&self) -> bool {
        self.running.is_none()
    }

    /// What it has stored, or had when it crashed.
    pub fn stored(&self) -> &Stored {
        &self.stored
    }

    /// A copy of its disk, as of a directory that is copied.
    pub fn copy_disk(&self) -> IdleDisk {
        let files = SimulatedDirectory::new(self.files.files());
        IdleDisk { files, stored: self.stored.clone(), may_be_wiped: false }
    }

    /// The machine gets the disk of an acceptor of an earlier cluster or an old copy
    /// of its own, or its own one back; it must have crashed before.
    pub fn exchange_disk(&mut self, other: IdleDisk) -> IdleDisk {
        assert!(self.is_down(), "an acceptor runs on the disk");
        IdleDisk {
            files: std::mem::replace(&mut self.files, other.files),
            stored: std::mem::replace(&mut self.stored, other.stored),
            may_be_wiped: std::mem::replace(&mut self.may_be_wiped, other.may_be_wiped),
        }
    }

    /// Takes a call in. True when a group begins, which [`SimAcceptor::end_group`] ends.
    pub fn take(&mut self, call: PendingCall) -> bool {
        self.next_group.push(call);
        self.begin_group()
    }

    fn begin_group(&mut self) -> bool {
        let begins = self.group.is_empty() && !self.next_group.is_empty();
        if begins {
            self.group = std::mem::take(&mut self.next_group);
        }
        begins
    }

    /// Whether the group waits for the disk.
    pub fn has_writes(&self) -> bool {
        self.group.iter().any(|pending| may_write(&pending.call))
    }

    /// Serves the group. Gives its calls with the replies, which may leave now, and tells
    /// whether another group begins. An error is a broken invariant.
    pub fn end_group(&mut self) -> Result<(Vec<(PendingCall, Reply)>, bool), String> {
        let group = std::mem::take(&mut self.group);
        let calls: Vec<Call> = group.iter().map(|pending| pending.call.clone()).collect();
        let replies = self.serve(&calls)?;
        self.groups += 1;
        if self.groups.is_multiple_of(32) {
            self.running().1.tidy().expect("the disk works");
        }
        Ok((group.into_iter().zip(replies).collect(), self.begin_group()))
    }

    /// Serves calls at once. An error is a broken invariant.
    pub fn serve(&mut self, calls: &[Call]) -> Result<Vec<Reply>, String> {
        if self.has_stand_in {
            let replies = Vec::from_iter(
                calls.iter().map(|call| substitute(None, self.stored.membership.nonce, call)),
            );
            if replies.contains(&None) {
                self.volume.handle(FLAGS, Response::QuorumConfirmed(None))?;
                self.has_stand_in = self.volume.start(FLAGS, |_| false)? == Mode::StandIn;
            }
            return Ok(replies.into_iter().map(|it| it.unwrap_or(Reply::NotAMember)).collect());
        }
        let replies = self.running().0.serve(calls).expect("the disk works");
        if !calls.iter().any(may_write) {
            return Ok(replies);
        }
        self.note_change(calls.iter().any(|call| call.request.is_wipe()))?;
        if self.volume.record.stage == Stage::Replacing || self.volume.record.cluster.is_none() {
            self.note_whole()?;
        }
        let alarm = calls.iter().zip(&replies).find(|(call, reply)| self.is_alarm(call, reply));
        match alarm {
            Some((call, _)) => Err(format!("alarm: two values under one ballot: {call:?}")),
            None => Ok(replies),
        }
    }

    /// Records the cluster, and deletes what was set aside, once it needs no repair.
    fn note_whole(&mut self) -> Result<(), String> {
        let mut own = self.running().0.membership().clone();
        // Every simulated store has the same name.
        own.id = own.fence.configuration.as_ref().and_then(|it| it.acceptors().next().cloned());
        let Some((cluster, _)) = whole_in(&own) else { return Ok(()) };
        self.volume.handle(
            FLAGS,
            Response::Whole { cluster, members: Default::default(), was_admitted: false },
        )
    }

    fn is_alarm(&self, call: &Call, reply: &Reply) -> bool {
        match (&call.request, reply) {
            (
                Request::Register(key, RegisterRequest::Accept { ballot, .. }),
                Reply::Conflict { .. },
            ) => self.stored.registers.get(key).is_some_and(|it| it.accepted == *ballot),
            _ => false,
        }
    }

    fn note_change(&mut self, may_go_back: bool) -> Result<(), String> {
        let (store, disk) = self.running();
        let new = Stored::read(store, disk);
        let before = std::mem::replace(&mut self.stored, new);
        before.check_change(&self.stored, may_go_back)
    }

    /// The keys that are deleted here.
    pub fn dead_keys(&self) -> Vec<(Key, u64)> {
        let dead = self.stored.registers.iter().filter(|(_, register)| register.is_dead());
        dead.map(|(key, register)| (key.clone(), register.value.record.modified_index)).collect()
    }

    /// Cuts the power, in the middle of the group if there is one. Tells of how many calls
    /// that is.
    pub fn crash(&mut self, random_source: Dice<'_>) -> usize {
        let interrupted = std::mem::take(&mut self.group);
        self.next_group.clear();
        self.life += 1;
        if let Some((store, _)) =
            self.running.as_mut().filter(|_| !interrupted.is_empty() && !self.has_stand_in)
        {
            self.files.fail_after(random_source(4) as u64, false);
            let calls: Vec<Call> = interrupted.iter().map(|pending| pending.call.clone()).collect();
            self.may_be_wiped = calls.iter().any(|call| call.request.is_wipe());
            // Nobody is answered any more.
            let _ = store.serve(&calls);
        }
        self.running = None;
        self.files = self.files.cut_power(random_source);
        interrupted.len()
    }

    fn stop(&mut self) {
        let (store, disk) = self.running();
        self.stored = Stored::read(store, disk);
        self.running = None;
        self.files = self.files.kill();
    }
}
