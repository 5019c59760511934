//! Records why this node's acceptor stores, embedded or in Redis, are not serving.
//!
//! The protocol sees only a missing reply or [`Reply::Full`]. Clients and operators need the
//! store's own reason, such as Redis's `OOM`.
//!
//! An *embedded* acceptor (the node's *own*) stores on the local disk, which is queried directly. A
//! Redis store is wrapped by `observe`, which records its errors. `StoreProblems` also shares the
//! inputs and the progress of *repair*, which wipes and refills a faulty acceptor.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use acceptor_store::{AcceptorStore, StoreError};
use caspaxos::repair::readiness::{OwnAcceptor, Reachability};
use caspaxos::{AcceptorId, Call, Reply};
use health::status::Repair;
use identity::ClusterId;
use storage::Disk;

/// How long a rejected write is reported if no other write follows to confirm or refute it.
const REJECTION_LIFETIME: Duration = Duration::from_secs(60);

/// The current problems of the node's acceptor stores, shared by all of its proposer shards.
#[derive(Default)]
pub struct StoreProblems {
    own: OnceLock<(AcceptorId, Disk)>,
    /// The cluster whose quorums may include the embedded acceptor, if any.
    counts_in: Mutex<Option<ClusterId>>,
    /// Whether the peers can reach the embedded acceptor.
    reach: Mutex<Reachability>,
    observed: Mutex<BTreeMap<AcceptorId, Problems>>,
    /// The repair in progress, if any.
    repair: Mutex<Option<Repair>>,
}

#[derive(Default)]
struct Problems {
    error: Option<String>,
    rejected_write: Option<(Instant, String)>,
}

impl StoreProblems {
    /// Says whether the disk or the memory is full, or the data directory is gone.
    fn of_disk(disk: &Disk) -> Option<&'static str> {
        if disk.is_displaced() {
            return Some(storage::DISPLACED);
        }
        match disk.account().shortage()? {
            health::capacity::Shortage::Disk => Some("its disk is full"),
            _ => Some("its memory is full"),
        }
    }

    /// Registers the acceptor that is embedded in this node.
    pub fn set_own(&self, id: AcceptorId, disk: Disk) {
        self.own.get_or_init(|| (id, disk));
    }

    pub fn set_counts_in(&self, cluster: Option<ClusterId>) {
        *self.counts_in.lock().unwrap_or_else(PoisonError::into_inner) = cluster;
    }

    pub fn set_reach(&self, reach: Reachability) {
        *self.reach.lock().unwrap_or_else(PoisonError::into_inner) = reach;
    }

    /// The acceptor that is embedded in this node.
    pub fn own(&self) -> Option<OwnAcceptor> {
        Some(OwnAcceptor {
            id: self.own.get()?.0.clone(),
            counts_in: *self.counts_in.lock().unwrap_or_else(PoisonError::into_inner),
            reach: self.reach.lock().unwrap_or_else(PoisonError::into_inner).clone(),
        })
    }

    /// The embedded acceptor, if it takes no new data.
    pub fn own_if_full(&self) -> Option<AcceptorId> {
        self.own.get().filter(|(_, disk)| Self::of_disk(disk).is_some()).map(|(id, _)| id.clone())
    }

    /// Whether the embedded acceptor's data directory is gone.
    pub fn is_own_displaced(&self) -> bool {
        self.own.get().is_some_and(|(_, disk)| disk.is_displaced())
    }

    /// Wraps an external store so that its failures are recorded here.
    pub fn observe(
        self: &Arc<Self>,
        id: &AcceptorId,
        store: impl AcceptorStore + 'static,
    ) -> Box<dyn AcceptorStore> {
        Box::new(ObservedStore { id: id.clone(), store, problems: self.clone() })
    }

    /// The reason that an external store gave for its current failure.
    pub fn reason(&self, id: &AcceptorId) -> Option<String> {
        let observed = self.lock();
        let Problems { error, rejected_write } = observed.get(id)?;
        let recent = rejected_write.as_ref().filter(|(at, _)| at.elapsed() < REJECTION_LIFETIME);
        error.as_ref().or(recent.map(|(_, why)| why)).cloned()
    }

    /// An acceptor's current problem: an external store's [`Self::reason`], or a lack of space.
    pub fn current(&self, id: &AcceptorId) -> Option<String> {
        match self.own.get() {
            Some((own, disk)) if own == id => Self::of_disk(disk).map(str::to_owned),
            _ => self.reason(id),
        }
    }

    pub fn repair(&self) -> Option<Repair> {
        self.repair.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub fn set_repair(&self, description: Option<Repair>) {
        *self.repair.lock().unwrap_or_else(PoisonError::into_inner) = description;
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<AcceptorId, Problems>> {
        self.observed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct ObservedStore<S> {
    id: AcceptorId,
    store: S,
    problems: Arc<StoreProblems>,
}

impl<S: AcceptorStore> AcceptorStore for ObservedStore<S> {
    fn serve(&mut self, calls: &[Call]) -> Result<Vec<Reply>, StoreError> {
        let result = self.store.serve(calls);
        let mut observed = self.problems.lock();
        let problems = observed.entry(self.id.clone()).or_default();
        problems.error = result.as_ref().err().map(ToString::to_string);
        let replies = result.as_deref().unwrap_or_default();
        if replies.contains(&Reply::Full) {
            problems.rejected_write = Some((Instant::now(), self.why_full()));
        } else if calls
            .iter()
            .zip(replies)
            .any(|(call, reply)| call.request.needs_space() && *reply == Reply::Accepted)
        {
            problems.rejected_write = None;
        }
        result
    }

    fn why_full(&self) -> String {
        self.store.why_full()
    }
}

/// Clears the store's recorded failure, which would stay forever if the next store is not wrapped.
impl<S> Drop for ObservedStore<S> {
    fn drop(&mut self) {
        self.problems.lock().remove(&self.id);
    }
}
