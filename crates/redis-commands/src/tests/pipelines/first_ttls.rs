//! The values that a late first TTL applies to.

use super::*;

/// Opens connections to one node.
fn node() -> impl Fn() -> Connection {
    let clock = TestClock::default();
    let node = Node::new(clock.clone(), true, 4096);
    move || Connection { pipeline: Pipeline::new(node.clone()), clock: clock.clone() }
}

#[test]
fn a_newer_value_is_spared_but_an_increment_is_not() {
    for (lines, runs) in [
        ("SET k 1", false),
        ("SET k 1 KEEPTTL", false),
        ("DEL k; INCR k", false),
        ("EXPIRE k 9; PERSIST k", false),
        ("SETNX k 1", true),
        ("INCR k", true),
    ] {
        for is_one_batch in [false, true] {
            let connect = node();
            let mut state = State::default();
            let mut client = connect();
            client.commit("INCR k", &mut state);
            let (_, late) = client.start("PEXPIRE k 5").unwrap();
            client.clock.advance(2 * TIMEOUT);
            let (_, rival) = connect().start(lines).unwrap();
            for batch in [rival, late].chunks(if is_one_batch { 2 } else { 1 }) {
                commit_all(batch.to_vec(), &mut state);
            }
            assert_eq!(state.ttl_ms.is_some(), runs, "{lines}");
        }
    }
}

#[test]
fn a_value_from_another_node_gets_only_a_timely_ttl() {
    let troubles: [fn(&Connection); 2] = [|it| it.pipeline.on_client_gone(), |it| it.clock.pause()];
    for trouble in troubles {
        let mut state = State::default();
        let mut client = node()();
        client.commit("SETNX k 1", &mut state);
        node()().commit("SET k 1", &mut state);
        client.fail("SET other 1", unknown(), Duration::ZERO);
        assert_eq!(client.run("PEXPIRE k 5", &state), ":1");
        trouble(&client);
        for lines in ["PEXPIRE k 5", "SET k 1 PX 5", "INCR k; PEXPIRE k 5; DEL k"] {
            assert!(client.run(lines, &state).starts_with("withdrawn"), "{lines}");
        }
    }
}

#[test]
fn a_pooled_or_new_connection_reaches_only_a_value_from_before_the_pause() {
    let connect = node();
    let mut state = State::default();
    let mut pooled = connect();
    pooled.run("GET k", &state);
    pooled.pipeline.on_waiting(|| false);
    connect().commit("SETNX k 1", &mut state);
    pooled.clock.pause();
    assert_eq!(pooled.run("PEXPIRE k 5", &state), ":1");
    assert_eq!(connect().run("PEXPIRE k 5", &state), ":1");

    let mut unread = connect();
    unread.clock.advance(TIMEOUT);
    connect().commit("SET k 1", &mut state);
    assert_eq!(unread.run("PEXPIRE k 5", &state), "withdrawn");
}

#[test]
fn a_value_is_newer_than_input_that_waited_behind_a_slow_command() {
    let connect = node();
    let mut state = State::default();
    let mut client = connect();
    client.fail("GET other", Ok(Reply::Null), TIMEOUT / 3);
    connect().commit("SET k 1", &mut state);
    client.pipeline.on_waiting(|| true);
    client.pipeline.on_client_gone();
    assert_eq!(client.run("PEXPIRE k 5", &state), "withdrawn");
}

#[test]
fn a_connections_own_value_may_be_in_the_same_batch() {
    let mut state = State::default();
    let mut client = node()();
    let requests = ["SETNX k 1", "PEXPIRE k 5"].map(|line| client.start(line).unwrap().1);
    client.pipeline.on_client_gone();
    commit_all(requests.into(), &mut state);
    assert_eq!(state.ttl_ms, Some(5));
}

#[test]
fn increments_through_another_node_leave_no_counter_without_its_ttl() {
    for (own, rivals, expected) in [
        ("INCR k", &["INCR k", "INCRBY k 5"][..], ":1"),
        ("INCR k", &["SET k 1"], "withdrawn"),
        ("INCR k", &["DEL k", "INCR k", "INCR k"], "withdrawn"),
        ("SETNX k 1", &["SET k 2"], "withdrawn"),
    ] {
        let mut state = State::default();
        let mut client = node()();
        client.commit(own, &mut state);
        rivals.iter().for_each(|line| drop(node()().commit(line, &mut state)));
        client.pipeline.on_client_gone();
        assert_eq!(client.run("PEXPIRE k 5", &state), expected, "{rivals:?}");
    }
}

#[test]
fn a_lock_whose_outcome_was_unknown_gets_its_ttl() {
    for (value, index, expected) in
        [("own", 71, ":1"), ("other", 71, "withdrawn"), ("own", 72, "withdrawn")]
    {
        let mut client = node()();
        let (number, request) = client.start("SETNX k own").unwrap();
        let batch = Batch::new(vec![request]);
        batch.change_at(State::default(), 0, |_| unreachable!());
        batch.on_unknown(70);
        client.clock.advance(TIMEOUT);
        client.pipeline.on_ended(number, unknown().into());
        assert_eq!(client.replies(), "?");
        let state = State { value: Some(value.into()), index, ttl_ms: None, ..State::default() };
        assert_eq!(client.run("PEXPIRE k 5", &state), expected, "{state:?}");
    }
}

#[test]
fn a_counter_that_has_had_its_ttl_explains_no_later_number() {
    let mut state = State::default();
    let mut client = node()();
    client.commit("INCR k", &mut state);
    client.commit("EXPIRE k 600", &mut state);
    node()().commit("SET k 1000", &mut state);
    client.pipeline.on_client_gone();
    assert_eq!(client.run("PEXPIRE k 5", &state), "withdrawn");
}
