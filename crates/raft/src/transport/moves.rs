//! When a leader stops calling the previous URL of a member that has moved. No I/O.
//!
//! The process at that URL must first get the change, and may have to respond to the operator.
//! After that it gets nothing more, or it would outdate the copy that is to run at the new URL.

use std::time::Duration;

use tokio::time::Instant;

use crate::types::{LogId, StoredMembership};

/// How long a previous URL stays in use, unless a call to it fails.
const NOTICE: Duration = Duration::from_secs(2);

/// The latest membership that has outdated a URL in use, and when that was first seen.
#[derive(Default)]
pub struct Moves(Option<(Option<LogId>, Instant)>);

impl Moves {
    /// Whether to give up a URL that responds, but that the applied `members` no longer list.
    pub fn is_due(&mut self, now: Instant, members: &StoredMembership, is_voter: bool) -> bool {
        self.0.take_if(|(known, _)| known != members.log_id());
        let (_, since) = *self.0.get_or_insert((*members.log_id(), now));
        // One of two voters could commit nothing, not even the correction of a mistyped URL.
        let is_needed = is_voter && members.voter_ids().count() <= 2;
        !is_needed && now - since >= NOTICE
    }
}
