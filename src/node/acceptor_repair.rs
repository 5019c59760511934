//! The stores of an embedded acceptor with self-repair. Proposers
//! [drive](crate::caspaxos::repair) the repair.

use super::repair::Repair;
use super::repair_record::Stage;
use crate::actors::health_checks::is_suspect;
use crate::caspaxos::repair::{SUSPECT, stand_in};
use crate::caspaxos::{Call, Epoch, Reply};
use crate::identity::Nonce;
use crate::raft::Remedy;
use crate::store::{AcceptorStore, EmbeddedStore, StoreError};

/// Takes the place of a damaged store, until a proposer wipes it.
pub struct StandIn(pub Repair, pub Nonce);

impl AcceptorStore for StandIn {
    fn serve(&mut self, calls: &[Call]) -> Result<Vec<Reply>, StoreError> {
        let held = self.0.record().cluster;
        let reply = |call| {
            stand_in(held, self.1, call).unwrap_or_else(|| self.0.apply(Remedy::SetAside, None))
        };
        Ok(calls.iter().map(reply).collect())
    }
}

/// An intact store, whose repair record is kept current.
pub struct Followed {
    store: EmbeddedStore,
    repair: Repair,
    /// The epoch in which the record was last brought up to date.
    recorded: Option<Epoch>,
}

impl Followed {
    pub fn new(store: EmbeddedStore, repair: Repair) -> Followed {
        Followed { store, repair, recorded: None }
    }

    fn record(&mut self) -> Option<()> {
        let membership = self.store.membership();
        let known = membership.fence.configuration.as_ref();
        let now = known.filter(|it| Some(it.epoch) != self.recorded)?;
        let own = membership.id.as_ref().filter(|_| membership.generations.serves())?;
        if now.patient().is_some() || now.acceptors().all(|id| id != own) {
            return None;
        }
        let current = (
            Some(membership.cluster?),
            (0..).zip(now.acceptors().map(ToString::to_string)).collect(),
        );
        let repair = self.repair.clone();
        // Deleting a store must not hold up calls.
        let settle = move || repair.settle(current, repair.record().stage == Stage::Replacing);
        self.recorded = std::thread::Builder::new().spawn(settle).ok().map(|_| now.epoch);
        Some(())
    }
}

impl AcceptorStore for Followed {
    fn serve(&mut self, calls: &[Call]) -> Result<Vec<Reply>, StoreError> {
        let mut replies = self.store.serve(calls)?;
        self.record();
        for reply in &mut replies {
            if let Reply::Status(status) = reply
                && is_suspect()
            {
                status.known.insert(SUSPECT.into(), Default::default());
            }
        }
        Ok(replies)
    }

    fn why_full(&self) -> String {
        self.store.why_full()
    }
}
