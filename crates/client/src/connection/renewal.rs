//! Renews a lock's TTL, sending hedged requests to several nodes.
//!
//! A slow request may still succeed, but a frozen node never responds. So a slow request stays open
//! while another is sent to the next node. When a request succeeds, the new lease starts at the
//! time that request was sent, because the server cannot have restarted the TTL any earlier. The
//! lock survives responses that take up to half of the TTL.
//!
//! `Lock` creates a `Renewer`, which runs in the background. The *claim* is the holder's unique
//! value of the lock's key, and the *token* is the key's created index, which is the fencing token.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::time::{Instant, sleep_until};

use super::Connection;
use super::lease::{BootInstant, Lease, LockLost};
use crate::{ClientError, Written};

const RETRY_AFTER: Duration = Duration::from_millis(25);

type Response = (Connection, Result<Written, ClientError>);

struct Attempt {
    node: usize,
    sent: BootInstant,
    response: LocalBoxFuture<'static, Response>,
}

pub(super) struct Renewer {
    /// The template for each attempt's connection. The next attempt goes to its current node.
    nodes: Connection,
    key: String,
    claim: String,
    ttl: Duration,
    token: u64,
    next_attempt: Instant,
    /// The attempts in flight, oldest first.
    open: VecDeque<Attempt>,
    idle: Vec<Connection>,
    /// For each node, whether it has reported another cluster ID since the last successful renewal.
    has_rejected: Vec<bool>,
}

impl Renewer {
    pub(super) fn new(
        connection: &Connection,
        key: &str,
        claim: &str,
        ttl: Duration,
        lease: Lease,
    ) -> Renewer {
        Renewer {
            nodes: connection.fork(),
            key: key.to_owned(),
            claim: claim.to_owned(),
            ttl,
            token: lease.token,
            next_attempt: lease.renew_at,
            open: VecDeque::new(),
            idle: Vec::new(),
            has_rejected: vec![false; connection.urls.len()],
        }
    }

    /// Waits for the next confirmed renewal, without a time limit.
    pub(super) async fn renew(&mut self) -> Result<Lease, LockLost> {
        loop {
            tokio::select! {
                biased;
                (place, response) = first_response(&mut self.open) => {
                    if let Some(lease) = self.settle(place, response)? {
                        return Ok(lease);
                    }
                }
                () = sleep_until(self.next_attempt) => self.begin_attempt(),
            }
        }
    }

    fn begin_attempt(&mut self) {
        let node = self.nodes.current;
        self.nodes.current = (node + 1) % self.nodes.urls.len();
        // A renewal starts by 20% of the TTL and must succeed by 70% (`Lease::stop_at`), which
        // leaves half of the TTL. Start the next attempt within a third of that, so that two
        // unresponsive nodes leave time for a third node. The wait doubles with each open attempt,
        // which bounds their number if the TTL is long.
        let backoff = self.nodes.request_timeout.saturating_mul(1 << self.open.len().min(31));
        self.next_attempt = Instant::now() + backoff.min(self.ttl / 6);
        let mut connection = self.connection_to(node);
        let (key, claim, ttl) = (self.key.clone(), self.claim.clone(), self.ttl);
        let response = async move {
            let written = connection.renew(&key, &claim, ttl).await;
            (connection, written)
        };
        let response = response.boxed_local();
        self.open.push_back(Attempt { node, sent: BootInstant::now(), response });
    }

    fn connection_to(&mut self, node: usize) -> Connection {
        if let Some(place) = self.idle.iter().position(|idle| idle.current == node) {
            return self.idle.swap_remove(place);
        }
        let mut connection = self.nodes.fork_with_timeout(self.ttl);
        // Skip the request for the cluster ID, which would double the latency. That is safe: a
        // renewal can only affect this holder's own key, and the ID in its response is checked.
        (connection.current, connection.is_verified) = (node, true);
        connection
    }

    /// Handles the response to attempt `open[place]`. `Ok(None)` means that it failed: keep trying.
    fn settle(&mut self, place: usize, response: Response) -> Result<Option<Lease>, LockLost> {
        let Attempt { node, sent, .. } = self.open.remove(place).expect("it has responded");
        // Only the newest attempt may reschedule. A success then makes its node the next to be
        // asked, at the usual renewal time, and a failure brings the next attempt forward.
        let is_latest = place == self.open.len();
        match response {
            (connection, Ok(Written::Done { after, .. })) if after.created_index == self.token => {
                let lease = Lease::new(self.token, sent, self.ttl);
                // Earlier attempts can no longer extend the lease.
                self.open.drain(..place);
                self.idle.push(connection);
                self.has_rejected.fill(false);
                if is_latest {
                    (self.nodes.current, self.next_attempt) = (node, lease.renew_at);
                }
                Ok(Some(lease))
            }
            (_, Ok(_)) => Err(LockLost::Revoked),
            (_, Err(error)) => {
                // Retry every error, because a reloading proxy may send any status. Give up only
                // once all nodes have reported another cluster.
                self.has_rejected[node] = error.is_cluster_mismatch() && !error.may_pass();
                if !self.has_rejected.contains(&false) {
                    return Err(LockLost::Rejected);
                }
                if is_latest {
                    self.next_attempt = self.next_attempt.min(Instant::now() + RETRY_AFTER);
                }
                Ok(None)
            }
        }
    }
}

/// Waits for any attempt to finish. Returns its index and response; the caller must remove it.
async fn first_response(open: &mut VecDeque<Attempt>) -> (usize, Response) {
    poll_fn(|context| {
        for (place, attempt) in open.iter_mut().enumerate().rev() {
            if let Poll::Ready(response) = attempt.response.poll_unpin(context) {
                return Poll::Ready((place, response));
            }
        }
        Poll::Pending
    })
    .await
}
