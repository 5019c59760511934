//! Deduces from the acceptors' statuses which cluster they belong to, or that a new one may be
//! bootstrapped. `bootstrap.rs` collects the statuses for a starting proposer, and explains the
//! rules.
//!
//! A new cluster's ID is derived from its configuration and its stores' *nonces* (random IDs). So a
//! store that has been replaced since bootstrap leads to a different ID, which is how data loss is
//! distinguished from an unfinished bootstrap.

use std::collections::BTreeMap;

use identity::{ClusterId, ClusterIdBuilder};

use crate::configuration::{AcceptorId, Configuration, Epoch, Quorum};
use crate::fence::Fence;
use crate::message::AcceptorStatus;
use crate::proposer::error::Unidentified;

/// The statuses that a proposer has collected while discovering its cluster.
#[derive(Clone, Debug)]
pub struct StatusResponses {
    /// The configuration that the proposer was given.
    pub given: Configuration,
    /// The cluster that the proposer belonged to before, if any.
    previous: Option<ClusterId>,
    pub by_acceptor: BTreeMap<AcceptorId, AcceptorStatus>,
}

/// The conclusion from the statuses.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DiscoveryResult {
    /// The cluster is to be bootstrapped with this ID.
    Founds(ClusterId),
    /// The proposer belongs to this cluster. The listed initial members are not admitted yet.
    Belongs(ClusterId, Vec<AcceptorId>),
}

impl StatusResponses {
    pub fn new(given: Configuration, previous: Option<ClusterId>) -> Self {
        StatusResponses { given, previous, by_acceptor: BTreeMap::new() }
    }

    /// The configuration that discovery uses: the newest that members of the `previous` cluster
    /// report. Without a previous cluster, it is the newest of all reports, provided that they name
    /// one cluster. In all other cases, or if no report is newer, it is `given`.
    pub(crate) fn newest(&self) -> &Configuration {
        let (all, previous) = (self.by_acceptor.values(), self.previous);
        let mut clusters = all.clone().filter_map(|status| status.cluster);
        let first = clusters.next();
        if previous.is_none() && clusters.any(|other| Some(other) != first) {
            return &self.given;
        }
        let of_it = all.filter(|status| previous.is_none() || status.cluster == previous);
        let seen = of_it.filter_map(|status| status.fence.configuration.as_ref());
        let newer = seen.filter(|seen| seen.epoch > self.given.epoch);
        newer.max_by_key(|seen| seen.epoch).unwrap_or(&self.given)
    }

    /// The acceptors of the `newest` configuration that have not responded.
    pub(crate) fn silent(&self) -> Vec<AcceptorId> {
        let is_silent = |id: &&AcceptorId| !self.by_acceptor.contains_key(*id);
        self.newest().acceptors().filter(is_silent).cloned().collect()
    }

    /// The newest fence that the cluster's acceptors have reported.
    pub(crate) fn fence_of(&self, cluster: ClusterId) -> Fence {
        let mut newest = Fence::default();
        self.of(cluster).for_each(|(_, status)| newest.raise(&status.fence));
        newest
    }

    /// The answers of the acceptors that belong to a cluster.
    pub fn of(&self, cluster: ClusterId) -> impl Iterator<Item = (&AcceptorId, &AcceptorStatus)> {
        self.by_acceptor.iter().filter(move |(_, status)| status.cluster == Some(cluster))
    }

    /// The configuration's acceptors that have responded, with their statuses.
    fn asked(&self) -> impl Iterator<Item = (&AcceptorId, &AcceptorStatus)> {
        self.newest().acceptors().filter_map(|id| Some((id, self.by_acceptor.get(id)?)))
    }

    /// Determines the cluster, or explains why the statuses do not identify one.
    pub(crate) fn find(&self) -> Result<DiscoveryResult, Unidentified> {
        self.check_stores()?;
        // After a power cut, the prepare quorum may be raised to all acceptors for a while. Use the
        // normal quorum, because a store that has lost its last write still knows its cluster.
        let configuration = self.newest().trusting_torn_stores();
        let mut members: BTreeMap<ClusterId, Vec<AcceptorId>> = BTreeMap::new();
        for (id, status) in &self.by_acceptor {
            if let Some(held) = status.cluster {
                members.entry(held).or_default().push(id.clone());
            }
        }
        let is_quorum = |(_, holders): &(&ClusterId, &Vec<AcceptorId>)| {
            configuration.prepare.is_met_by(holders) && configuration.accept.is_met_by(holders)
        };
        if let Some((&cluster, holders)) = members.iter().find(is_quorum) {
            self.check_previous(cluster, &holders[0])?;
            self.check_configuration(cluster)?;
            return Ok(DiscoveryResult::Belongs(cluster, self.missing_members(cluster)));
        }
        let mut members =
            members.into_iter().map(|(cluster, holders)| (holders[0].clone(), cluster));
        match (members.next(), members.next()) {
            (None, _) => self.find_among_empty(),
            (Some((holder, cluster)), None) => self.find_without_quorum(holder, cluster),
            (Some(one), Some(other)) => Err(Unidentified::TwoClusters(one, other)),
        }
    }

    fn find_among_empty(&self) -> Result<DiscoveryResult, Unidentified> {
        if let Some((id, _)) = self.asked().find(|(_, status)| status.registers > 0) {
            return Err(Unidentified::NotEmpty(id.clone()));
        }
        self.check_silent()?;
        match self.previous {
            None => Ok(DiscoveryResult::Founds(self.bootstrap_id())),
            Some(cluster) => {
                let empty = self.newest().acceptors().cloned().collect();
                Err(Unidentified::AllLost { cluster, empty })
            }
        }
    }

    /// Handles the case where some acceptors belong to one cluster but are not a quorum.
    fn find_without_quorum(
        &self,
        holder: AcceptorId,
        cluster: ClusterId,
    ) -> Result<DiscoveryResult, Unidentified> {
        // Report that `cluster` is not the previous one only once all have responded. Until then,
        // the unresponsive acceptors may still turn out to be a quorum of the previous cluster.
        let is_previous = self.check_previous(cluster, &holder);
        if is_previous.is_ok() {
            self.check_configuration(cluster)?;
        }
        self.check_silent()?;
        is_previous?;
        // If the ID follows from the current nonces, no store has been replaced. The empty ones
        // then only await their admission, as while another proposer bootstraps the cluster.
        if self.newest().epoch == Epoch::FOUNDING && cluster == self.bootstrap_id() {
            return Ok(DiscoveryResult::Founds(cluster));
        }
        let empty = self.asked().filter(|(_, status)| status.cluster.is_none());
        let empty = empty.map(|(id, _)| id.clone()).collect();
        Err(Unidentified::Lost { holder, cluster, empty })
    }

    fn check_silent(&self) -> Result<(), Unidentified> {
        let silent = self.silent();
        if silent.is_empty() { Ok(()) } else { Err(Unidentified::Silent(silent)) }
    }

    /// Checks that no two acceptors report the same store.
    fn check_stores(&self) -> Result<(), Unidentified> {
        for (index, (one, status)) in self.asked().enumerate() {
            let mut before = self.asked().take(index);
            if let Some((other, _)) = before.find(|(_, other)| other.nonce == status.nonce) {
                return Err(Unidentified::OneStore(other.clone(), one.clone()));
            }
        }
        Ok(())
    }

    /// Checks that the proposer would not switch to another cluster.
    fn check_previous(&self, held: ClusterId, holder: &AcceptorId) -> Result<(), Unidentified> {
        match self.previous {
            Some(previous) if previous != held => {
                Err(Unidentified::OtherCluster { acceptor: holder.clone(), held, previous })
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Checks that the acceptors and the proposer agree on the configuration of their epoch.
    fn check_configuration(&self, cluster: ClusterId) -> Result<(), Unidentified> {
        let (known, digest) =
            (self.newest(), |it: &Configuration| it.trusting_torn_stores().digest());
        let seen = self.of(cluster).filter_map(|(id, status)| {
            let seen = status.fence.configuration.as_ref()?;
            (seen.epoch == known.epoch && digest(seen) != digest(known)).then_some((id, seen))
        });
        match seen.into_iter().next() {
            None => Ok(()),
            Some((id, seen)) => Err(Unidentified::OtherConfiguration {
                acceptor: id.clone(),
                founded: describe(seen),
                given: describe(known),
            }),
        }
    }

    /// The initial members that still need to be admitted. The list is empty if a member has lost
    /// its data, and while a member is unresponsive, because a loss cannot be ruled out then.
    fn missing_members(&self, cluster: ClusterId) -> Vec<AcceptorId> {
        let is_known = self.newest().epoch == Epoch::FOUNDING
            && self.silent().is_empty()
            && self.bootstrap_id() == cluster;
        let missing = self.asked().filter(|(_, status)| is_known && status.cluster.is_none());
        missing.map(|(id, _)| id.clone()).collect()
    }

    /// The cluster ID that follows from the configuration and its acceptors' nonces.
    fn bootstrap_id(&self) -> ClusterId {
        let mut founders: Vec<_> = self.asked().collect();
        founders.sort_unstable_by_key(|(id, _)| *id);
        let mut founding = ClusterIdBuilder::new(self.newest().digest());
        founders.into_iter().for_each(|(_, status)| founding.add(status.nonce));
        founding.id()
    }
}

fn describe(configuration: &Configuration) -> String {
    let Configuration { prepare, accept, .. } = configuration;
    let quorum = |quorum: &Quorum| format!("{} of {:?}", quorum.size, quorum.acceptors);
    format!("quorums of {} to read and {} to write", quorum(prepare), quorum(accept))
}

#[cfg(test)]
mod tests {
    use identity::Nonce;

    use super::*;

    fn configuration(epoch: u64, names: &str, size: usize) -> Configuration {
        let ids: Vec<AcceptorId> = names.split(' ').map(AcceptorId::from).collect();
        Configuration::uniform(Epoch(epoch), &ids, size, size)
    }

    fn three() -> Configuration {
        configuration(1, "a1 a2 a3", 2)
    }

    fn empty(nonce: u64) -> AcceptorStatus {
        AcceptorStatus { nonce: Nonce(nonce), ..AcceptorStatus::default() }
    }

    fn of(cluster: u64, nonce: u64, configuration: Configuration) -> AcceptorStatus {
        let epoch = configuration.epoch;
        let fence = Fence { epoch, configuration: Some(configuration), ..Fence::default() };
        AcceptorStatus { cluster: ClusterId::new(cluster), fence, ..empty(nonce) }
    }

    type Found = Result<DiscoveryResult, Unidentified>;

    fn found(configuration: &Configuration, answers: &[(&str, AcceptorStatus)]) -> Found {
        found_by(0, configuration, answers)
    }

    /// The finding of a proposer that belonged to cluster `previous`, or to none if that is 0.
    fn found_by(
        previous: u64,
        configuration: &Configuration,
        answers: &[(&str, AcceptorStatus)],
    ) -> Found {
        let statuses = answers.iter().map(|(id, status)| (AcceptorId::from(*id), status.clone()));
        let mut answers = StatusResponses::new(configuration.clone(), ClusterId::new(previous));
        answers.by_acceptor = statuses.collect();
        answers.find()
    }

    fn belongs(cluster: u64) -> Found {
        Ok(DiscoveryResult::Belongs(ClusterId::new(cluster).unwrap(), Vec::new()))
    }

    fn why(found: Found) -> String {
        found.unwrap_err().to_string()
    }

    #[test]
    fn all_acceptors_found_a_cluster_and_not_a_quorum_of_them() {
        let some = [("a1", empty(1)), ("a2", empty(2))];
        assert!(why(found(&three(), &some)).contains("no answer from acceptor a3"));
        let all = [("a3", empty(3)), ("a1", empty(1)), ("a2", empty(2))];
        let Ok(DiscoveryResult::Founds(cluster)) = found(&three(), &all) else {
            panic!("all are empty")
        };
        // Other proposers derive the same ID while the bootstrap is in progress.
        let number = cluster.number();
        let half = [("a3", empty(3)), ("a1", of(number, 1, three())), ("a2", empty(2))];
        assert_eq!(found(&three(), &half), Ok(DiscoveryResult::Founds(cluster)));
        // The last initial member is admitted even if the others already serve, unless its nonce
        // has changed since the bootstrap.
        let most = |nonce| {
            let founder = |nonce| of(number, nonce, three());
            [("a1", founder(1)), ("a2", founder(2)), ("a3", empty(nonce))]
        };
        assert_eq!(
            found(&three(), &most(3)),
            Ok(DiscoveryResult::Belongs(cluster, vec!["a3".into()]))
        );
        assert_eq!(found(&three(), &most(9)), Ok(DiscoveryResult::Belongs(cluster, Vec::new())));
        let full = AcceptorStatus { registers: 1, ..empty(3) };
        let error = why(found(&three(), &[("a1", empty(1)), ("a3", full)]));
        assert!(error.contains("a3 belongs to no cluster, yet holds registers"), "{error}");
    }

    #[test]
    fn a_quorum_of_one_cluster_tells_which_it_is() {
        let quorum = [("a1", of(7, 1, three())), ("a3", of(7, 3, three()))];
        assert_eq!(found(&three(), &quorum), belongs(7));
        let one = [("a1", of(7, 1, three())), ("a2", empty(2))];
        assert!(why(found(&three(), &one)).contains("no answer from acceptor a3"));
        let lost = [("a1", of(7, 1, three())), ("a2", empty(2)), ("a3", empty(3))];
        let error = why(found(&three(), &lost));
        assert!(error.contains("the data of acceptor a2, acceptor a3 is missing"), "{error}");
    }

    #[test]
    fn acceptors_of_two_clusters_are_refused_with_both_ids() {
        let (a1, a2) = (("a1", of(7, 1, three())), ("a2", of(8, 2, configuration(9, "a2", 1))));
        let error = why(found(&three(), &[a1.clone(), a2.clone(), ("a3", empty(3))]));
        assert!(error.contains("cluster 0000000000000007"), "{error}");
        assert!(error.contains("cluster 0000000000000008"), "{error}");
        // A quorum decides, whichever cluster the third acceptor belongs to.
        let quorum = [a1, a2, ("a3", of(7, 3, three()))];
        assert_eq!(found(&three(), &quorum), belongs(7));
    }

    #[test]
    fn another_founding_configuration_is_refused() {
        let founded = configuration(1, "a1", 1);
        let error = why(found(&three(), &[("a1", of(7, 1, founded))]));
        assert!(error.contains("1 of [a1]") && error.contains("2 of [a1, a2, a3]"), "{error}");
    }

    #[test]
    fn who_was_of_a_cluster_takes_no_other_and_founds_none() {
        // The proposer was given the other cluster's list of acceptors.
        let theirs = configuration(1, "b1 b2", 2);
        let quorum = [("b1", of(8, 1, theirs.clone())), ("b2", of(8, 2, theirs.clone()))];
        assert_eq!(found(&theirs, &quorum), belongs(8));
        for (given, answers) in [
            (&theirs, &quorum[..]),
            (&three(), &[("a1", empty(1)), ("a2", of(8, 2, three())), ("a3", empty(3))]),
        ] {
            let error = why(found_by(7, given, answers));
            for part in ["cluster 0000000000000007", "cluster 0000000000000008", "acceptors, data"]
            {
                assert!(error.contains(part), "{error}");
            }
        }
        let all = [("a1", empty(1)), ("a2", empty(2)), ("a3", empty(3))];
        let error = why(found_by(7, &three(), &all));
        assert!(
            error.contains("cluster 0000000000000007") && error.contains("acceptor a3"),
            "{error}"
        );
        assert!(why(found_by(7, &three(), &all[..2])).contains("no answer from acceptor a3"));
        // The proposer joins its own cluster, with the newest configuration reported there.
        let newer = configuration(4, "a3 a4", 2);
        let own = [("a3", of(7, 3, newer.clone())), ("a4", of(7, 4, newer))];
        let foreign = ("a1", of(8, 1, configuration(9, "a1", 1)));
        let [a3, a4] = own;
        assert_eq!(found_by(7, &three(), &[foreign, a3, a4]), belongs(7));
    }

    #[test]
    fn one_store_is_not_two_acceptors() {
        let error = why(found(&three(), &[("a1", empty(1)), ("a2", empty(1))]));
        assert!(error.contains("a1 and a2 are one and the same store"), "{error}");
    }
}
