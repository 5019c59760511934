//! The acceptor as a node runs it, on a log whose power is cut behind each call.

use std::path::Path;

use acceptor_store::{AcceptorIdentity, AcceptorStore, EmbeddedStore};
use caspaxos::{Call, MembershipRequest, Reply, Request};
use storage::{Disk, SimulatedDirectory};

/// The files of an acceptor that does not run. They never change.
#[derive(Clone, Default)]
pub struct Stored(SimulatedDirectory);

impl Stored {
    /// Starts it on a copy of the files, and has it serve a call. Gives what was synced then.
    pub fn serve(&self, call: &Call, is_confirmed: bool) -> (Stored, Reply) {
        let directory = SimulatedDirectory::new(self.0.files());
        let disk = Disk::simulated(&directory, 4 << 10);
        let identity = AcceptorIdentity { cluster: "model".into(), acceptor: "a1".into() };
        // The nonce of a new acceptor in memory is 0 too.
        let store = EmbeddedStore::new(disk.clone(), Path::new("simulated"), identity, 0);
        let mut store = store.expect("a disk is right after a power cut");
        if is_confirmed {
            let membership = store.membership();
            let store_version = membership.claim().store_version();
            let request = Request::Membership(MembershipRequest::Confirm { store_version, tag: 1 });
            let (epoch, age) = (membership.fence.epoch, membership.fence.age);
            let confirm = Call { cluster: membership.cluster, epoch, age, request };
            store.serve(&[confirm]).expect("the disk works");
        }
        disk.tidy().expect("the disk works");
        let reply = store.serve(std::slice::from_ref(call)).expect("the disk works").remove(0);
        (Stored(directory.cut_power(&mut |below| below - 1)), reply)
    }
}
