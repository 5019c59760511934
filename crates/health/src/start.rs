//! Decides whether a member's start has succeeded. The verdict goes to systemd, so that an operator
//! who restarts a cluster knows when to go on to the next host.
//!
//! A member is ready when it serves. The one exception is a cold start, in which the operator has
//! yet to start the peers that the member needs.
//!
//! Only a refused connection shows a cold start; a timeout or an unknown name does not. A node that
//! runs only a CASPaxos acceptor is ready as soon as it listens. While another node is down, a
//! CASPaxos node may be ready although its peer port is closed.

/// The state of another voter, as found by connecting to its address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerState {
    /// The host refuses the connection, so the network works and the peer does not run.
    Stopped,
    /// The connection times out, has no route, or goes to an unknown name. This proves nothing.
    Unreachable,
    /// The peer accepts connections, but cannot be joined for this reason.
    Rejecting(String),
    /// The peer responds, and belongs to no cluster yet.
    Empty,
    /// The peer responds as a member of the cluster with this ID.
    Member(String),
}

/// The facts that a member knows just after it has started.
#[derive(Clone, Debug, Default)]
pub struct Start {
    /// Why the member does not serve reads yet, or does not count towards a quorum yet.
    pub obstacle: Option<String>,
    /// The ID of the cluster whose data the member has.
    pub cluster: Option<String>,
    /// The other voters, with their addresses.
    pub peers: Vec<(String, PeerState)>,
    /// Whether the member is a Raft voter, possibly the leader, that no peer has contacted yet.
    pub is_uncalled: bool,
    /// Whether the cluster is bringing the member up to date.
    pub is_catching_up: bool,
}

/// The readiness that the member reports to the service manager.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The operator may go on.
    Ready,
    /// The member needs more time.
    CatchingUp(String),
    /// The member cannot join its peers.
    Blocked(String),
}

const UNCALLED: &str = "its running peers cannot call it; check its peer URL, the firewall, its \
                        certificate and the names that it allows";

impl Start {
    /// Decides whether the member is ready.
    ///
    /// Voters call each other, so a voter that running peers have not called is unreachable
    /// (`is_cut_off`), and the cluster cannot count on it. A member that serves has a quorum, so if
    /// it has peers, some of them run. For any other member, only a peer that responds as a
    /// `Member` proves that.
    ///
    /// A member that does not serve is ready only in a cold start without a `conflict`. Otherwise
    /// it gets more time if it is catching up and not unreachable. That holds even with a conflict,
    /// because a member under repair lacks its cluster's data until it has caught up.
    pub fn verdict(&self) -> Verdict {
        let count = |is: fn(&PeerState) -> bool| self.peers.iter().filter(|it| is(&it.1)).count();
        let members = count(|peer| matches!(peer, PeerState::Member(_)));
        let Some(obstacle) = self.obstacle.clone() else {
            let is_cut_off = self.is_uncalled && !self.peers.is_empty();
            return if is_cut_off { Verdict::Blocked(UNCALLED.into()) } else { Verdict::Ready };
        };
        let is_cut_off = self.is_uncalled && members > 0;
        let conflict = self.conflict().or(is_cut_off.then(|| UNCALLED.into()));
        // It is not a cold start if the running peers form a majority without this member. The
        // cluster's size is the peers plus this member.
        let has_majority = 2 * members > self.peers.len() + 1;
        let is_cold = count(|peer| *peer == PeerState::Stopped) > 0 && !has_majority;
        match conflict {
            None if is_cold => Verdict::Ready,
            _ if self.is_catching_up && !is_cut_off => Verdict::CatchingUp(obstacle),
            Some(conflict) => Verdict::Blocked(format!("{conflict} ({obstacle})")),
            None => Verdict::Blocked(self.with_unreachable(obstacle)),
        }
    }

    /// Why the member cannot join a running peer.
    fn conflict(&self) -> Option<String> {
        self.peers.iter().find_map(|(address, peer)| match peer {
            PeerState::Rejecting(why) => {
                Some(format!("the peer at {address} is running, but cannot be joined: {why}"))
            }
            PeerState::Member(cluster) if Some(cluster) != self.cluster.as_ref() => Some(format!(
                "it lacks the data of cluster {cluster}, which runs at {address}; check its data \
                 directory, and start any stopped member"
            )),
            _ => None,
        })
    }

    fn with_unreachable(&self, mut obstacle: String) -> String {
        for (address, _) in self.peers.iter().filter(|it| it.1 == PeerState::Unreachable) {
            obstacle += &format!("; it cannot connect to {address}");
        }
        obstacle
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is the initial of a peer's state. `O` is a member of another cluster.
    fn waiting(peers: &str) -> Start {
        let state = |letter| match letter {
            'S' => PeerState::Stopped,
            'U' => PeerState::Unreachable,
            'R' => PeerState::Rejecting("bad certificate".into()),
            'E' => PeerState::Empty,
            'M' => PeerState::Member("own".into()),
            _ => PeerState::Member("other".into()),
        };
        Start {
            obstacle: Some("no leader".into()),
            cluster: Some("own".into()),
            peers: peers.chars().map(|letter| (letter.to_string(), state(letter))).collect(),
            ..Start::default()
        }
    }

    fn is_ready(start: Start) -> bool {
        start.verdict() == Verdict::Ready
    }

    #[test]
    fn only_a_refused_connection_shows_a_cold_start() {
        for peers in ["S", "SS", "SU", "MS", "ES", "MMS", "MMSS", "EEES"] {
            assert!(is_ready(waiting(peers)), "{peers}");
        }
        for peers in ["", "U", "UU", "MU", "MM", "EE", "MMMS", "RS", "OS"] {
            assert!(!is_ready(waiting(peers)), "{peers}");
        }
    }

    #[test]
    fn a_member_without_data_or_callers_is_ready_only_while_no_member_runs() {
        for (peers, expected) in [("SS", true), ("ES", true), ("MS", false)] {
            assert_eq!(is_ready(Start { cluster: None, ..waiting(peers) }), expected, "{peers}");
            assert_eq!(is_ready(Start { is_uncalled: true, ..waiting(peers) }), expected);
        }
    }

    #[test]
    fn no_broken_peer_holds_back_a_member_that_serves_and_can_be_called() {
        for peers in ["", "MR", "MO", "MU", "UU"] {
            let serving = Start { obstacle: None, ..waiting(peers) };
            assert!(is_ready(serving.clone()), "{peers}");
            assert_eq!(is_ready(Start { is_uncalled: true, ..serving }), peers.is_empty());
        }
    }

    #[test]
    fn a_member_that_is_being_repaired_gets_more_time() {
        let start = Start { cluster: None, is_catching_up: true, ..waiting("MM") };
        assert_eq!(start.verdict(), Verdict::CatchingUp("no leader".into()));
    }
}
