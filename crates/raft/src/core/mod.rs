//! What every part of a running replica works with: openraft, the log, the applied state and the
//! links to the peers. [`Core`] holds the handles to them. It also knows who leads, and whether
//! this replica *participates*: votes, acknowledges entries and serves clients. `leader_calls.rs`
//! sends a call to whichever member leads.

mod contacts;
pub mod leader_calls;
pub mod leader_contact;
pub mod participation;
pub mod repair_calls;

use std::sync::Arc;
use std::time::Duration;

use identity::{Nonce, ReplicaId, is_planted};
use kv::RequestError;
use os::lock;
use tokio::time::{Instant, sleep, sleep_until};

use self::leader_contact::LeaderContact;
use self::participation::Participation;
use crate::consensus::Consensus;
use crate::settings::Settings;
use crate::state_machine::state::State;
use crate::storage::job::Jobs;
use crate::storage::log::SharedLog;
use crate::storage::snapshot::Blocking;
use crate::support::watch;
use crate::transport::peers::OwnPeers;
use crate::transport::quorum_check::QuorumCheck;
use crate::types::generations::ReplicaGenerations;
use crate::types::reports::Position;
use crate::types::{Metrics, position_of};

/// The handles that the parts of a replica share. A part keeps its own state to itself.
pub struct Core {
    pub id: ReplicaId,
    pub settings: Settings,
    pub started: Instant,
    pub consensus: Consensus,
    pub state: State,
    pub log: SharedLog,
    /// The index of the entry that was appended last, durable or not.
    pub appended: watch::Sender<Option<u64>>,
    /// The storage thread's queue.
    pub jobs: Jobs,
    /// Runs other blocking disk I/O.
    pub blocking: Blocking,
    pub peers: OwnPeers,
    /// Which voters are reachable, and whether this replica has lost its quorum as the leader.
    pub quorum: Arc<QuorumCheck>,
    pub leader_contact: Arc<LeaderContact>,
    /// Why this replica does not participate yet, and whether it has caught up.
    pub participation: Participation,
}

impl Core {
    /// Whether this replica is the leader, participates and has a quorum.
    pub(crate) fn leads(&self) -> bool {
        self.leader() == Some(self.id)
    }

    /// The leader, as far as this replica knows. It is `None` until this replica participates, and
    /// on a leader that has lost its quorum.
    pub(crate) fn leader(&self) -> Option<ReplicaId> {
        let elected = self.consensus.elected().filter(|_| self.takes_part());
        elected.filter(|leader| *leader != self.id || !self.quorum.is_lost())
    }

    /// A copy of openraft's metrics.
    pub(crate) fn metrics(&self) -> Metrics {
        self.consensus.metrics()
    }

    /// The current term. Unlike [`Self::metrics`], it is cheap enough for every response.
    pub(crate) fn term(&self) -> u64 {
        self.consensus.term()
    }

    /// The generations (versions that expose stale copies) of this store and of the other members'.
    pub(crate) fn generations(&self) -> ReplicaGenerations {
        lock(&self.log).generations.clone()
    }

    /// Whether a quorum has confirmed that this replica's data is current. Only then does it vote,
    /// acknowledge entries and serve clients.
    pub(crate) fn takes_part(&self) -> bool {
        self.peers.is_confirmed()
    }

    /// Waits until the replica participates.
    pub(crate) async fn wait_until_confirmed(&self, deadline: Instant) -> Result<(), RequestError> {
        while !self.takes_part() {
            if Instant::now() >= deadline {
                return Err(RequestError::Failed(self.participation.reason()));
            }
            sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }

    /// Sleeps until the next multiple of `period`, so that periodic tasks share wakeups.
    /// That works for periods that are multiples of one another.
    pub(crate) async fn tick(&self, period: Duration) {
        let now = Instant::now();
        let elapsed = (now - self.started).as_nanos() % period.as_nanos().max(1);
        sleep_until(now + period - Duration::from_nanos(elapsed as u64)).await;
    }

    /// Whether a test has enabled a deliberate bug that admits a store that has lost data.
    pub(crate) fn is_let_in_anyway(&self) -> bool {
        is_planted!(OldCopyIsLetIn) || is_planted!(EmptiedMemberIsLetIn)
    }

    pub(crate) fn applied_position(&self) -> Option<Position> {
        self.state.summary().applied.last.map(position_of)
    }

    /// Whether a test has enabled the deliberate bug that ignores a changed nonce.
    pub(crate) fn forgets_nonces(&self) -> bool {
        is_planted!(EmptiedMemberIsLetIn)
    }

    /// The random number that identifies this replica's store.
    pub(crate) fn nonce(&self) -> Nonce {
        lock(&self.log).nonce
    }

    /// Whether this replica has voted, or followed a leader, in a later term. Checking the durable
    /// vote is enough, because no other member learns of a vote before it is durable.
    pub(crate) fn has_left_term(&self, term: u64) -> bool {
        lock(&self.log).vote.is_some_and(|vote| vote.leader_id.term > term)
    }
}
