//! Which followers get their entries a little later.
//!
//! A quorum is enough. A follower that is not needed for one is a spare: it rests after each small
//! message, so that the next one has all entries that came meanwhile. That costs it and the leader
//! fewer messages and fewer writes. Only [`Thrifty::next_message`], which drops some messages, bears
//! on safety. A follower is relied on only as long as it acknowledges what is committed, at once. One
//! that serves clients never rests: they wait for what is committed to be applied there.
//!
//! A new commit index waits up to [`MAX_DELAY`] for entries to go with, to any follower that serves no
//! reads or watches, and to all of them while commands are queued for the next entry.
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
mod tests {
    use std::collections::BTreeSet;
    use std::future::{pending, ready};

    use super::*;
    use crate::types::{Entry, LogId, Member, Membership, Payload, StoredMembership, Vote};

    const MOMENT: Duration = Duration::from_millis(1);

    fn thrifty(own: ReplicaId, voters: &[ReplicaId]) -> Arc<Thrifty> {
        let member =
            |id: &ReplicaId| (*id, Member { peer_url: format!("http://{id}"), nonce: None });
        let nodes: BTreeMap<ReplicaId, Member> = voters.iter().map(member).collect();
        let voters: BTreeSet<ReplicaId> = voters.iter().copied().collect();
        let membership = Membership::new(vec![voters], nodes).unwrap();
        let membership = StoredMembership::new(None, membership);
        let members = Arc::new(Members { membership, ..Members::default() });
        Thrifty::new(own, Duration::MAX, move || members.clone(), || None)
    }

    /// Entries up to 9, of which 8 are committed.
    fn append(to: ReplicaId) -> Append {
        Append {
            to,
            last_index: Some(9),
            committed: Some(8),
            entries_term: Some(1),
            began: Instant::now(),
        }
    }

    /// A follower acknowledges entries after some time.
    fn acknowledge(thrifty: &Thrifty, from: ReplicaId, took: Duration) {
        let entries = append(from);
        thrifty.note_sent(&entries);
        thrifty.note_end(entries.began + took, &entries, 100, Some(&AppendResponse::Success));
    }

    /// Whether a follower rests at this time, if it has just acknowledged entries.
    fn rests(thrifty: &Thrifty, now: Instant, id: ReplicaId) -> bool {
        lock(&thrifty.followers).entry(id).or_default().rest = Some((now + REST, Some(8)));
        thrifty.entries_due(now, id).is_some()
    }

    #[tokio::test(start_paused = true)]
    async fn a_spare_rests_after_a_small_message_until_it_is_needed() {
        let thrifty = thrifty(1, &[1, 2, 3]);
        let (vote, entries) = (Vote::new(1, 1), Vec::new());
        let message = AppendRequest { vote, prev_log_id: None, entries, leader_commit: None };
        // How long the next message waits after one of so many bytes.
        let delay = async |bytes| {
            let sent = append(3);
            thrifty.note_end(sent.began, &sent, bytes, Some(&AppendResponse::Success));
            let mut messages = futures::stream::iter([message.clone()]).fuse();
            thrifty.next_message(3, &mut messages, ready(())).await;
            sent.began.elapsed()
        };
        acknowledge(&thrifty, 2, MOMENT);
        assert_eq!([delay(100).await, delay(LARGE_BYTES).await], [REST, Duration::ZERO]);
        thrifty.note_sent(&append(2));
        assert_eq!(delay(100).await, MAX_DELAY, "2 has stalled");
        acknowledge(&thrifty, 2, MOMENT);
        let read = async {
            tokio::time::sleep(MOMENT).await;
            thrifty.note_reader(Instant::now(), 3);
        };
        assert_eq!(tokio::join!(delay(100), read).0, MAX_DELAY, "3 has begun to serve reads");
    }

    #[tokio::test(start_paused = true)]
    async fn a_commit_index_goes_with_the_next_entries_or_soon_alone() {
        let thrifty = thrifty(1, &[1, 2, 3]);
        let (sender, mut messages) = futures::channel::mpsc::unbounded();
        // Sends messages of so many entries; how many the next one has, and how long it took.
        let mut next = async |counts: &[usize]| {
            let entry = Entry { log_id: LogId::new_term_index(1, 0), payload: Payload::Blank };
            for count in counts {
                let (vote, entries) = (Vote::new(1, 1), vec![entry.clone(); *count]);
                let message =
                    AppendRequest { vote, prev_log_id: None, entries, leader_commit: None };
                sender.unbounded_send(message).unwrap();
            }
            let began = Instant::now();
            (
                thrifty.next_message(2, &mut messages, ready(())).await.unwrap().entries.len(),
                began.elapsed(),
            )
        };
        assert_eq!(next(&[0, 0, 1, 2]).await, (1, Duration::ZERO));
        assert_eq!(next(&[]).await, (2, Duration::ZERO));
        assert_eq!(next(&[0]).await, (0, MAX_DELAY));
        thrifty.note_writer(Instant::now(), 2);
        assert_eq!(next(&[0]).await, (0, MAX_DELAY), "the reply to its write tells it");
        thrifty.note_reader(Instant::now(), 2);
        assert_eq!(next(&[0]).await, (0, Duration::ZERO), "its reads wait for it");
        thrifty.note_queued(true);
        assert_eq!(next(&[0, 1]).await, (1, Duration::ZERO), "the next entry carries it");
    }

    #[tokio::test(start_paused = true)]
    async fn without_new_entries_a_commit_index_waits_once_unless_it_is_needed() {
        let thrifty = thrifty(1, &[1, 2, 3]);
        let delay = async || {
            let (vote, entries, began) = (Vote::new(1, 1), Vec::new(), Instant::now());
            let message = AppendRequest { vote, prev_log_id: None, entries, leader_commit: None };
            let mut messages =
                futures::stream::iter([message]).chain(futures::stream::pending()).fuse();
            thrifty.next_message(2, &mut messages, pending::<()>()).await.unwrap();
            began.elapsed()
        };
        acknowledge(&thrifty, 2, MOMENT);
        assert_eq!(delay().await, MAX_DELAY);
        assert!(thrifty.may_await_entries(Instant::now(), 2));
        acknowledge(&thrifty, 3, PROMPT);
        assert!(!thrifty.may_await_entries(Instant::now(), 3), "3 is slow");
        thrifty.note_reader(Instant::now(), 2);
        assert_eq!(delay().await, Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn no_follower_rests_while_the_leaders_disk_is_slow_or_beyond_a_heartbeat() {
        let (members, began) = ((thrifty(1, &[1, 2, 3]).members)(), Instant::now());
        let thrifty = Thrifty::new(1, 5 * MOMENT, move || members.clone(), move || Some(began));
        [2, 3].iter().for_each(|id| acknowledge(&thrifty, *id, Duration::ZERO));
        assert_eq!(thrifty.entries_due(began + MOMENT, 3), Some(began + PROMPT));
        assert_eq!(thrifty.entries_due(began + PROMPT, 3), None);
        for id in [2, 3] {
            thrifty.note_heartbeat_sent(began, id);
            thrifty.note_heartbeat_end(began, id, true);
        }
        assert_eq!(thrifty.heartbeat_due(began + 4 * MOMENT, 2), Some(began + 5 * MOMENT));
    }

    #[test]
    fn entries_for_the_last_follower_wait_while_the_others_are_prompt() {
        let now = Instant::now();
        let thrifty = thrifty(1, &[1, 2, 3]);
        assert!(!rests(&thrifty, now, 3), "nobody has shown that it answers");
        acknowledge(&thrifty, 2, MOMENT);
        assert!(rests(&thrifty, now, 3) && !rests(&thrifty, now, 2));
        thrifty.note_sent(&Append { began: now, ..append(2) });
        assert!(rests(&thrifty, now, 3));
        assert!(!rests(&thrifty, now + PROMPT, 3), "2 owes an answer for too long");
        thrifty.note_end(now, &append(2), 100, None);
        assert!(!rests(&thrifty, now, 3), "2 did not answer");
        acknowledge(&thrifty, 2, PROMPT);
        assert!(!rests(&thrifty, now, 3), "2 is far away");
    }

    #[test]
    fn a_follower_that_lacks_what_is_committed_is_not_relied_on() {
        let now = Instant::now();
        let thrifty = thrifty(1, &[1, 2, 3]);
        thrifty.note_end(now, &append(2), 100, Some(&AppendResponse::Conflict));
        assert!(!rests(&thrifty, now, 3), "2 has another log");
        let behind = Append { last_index: Some(7), ..append(2) };
        thrifty.note_end(now, &behind, 100, Some(&AppendResponse::Success));
        assert!(!rests(&thrifty, now, 3), "2 is catching up");
        acknowledge(&thrifty, 2, MOMENT);
        assert!(rests(&thrifty, now, 3));
    }

    #[test]
    fn as_many_are_asked_at_once_as_a_majority_needs() {
        let now = Instant::now();
        let thrifty = thrifty(3, &[1, 2, 3, 4, 5]);
        [1, 2, 4, 5].iter().for_each(|id| acknowledge(&thrifty, *id, MOMENT));
        let waiting = [1, 2, 4, 5].into_iter().filter(|id| rests(&thrifty, now, *id));
        assert_eq!(waiting.collect::<Vec<_>>(), [4, 5]);
    }

    #[test]
    fn entries_for_a_follower_that_serves_reads_do_not_wait() {
        let now = Instant::now();
        let thrifty = thrifty(1, &[1, 2, 3]);
        acknowledge(&thrifty, 2, MOMENT);
        thrifty.note_reader(now, 3);
        assert!(!rests(&thrifty, now, 3));
        assert!(rests(&thrifty, now + SERVES_LATELY, 3));
        thrifty.note_watcher(now, 3);
        thrifty.note_reader(now, 3);
        assert!(!rests(&thrifty, now + SERVES_LATELY, 3));
        assert!(rests(&thrifty, now + WATCHES_LATELY, 3));
    }

    #[test]
    fn a_follower_that_forwards_writes_is_relied_on_whatever_its_id() {
        let now = Instant::now();
        let thrifty = thrifty(1, &[1, 2, 3]);
        [2, 3].iter().for_each(|id| acknowledge(&thrifty, *id, MOMENT));
        thrifty.note_writer(now, 3);
        assert!(rests(&thrifty, now, 2) && !rests(&thrifty, now, 3));
    }

    #[test]
    fn heartbeats_beyond_a_quorum_are_spaced_while_that_is_prompt() {
        let now = Instant::now();
        let thrifty = thrifty(1, &[1, 2, 3]);
        for id in [2, 3] {
            thrifty.note_heartbeat_sent(now, id);
            thrifty.note_heartbeat_end(now + MOMENT, id, true);
        }
        assert_eq!(thrifty.heartbeat_due(now + MOMENT, 2), Some(now + MOMENT + MAX_DELAY));
        assert_eq!(thrifty.heartbeat_due(now + MOMENT, 3), None);
        assert_eq!(thrifty.heartbeat_due(now + REST, 2), None);
        thrifty.note_heartbeat_sent(now + MOMENT, 3);
        thrifty.note_heartbeat_end(now + MOMENT, 3, false);
        assert_eq!(thrifty.heartbeat_due(now + MOMENT, 2), None, "3 did not answer");
    }

    #[tokio::test(start_paused = true)]
    async fn the_message_that_is_sent_is_the_last_one_taken() {
        let sends_the_last = async || {
            let message = |index| AppendRequest {
                vote: crate::types::Vote::new(1, 1),
                prev_log_id: None,
                entries: Vec::new(),
                leader_commit: Some(crate::types::LogId::new_term_index(1, index)),
            };
            let mut messages = futures::stream::iter([1, 2, 3].map(message)).fuse();
            let sent =
                thrifty(1, &[1, 2, 3]).next_message(2, &mut messages, ready(())).await.unwrap();
            sent.leader_commit.unwrap().index == 3 - messages.count().await as u64
        };
        assert!(sends_the_last().await);
        ShortcutBug::plant(Some(ShortcutBug::SendsOlderMessage));
        assert_eq!(sends_the_last().await, !cfg!(feature = "planted-bugs"));
        ShortcutBug::plant(None);
    }
}
