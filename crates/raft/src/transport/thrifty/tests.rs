use std::collections::BTreeSet;

use super::*;
use crate::types::{Entry, LogId, Member, Membership, Payload, StoredMembership, Vote};

const MOMENT: Duration = Duration::from_millis(1);

fn thrifty(own: ReplicaId, voters: &[ReplicaId]) -> Arc<Thrifty> {
    let member = |id: &ReplicaId| (*id, Member { peer_url: format!("http://{id}"), nonce: None });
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
    thrifty.delay_entries(now, id).is_some()
}

/// A follower acknowledges several heartbeats, each of which is sent now and takes this long.
fn measure(thrifty: &Thrifty, now: Instant, id: ReplicaId, took: Duration) {
    for _ in 0..5 {
        thrifty.note_heartbeat_sent(now, id);
        thrifty.note_heartbeat_end(now + took, id, true);
    }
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
        thrifty.next_message(3, &mut messages).await;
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
            let message = AppendRequest { vote, prev_log_id: None, entries, leader_commit: None };
            sender.unbounded_send(message).unwrap();
        }
        let began = Instant::now();
        (thrifty.next_message(2, &mut messages).await.unwrap().entries.len(), began.elapsed())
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
async fn no_follower_rests_while_the_leaders_disk_is_slow_or_beyond_a_heartbeat() {
    let (members, began) = ((thrifty(1, &[1, 2, 3]).members)(), Instant::now());
    let thrifty = Thrifty::new(1, 5 * MOMENT, move || members.clone(), move || Some(began));
    [2, 3].iter().for_each(|id| acknowledge(&thrifty, *id, Duration::ZERO));
    assert_eq!(thrifty.entries_due(began + MOMENT, 3), Some(began + MAX_DELAY));
    assert_eq!(thrifty.entries_due(began + MAX_DELAY, 3), None);
    for id in [2, 3] {
        thrifty.note_heartbeat_sent(began, id);
        thrifty.note_heartbeat_end(began, id, true);
    }
    assert_eq!(thrifty.delay_heartbeat(began + 4 * MOMENT, 2), Some(began + 5 * MOMENT));
}

#[test]
fn entries_for_one_follower_wait_while_the_others_are_prompt() {
    let now = Instant::now();
    let thrifty = thrifty(1, &[1, 2, 3]);
    assert!(!rests(&thrifty, now, 3), "nobody has shown that it answers");
    acknowledge(&thrifty, 2, MOMENT);
    assert!(rests(&thrifty, now, 3) && !rests(&thrifty, now, 2));
    thrifty.note_sent(&Append { began: now, ..append(2) });
    assert!(rests(&thrifty, now, 3));
    assert!(!rests(&thrifty, now + MAX_DELAY, 3), "2 owes an answer for too long");
    thrifty.note_end(now, &append(2), 100, None);
    assert!(!rests(&thrifty, now, 3), "2 did not answer");
    acknowledge(&thrifty, 2, MAX_DELAY);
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
    let resting =
        || Vec::from_iter([1, 2, 4, 5].into_iter().filter(|id| rests(&thrifty, now, *id)));
    assert_eq!(resting(), [1, 2], "all are equally near");
    [1, 2].iter().for_each(|id| measure(&thrifty, now, *id, MOMENT));
    [4, 5].iter().for_each(|id| measure(&thrifty, now, *id, 2 * MOMENT));
    assert_eq!(resting(), [4, 5], "the others are nearer");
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
fn nothing_for_a_successor_waits_until_its_deadline() {
    let now = Instant::now();
    let thrifty = thrifty(1, &[1, 2, 3]);
    [2, 3].iter().for_each(|id| acknowledge(&thrifty, *id, MOMENT));
    let deadline = now + SERVES_LATELY;
    thrifty.note_successor(3, deadline);
    assert!(!rests(&thrifty, now, 3) && thrifty.needs_commits(now, 3));
    assert!(rests(&thrifty, deadline, 3) && !thrifty.needs_commits(deadline, 3));
}

#[test]
fn a_follower_that_forwards_writes_is_relied_on_although_it_is_farther() {
    let now = Instant::now();
    let thrifty = thrifty(1, &[1, 2, 3]);
    [2, 3].iter().for_each(|id| acknowledge(&thrifty, *id, MOMENT));
    measure(&thrifty, now, 2, MOMENT);
    measure(&thrifty, now, 3, 2 * MOMENT);
    thrifty.note_writer(now, 3);
    assert!(rests(&thrifty, now, 2) && !rests(&thrifty, now, 3));
}

#[test]
fn only_the_farther_follower_rests_between_heartbeats_whatever_its_id() {
    for [near, far] in [[2, 3], [3, 2]] {
        let (now, thrifty) = (Instant::now(), thrifty(1, &[1, 2, 3]));
        measure(&thrifty, now, near, MOMENT);
        measure(&thrifty, now, far, 2 * MOMENT);
        assert_eq!(thrifty.delay_heartbeat(now, near), None);
        assert_eq!(thrifty.delay_heartbeat(now, far), Some(now + MAX_DELAY));
        assert_eq!(thrifty.delay_heartbeat(now + REST, far), None);
        thrifty.note_heartbeat_sent(now, near);
        thrifty.note_heartbeat_end(now, near, false);
        assert_eq!(thrifty.delay_heartbeat(now, far), None, "the other did not respond");
    }
}

#[test]
fn a_follower_that_becomes_slower_does_not_rest_before_the_other_has_woken() {
    let (now, thrifty) = (Instant::now(), thrifty(1, &[1, 2, 3]));
    [2, 3].iter().for_each(|id| measure(&thrifty, now, *id, MOMENT));
    let rests = |id| thrifty.delay_heartbeat(now, id).is_some();
    assert_eq!([2, 3].map(rests), [true, false]);
    measure(&thrifty, now, 3, 2 * MOMENT);
    assert_eq!([3, 2, 3].map(rests), [false, false, true]);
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
        let sent = thrifty(1, &[1, 2, 3]).next_message(2, &mut messages).await.unwrap();
        sent.leader_commit.unwrap().index == 3 - messages.count().await as u64
    };
    assert!(sends_the_last().await);
    let _planted = identity::planted::plant("SendsOlderMessage");
    assert!(!sends_the_last().await);
}
