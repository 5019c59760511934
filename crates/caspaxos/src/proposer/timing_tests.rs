//! Expiry, sweeps and early prepares on three acceptors. No timer fires unless a test says so.

use std::collections::VecDeque;
use std::time::Duration;

use identity::{ClusterId, FeatureLevel, Nonce, Raise};
use kv::{Command, Key, Outcome, Verdict};

use crate::{
    AcceptorId, Configuration, Effect, Epoch, Event, Instant, Lifetime, MemoryAcceptor,
    ObserverSettings, Proposer, Settings, TombstoneFloor,
};

const SECOND: Duration = Duration::from_secs(1);

struct Cluster {
    acceptors: Vec<(AcceptorId, MemoryAcceptor)>,
    configuration: Configuration,
    now: Instant,
    /// The third acceptor misses one call in this many; 0 for none.
    misses: usize,
    calls: usize,
}

fn key(number: usize) -> Key {
    Key::try_from(format!("k{number}").as_str()).unwrap()
}

impl Cluster {
    fn new() -> Self {
        let ids = ["a1", "a2", "a3"].map(AcceptorId::from);
        let mut configuration = Configuration::uniform(Epoch(1), &ids, 2, 2);
        configuration.raise(Raise::FeatureLevel(FeatureLevel::NEWEST));
        let cluster = ClusterId::new(7).unwrap();
        let acceptor =
            |nonce| MemoryAcceptor::of_founder(Nonce(nonce), cluster, configuration.clone());
        let acceptors = ids.into_iter().zip((1..).map(acceptor)).collect();
        Cluster { acceptors, configuration, now: Instant::ZERO, misses: 0, calls: 0 }
    }

    fn proposer(&self, seed: u64) -> Proposer {
        let (id, configuration) = ("p1".parse().unwrap(), self.configuration.clone());
        let cluster = Some(ClusterId::new(7).unwrap());
        let mut proposer = Proposer::new(id, cluster, configuration, Settings::default(), seed);
        proposer.observe(ObserverSettings::default());
        proposer
    }

    /// Delivers calls until none is left. Returns a client's result, if there is one.
    fn deliver(&mut self, proposer: &mut Proposer, effects: Vec<Effect>) -> Option<Outcome> {
        let (mut queue, mut outcome) = (VecDeque::from(effects), None);
        while let Some(effect) = queue.pop_front() {
            if let Effect::Send { to, token, call, .. } = effect {
                let at = self.acceptors.iter().position(|(id, _)| *id == to).unwrap();
                self.calls += usize::from(at == 2);
                let is_lost = at == 2 && self.calls.is_multiple_of(self.misses);
                let reply = (!is_lost).then(|| self.acceptors[at].1.serve(&call).unwrap().reply);
                let mut effects = Vec::new();
                proposer.handle(self.now, Event::Replied { token, from: to, reply }, &mut effects);
                queue.extend(effects);
            } else if let Effect::Answer { result, .. } = effect {
                outcome = Some(result.unwrap());
            }
        }
        outcome
    }

    fn run(
        &mut self,
        proposer: &mut Proposer,
        key: Key,
        command: Command,
        lifetime: Lifetime,
    ) -> Outcome {
        let (submission, mut effects) = (command.into(), Vec::new());
        let event = Event::Submitted { id: 1, key, submission, deadline: self.now + SECOND };
        proposer.handle_with(self.now, event, lifetime, None, &mut effects);
        self.deliver(proposer, effects).expect("it needs no timer")
    }

    fn lock(&mut self, proposer: &mut Proposer, key: Key, ttl: Duration) -> Verdict {
        self.run(proposer, key, Command::Create("me".into()), Lifetime::Ttl(ttl)).verdict
    }

    fn exists(&mut self, proposer: &mut Proposer, key: Key) -> bool {
        self.run(proposer, key, Command::Get, Lifetime::Permanent).after.is_live()
    }

    fn expect_write(&mut self, proposer: &mut Proposer, key: Key) {
        let mut effects = Vec::new();
        proposer.handle(self.now, Event::WriteExpected(key), &mut effects);
        assert_eq!(self.deliver(proposer, effects), None);
    }

    fn registers(&self) -> usize {
        self.acceptors.iter().map(|(_, acceptor)| acceptor.registers().0.len()).sum()
    }
}

#[test]
fn a_command_expires_the_overdue_key_that_it_meets() {
    let mut cluster = Cluster::new();
    let proposer = &mut cluster.proposer(1);
    for number in 0..2 {
        assert_eq!(cluster.lock(proposer, key(number), SECOND), Verdict::Done);
    }
    cluster.now = SECOND;
    assert_ne!(cluster.lock(proposer, key(0), SECOND), Verdict::Done);
    assert!(cluster.exists(proposer, key(1)));
    cluster.now += SECOND / 100;
    let taken = Command::Create("you".into());
    assert_eq!(cluster.run(proposer, key(0), taken, Lifetime::Permanent).verdict, Verdict::Done);
    assert!(cluster.exists(proposer, key(0)));
    // The read is the first that this proposer hears of the time.
    let proposer = &mut cluster.proposer(2);
    assert_eq!(cluster.lock(proposer, key(2), SECOND), Verdict::Done);
    cluster.now += SECOND * 2;
    assert!(!cluster.exists(proposer, key(2)));
}

#[test]
fn a_restarted_proposer_continues_the_countdowns_of_its_peer() {
    const KEYS: usize = 2_500;
    let mut cluster = Cluster::new();
    let peer = &mut cluster.proposer(1);
    for number in 0..KEYS {
        cluster.lock(peer, key(number), SECOND * 30);
    }
    // Its clock starts again too.
    let (restarted, mut after, mut pages) = (&mut cluster.proposer(2), None, 0);
    while pages == 0 || after.is_some() {
        let (page, more_after) = peer.countdowns(SECOND * 20, after.as_ref());
        let mut effects = Vec::new();
        restarted.learn_countdowns(Instant::ZERO, page, &mut effects);
        cluster.deliver(restarted, effects);
        (after, pages) = (more_after, pages + 1);
    }
    assert_eq!(pages, 2);
    // Otherwise its first ballot is rejected, and the retry needs a timer.
    let heard = Event::Preempted { key: key(0), by: peer.last_ballot() };
    restarted.handle(Instant::ZERO, heard, &mut Vec::new());
    cluster.now = SECOND * 10;
    assert!((0..KEYS).all(|number| cluster.exists(restarted, key(number))));
    cluster.now += SECOND / 10;
    assert!((0..KEYS).all(|number| !cluster.exists(restarted, key(number))));
}

#[test]
fn sweeps_retain_tombstones_and_then_remove_them_over_a_lossy_link() {
    const KEYS: usize = 500;
    const RETAIN: Duration = Duration::from_secs(4);
    let mut cluster = Cluster { misses: 7, ..Cluster::new() };
    let proposer = &mut cluster.proposer(1);
    for number in 0..KEYS {
        cluster.run(proposer, key(number), Command::Set("a".into()), Lifetime::Permanent);
        cluster.run(proposer, key(number), Command::Delete, Lifetime::Permanent);
    }
    let written = cluster.registers();
    while cluster.registers() > 0 {
        assert!(cluster.now < RETAIN * 10, "{} registers are left", cluster.registers());
        assert!(cluster.now > RETAIN || cluster.registers() == written, "removed too early");
        let (floor, mut effects) = (TombstoneFloor { counter: 0, index: 2 }, Vec::new());
        proposer.raise_watermark(cluster.now, 2, floor, RETAIN, SECOND, &mut effects);
        cluster.deliver(proposer, std::mem::take(&mut effects));
        proposer.sweep(cluster.now, 3, (0..KEYS).map(key).collect(), SECOND, &mut effects);
        cluster.deliver(proposer, effects);
        cluster.now += SECOND;
    }
    let again = cluster.run(proposer, key(0), Command::Set("b".into()), Lifetime::Permanent);
    assert_eq!((again.before.value, again.after.modified_index), (None, 3));
}

#[test]
fn a_mark_that_a_watermark_has_fenced_is_repeated() {
    let mut cluster = Cluster::new();
    let (mut writer, mut collector) = (cluster.proposer(1), cluster.proposer(2));
    let (submission, mut effects) = (Command::Set("v".into()).into(), Vec::new());
    let write = Event::Submitted { id: 1, key: key(0), submission, deadline: SECOND };
    writer.handle(cluster.now, write, &mut effects);
    cluster.deliver(&mut writer, std::mem::take(&mut effects));
    collector.raise_watermark(
        cluster.now,
        1,
        TombstoneFloor::default(),
        SECOND,
        SECOND,
        &mut effects,
    );
    cluster.deliver(&mut collector, std::mem::take(&mut effects));
    let generation =
        |cluster: &Cluster| cluster.acceptors[2].1.membership().generations.current().count;
    let before = generation(&cluster);
    for expected in [before, before + 1, before + 1] {
        writer.handle(cluster.now, Event::MarkDue, &mut effects);
        cluster.deliver(&mut writer, std::mem::take(&mut effects));
        assert_eq!(generation(&cluster), expected);
    }
}

#[test]
fn a_round_outlasts_its_deadline_for_a_minute_while_its_messages_advance() {
    for (transfer_seconds, is_done) in [(20, true), (70, false)] {
        let mut cluster = Cluster::new();
        let proposer = &mut cluster.proposer(1);
        cluster.run(proposer, key(0), Command::Set("small".into()), Lifetime::Permanent);
        let (submission, mut sent) = (Command::Set("large".into()).into(), Vec::new());
        let event = Event::Submitted { id: 2, key: key(0), submission, deadline: SECOND };
        proposer.handle(cluster.now, event, &mut sent);
        let Some(Effect::Send { mut token, .. }) = sent.first().cloned() else {
            panic!("{sent:?}")
        };
        let mut later = Vec::new();
        while cluster.now < SECOND * transfer_seconds {
            cluster.now += SECOND / 2;
            proposer.prolong(cluster.now, &token, &["a2".into()]);
            proposer.handle(cluster.now, Event::TimerFired { token: token.clone() }, &mut later);
            if let Some(Effect::SetTimer { token: next, .. }) = later.last() {
                token = next.clone();
            }
        }
        assert_eq!(later.iter().all(|it| matches!(it, Effect::SetTimer { .. })), is_done);
        if is_done {
            assert_eq!(cluster.deliver(proposer, sent).unwrap().verdict, Verdict::Done);
            assert!(proposer.load().round_trip < SECOND, "a transfer is no round trip");
        }
    }
}

#[test]
fn a_prepare_that_runs_ahead_changes_no_value_and_saves_a_round_trip() {
    let mut cluster = Cluster::new();
    let proposer = &mut cluster.proposer(1);
    cluster.expect_write(proposer, key(0));
    assert!(!cluster.exists(proposer, key(0)));
    assert_eq!(proposer.load().counts.accepts, 0);
    assert_eq!(cluster.lock(proposer, key(0), SECOND), Verdict::Done);
    assert_eq!(proposer.load().counts.one_round_accepts, 1);
}

#[test]
fn a_prepare_that_runs_ahead_hides_no_write_of_a_rival() {
    for is_rival_first in [true, false] {
        let mut cluster = Cluster::new();
        let (proposer, rival) = (&mut cluster.proposer(1), &mut cluster.proposer(2));
        // Each hears of the other's ballot on another key, so that no retry needs a timer.
        let overtake = |it: &mut Proposer, other: &Proposer| {
            let heard = Event::Preempted { key: key(1), by: other.last_ballot() };
            it.handle(Instant::ZERO, heard, &mut Vec::new());
        };
        if !is_rival_first {
            cluster.expect_write(proposer, key(0));
            overtake(rival, proposer);
        }
        assert_eq!(cluster.lock(rival, key(0), SECOND), Verdict::Done);
        if is_rival_first {
            overtake(proposer, rival);
            cluster.expect_write(proposer, key(0));
        }
        assert_eq!(proposer.load().cached, 1);
        assert_ne!(cluster.lock(proposer, key(0), SECOND), Verdict::Done);
    }
}

#[test]
fn a_read_that_meets_a_prepare_that_runs_ahead_writes_nothing() {
    let mut cluster = Cluster::new();
    let (proposer, mut effects) = (&mut cluster.proposer(1), Vec::new());
    let read =
        Event::Submitted { id: 1, key: key(0), submission: Command::Get.into(), deadline: SECOND };
    proposer.handle(cluster.now, Event::WriteExpected(key(0)), &mut effects);
    proposer.handle(cluster.now, read, &mut effects);
    assert_eq!(cluster.deliver(proposer, effects).unwrap().verdict, Verdict::NotFound);
    assert_eq!(proposer.load().counts.accepts, 0);
}

#[test]
fn a_read_stays_a_read_if_the_prepare_that_ran_ahead_is_rejected() {
    let mut cluster = Cluster::new();
    let (proposer, rival) = (&mut cluster.proposer(1), &mut cluster.proposer(2));
    assert_eq!(cluster.lock(rival, key(0), SECOND), Verdict::Done);
    let read =
        Event::Submitted { id: 1, key: key(0), submission: Command::Get.into(), deadline: SECOND };
    let mut effects = Vec::new();
    proposer.handle(cluster.now, Event::WriteExpected(key(0)), &mut effects);
    proposer.handle(cluster.now, read, &mut effects);
    assert!(cluster.deliver(proposer, effects).unwrap().after.is_live());
    assert_eq!((proposer.load().counts.accepts, proposer.load().cached), (0, 0));
}
