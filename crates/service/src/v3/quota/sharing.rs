//! Applies the verdicts of `limits/quota_users/mod.rs` to the writes of this member's clients.

use etcd_proto::Error;
use etcd_proto::share::ShareRequest;
use mvcc::Proposal;
use os::lock;
use tokio::time::{Instant, sleep};

use crate::clients;
use crate::limits::quota_users::{InFlight, Verdict, Write};
use crate::v3::V3;
use crate::v3::compaction::fit::{INTERVAL, QUOTA_TIMEOUT};

impl V3 {
    /// Whether the caller is a user who shares the quota with others.
    fn has_rivals(&self) -> bool {
        let principal = self.principal();
        self.quota_bytes().is_some()
            && !principal.is_member
            && self.auth().is_enabled()
            && lock(&self.member.feed.quota_users).has_rivals(&principal.name)
    }

    /// Whether the proposal needs some of the caller's share of the quota.
    pub(crate) fn shares_quota(&self, proposal: &Proposal) -> bool {
        proposal.cost().quota_bytes > 0
            && self.has_rivals()
            && !self.replica().unblocks_compaction(proposal)
    }

    /// Fails if the caller's share would end before the announced writes. It reserves nothing.
    pub fn check_share(&self, writes: ShareRequest) -> Result<(), Error> {
        let (users, user) = (&self.member.feed.quota_users, &self.principal().name);
        let fits = !self.has_rivals() || lock(users).admits_all(self.quota_account(), user, writes);
        fits.then_some(()).ok_or(Error::NoSpace)
    }

    /// Fails if the caller must leave the rest of the quota to other users. That raises no alarm,
    /// because an alarm would stop them too.
    pub(crate) async fn await_share(&self, proposal: &Proposal) -> Result<Option<InFlight>, Error> {
        let growth = self.replica().state().pin_v3().growth_of(&proposal.command()?);
        let bytes = if self.fits_history() { growth.live_bytes } else { growth.stored_bytes };
        let Ok(bytes @ 1..) = u64::try_from(bytes) else { return Ok(None) };
        let write = Write { user: &self.principal().name, bytes };
        let members = self.replica().state().members().membership.nodes().count() as u64;
        let (users, deadline) = (&self.member.feed.quota_users, Instant::now() + QUOTA_TIMEOUT);
        loop {
            // The usage is read under the lock, so a write that has just settled is part of it.
            let verdict = lock(users).admit(&self.quota_account(), members, write);
            match verdict {
                Verdict::Admit => {
                    let (users, user) = (users.clone(), write.user.into());
                    return Ok(Some(InFlight { users, user, bytes }));
                }
                Verdict::Wait if Instant::now() < deadline => sleep(INTERVAL / 4).await,
                Verdict::Wait => return Err(Error::TooManyRequests),
                Verdict::Reject => {
                    clients::note_rejection("one user's share of the quota");
                    return Err(Error::NoSpace);
                }
            }
        }
    }
}
