//! One table of cases for the three rules by which an empty member judges a cluster that calls it.
//!
//! The rules differ because their evidence does. Raft has the operator's IDs and URLs, etcd's flags
//! add names and a token, and a CASPaxos call shows only whether the acceptors have ever changed.

use std::collections::BTreeMap;
use std::time::Duration;

use caspaxos::acceptor::bootstrap_guard::BootstrapGuard;
use caspaxos::{
    AcceptorId, Age, Call, Configuration, Epoch, Fence, Membership, MembershipRequest, Request,
};
use identity::ClusterId;
use raft::cluster_match::{Evidence, InitialCluster, Match, MemberList, PeerReport};

/// The ID and the host of each member. The empty member is 1, at host 1.
type Members = &'static [(u64, u64)];

const ALONE: Members = &[(1, 1)];
const THREE: Members = &[(1, 1), (2, 2), (3, 3)];
const ELSEWHERE: Members = &[(1, 1), (2, 8), (3, 9)];
const ONE_NEW: Members = &[(1, 1), (2, 2), (4, 4)];
const ALL_NEW: Members = &[(1, 1), (4, 4), (5, 5)];
const MIXED: Members = &[(1, 1), (2, 8), (4, 4)];

/// The empty member's flags, and the history of the cluster that calls it.
struct Case {
    flags: Members,
    founders: Members,
    members: Members,
    /// Whether that is the member's own cluster. Another one has other names and another token.
    is_own: bool,
}

fn url(host: u64) -> String {
    format!("http://host{host}:2380")
}

fn urls(members: Members) -> BTreeMap<u64, String> {
    members.iter().map(|(id, host)| (*id, url(*host))).collect()
}

fn retired(ids: impl IntoIterator<Item = u64>) -> PeerReport {
    PeerReport::Retired(ids.into_iter().collect())
}

impl Case {
    fn removed(&self) -> impl Iterator<Item = u64> {
        urls(self.founders).into_keys().filter(|id| !urls(self.members).contains_key(id))
    }

    fn raft_match(&self, reports: Vec<PeerReport>) -> Match {
        let given = &urls(self.flags);
        let has_same_initial_ids = urls(self.founders).keys().eq(given.keys());
        let announced = &urls(self.members);
        Evidence { own: 1, given, announced, has_same_initial_ids, reports }.classify()
    }

    fn raft_joins(&self) -> bool {
        let shares_flags = self.founders == self.flags;
        let report = if shares_flags { PeerReport::SharesFlags } else { retired(self.removed()) };
        self.raft_match(vec![report]) == Match::Own
    }

    fn etcd_joins(&self) -> bool {
        let parsed = |host| url(host).parse().unwrap();
        let flags = InitialCluster {
            own: 1,
            urls: self.flags.iter().map(|(id, host)| (*id, vec![parsed(*host)])).collect(),
            names: self.flags.iter().map(|(id, _)| (*id, format!("m{id}"))).collect(),
            has_token: true,
        };
        let hashed = |id| if self.is_own { id } else { id + 100 };
        let member = |(id, url)| (hashed(id), (format!("m{}", hashed(id)), url));
        let member_list = MemberList {
            members: urls(self.members).into_iter().map(member).collect(),
            removed: self.removed().map(hashed).collect(),
        };
        flags.classify(&parsed(self.members[1].1), &member_list) == Match::Own
    }

    /// Whether the acceptor declines to bootstrap just after a call.
    fn caspaxos_waits(&self) -> bool {
        let mut guard = BootstrapGuard::default();
        let mut rejects = |cluster, epoch, request| {
            let call = Call { cluster: ClusterId::new(cluster), epoch, age: Age(0), request };
            guard.check(Duration::from_secs(9), &Membership::default(), &call).is_some()
        };
        let epoch = Epoch::FOUNDING;
        let is_unchanged = urls(self.founders).keys().eq(urls(self.members).keys());
        assert!(!rejects(1, if is_unchanged { epoch } else { Epoch(5) }, Request::Status));
        let ids = Vec::from_iter(urls(self.flags).values().map(|it| AcceptorId::from(it.as_str())));
        let configuration = Some(Configuration::uniform(epoch, &ids, ids.len(), ids.len()));
        let fence = Fence { epoch, configuration, ..Fence::default() };
        let admit = MembershipRequest::Admit { fence, counter: 0, is_founding: true };
        rejects(2, epoch, Request::Membership(admit))
    }
}

#[test]
fn each_rule_judges_the_same_clusters() {
    for (what, is_own, flags, founders, members, expected) in [
        // A CASPaxos proposer finds the acceptors of an unchanged cluster in its own file.
        ("unchanged", true, THREE, THREE, THREE, [true, true, false]),
        ("peers moved", true, THREE, THREE, ELSEWHERE, [true, true, false]),
        ("one peer replaced", true, THREE, THREE, ONE_NEW, [true, true, true]),
        ("all peers replaced", true, THREE, THREE, ALL_NEW, [true, true, true]),
        ("moved, then replaced", true, THREE, ELSEWHERE, ALL_NEW, [true, true, true]),
        ("grown from one", true, ALONE, ALONE, THREE, [true, true, true]),
        ("grown, then changed", true, THREE, &[(1, 1), (3, 3)], MIXED, [true, true, true]),
        ("the same IDs", false, THREE, ELSEWHERE, ELSEWHERE, [false, false, false]),
        ("other IDs", false, THREE, ALL_NEW, ALL_NEW, [false, false, false]),
        // In the remaining cases, some rule lacks the evidence to recognize a stranger.
        ("one peer replaced", false, THREE, ELSEWHERE, MIXED, [false, false, true]),
        ("all peers replaced", false, THREE, ELSEWHERE, ALL_NEW, [true, false, true]),
        ("a lone member's URL", false, ALONE, THREE, THREE, [true, false, false]),
        ("a peer's URL too", false, THREE, ONE_NEW, ONE_NEW, [true, true, false]),
    ] {
        let case = Case { flags, founders, members, is_own };
        let found = [case.raft_joins(), case.etcd_joins(), case.caspaxos_waits()];
        assert_eq!(found, expected, "{what}, own: {is_own}");
    }
}

#[test]
fn raft_trusts_a_caller_only_with_a_members_testimony() {
    let case = Case { flags: THREE, founders: ELSEWHERE, members: ALL_NEW, is_own: true };
    for (reports, expected) in [
        (vec![], Match::Uncertain),
        (vec![retired([])], Match::Foreign),
        (vec![retired([2]), retired([2, 3])], Match::Own),
    ] {
        assert_eq!(case.raft_match(reports), expected);
    }
}
