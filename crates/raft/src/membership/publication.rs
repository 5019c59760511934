//! Appends a member's *publication*: the entry that records its name, its client URLs, and its
//! nonce, the random number that identifies its store. Before the first publication, the leader
//! commits the feature level at which the cluster was bootstrapped.

use identity::{FeatureLevel, Raise};
use kv::RequestError;
use os::lock;
use tokio::time::Instant;

use crate::condition::Event;
use crate::condition::cause::Cause;
use crate::message::NotLeader;
use crate::planted::ShortcutBug;
use crate::replica::Replica;
use crate::storage::log::ClusterRecord;
use crate::types::{Publication, Published, Request, Response};

impl Replica {
    pub(crate) fn publication(&self) -> Publication {
        let (id, profile) = (self.settings.id, self.settings.profile.clone());
        Publication { id, nonce: self.nonce(), profile }
    }

    /// The feature level at which the cluster was bootstrapped, if the applied state is below it.
    pub fn level_due(&self) -> Option<FeatureLevel> {
        let ClusterRecord { cluster, founders } = lock(&self.log).cluster_record.clone()?;
        self.founding_level(cluster, &founders).filter(|level| *level > self.state.feature_level())
    }

    /// Appends a member's publication, on the leader. `NotLeader` means that nothing was appended,
    /// `RequestError` that the append failed or may have, and `Published` whether the nonce is
    /// accepted.
    pub(crate) async fn publish(
        &self,
        publication: Publication,
        deadline: Instant,
    ) -> Result<Result<Published, RequestError>, NotLeader> {
        if let Some(rejection) = self.state.members().rejection_of(&publication) {
            return Ok(Ok(rejection));
        }
        if let Some(level) = self.level_due()
            && let Err(error) = self.append_raise(Raise::FeatureLevel(level), deadline).await?
        {
            return Ok(Err(RequestError::Failed(error.to_string())));
        }
        let _in_flight = self.placement.handover.admit_entry_by(deadline).await?;
        let written = self.consensus.propose(Request::Publish(publication), deadline).await?;
        Ok(written.map(|written| match written.response {
            Response::Published(published) => published,
            Response::Applied(_) | Response::Executed(_) | Response::Nothing => {
                unreachable!("it is a publication")
            }
        }))
    }

    /// Whether the applied membership has this replica's current nonce and profile.
    pub fn is_published(&self) -> bool {
        let (id, members) = (self.settings.id, self.state.members());
        members.url(id).is_some()
            && members.nonces.get(&id) == Some(&self.nonce())
            && members.profiles.get(&id) == Some(&self.settings.profile)
    }

    /// Stops this replica because the log has another nonce for its ID, so it has lost its data.
    pub(crate) fn end_as_forgotten(&self) {
        if !self.forgets_nonces() && !ShortcutBug::CountsOldVote.is_planted() {
            let witness = self.leader().unwrap_or(self.settings.id);
            self.repair.handle(Event::Diverged(Cause::DataLost { witness }));
        }
    }
}
