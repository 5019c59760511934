//! A model of a register that other nodes also write, and whose operations can fail.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};

use kv::{Key, RequestError};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::*;

const INCR: &str = "INCR k";
const GET: &str = "GET k";
const SCRIPT_INCR: &str = "EVAL \"return redis.call('incr', KEYS[1])\" 1 k";
const SCRIPT_GET: &str = "EVAL \"return redis.call('get', KEYS[1])\" 1 k";

/// What happens to one register operation.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Fate {
    Succeeds,
    /// Another node increments the counter first.
    Overtaken,
    Fails,
    /// It fails if it would store a value.
    DiskFull,
    UnknownAndLost,
    UnknownAndApplied,
}

struct Model {
    state: RefCell<State>,
    fates: RefCell<std::vec::IntoIter<Fate>>,
    lua: RefCell<Interpreter>,
    /// The most requests that an evaluation covers.
    cut: usize,
    calls: RefCell<Vec<&'static str>>,
    foreign_increments: Cell<i64>,
    last_fate: Cell<Fate>,
    is_overdue: bool,
    /// Whether it evaluates scripts within a change, as a server does.
    takes_scripts: bool,
}

impl Model {
    fn new(fates: Vec<Fate>) -> Model {
        Model {
            state: RefCell::default(),
            fates: fates.into_iter().into(),
            lua: Interpreter::new(Budget::FULL, Arc::default(), frozen_clock).into(),
            cut: usize::MAX,
            calls: RefCell::default(),
            foreign_increments: Cell::new(0),
            last_fate: Cell::new(Fate::Succeeds),
            is_overdue: false,
            takes_scripts: true,
        }
    }

    fn counter(&self) -> i64 {
        let value = self.state.borrow().value.clone();
        value.map_or(0, |value| str::from_utf8(&value).unwrap().parse().unwrap())
    }

    fn overtake(&self) {
        let write = Write::Set((self.counter() + 1).to_string().into(), Lifetime::Keep);
        store(&mut self.state.borrow_mut(), write);
        self.foreign_increments.set(self.foreign_increments.get() + 1);
    }

    fn operate(
        &self,
        name: &'static str,
        choose: impl FnOnce(&State) -> Option<Write>,
    ) -> Result<(State, State), RequestError> {
        self.calls.borrow_mut().push(name);
        let fate = self.fates.borrow_mut().next().unwrap_or(Fate::Succeeds);
        self.last_fate.set(fate);
        if fate == Fate::Overtaken {
            self.overtake();
        }
        let before = self.state.borrow().clone();
        match choose(&before) {
            Some(Write::Set(..)) if fate == Fate::DiskFull => {
                return Err(RequestError::Full("no space".into()));
            }
            Some(_) if matches!(fate, Fate::Fails | Fate::UnknownAndLost) => {}
            Some(write) => store(&mut self.state.borrow_mut(), write),
            None => {}
        }
        match fate {
            Fate::Succeeds | Fate::Overtaken | Fate::DiskFull => {
                Ok((before, self.state.borrow().clone()))
            }
            Fate::Fails => Err(RequestError::Failed("no quorum".into())),
            Fate::UnknownAndLost | Fate::UnknownAndApplied => {
                Err(RequestError::Unknown("late".into()))
            }
        }
    }

    fn evaluate_part(&self, batch: &Batch, state: &State) -> Result<Evaluation, TooLong> {
        let batch = Batch::new(batch.requests().iter().take(self.cut).cloned().collect());
        batch.evaluate(state, &mut self.lua.borrow_mut())
    }

    fn commit(&self, batch: &Batch, guess: Option<State>) -> Result<Committed, Failed> {
        match pin!(commit(batch, guess, self)).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => result,
            Poll::Pending => panic!("the model never waits"),
        }
    }
}

impl Register for Model {
    async fn read(&self) -> Result<State, RequestError> {
        Ok(self.operate("read", |_| None)?.0)
    }

    async fn change(&self, batch: &Batch) -> Result<(State, State), RequestError> {
        self.operate("change", |state| match self.takes_scripts {
            true => batch.change_at(state.clone(), 0, |state| self.evaluate_part(batch, state)),
            false => batch.change_at(state.clone(), 0, |_| panic!("it has no script")),
        })
    }

    async fn swap(&self, expected: Option<u64>, write: Write) -> Result<Swap, RequestError> {
        let holds = |state: &State| expected == state.value.as_ref().map(|_| state.index);
        let (before, after) = self.operate("swap", |state| holds(state).then_some(write))?;
        Ok(if holds(&before) { Swap::Done(after) } else { Swap::Conflict(after) })
    }

    async fn evaluate(&self, batch: &Batch, state: &State) -> Result<Evaluation, RequestError> {
        Ok(self.evaluate_part(batch, state).unwrap())
    }

    fn is_overdue(&self) -> bool {
        self.is_overdue
    }

    fn changes_with_scripts(&self) -> bool {
        self.takes_scripts
    }
}

#[test]
fn batches_take_as_few_operations_as_possible() {
    for (lines, has_guess, calls) in [
        (&[GET, "PTTL k"][..], false, &["read"][..]),
        (&["SET k 1"], false, &["change"]),
        (&["SET k 1 NX PX 5"], false, &["change"]),
        (&["DEL k"], false, &["change"]),
        (&[INCR, GET, INCR], false, &["change"]),
        (&[SCRIPT_INCR, INCR], false, &["read", "change"]),
        (&[SCRIPT_INCR, SCRIPT_INCR], true, &["change"]),
        (&[SCRIPT_GET], false, &["read"]),
        (&[SCRIPT_GET], true, &["read"]),
    ] {
        let model = Model::new(Vec::new());
        let batch = Batch::new(lines.iter().map(|line| request(line)).collect());
        assert!(model.commit(&batch, has_guess.then(State::default)).is_ok());
        assert_eq!(*model.calls.borrow(), calls, "{lines:?}");
    }
}

#[test]
fn polling_a_held_lock_only_reads() {
    let (model, batch) = (Model::new(Vec::new()), Batch::new(vec![request("SET k 7 NX PX 50")]));
    model.overtake();
    let held = model.state.borrow().clone();
    assert_eq!(model.commit(&batch, Some(held.clone())).ok().unwrap().replies, [Reply::Null]);
    assert_eq!(model.calls.take(), ["read"]);

    store(&mut model.state.borrow_mut(), Write::Delete);
    assert_eq!(model.commit(&batch, Some(held)).ok().unwrap().replies, [Reply::OK]);
    assert_eq!((model.calls.take(), model.counter()), (vec!["read", "change"], 7));
}

/// Only a swap has the priority of a renewal.
#[test]
fn a_conditional_renewal_is_committed_like_the_script_that_it_replaces() {
    let script = "EVAL \"redis.call('pexpire', KEYS[1], 50)\" 1 k";
    for line in [script, "SET k 1 IFEQ 1 PX 50", "SET k 1 IFDEQ 65cd25028f98f158 PX 50"] {
        let model = Model::new(Vec::new());
        model.overtake();
        assert!(model.commit(&Batch::new(vec![request(line)]), None).is_ok());
        assert_eq!(model.calls.take(), ["read", "swap"], "{line}");
    }
}

#[test]
fn conflicts_end_at_the_attempt_limit_or_the_deadline() {
    for (is_overdue, swaps) in [(false, 64), (true, 1)] {
        let model =
            Model { is_overdue, takes_scripts: false, ..Model::new(vec![Fate::Overtaken; 1000]) };
        let failed = model.commit(&Batch::new(vec![request(SCRIPT_INCR)]), None).err().unwrap();
        assert_eq!(
            (failed.rejection, model.calls.borrow().len()),
            (RequestError::Overloaded, 1 + swaps)
        );
        assert_eq!(model.counter(), model.foreign_increments.get());
    }
}

#[test]
fn a_script_that_stores_a_value_never_loses_a_race() {
    let model = Model::new(vec![Fate::Overtaken; 1000]);
    let committed = model.commit(&Batch::new(vec![request(SCRIPT_INCR)]), None).ok().unwrap();
    assert_eq!(
        (committed.replies, model.calls.take()),
        (vec![Reply::Integer(3)], vec!["read", "change"])
    );
}

#[test]
fn a_script_that_is_too_long_for_the_proposer_is_not_tried_there_again() {
    let (batch, state) = (Batch::new(vec![request(SCRIPT_INCR)]), State::default());
    assert_eq!(batch.change_at(state.clone(), 0, |_| Err(TooLong)), None);
    assert_eq!(batch.change_at(state.clone(), 0, |_| panic!("it is known")), None);
    assert_eq!(batch.replies_at(&state), None);
}

#[test]
fn a_withdrawn_release_leaves_the_next_holder_alone() {
    let has_gone = Arc::new(AtomicBool::new(false));
    let (mut release, shared) = (request("DEL k"), has_gone.clone());
    release.decide_with(move |_| {
        if shared.load(Ordering::Relaxed) { Verdict::Withdraw } else { Verdict::Run }
    });
    let held = |by: &'static str, index| State {
        value: Some(by.into()),
        index,
        ttl_ms: Some(9),
        ..State::default()
    };
    let attempts = || {
        has_gone.store(false, Ordering::Relaxed);
        let batch = Batch::new(vec![release.clone(), request("PTTL k")]);
        let attempt = |state| batch.change_at(state, 0, |_| panic!("there is no script"));
        assert_eq!(attempt(held("a", 1)), Some(Write::Delete));
        has_gone.store(true, Ordering::Relaxed);
        assert_eq!((attempt(held("a", 1)), attempt(held("b", 3))), (Some(Write::Delete), None));
        batch
    };
    // The replies belong to whichever attempt was chosen.
    assert_eq!(attempts().replies_at(&held("a", 1)).unwrap(), [1, -2].map(Reply::Integer));
    let later = State { ttl_ms: Some(4), ..held("b", 3) };
    assert_eq!(attempts().replies_at(&later).unwrap(), [WITHDRAWN, Reply::Integer(4)]);
}

#[test]
fn a_full_disk_fails_only_the_requests_that_store_a_value() {
    let release = "EVAL \"return redis.call('del', KEYS[1])\" 1 k";
    for release in ["DEL k", release] {
        let model = Model::new(vec![Fate::DiskFull; 100]);
        model.overtake();
        let lines = [INCR, GET, "PEXPIRE k 5000", release, "SET k 2 NX"];
        let mut replies = Vec::new();
        while replies.len() < lines.len() {
            let rest = lines[replies.len()..].iter().map(|line| request(line));
            match model.commit(&Batch::new(rest.collect()), None) {
                Ok(committed) => replies.extend(committed.replies.iter().map(show)),
                Err(failed) => replies.extend(vec!["full".to_owned(); failed.requests]),
            }
        }
        assert_eq!(replies, ["full", "$1 1", ":1", ":1", "full"], "{release}");
        assert_eq!(model.state.borrow().value, None);
    }
}

#[test]
fn queues_are_bounded_per_key_and_per_node() {
    let keys = ["a", "b", "c"].map(|name| Key::try_from(name).unwrap());
    let (mut queues, get) = (Queues::default(), request(GET));
    let mut fill = |key| (0..).take_while(|_| queues.push(key, get.clone(), ()).is_ok()).count();
    let accepted = keys.each_ref().map(&mut fill);
    assert!(accepted[0] > 30_000 && accepted[1] == accepted[0], "{accepted:?}");
    assert!((1..500).contains(&accepted[2]), "a third key uses the reserve: {accepted:?}");

    // A batch counts until it has ended.
    assert!(queues.take(&keys[0]).unwrap().0.len() <= 2048);
    assert_eq!(queues.push(&keys[0], get.clone(), ()), Err(RequestError::Overloaded));
    while queues.take(&keys[0]).is_some() {}
    assert_eq!(queues.abandon(&keys[1]).len(), accepted[1]);
    for key in &keys[..2] {
        assert_eq!(queues.push(key, get.clone(), ()), Ok(true));
        assert_eq!(queues.push(key, get.clone(), ()), Ok(false));
    }
}

#[test]
fn a_request_that_skips_the_queue_occupies_its_key_and_counts_towards_the_bound() {
    let key = |number: usize| Key::try_from(number.to_string().as_str()).unwrap();
    let (mut queues, get) = (Queues::default(), request(GET));
    assert!(queues.try_begin(&key(0), &get) && !queues.try_begin(&key(0), &get));
    assert_eq!(queues.push(&key(0), get.clone(), "next"), Ok(false));
    assert_eq!(queues.take(&key(0)).unwrap().1, ["next"]);
    assert!(queues.take(&key(0)).is_none());

    let begun = (0..100_000).take_while(|number| queues.try_begin(&key(*number), &get)).count();
    assert!(begun > 60_000, "{begun}");
    assert_eq!(queues.push(&key(begun), get.clone(), "late"), Err(RequestError::Overloaded));
    assert!(queues.take(&key(0)).is_none() && queues.try_begin(&key(begun), &get));
}

proptest! {
    #![proptest_config(seeded())]

    /// Each reply must fit a counter that is read after the request arrived, and the counter must
    /// hold each acknowledged increment once, each unknown one at most once, and no failed one.
    #[test]
    fn increments_take_effect_once(
        arrivals in vec((vec(select(&[INCR, GET, SCRIPT_INCR, SCRIPT_GET][..]), 0..4), any::<bool>()), 1..12),
        fates in vec(prop_oneof![
            3 => Just(Fate::Succeeds),
            3 => Just(Fate::Overtaken),
            2 => select(&[Fate::Fails, Fate::DiskFull, Fate::UnknownAndLost, Fate::UnknownAndApplied][..]),
        ], 0..40),
        cut in 1..6_usize,
        takes_scripts: bool,
    ) {
        let (model, key) = (Model { cut, takes_scripts, ..Model::new(fates) }, Key::try_from("k").unwrap());
        let (mut queues, mut arrivals, mut guess) = (Queues::default(), arrivals.into_iter(), None);
        let (mut sent, mut finished) = (0, 0);
        while finished < sent || arrivals.len() > 0 {
            let (lines, is_overtaken) = arrivals.next().unwrap_or_default();
            if is_overtaken {
                model.overtake();
            }
            for line in lines {
                queues.push(&key, request(line), (sent, [INCR, SCRIPT_INCR].contains(&line))).unwrap();
                sent += 1;
            }
            let Some((requests, mut waiters)) = queues.take(&key) else { continue };
            let batch = Batch::new(requests);
            let own = || model.counter() - model.foreign_increments.get();
            let own_before = own();
            let result = model.commit(&batch, guess.take());
            let count = result.as_ref().map_or_else(|failed| failed.requests, |done| done.replies.len());
            queues.put_back(&key, &batch, waiters.split_off(count));
            prop_assert!(waiters.iter().map(|waiter| waiter.0).eq(finished..finished + count));
            finished += count;

            let increments = waiters.iter().filter(|waiter| waiter.1).count() as i64;
            let applied = own() - own_before;
            match result {
                Ok(Committed { replies, state }) => {
                    prop_assert!(matches!(model.last_fate.get(), Fate::Succeeds | Fate::Overtaken | Fate::DiskFull));
                    prop_assert_eq!(applied, increments);
                    let mut counter = model.counter() - increments;
                    for ((_, is_increment), reply) in waiters.into_iter().zip(replies) {
                        counter += i64::from(is_increment);
                        prop_assert_eq!(reply, match counter {
                            _ if is_increment => Reply::Integer(counter),
                            0 => Reply::Null,
                            _ => Reply::bulk(counter.to_string()),
                        });
                    }
                    guess = Some(state);
                }
                Err(Failed { rejection: RequestError::Unknown(_), .. }) => {
                    let may_apply = model.last_fate.get() == Fate::UnknownAndApplied;
                    prop_assert!(applied == 0 || (may_apply && applied == increments));
                }
                Err(_) => prop_assert_eq!(applied, 0),
            }
        }
    }
}
