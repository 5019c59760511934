//! Requests that commit together, and those that are withdrawn or wait because of their effect.

use super::*;

pub fn group(lines: &str) -> Request {
    let mut requests = lines.split("; ").map(request);
    let mut group = requests.next().unwrap();
    requests.for_each(|next| assert!(group.join(next).is_none()));
    group
}

pub fn evaluate(requests: Vec<Request>, state: &State) -> (Vec<String>, Option<Write>) {
    let mut lua = Interpreter::new(Budget::FULL, Arc::default(), frozen_clock);
    let Evaluation { replies, write } = Batch::new(requests).evaluate(state, &mut lua).unwrap();
    (replies.iter().map(show).collect(), write)
}

pub fn held(ttl_ms: Option<u64>) -> State {
    State { value: Some("1".into()), index: 1, ttl_ms, ..State::default() }
}

#[test]
fn a_group_is_one_write_and_each_member_has_its_own_reply() {
    let requests = vec![group("INCR k; EVAL nonsense 1 k; EXPIRE k 60; GET k")];
    let (replies, write) = evaluate(requests, &State::default());
    assert!(
        replies[0].starts_with("*4 :1 -ERR") && replies[0].ends_with(" :1 $1 1"),
        "{replies:?}"
    );
    assert_eq!(write, Some(Write::Set("1".into(), Lifetime::Millis(60_000))));
    assert!(group("INCR k").join(request("INCR other")).is_some());
    let mut endless = group("GET k");
    assert!((0..2000).any(|_| endless.join(request("GET k")).is_some()));
    assert!(endless.join(request("EXPIRE k 5")).is_none());
    assert!(endless.join(request("EXPIRE k 5")).is_some());
}

#[test]
fn only_what_deletes_a_key_or_shortens_its_life_is_harmful() {
    let release =
        "EVAL \"if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end\" 1 k";
    for (lines, state, is_harmful) in [
        ("DEL k", held(None), true),
        ("GET k; GETDEL k", held(None), true),
        (&format!("{release} 1"), held(None), true),
        (&format!("{release} 2"), held(None), false),
        ("DELEX k IFEQ 1", held(None), true),
        ("DELEX k IFNE 2", held(None), true),
        ("DELIFEQ k 1", held(None), true),
        ("DELIFEQ k 2", held(None), false),
        ("SET k 1 IFEQ 1 PX 999", held(Some(1000)), true),
        ("INCREX k PX 999", held(Some(1000)), true),
        ("INCREX k PX 999 ENX", held(Some(1000)), false),
        ("PEXPIRE k 999", held(Some(1000)), true),
        ("PEXPIRE k 1000", held(Some(1000)), false),
        ("SET k 2 PX 999", held(None), true),
        ("DEL k; SET k 2 NX PX 5000", held(Some(1000)), true),
        ("SET k 2", held(Some(1000)), false),
        ("INCR k", held(Some(1000)), false),
        ("SETNX k 2; PEXPIRE k 5", State::default(), false),
        ("SETNX k 2; PEXPIRE k 5", held(Some(1000)), true),
    ] {
        let mut request = group(lines);
        request.decide_with(|it| {
            if matches!(it, Effect::Harmless | Effect::Lengthens { .. }) {
                Verdict::Run
            } else {
                Verdict::Withdraw
            }
        });
        let (replies, write) = evaluate(vec![request], &state);
        assert_eq!(replies == [show(&WITHDRAWN)], is_harmful, "{lines}");
        assert!(!is_harmful || write.is_none(), "{lines}");
    }
}

#[test]
fn a_batch_ends_before_a_deletion_that_must_wait() {
    let mut release = group("DEL k");
    release.decide_with(|it| if it == Effect::Deletes { Verdict::Wait } else { Verdict::Run });
    let (replies, write) =
        evaluate(vec![group("INCR k"), release.clone(), group("INCR k")], &held(None));
    assert_eq!(
        (replies, write),
        (vec![":2".into()], Some(Write::Set("2".into(), Lifetime::Permanent)))
    );
    assert_eq!(evaluate(vec![release], &held(None)), (Vec::new(), None));
}

#[test]
fn a_key_that_is_created_and_deleted_at_once_leaves_a_trace() {
    let script = "EVAL \"redis.call('set', KEYS[1], 1) redis.call('del', KEYS[1])\" 1 k";
    for (requests, expected) in [
        (vec![group("SET k 1 NX; DEL k")], Some(Write::Delete)),
        (vec![group("SET k 1 NX"), group("DEL k")], Some(Write::Delete)),
        (vec![group(script)], Some(Write::Delete)),
        (vec![group("SET k 1 XX; DEL k")], None),
    ] {
        assert_eq!(evaluate(requests, &State::default()).1, expected);
    }
}

#[test]
fn a_write_keeps_an_absolute_deadline_until_a_ttl_replaces_it() {
    let deadline_after = |lines: &str| {
        let mut session = Session::new(1, Arc::default());
        session.set_time(1_000_000);
        let requests = lines.split("; ").map(|line| match session.handle(words(line), true) {
            Action::Run(request) => request,
            _ => panic!("{line} is not a request"),
        });
        match evaluate(requests.collect(), &held(None)).1 {
            Some(Write::Set(_, Lifetime::Millis(ms)) | Write::Renew(ms)) => deadline_of(ms),
            other => panic!("{lines}: {other:?}"),
        }
    };
    let script = "EVAL \"redis.call('pexpireat', KEYS[1], 2000000)\" 1 k";
    for lines in ["SET k 2 EXAT 2000", "EXPIREAT k 2000; INCR k", "GETEX k PXAT 2000000", script] {
        assert_eq!(deadline_after(lines), Some(2_000_000), "{lines}");
    }
    assert_eq!(deadline_after("EXPIREAT k 2000; EXPIRE k 1000"), None);
}

#[test]
fn a_deadline_that_has_passed_is_a_deletion_even_before_the_node_knows_the_time() {
    for (known_ms, line, is_deletion) in [
        (0, "PEXPIREAT k 1799999999000", true),
        (0, "SET k 2 PXAT 1", true),
        (0, "PEXPIREAT k 1800000001000", false),
        (1_800_000_000_000, "PEXPIREAT k 1", true),
        // The cluster's time counts, and this node's clock is ahead.
        (1_700_000_000_000, "PEXPIREAT k 1700000001000", false),
    ] {
        let mut session = Session::new(1, Arc::default());
        session.set_time(known_ms);
        let Action::Run(mut request) = session.handle(words(line), true) else { panic!("{line}") };
        let observer = request.observe();
        evaluate(vec![request], &held(None));
        assert_eq!(
            observer.get().unwrap().is_deletion_at(1_800_000_000_000),
            is_deletion,
            "{line}"
        );
    }
}
