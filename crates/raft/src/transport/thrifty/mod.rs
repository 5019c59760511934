//! Sends fewer messages to the followers that a majority does not need ("thrifty" replication).
//!
//! Three rules delay a message, so that it carries more. Each gains over 10% with few clients.
//!
//! 1. **Entries.** The leader relies on the nearest followers that form a majority with it, and on
//!    those that serve clients. Every other follower is *spare*, and *rests* (is sent no entries)
//!    after each small message. It then gets all entries that came meanwhile.
//! 2. **Heartbeats.** Each batch of reads needs a round of them. The followers that respond fastest
//!    get every heartbeat, and the others rest in between.
//! 3. **The commit index.** A message without entries waits up to [`MAX_DELAY`] for entries, unless
//!    the follower's reads or watches wait for it and no commands are queued.
//!
//! The leader never relies on a follower that is resting, late or behind. If the one that it relies
//! on stalls, another takes over within twice [`MAX_DELAY`]. Only [`Thrifty::next_message`], which
//! drops some messages, bears on safety.
//!
//! The leader's network code asks `next_message` and `delay_heartbeat` before it sends, and reports
//! events through the `note_` methods.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt;
use futures::stream::{FusedStream, StreamExt};
use identity::{ReplicaId, is_planted};
use os::lock;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::message::AppendResponse;
use crate::state_machine::state::Members;
use crate::support::recent::Recent;
use crate::types::AppendRequest;

/// How often the leader rechecks whether a delayed message has become needed. A follower that takes
/// this long to respond is not relied on.
const MAX_DELAY: Duration = Duration::from_millis(3);
/// How long a spare follower rests after a message.
const REST: Duration = Duration::from_millis(9);
/// A follower does not rest after a message of this many bytes, because it may be catching up.
const LARGE_BYTES: usize = 32 << 10;
/// How long a follower counts as serving clients after a read index request or a forwarded write.
const SERVES_LATELY: Duration = Duration::from_millis(100);
/// How long a follower's report that it has watchers is valid.
pub const WATCHES_LATELY: Duration = Duration::from_secs(2);

/// Tracks how quickly a leader's followers respond, and decides which messages may wait.
pub struct Thrifty {
    own: ReplicaId,
    rest: Duration,
    members: Box<dyn Fn() -> Arc<Members> + Send + Sync>,
    /// Returns since when the leader's oldest pending write has waited for its own disk.
    disk_waits_since: Box<dyn Fn() -> Option<Instant> + Send + Sync>,
    followers: Mutex<BTreeMap<ReplicaId, Follower>>,
    has_queued_commands: AtomicBool,
}

#[derive(Default)]
struct Follower {
    entries: ResponseTime,
    heartbeats: ResponseTime,
    last_heartbeat: Option<Instant>,
    /// The round trips of its latest heartbeats.
    heartbeat_times: Recent,
    acknowledged: Option<u64>,
    /// The time until which the follower may rest, and the commit index in its last message.
    rest: Option<(Instant, Option<u64>)>,
    /// A term, and the follower's latest latencies for acknowledging entries in that term.
    append_times: (u64, Recent),
    /// Until when the follower's clients need entries promptly. `needs_commits` is the same for the
    /// commit index.
    needs_entries: Option<Instant>,
    needs_commits: Option<Instant>,
}

/// How quickly a follower responds to one kind of message.
#[derive(Default)]
struct ResponseTime {
    /// When the message that is in flight was sent.
    owes_since: Option<Instant>,
    /// The last round trip, or `None` if the last message got no response.
    took: Option<Duration>,
    /// Whether the next message is being delayed.
    is_resting: bool,
}

impl ResponseTime {
    fn is_prompt(&self, now: Instant) -> bool {
        !self.is_resting
            && self.owes_since.is_none_or(|since| now.duration_since(since) < MAX_DELAY)
            && self.took.is_some_and(|took| took < MAX_DELAY)
    }
}

/// What `Thrifty` records about an AppendEntries request that is in flight.
pub struct Append {
    to: ReplicaId,
    /// The index of the last entry, or of the preceding one if the message has none.
    last_index: Option<u64>,
    committed: Option<u64>,
    /// The leader's term, if the message has entries.
    entries_term: Option<u64>,
    began: Instant,
}

impl Append {
    /// Describes a message that is sent now.
    pub fn new(now: Instant, to: ReplicaId, rpc: &AppendRequest) -> Append {
        let last = rpc.entries.last().map(|entry| entry.log_id.index);
        let last_index = last.or(rpc.prev_log_id.as_ref().map(|id| id.index));
        let committed = rpc.leader_commit.as_ref().map(|id| id.index);
        let entries_term = last.map(|_| rpc.vote.leader_id.term);
        Append { to, last_index, committed, entries_term, began: now }
    }
}

impl Thrifty {
    /// Creates the tracker of the replica `own`. No follower rests for longer than `heartbeat`.
    pub fn new(
        own: ReplicaId,
        heartbeat: Duration,
        members: impl Fn() -> Arc<Members> + Send + Sync + 'static,
        disk_waits_since: impl Fn() -> Option<Instant> + Send + Sync + 'static,
    ) -> Arc<Thrifty> {
        let followers = Mutex::default();
        Arc::new(Thrifty {
            own,
            rest: REST.min(heartbeat),
            members: Box::new(members),
            disk_waits_since: Box::new(disk_waits_since),
            followers,
            has_queued_commands: false.into(),
        })
    }

    /// Decides whether a follower's entries wait. Returns when to ask again, or `None` to send now.
    fn delay_entries(&self, now: Instant, to: ReplicaId) -> Option<Instant> {
        let due = self.entries_due(now, to);
        lock(&self.followers).entry(to).or_default().entries.is_resting = due.is_some();
        due.map(|due| due.min(now + MAX_DELAY))
    }

    /// The end of a follower's rest, or `None` if it needs its entries now. It rests only while it
    /// has no waiting clients, and prompt, up-to-date followers form a majority with the leader.
    fn entries_due(&self, now: Instant, to: ReplicaId) -> Option<Instant> {
        let is_served = |follower: &Follower| follower.needs_entries > Some(now);
        let (due, committed) = lock(&self.followers).get(&to).filter(|it| !is_served(it))?.rest?;
        // End the rest early if the leader's disk is slow: two followers can commit without it.
        let due = (self.disk_waits_since)().map_or(due, |since| due.min(since + MAX_DELAY));
        let replaces = |other: &Follower, spare: &Follower| {
            let is_as_near = other.heartbeat_times.shortest() <= spare.heartbeat_times.shortest();
            (is_as_near || is_served(other))
                && other.entries.is_prompt(now)
                && other.acknowledged >= committed
        };
        (now < due && self.is_quorum_without(to, replaces)).then_some(due)
    }

    /// Decides whether a heartbeat waits. Returns when to ask again, or `None` to send it now.
    pub(crate) fn delay_heartbeat(&self, now: Instant, to: ReplicaId) -> Option<Instant> {
        let due = lock(&self.followers).get(&to)?.last_heartbeat? + self.rest;
        // Compare medians, which unlike minimums show that a follower often waits for its disk.
        let replaces = |other: &Follower, spare: &Follower| {
            other.heartbeat_times.median() <= spare.heartbeat_times.median()
                && other.heartbeats.is_prompt(now)
        };
        let rests = now < due && self.is_quorum_without(to, replaces);
        lock(&self.followers).entry(to).or_default().heartbeats.is_resting = rests;
        rests.then(|| due.min(now + MAX_DELAY))
    }

    /// Whether the leader forms a majority with the other voters that can replace `spare`.
    fn is_quorum_without(
        &self,
        spare: ReplicaId,
        replaces: impl Fn(&Follower, &Follower) -> bool,
    ) -> bool {
        let members = (self.members)();
        // During a membership change there are two sets of voters, and no follower is spare.
        let [voters] = &members.membership.membership().get_joint_config()[..] else {
            return false;
        };
        let followers = lock(&self.followers);
        let others = voters.iter().filter(|id| ![self.own, spare].contains(id));
        let known = others.filter_map(|id| followers.get(id));
        known.filter(|other| replaces(other, &followers[&spare])).count() >= voters.len() / 2
    }

    fn needs_commits(&self, now: Instant, id: ReplicaId) -> bool {
        lock(&self.followers).get(&id).is_some_and(|it| it.needs_commits > Some(now))
    }

    /// Returns the next message for a follower, once it has rested. A message without entries
    /// carries only the commit index, and would hold up later entries until its response. So it is
    /// held back briefly, and is dropped if entries come, because their message has the commit
    /// index too.
    ///
    /// This must return the newest message that it has taken. Only that one has everything that the
    /// others had, and openraft continues after its entries.
    pub async fn next_message(
        &self,
        to: ReplicaId,
        messages: &mut (impl FusedStream<Item = AppendRequest> + Unpin),
    ) -> Option<AppendRequest> {
        let mut has_rested = false;
        while let Some(due) = self.delay_entries(Instant::now(), to) {
            sleep_until(due).await;
            has_rested = true;
        }
        // After a rest, send whatever is waiting at once, even if it has only the commit index.
        if has_rested && let Some(waiting) = messages.next().now_or_never() {
            return waiting;
        }
        let mut message = messages.next().await?;
        let now = Instant::now();
        while message.entries.is_empty()
            && (self.has_queued_commands.load(Ordering::Relaxed) || !self.needs_commits(now, to))
            && let Ok(Some(next)) = timeout_at(now + MAX_DELAY, messages.next()).await
        {
            if !is_planted!(SendsOlderMessage) {
                message = next;
            }
        }
        Some(message)
    }

    /// Records whether commands wait for the next entry.
    pub(crate) fn note_queued(&self, is_any: bool) {
        self.has_queued_commands.store(is_any, Ordering::Relaxed);
    }

    /// Records that a message is being sent.
    pub(crate) fn note_sent(&self, append: &Append) {
        lock(&self.followers).entry(append.to).or_default().entries.owes_since = Some(append.began);
    }

    /// Records the response to a message of this size, or that none came.
    pub(crate) fn note_end(
        &self,
        now: Instant,
        append: &Append,
        bytes: usize,
        answer: Option<&AppendResponse>,
    ) {
        let mut followers = lock(&self.followers);
        let follower = followers.entry(append.to).or_default();
        let took = answer.map(|_| now.duration_since(append.began));
        follower.entries = ResponseTime { took, ..ResponseTime::default() };
        let may_rest = matches!(answer, Some(AppendResponse::Success)) && bytes < LARGE_BYTES;
        follower.rest = may_rest.then(|| (append.began + self.rest, append.committed));
        if let (Some(AppendResponse::Success), Some(term)) = (answer, append.entries_term) {
            if follower.append_times.0 != term {
                follower.append_times = (term, Recent::default());
            }
            follower.append_times.1.push(now.duration_since(append.began));
        }
        follower.acknowledged = match answer {
            Some(AppendResponse::Success) => append.last_index,
            Some(AppendResponse::PartialSuccess(last)) => last.as_ref().map(|id| id.index),
            Some(AppendResponse::Conflict | AppendResponse::HigherVote(_)) | None => None,
        };
    }

    /// The follower's median latency for acknowledging entries in `term`, or the age of the message
    /// in flight to it, whichever is longer.
    pub(crate) fn append_time(&self, now: Instant, id: ReplicaId, term: u64) -> Option<Duration> {
        let followers = lock(&self.followers);
        let follower = followers.get(&id).filter(|it| it.append_times.0 == term)?;
        let owed = follower.entries.owes_since.map(|since| now.duration_since(since));
        Some(follower.append_times.1.median()?.max(owed.unwrap_or_default()))
    }

    /// Records that a heartbeat is being sent.
    pub(crate) fn note_heartbeat_sent(&self, now: Instant, to: ReplicaId) {
        let mut followers = lock(&self.followers);
        let follower = followers.entry(to).or_default();
        (follower.last_heartbeat, follower.heartbeats.owes_since) = (Some(now), Some(now));
    }

    /// Records whether the follower has acknowledged the heartbeat.
    pub(crate) fn note_heartbeat_end(&self, now: Instant, to: ReplicaId, is_success: bool) {
        let mut followers = lock(&self.followers);
        let Follower { heartbeats: pace, heartbeat_times, .. } = followers.entry(to).or_default();
        pace.took = pace.owes_since.take().filter(|_| is_success).map(|at| now.duration_since(at));
        pace.took.into_iter().for_each(|took| heartbeat_times.push(took));
    }

    /// Records a forwarded write. The follower needs its entry, and learns of the commit from the
    /// reply.
    pub(crate) fn note_writer(&self, now: Instant, from: ReplicaId) {
        let mut followers = lock(&self.followers);
        let follower = followers.entry(from).or_default();
        follower.needs_entries = follower.needs_entries.max(Some(now + SERVES_LATELY));
    }

    /// Records a request for a read index. The follower will wait until it has applied that index.
    pub(crate) fn note_reader(&self, now: Instant, from: ReplicaId) {
        self.delay_nothing(from, now + SERVES_LATELY);
    }

    /// Records that a follower has watchers, which wait for whatever it applies.
    pub(crate) fn note_watcher(&self, now: Instant, from: ReplicaId) {
        self.delay_nothing(from, now + WATCHES_LATELY);
    }

    /// Records a leadership transfer, during which writes wait until the successor has all entries.
    pub(crate) fn note_successor(&self, id: ReplicaId, deadline: Instant) {
        self.delay_nothing(id, deadline);
    }

    fn delay_nothing(&self, to: ReplicaId, until: Instant) {
        let mut followers = lock(&self.followers);
        let follower = followers.entry(to).or_default();
        follower.needs_entries = follower.needs_entries.max(Some(until));
        follower.needs_commits = follower.needs_commits.max(Some(until));
    }
}

#[cfg(test)]
mod tests;
