//! Which followers get their entries a little later.
//!
//! A quorum is enough. A follower that is not needed for one is a spare: it rests after each small
//! message, so that the next one has all entries that came meanwhile. That costs it and the leader
//! fewer messages and fewer writes. Only [`Thrifty::next_message`], which drops some messages, bears
//! on safety. A follower is relied on only as long as it acknowledges what is committed, at once. One
//! that serves clients never rests: they wait for what is committed to be applied there.
//!
//! A new commit index waits up to [`MAX_DELAY`] for entries to go with, to any follower that serves no
//! reads or watches, and to all of them while commands are queued for the next entry. After a probe,
//! it can wait twice, because openraft then starts a new stream.
//!
//! Each batch of reads takes a round of heartbeats, for which a quorum is enough too. The other
//! followers rest between two of them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt;
use futures::stream::{FusedStream, StreamExt};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use crate::machine::state::Members;
use crate::message::AppendResponse;
use crate::planted::ShortcutBug;
use crate::support::recent::Recent;
use crate::types::AppendRequest;
use identity::ReplicaId;
use util::lock;

/// How long a message is delayed after its follower has become needed, at most.
const MAX_DELAY: Duration = Duration::from_millis(3);
/// How long a spare follower rests after a message.
const REST: Duration = Duration::from_millis(9);
/// After a message of this many bytes it does not rest, because it may be catching up.
const LARGE_BYTES: usize = 32 << 10;
/// A follower that takes longer to answer is not relied on.
const PROMPT: Duration = MAX_DELAY;
/// How long a read index or a forwarded write shows that a follower serves such clients.
const SERVES_LATELY: Duration = Duration::from_millis(100);
/// How long a follower's word that it has watchers holds.
pub const WATCHES_LATELY: Duration = Duration::from_secs(2);

/// How soon the followers of a replica answer, whenever it leads.
pub struct Thrifty {
    own: ReplicaId,
    rest: Duration,
    members: Box<dyn Fn() -> Arc<Members> + Send + Sync>,
    disk_waits_since: Box<dyn Fn() -> Option<Instant> + Send + Sync>,
    followers: Mutex<BTreeMap<ReplicaId, Follower>>,
    has_queued_commands: AtomicBool,
}

#[derive(Default)]
struct Follower {
    entries: Pace,
    heartbeats: Pace,
    last_heartbeat: Option<Instant>,
    /// The index of the last entry that it acknowledged.
    acknowledged: Option<u64>,
    /// Until when it may rest, and what was committed when that began.
    rest: Option<(Instant, Option<u64>)>,
    /// A term, and how long it has taken in that term to acknowledge entries.
    append_times: (u64, Recent),
    /// Until when its clients wait for entries, and for the commit index.
    needs_entries: Option<Instant>,
    needs_commits: Option<Instant>,
}

/// How soon a follower answers one kind of message.
#[derive(Default)]
struct Pace {
    /// Since when it owes an answer.
    owes_since: Option<Instant>,
    /// How long the last one took; `None` when none came.
    took: Option<Duration>,
}

impl Pace {
    fn is_prompt(&self, now: Instant) -> bool {
        self.owes_since.is_none_or(|since| now.duration_since(since) < PROMPT)
            && self.took.is_some_and(|took| took < PROMPT)
    }
}

/// Entries on their way to a follower.
pub struct Append {
    to: ReplicaId,
    /// Of the last of them, or of the one before them.
    last_index: Option<u64>,
    committed: Option<u64>,
    /// The leader's term, if the message has entries.
    entries_term: Option<u64>,
    began: Instant,
}

impl Append {
    /// What is to be remembered of a message that leaves now.
    pub fn new(now: Instant, to: ReplicaId, rpc: &AppendRequest) -> Append {
        let last = rpc.entries.last().map(|entry| entry.log_id.index);
        let last_index = last.or(rpc.prev_log_id.as_ref().map(|id| id.index));
        let committed = rpc.leader_commit.as_ref().map(|id| id.index);
        let entries_term = last.map(|_| rpc.vote.leader_id.term);
        Append { to, last_index, committed, entries_term, began: now }
    }
}

impl Thrifty {
    /// Of the followers of `own`, among these members. None rests longer than between two heartbeats.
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

    /// Until when the next entries may wait, before this is asked again. Enough voters that never
    /// rest must answer promptly, and have what is committed. Those are the ones that serve clients,
    /// and those with lower ids.
    fn entries_due(&self, now: Instant, to: ReplicaId) -> Option<Instant> {
        let is_served = |follower: &Follower| follower.needs_entries > Some(now);
        let (due, committed) = lock(&self.followers).get(&to).filter(|it| !is_served(it))?.rest?;
        // Two followers can commit an entry while the leader's own disk is still writing it.
        let due = (self.disk_waits_since)().map_or(due, |since| due.min(since + PROMPT));
        if now >= due {
            return None;
        }
        let is_relied_on = |id, follower: &Follower| {
            (id < to || is_served(follower))
                && follower.entries.is_prompt(now)
                && follower.acknowledged >= committed
        };
        self.is_quorum_without(to, is_relied_on).then(|| due.min(now + MAX_DELAY))
    }

    /// The same for a heartbeat. Followers with higher ids are relied on, because they get their
    /// entries last, and so are the least likely to be waiting for their disk.
    pub fn heartbeat_due(&self, now: Instant, to: ReplicaId) -> Option<Instant> {
        let due = lock(&self.followers).get(&to)?.last_heartbeat? + self.rest;
        let is_relied_on = |id, follower: &Follower| id > to && follower.heartbeats.is_prompt(now);
        (now < due && self.is_quorum_without(to, is_relied_on)).then(|| due.min(now + MAX_DELAY))
    }

    /// Whether the leader and the other followers that count are a majority.
    fn is_quorum_without(
        &self,
        left_out: ReplicaId,
        counts: impl Fn(ReplicaId, &Follower) -> bool,
    ) -> bool {
        let members = (self.members)();
        let [voters] = &members.membership.membership().get_joint_config()[..] else {
            return false;
        };
        let followers = lock(&self.followers);
        let others = voters.iter().filter(|id| ![self.own, left_out].contains(id));
        let counted = others.filter(|id| followers.get(id).is_some_and(|it| counts(**id, it)));
        counted.count() >= voters.len() / 2
    }

    fn needs_commits(&self, now: Instant, id: ReplicaId) -> bool {
        lock(&self.followers).get(&id).is_some_and(|it| it.needs_commits > Some(now))
    }

    /// Entries that just miss the wait must then wait for the answer to a commit index, so that
    /// answer has to be quick.
    fn may_await_entries(&self, now: Instant, id: ReplicaId) -> bool {
        let may_wait = |it: &Follower| it.needs_commits <= Some(now) && it.entries.is_prompt(now);
        !self.has_queued_commands.load(Ordering::Relaxed)
            && lock(&self.followers).get(&id).is_some_and(may_wait)
    }

    /// The next message for a follower, once it has rested. One without entries only tells what is
    /// committed, and the entries behind it would wait for its answer. So it waits for them instead,
    /// and they go in its place: each message tells what is committed. `new_entries` resolves once the
    /// log has entries that the follower was not sent.
    ///
    /// It must return the newest message that it has taken. Only that one has everything that the
    /// others had, and openraft continues after its entries.
    pub async fn next_message(
        &self,
        to: ReplicaId,
        messages: &mut (impl FusedStream<Item = AppendRequest> + Unpin),
        new_entries: impl Future,
    ) -> Option<AppendRequest> {
        let mut has_waited = false;
        while let Some(due) = self.entries_due(Instant::now(), to) {
            sleep_until(due).await;
            has_waited = true;
        }
        // Asking openraft sooner would have it build a message that is only replaced.
        if !has_waited && self.may_await_entries(Instant::now(), to) {
            has_waited = timeout(MAX_DELAY, new_entries).await.is_err();
        }
        // After a wait, a commit index goes at once.
        if has_waited && let Some(waiting) = messages.next().now_or_never() {
            return waiting;
        }
        let mut message = messages.next().await?;
        let now = Instant::now();
        while message.entries.is_empty()
            && (self.has_queued_commands.load(Ordering::Relaxed) || !self.needs_commits(now, to))
            && let Ok(Some(next)) = timeout_at(now + MAX_DELAY, messages.next()).await
        {
            if !ShortcutBug::SendsOlderMessage.is_planted() {
                message = next;
            }
        }
        Some(message)
    }

    /// Whether commands wait for the next entry.
    pub fn note_queued(&self, is_any: bool) {
        self.has_queued_commands.store(is_any, Ordering::Relaxed);
    }

    /// Entries go to their follower.
    pub fn note_sent(&self, append: &Append) {
        lock(&self.followers).entry(append.to).or_default().entries.owes_since = Some(append.began);
    }

    /// It has answered a message of so many bytes, or it has not.
    pub fn note_end(
        &self,
        now: Instant,
        append: &Append,
        bytes: usize,
        answer: Option<&AppendResponse>,
    ) {
        let mut followers = lock(&self.followers);
        let follower = followers.entry(append.to).or_default();
        let took = answer.map(|_| now.duration_since(append.began));
        follower.entries = Pace { owes_since: None, took };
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

    /// How long a follower typically takes to acknowledge the entries of this term's leader, or has
    /// owed an acknowledgement, whichever is longer.
    pub fn append_time(&self, now: Instant, id: ReplicaId, term: u64) -> Option<Duration> {
        let followers = lock(&self.followers);
        let follower = followers.get(&id).filter(|it| it.append_times.0 == term)?;
        let owed = follower.entries.owes_since.map(|since| now.duration_since(since));
        Some(follower.append_times.1.median()?.max(owed.unwrap_or_default()))
    }

    /// A heartbeat goes to a follower.
    pub fn note_heartbeat_sent(&self, now: Instant, to: ReplicaId) {
        let mut followers = lock(&self.followers);
        let follower = followers.entry(to).or_default();
        (follower.last_heartbeat, follower.heartbeats.owes_since) = (Some(now), Some(now));
    }

    /// It has acknowledged the heartbeat, or it has not.
    pub fn note_heartbeat_end(&self, now: Instant, to: ReplicaId, is_success: bool) {
        let mut followers = lock(&self.followers);
        let pace = &mut followers.entry(to).or_default().heartbeats;
        pace.took = pace.owes_since.take().filter(|_| is_success).map(|at| now.duration_since(at));
    }

    /// It forwards a write, and will wait to apply it. The reply tells it of the commit.
    pub fn note_writer(&self, now: Instant, from: ReplicaId) {
        let mut followers = lock(&self.followers);
        let follower = followers.entry(from).or_default();
        follower.needs_entries = follower.needs_entries.max(Some(now + SERVES_LATELY));
    }

    /// It asks for a read index, and will wait until it has applied that.
    pub fn note_reader(&self, now: Instant, from: ReplicaId) {
        self.delay_nothing(from, now + SERVES_LATELY);
    }

    /// Its watchers wait for whatever it applies.
    pub fn note_watcher(&self, now: Instant, from: ReplicaId) {
        self.delay_nothing(from, now + WATCHES_LATELY);
    }

    /// It is to take leadership over by the deadline, and writes will wait until it has all entries.
    pub fn note_successor(&self, id: ReplicaId, deadline: Instant) {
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
