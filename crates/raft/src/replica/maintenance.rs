//! The entry points for operators' requests, and for the node's background work.
//!
//! Each method delegates to the part of the replica that does the work. A *scrub* checks all
//! checksums of a store. A member whose store is corrupt or lost is *repaired*: it gets a new
//! store, which the leader *admits* with a log entry.

use std::time::Duration;

use futures::future::{LocalBoxFuture, TryFutureExt};
use identity::{Raise, ReplicaId};
use kv::RequestError;
use tokio::time::Instant;

use super::Replica;
use crate::core::leader_calls::unexpected;
use crate::expiry::leases::LeaseTimers;
use crate::message::{Call, ChangeError, Changed, Lane, MemberChange, PeerRequest, Reply};
use crate::repair::comparison::Comparison;
use crate::storage::job::Job;
use crate::types::admission::MemberRequest;

impl Replica {
    /// Hands leadership to an up-to-date member, if this replica leads, and waits for the transfer.
    pub fn hand_over(&self, deadline: Instant) -> LocalBoxFuture<'_, ()> {
        Box::pin(self.placement.hand_over(deadline))
    }

    /// Asks the voter `to` to take over from this leader. Returns whether it leads by the deadline.
    /// This leader serves until `to` has caught up, and keeps leading if the transfer fails. The
    /// new leader stays for five minutes, whatever its priority and the speed of its disk.
    pub fn transfer_leadership(
        &self,
        to: ReplicaId,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, bool> {
        Box::pin(self.placement.transfer_and_pin(to, deadline))
    }

    /// How long to wait for a transfer of leadership to a member that keeps up.
    pub fn transfer_time(&self) -> Duration {
        self.placement.transfer_time()
    }

    /// Counts leases down and expires them. Runs forever.
    pub fn expire_leases(&self, timers: LeaseTimers) -> LocalBoxFuture<'static, ()> {
        timers.expire(self.expiry.clone())
    }

    /// Keeps the connections to the other members from becoming idle. Runs forever.
    pub fn keep_connections(&self, interval: Duration) -> LocalBoxFuture<'static, ()> {
        self.core.clone().keep_connections(interval)
    }

    /// Tells the other members of new uses of login tokens, until the replica stops.
    pub fn share_token_uses(&self, ttl: Duration) -> LocalBoxFuture<'static, ()> {
        self.tokens.clone().share(ttl)
    }

    /// Changes the members, if it can be done before the deadline.
    pub fn change(
        &self,
        change: MemberChange,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<Changed, ChangeError>> {
        let call = move |timeout_ms| Call::Change { change: change.clone(), timeout_ms };
        Box::pin(self.change_at_leader(call, deadline))
    }

    /// Like [`Replica::change`], but can also add a voter or a permanent learner, or promote one.
    /// It fails below [`LEARNER_LEVEL`](crate::LEARNER_LEVEL).
    pub fn request_change(
        &self,
        request: MemberRequest,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<(), ChangeError>> {
        let request = PeerRequest::Members(request);
        let call = move |timeout_ms| Call::Execute { request: request.clone(), timeout_ms };
        Box::pin(self.change_at_leader(call, deadline).map_ok(drop))
    }

    /// Raises the cluster's feature level, its v2 index, or its restore status. The caller must
    /// have checked that every member supports the feature level that this needs.
    pub fn raise(
        &self,
        raise: Raise,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<(), ChangeError>> {
        let call = move |timeout_ms| Call::Raise { raise, timeout_ms };
        Box::pin(self.change_at_leader(call, deadline).map_ok(drop))
    }

    async fn change_at_leader(
        &self,
        call: impl Fn(u32) -> Call,
        deadline: Instant,
    ) -> Result<Changed, ChangeError> {
        self.core.wait_until_confirmed(deadline).await?;
        let serve = async |call| self.answer(self.core.id, call).await.unwrap_or_else(|it| it);
        match self.core.at_leader(deadline, Lane::Members, call, serve).await? {
            Reply::Changed(result) => result,
            other => Err(unexpected(&other).into()),
        }
    }

    /// Calls a function on the storage thread, unless that has stopped.
    pub async fn run_on_storage_thread(&self, work: fn()) {
        let _ = self.core.jobs.send(Job::Look(Box::new(work))).await;
    }

    /// Resolves once this replica has no quorum.
    pub fn until_no_quorum(&self) -> LocalBoxFuture<'_, ()> {
        self.reads.until_no_quorum()
    }

    /// Whether a leader has admitted this replica's new store since the last call.
    pub fn take_admission(&self) -> bool {
        self.trust.take_admission()
    }

    /// Returns whether this corrupt member may leave for its repair now.
    pub fn can_be_spared(&self) -> LocalBoxFuture<'_, bool> {
        self.departure.can_be_spared()
    }

    /// Records the status of the store's scrub, which is reported to the other members.
    pub fn note_scrub(&self, is_running: bool, has_found_damage: bool) {
        self.scrub_status.note_scrub(is_running, has_found_damage)
    }

    /// Resolves when another member waits for a scrub of this one's store.
    pub async fn scrub_wanted(&self) {
        self.scrub_status.scrub_wanted().await
    }

    /// Makes all members compare their states. Returns the log index at which they compare.
    pub fn start_comparison(
        &self,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<u64, RequestError>> {
        self.readmission.start_comparison(deadline)
    }

    /// The index of the latest comparison that had a result here, and that result.
    pub fn comparison(&self) -> Option<(u64, Comparison)> {
        self.digests.comparison()
    }

    /// Trims the Raft log and compacts the store.
    pub fn defragment(&self, deadline: Instant) -> LocalBoxFuture<'_, ()> {
        self.compactor.defragment(deadline)
    }

    /// The size of the state on disk, with and without garbage.
    pub fn state_sizes(&self) -> (u64, u64) {
        self.compactor.state_sizes()
    }
}
