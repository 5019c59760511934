//! Whether a member's start has succeeded, so that an operator may go on to the next host.

/// What a member that has just started knows.
#[derive(Clone, Debug, Default)]
pub struct Start {
    /// Why it does not serve reads yet, or does not count towards a quorum yet.
    pub obstacle: Option<String>,
    /// Why it cannot talk to a peer that is running.
    pub rejection: Option<String>,
    /// The number of the other voters.
    pub peers: usize,
    /// How many of them accept connections.
    pub running_peers: usize,
    /// Whether it belongs to no cluster yet, so that the operator has a further step to take.
    pub is_new: bool,
    /// Whether the cluster is bringing it up to date.
    pub is_catching_up: bool,
}

/// What the service manager is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The operator may go on.
    Ready,
    /// It needs more time.
    CatchingUp(String),
    /// It cannot join its peers.
    Blocked(String),
}

impl Start {
    /// A member that does not serve is ready only if that depends on the operator's next steps, as
    /// when a cold cluster is started one host after another.
    pub fn verdict(self) -> Verdict {
        let Some(obstacle) = self.obstacle else { return Verdict::Ready };
        let quorum = self.peers.div_ceil(2) + 1;
        let could_serve = self.running_peers >= quorum.min(self.peers) && !self.is_new;
        match self.rejection {
            _ if self.is_catching_up && could_serve => Verdict::CatchingUp(obstacle),
            Some(rejection) => Verdict::Blocked(rejection),
            None if could_serve => Verdict::Blocked(obstacle),
            None => Verdict::Ready,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waiting(running_peers: usize, peers: usize) -> Start {
        Start { obstacle: Some("no leader".into()), running_peers, peers, ..Start::default() }
    }

    #[test]
    fn a_member_waits_only_for_peers_that_are_enough_without_the_absent_ones() {
        for (running, peers, is_ready) in [
            (0, 0, false),
            (0, 1, true),
            (1, 1, false),
            (0, 2, true),
            (1, 2, true),
            (2, 2, false),
            (2, 4, true),
            (3, 4, false),
        ] {
            let verdict = waiting(running, peers).verdict();
            assert_eq!(verdict == Verdict::Ready, is_ready, "{running} of {peers}");
        }
        assert_eq!(Start { is_new: true, ..waiting(2, 2) }.verdict(), Verdict::Ready);
        let catching_up = Start { is_catching_up: true, ..waiting(2, 2) };
        assert_eq!(catching_up.verdict(), Verdict::CatchingUp("no leader".into()));
    }

    #[test]
    fn a_rejection_blocks_only_a_member_that_does_not_serve() {
        let rejected = Start { rejection: Some("no TLS".into()), is_new: true, ..waiting(1, 2) };
        assert_eq!(rejected.clone().verdict(), Verdict::Blocked("no TLS".into()));
        assert_eq!(Start { obstacle: None, ..rejected }.verdict(), Verdict::Ready);
    }
}
