//! Appends a member's *publication*: the entry that records its *profile* (name and client URLs)
//! and its *nonce*, the random number that identifies its store. A member publishes when it joins,
//! and whenever the applied state lacks its nonce or its current profile. Before the first
//! publication, the leader commits the feature level (data format version) at which the cluster was
//! bootstrapped.
//!
//! `is_planted!` and `forgets_nonces` guard deliberate bugs that only tests can enable.

use std::sync::Arc;
use std::time::Duration;

use identity::{FeatureLevel, Raise, is_planted};
use kv::RequestError;
use os::lock;
use tokio::time::{Instant, timeout_at};

use crate::condition::Event;
use crate::condition::cause::Cause;
use crate::core::Core;
use crate::core::leader_calls::unexpected;
use crate::discovery::Discovery;
use crate::leadership::placement::transfers::Placement;
use crate::message::{Call, Lane, NotLeader, Reply};
use crate::reads::Reads;
use crate::storage::log::ClusterRecord;
use crate::trust::Trust;
use crate::types::{Publication, Published, Request, Response};
use crate::write::leader::Appender;

/// How long the leader may take to commit a publication.
pub const COMMIT_PUBLICATION_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the leader may take to record a member's profile, and this replica to apply that.
pub const PUBLISH_TIMEOUT: Duration = Duration::from_secs(1);

/// Gets publications into the Raft log.
pub struct Publisher {
    pub core: Arc<Core>,
    pub trust: Arc<Trust>,
    pub discovery: Arc<Discovery>,
    pub reads: Arc<Reads>,
    pub placement: Arc<Placement>,
    pub appender: Arc<Appender>,
}

impl Publisher {
    pub(crate) fn publication(&self) -> Publication {
        let (id, profile) = (self.core.id, self.core.settings.profile.clone());
        Publication { id, nonce: self.core.nonce(), profile }
    }

    /// The feature level at which the cluster was bootstrapped, if the applied state is below it.
    pub(crate) fn level_due(&self) -> Option<FeatureLevel> {
        let ClusterRecord { cluster, founders } = lock(&self.core.log).cluster_record.clone()?;
        self.discovery
            .founding_level(cluster, &founders)
            .filter(|level| *level > self.core.state.feature_level())
    }

    /// Appends a member's publication, on the leader. `NotLeader` means that nothing was appended,
    /// `RequestError` that the append failed or may have, and `Published` whether the nonce is
    /// accepted.
    async fn publish(
        &self,
        publication: Publication,
        deadline: Instant,
    ) -> Result<Result<Published, RequestError>, NotLeader> {
        let mut rejection = self.core.state.members().rejection_of(&publication);
        if rejection == Some(Published::OtherNonce) {
            // This rejection stops the member, and a committed entry may have readmitted it.
            let read_index = self.reads.confirm_leadership().await?.index;
            if timeout_at(deadline, self.core.state.applied(read_index)).await.is_err() {
                let why = "the leader has not applied its committed entries yet";
                return Ok(Err(RequestError::Failed(why.into())));
            }
            rejection = self.core.state.members().rejection_of(&publication);
        }
        if let Some(rejection) = rejection {
            return Ok(Ok(rejection));
        }
        if let Some(level) = self.level_due()
            && let Err(error) =
                self.appender.append_raise(Raise::FeatureLevel(level), deadline).await?
        {
            return Ok(Err(RequestError::Failed(error.to_string())));
        }
        // A leadership transfer waits for this guard, and delays new entries while it runs.
        let _in_flight = self.placement.handover.admit_entry_by(deadline).await?;
        let written = self.core.consensus.propose(Request::Publish(publication), deadline).await?;
        Ok(written.map(|written| match written.response {
            Response::Published(published) => published,
            Response::Applied(_) | Response::Executed(_) | Response::Nothing => {
                unreachable!("it is a publication")
            }
        }))
    }

    /// Responds to a member's request that this replica, as the leader, record its publication.
    pub(crate) async fn answer_publication(&self, publication: Publication) -> Reply {
        match self.publish(publication, Instant::now() + COMMIT_PUBLICATION_TIMEOUT).await {
            Ok(Ok(published)) => Reply::Published(published),
            Ok(Err(error)) => Reply::Refused(error.to_string()),
            Err(not_leader) => not_leader.into(),
        }
    }

    /// Whether the applied membership has this replica's current nonce and profile.
    pub(crate) fn is_published(&self) -> bool {
        let (id, members) = (self.core.id, self.core.state.members());
        members.url(id).is_some()
            && members.nonces.get(&id) == Some(&self.core.nonce())
            && members.profiles.get(&id) == Some(&self.core.settings.profile)
    }

    /// Stops this replica because the log has another nonce for its ID, so it has lost its data.
    fn end_as_forgotten(&self) {
        if !self.core.forgets_nonces() && !is_planted!(CountsOldVote) {
            let witness = self.core.leader().unwrap_or(self.core.id);
            self.trust.handle(Event::Diverged(Cause::DataLost { witness }));
        }
    }

    /// Asks the leader to record a member's publication. An unknown member, or one with another
    /// store, is rejected here without an entry, so that non-members cannot fill the Raft log. That
    /// rejection rests on the applied state, which may be outdated. The member asks again after
    /// `NotMember`, but takes `OtherNonce` to mean that it has lost its data.
    pub(crate) async fn request_publication(
        &self,
        publication: Publication,
        deadline: Instant,
    ) -> Result<Published, RequestError> {
        if let Some(rejection) = self.core.state.members().rejection_of(&publication) {
            return Ok(rejection);
        }
        self.ask_leader(publication, deadline).await
    }

    async fn ask_leader(
        &self,
        publication: Publication,
        deadline: Instant,
    ) -> Result<Published, RequestError> {
        let call = |_| Call::Publish(publication.clone());
        let serve = async |_| self.answer_publication(publication.clone()).await;
        match self.core.at_leader(deadline, Lane::Forward, call, serve).await? {
            Reply::Published(published) => Ok(published),
            other => Err(unexpected(&other)),
        }
    }

    /// Asks the leader to record this replica's profile. Returns whether the publication was
    /// accepted or rejected. If so, the caller, `tend`, pauses before another attempt.
    ///
    /// `OtherNonce` stops the replica. A repaired member's own state has its old nonce until it
    /// applies the entry that readmitted it. `tend` calls this only while the store is trusted, so
    /// that entry is in the log, and this waits until the log is applied.
    pub(crate) async fn publish_itself(&self) -> bool {
        let (publication, deadline) = (self.publication(), Instant::now() + PUBLISH_TIMEOUT);
        let rejection = self.core.state.members().rejection_of(&publication);
        let published = match rejection {
            None => self.ask_leader(publication, deadline).await,
            Some(Published::OtherNonce) => {
                let logged = lock(&self.core.log).last.map_or(0, |last| last.index);
                if timeout_at(deadline, self.core.state.applied(logged)).await.is_err() {
                    return false;
                }
                self.request_publication(publication, deadline).await
            }
            Some(Published::NotMember | Published::Noted) => return false,
        };
        match published {
            Ok(Published::Noted | Published::NotMember) => true,
            Ok(Published::OtherNonce) => {
                self.end_as_forgotten();
                true
            }
            Err(rejection) => {
                log::debug!("the others were not told of this replica yet: {rejection}");
                false
            }
        }
    }
}
