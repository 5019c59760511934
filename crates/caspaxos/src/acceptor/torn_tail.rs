//! Acceptors whose store has discarded a *torn tail*: an incomplete last write.
//!
//! A write that a power cut or a kill interrupted was never acknowledged. But an acknowledged write
//! whose sector the disk has lost looks the same, and a quorum that includes this acceptor may then
//! miss a chosen value. So the acceptor is not *confirmed* (allowed to serve) until nothing depends
//! on what it may have lost.
//!
//! A *step* changes the configuration, and raises the acceptors' *fence*, so that they reject calls
//! under earlier configurations. A *rescan* rewrites every key. If the other acceptors are an
//! intact quorum, proposers make two steps that leave the acceptor lists unchanged:
//!
//! 1. The first step names the torn stores. Its fence ends the rounds that count on their promises.
//! 2. The second step follows a rescan, which leaves each value on an accept quorum of the others.
//!    A torn store that sees this step is like one that has merely been down, and is confirmed.
//!
//! Otherwise the cluster [resumes](crate::repair::resumption) once all acceptors respond, because
//! each chosen value is still on one of them. If all that held it have lost it, waiting does not
//! help.
//!
//! An operator who cannot wait accepts the risk by starting the acceptor without self-repair. The
//! acceptor keeps its store and its place in the lists throughout, so it then serves at once. Its
//! node also ends a resumption that has begun.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::acceptor::membership::Membership;
use crate::configuration::{
    AcceptorAddress, AcceptorId, Configuration, ConfigurationStep, Epoch, TORN_ENTRY,
};
use crate::message::AcceptorStatus;
use crate::store_version::StoreVersion;

/// The entry of [`Membership::known`] that marks a torn store, and the entry of
/// [`Configuration::addresses`] that holds the [`TornStores`]. Both maps are keyed by acceptor ID,
/// and this name is reserved.
///
/// A store's *mark* is its version when the tail was found, so it no longer applies once the store
/// has been admitted in a later epoch.
const ENTRY: &str = TORN_ENTRY;

/// The stores that the latest step has named.
#[derive(Serialize, Deserialize)]
struct TornStores {
    marks: BTreeMap<AcceptorId, StoreVersion>,
    is_rescanned: bool,
}

impl Configuration {
    fn torn_stores(&self) -> Option<TornStores> {
        serde_json::from_str(&self.addresses.get(&ENTRY.into())?.0).ok()
    }

    /// Whether torn stores wait for the rescan that follows the first step.
    pub fn awaits_torn_rescan(&self) -> bool {
        self.torn_stores().is_some_and(|it| !it.is_rescanned)
    }
}

impl Membership {
    /// Records what opening the store has found. Without `self_repair`, the store is trusted again.
    /// So is a sole acceptor's, because no other acceptor can have what it lost.
    pub fn note_tail(&mut self, is_torn: bool, self_repair: bool) {
        let configuration = self.fence.configuration.as_ref().filter(|_| self.cluster.is_some());
        let has_peers = configuration.is_some_and(|it| it.acceptors().count() > 1);
        if !self_repair || !has_peers {
            self.known.remove(&ENTRY.into());
        } else if is_torn {
            self.known.insert(ENTRY.into(), self.claim().store_version());
        }
        self.note_torn_rescan();
    }

    /// Whether the store may lack its last writes.
    pub fn is_torn(&self) -> bool {
        self.cluster.is_some() && mark(&self.known, self.admitted).is_some()
    }

    /// Trusts a torn store again if the fence shows that the others have rescanned without it.
    pub(crate) fn note_torn_rescan(&mut self) {
        let Some(own) = mark(&self.known, self.admitted) else { return };
        let named = self.fence.configuration.as_ref().and_then(Configuration::torn_stores);
        if named.is_some_and(|it| it.is_rescanned && it.marks.values().any(|mark| *mark == own)) {
            self.known.remove(&ENTRY.into());
        }
    }
}

impl AcceptorStatus {
    /// Whether the store may lack its last writes.
    pub fn is_torn(&self) -> bool {
        self.torn_mark().is_some()
    }

    fn torn_mark(&self) -> Option<StoreVersion> {
        mark(&self.known, self.claim.epoch).filter(|_| !self.is_confirmed)
    }
}

fn mark(known: &BTreeMap<AcceptorId, StoreVersion>, admitted: Epoch) -> Option<StoreVersion> {
    known.get(&ENTRY.into()).copied().filter(|it| it.epoch == admitted)
}

/// The next of the two steps, if one is due and an intact quorum of these `members` can make it.
/// `now` is the active configuration.
pub(crate) fn next_step(
    now: &Configuration,
    members: &BTreeMap<AcceptorId, AcceptorStatus>,
) -> Option<ConfigurationStep> {
    let torn = members.iter().filter_map(|(id, it)| Some((id.clone(), it.torn_mark()?)));
    let marks = BTreeMap::from_iter(torn);
    let intact = members.iter().filter(|(_, it)| it.is_confirmed).map(|(id, _)| id);
    if marks.is_empty() || !now.is_quorum(intact) {
        return None;
    }
    let names_all = |it: &TornStores| marks.iter().all(|(id, mark)| it.marks.get(id) == Some(mark));
    let next = match now.torn_stores() {
        Some(named) if names_all(&named) && named.is_rescanned => return None,
        Some(named) if names_all(&named) => TornStores { is_rescanned: true, ..named },
        // Keep the stores that are named already, in case they have only missed this poll.
        named => {
            let earlier = named.into_iter().flat_map(|it| it.marks).filter(|it| now.has(&it.0));
            TornStores { marks: earlier.chain(marks.clone()).collect(), is_rescanned: false }
        }
    };
    let entry = serde_json::to_string(&next).expect("it has only plain values");
    Some(ConfigurationStep {
        from: now.epoch,
        prepare: now.prepare.clone(),
        accept: now.accept.clone(),
        addresses: [(ENTRY.into(), AcceptorAddress(entry.into()))].into(),
        is_rescanned: next.is_rescanned,
    })
}

/// The operator's step that ends the wait for all acceptors.
pub(crate) const WITHOUT_SELF_REPAIR: &str = "If that cannot be mended, restart the waiting nodes \
    with --self-repair=false, which loses those writes even if they were acknowledged \
    (docs/gryadka/disasters.md#after-a-power-cut)";

/// Says why the `torn` acceptors do not serve, and how to continue without what they wait for.
pub(crate) fn explain_wait(torn: &[AcceptorId], why: &str) -> String {
    format!(
        "the stores of acceptors {torn:?} may lack their last writes after a power cut or a kill, \
         so they wait for all others: {why}. {WITHOUT_SELF_REPAIR}"
    )
}
