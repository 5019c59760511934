//! Decides when a leader stops calling the old peer URL of a member whose URL has changed. No I/O.
//!
//! The process at the old URL must first receive the change, and may have to respond to the
//! operator. Calls then stop, or further entries would make the data copied to the new URL stale.

use std::time::Duration;

use tokio::time::Instant;

use crate::types::{LogId, StoredMembership};

/// How long a previous URL stays in use, unless a call to it fails.
const NOTICE: Duration = Duration::from_secs(2);

/// The log ID of the latest membership that replaced a URL in use, and when that was first noticed.
#[derive(Default)]
pub struct UrlChanges(Option<(Option<LogId>, Instant)>);

impl UrlChanges {
    /// Whether to switch from a member's old URL, which still responds, to the one in `members`.
    pub(crate) fn is_due(
        &mut self,
        now: Instant,
        members: &StoredMembership,
        is_voter: bool,
    ) -> bool {
        self.0.take_if(|(known, _)| known != members.log_id());
        let (_, since) = *self.0.get_or_insert((*members.log_id(), now));
        // Keep the old URL with two voters: a mistyped new one would block even its own fix.
        let is_needed = is_voter && members.voter_ids().count() <= 2;
        !is_needed && now - since >= NOTICE
    }
}
