//! Tracks when a follower last heard from its leader, and which entries it acknowledged. No I/O.

use std::sync::Mutex;
use std::time::Duration;

use os::lock;
use tokio::time::Instant;

use crate::message::AppendResponse;
use crate::types::Vote;

/// When a follower has last heard from a leader, and what it has acknowledged.
pub struct LeaderContact(Mutex<Contact>);

struct Contact {
    heard_at: Instant,
    acknowledged: Option<Acknowledged>,
}

/// A leader's log is durable on this follower up to `index`.
#[derive(Clone, Copy)]
pub struct Acknowledged {
    pub leader: Vote,
    pub index: Option<u64>,
}

impl LeaderContact {
    /// Creates a record that counts the leader as last heard now.
    pub fn starting_now() -> LeaderContact {
        LeaderContact(Mutex::new(Contact { heard_at: Instant::now(), acknowledged: None }))
    }

    /// Records the response to a leader's message whose entries end at `index`.
    pub fn note_response(&self, leader: Vote, index: Option<u64>, response: &AppendResponse) {
        let contact = &mut *lock(&self.0);
        if !matches!(response, AppendResponse::HigherVote(_)) {
            contact.heard_at = Instant::now();
        }
        // Keep the highest index: a heartbeat's response may name a lower one than the last.
        let order = |it: Acknowledged| (it.leader.leader_id.term, it.index);
        let new = Acknowledged { leader, index };
        if response.is_success() && contact.acknowledged.map(order) < Some(order(new)) {
            contact.acknowledged = Some(new);
        }
    }

    pub fn heard_at(&self) -> Instant {
        lock(&self.0).heard_at
    }

    /// The time since this follower last heard from a leader.
    pub fn silence(&self) -> Duration {
        self.heard_at().elapsed()
    }

    /// The highest index that this follower has acknowledged to the latest leader.
    pub fn acknowledged(&self) -> Option<Acknowledged> {
        lock(&self.0).acknowledged
    }
}
