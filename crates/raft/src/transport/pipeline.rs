//! Sends entries to a follower without waiting for its responses to earlier ones (§10.2.2 of
//! Ongaro's Raft dissertation). `network.rs` creates a `Pipeline` for each of openraft's
//! replication streams.
//!
//! A nearby follower gets one message at a time, and entries accumulate for the next meanwhile. For
//! a distant follower, that wait would add as much as one round trip to each write.
//!
//! A pipelined message may overtake its predecessor, and then gets a conflict. openraft would
//! conclude that the follower has lost acknowledged entries. So the stream ends without reporting
//! the conflict, and openraft starts another after the acknowledged entries. The stream also ends
//! after a message that was truncated for a slow link.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::sync::Arc;

use futures::future::BoxFuture;
use futures::stream::{self, Fuse, FuturesOrdered, Stream, StreamExt};
use identity::{ReplicaId, is_planted};

use super::thrifty::Thrifty;
use crate::message::{AppendResponse, entry_bytes};
use crate::support::watch;
use crate::types::{AppendRequest, Entry, LogId, SendError, StreamAppendResult};

/// No further message is sent while this many are in flight, or this many bytes of entries.
const MAX_MESSAGES: usize = 16;
const MAX_BYTES: usize = 256 << 10;

type Request = AppendRequest;
type Response = Result<AppendResponse, SendError>;
type FollowerResponse = Result<StreamAppendResult, SendError>;

/// How the pipeline sends to one follower, and what it needs to know about that follower's link.
pub trait Follower: Sync {
    /// Whether the round trip is so long that waiting for each response would delay entries.
    fn is_distant(&self) -> bool;

    /// The limit on the bytes of entries in a message. It is `None` unless the link is slow.
    fn max_bytes(&self) -> Option<usize>;

    /// The last index that the follower got with a snapshot. `send` skips the entries up to it.
    fn covered(&self) -> Option<u64>;

    /// Sends one AppendEntries request, and returns the follower's response.
    fn send(&self, request: Request) -> BoxFuture<'_, Response>;
}

/// One replication stream: takes openraft's requests for a follower, and tracks those in flight.
pub struct Pipeline<'f, F, S> {
    to: ReplicaId,
    follower: &'f F,
    thrifty: Arc<Thrifty>,
    requests: Fuse<S>,
    /// The index of the entry that the leader appended last.
    appended: watch::Receiver<Option<u64>>,
    in_flight: FuturesOrdered<BoxFuture<'f, (Sent, Response)>>,
    in_flight_bytes: usize,
    last_sent: Option<u64>,
    /// Whether a message was truncated. The stream must then end, or the log would have a gap.
    is_cut_short: bool,
}

struct Sent {
    prev: Option<LogId>,
    last: Option<LogId>,
    bytes: usize,
    /// Whether the message was sent before its predecessor was acknowledged.
    is_early: bool,
}

impl<'f, F: Follower, S: Stream<Item = Request> + Unpin> Pipeline<'f, F, S> {
    /// A pipeline that sends `requests` to the follower `to`.
    pub fn new(
        to: ReplicaId,
        follower: &'f F,
        thrifty: Arc<Thrifty>,
        requests: S,
        appended: watch::Receiver<Option<u64>>,
    ) -> Self {
        Pipeline {
            to,
            follower,
            thrifty,
            requests: requests.fuse(),
            appended,
            in_flight: FuturesOrdered::new(),
            in_flight_bytes: 0,
            last_sent: None,
            is_cut_short: false,
        }
    }

    /// Yields the responses in the order of their requests, and ends after the first failure.
    pub(crate) fn answers(self) -> impl Stream<Item = FollowerResponse> {
        stream::unfold(Some(self), |pipeline| async move {
            let mut pipeline = pipeline?;
            let (sent, response) = pipeline.next_response().await?;
            pipeline.in_flight_bytes -= sent.bytes;
            if sent.is_early
                && matches!(response, Ok(AppendResponse::Conflict))
                && !is_planted!(ReportsEarlyConflicts)
            {
                return None;
            }
            let goes_on = matches!(response, Ok(AppendResponse::Success));
            let answer = response.map(|it| it.into_stream_result(sent.prev, sent.last));
            Some((answer, goes_on.then_some(pipeline)))
        })
    }

    async fn next_response(&mut self) -> Option<(Sent, Response)> {
        // `Thrifty` may delay the message, if a commit does not need this follower.
        if self.in_flight.is_empty() && !self.is_cut_short {
            let request = self.thrifty.next_message(self.to, &mut self.requests).await?;
            self.send(request);
        }
        while self.has_room() {
            let Pipeline { requests, appended, in_flight, last_sent, .. } = self;
            // Wait for new entries, or openraft would offer a message with only a commit index.
            let next_entries = async {
                let has_entries = appended.wait_until(|last| *last > *last_sent).await;
                if has_entries { requests.next().await } else { None }
            };
            let request = tokio::select! {
                biased;
                response = in_flight.next() => return response,
                request = next_entries => request,
            };
            match request {
                Some(request) => self.send(request),
                None => break,
            }
        }
        self.in_flight.next().await
    }

    fn has_room(&self) -> bool {
        self.in_flight.len() < MAX_MESSAGES
            && !self.is_cut_short
            && self.follower.is_distant()
            && self.in_flight_bytes < MAX_BYTES.min(self.follower.max_bytes().unwrap_or(MAX_BYTES))
    }

    fn send(&mut self, mut request: Request) {
        let covered = self.follower.covered();
        let sent_bytes = |entry: &Entry| {
            if Some(entry.log_id.index) <= covered { 0 } else { entry_bytes(entry) }
        };
        if let Some(max_bytes) = self.follower.max_bytes() {
            let totals = request.entries.iter().scan(0, |total, entry| {
                *total += sent_bytes(entry);
                Some(*total)
            });
            let fitting = totals.take_while(|total| *total <= max_bytes).count().max(1);
            self.is_cut_short = fitting < request.entries.len();
            request.entries.truncate(fitting);
        }
        let prev = request.prev_log_id;
        let last = request.entries.last().map(|entry| entry.log_id).or(prev);
        // Summing sizes takes a pass, and `has_room` needs the sum only for a distant follower.
        let measured = if self.follower.is_distant() { &request.entries[..] } else { &[] };
        let bytes = measured.iter().map(sent_bytes).sum();
        let sent = Sent { prev, last, bytes, is_early: !self.in_flight.is_empty() };
        self.in_flight_bytes += bytes;
        self.last_sent = last.map(|id| id.index);
        let response = self.follower.send(request);
        self.in_flight.push_back(Box::pin(async move { (sent, response.await) }));
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::Mutex;

    use AppendResponse::{Conflict, Success};
    use futures::channel::mpsc;
    use futures::{FutureExt, poll};
    use tokio::sync::oneshot;

    use super::*;
    use crate::types::{Payload, Vote};

    /// A fake follower: whether it is distant, and a reply channel for each message received.
    struct Scripted(bool, Mutex<Vec<oneshot::Sender<AppendResponse>>>);

    impl Follower for Scripted {
        fn is_distant(&self) -> bool {
            self.0
        }

        fn max_bytes(&self) -> Option<usize> {
            None
        }

        fn covered(&self) -> Option<u64> {
            None
        }

        fn send(&self, _: Request) -> BoxFuture<'_, Response> {
            let (answer, response) = oneshot::channel();
            self.1.lock().unwrap().push(answer);
            Box::pin(response.map(|response| Ok(response.unwrap())))
        }
    }

    /// Offers messages with these numbers of entries while the leader's log ends at `appended`, and
    /// responds to those sent. Returns their number, and the indices acknowledged to openraft.
    async fn run(
        is_distant: bool,
        appended: u64,
        counts: &[u64],
        responses: Vec<AppendResponse>,
    ) -> (usize, Vec<u64>) {
        let (sender, requests) = mpsc::unbounded();
        let (id, mut last) = (|index| LogId::new_term_index(1, index), 0);
        for count in counts {
            let entry = |index| Entry { log_id: id(index), payload: Payload::Blank };
            let entries = (last + 1..=last + count).map(entry).collect();
            let (vote, prev_log_id) = (Vote::new(1, 1), Some(id(last)));
            let request = Request { vote, prev_log_id, entries, leader_commit: None };
            sender.unbounded_send(request).unwrap();
            last += count;
        }
        let (follower, log) =
            (Scripted(is_distant, Mutex::default()), watch::Sender::new(Some(appended)));
        let thrifty = Thrifty::new(1, std::time::Duration::MAX, Arc::default, || None);
        let pipeline = Pipeline::new(2, &follower, thrifty, requests, log.subscribe());
        let mut answers = pin!(pipeline.answers().fuse());
        let _ = poll!(answers.next());
        let received = std::mem::take(&mut *follower.1.lock().unwrap());
        let count = received.len();
        let mut received = received.into_iter();
        for (response, answer) in responses.into_iter().zip(&mut received) {
            let _ = answer.send(response);
        }
        let ready = std::iter::from_fn(|| answers.next().now_or_never().flatten());
        (count, ready.map(|answer| answer.unwrap().unwrap().unwrap().index).collect())
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_distant_follower_has_several_messages_in_flight() {
        assert_eq!(run(false, 3, &[1, 2], vec![Success]).await, (1, vec![1]));
        assert_eq!(run(true, 3, &[1, 2], vec![Success, Success]).await, (2, vec![1, 3]));
        assert_eq!(run(true, 40, &[1; 40], vec![]).await.0, MAX_MESSAGES);
    }

    #[tokio::test(start_paused = true)]
    async fn the_conflict_of_an_early_message_is_not_reported() {
        assert_eq!(run(true, 3, &[1, 1, 1], vec![Success, Conflict, Success]).await, (3, vec![1]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_further_message_is_taken_only_after_the_log_has_grown() {
        assert_eq!(run(true, 1, &[1, 0], vec![Success]).await, (1, vec![1]));
        assert_eq!(run(true, 2, &[1, 0], vec![Success, Success]).await, (2, vec![1, 1]));
    }
}
