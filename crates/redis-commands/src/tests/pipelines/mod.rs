//! The rules of a connection, on a clock that the test sets.

mod first_ttls;
mod renewals;

use std::sync::Mutex;
use std::time::Duration;

use kv::RequestError;

use super::*;
use crate::pipeline::{Clock, Ended, Node, Output, Pause, Pipeline, Response, Start};

const TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Default)]
struct TestClock(Arc<Mutex<(Duration, Option<Pause>)>>);

impl TestClock {
    fn advance(&self, by: Duration) {
        self.0.lock().unwrap().0 += by;
    }

    fn pause(&self) {
        self.advance(Duration::from_secs(2));
        let (now, pause) = &mut *self.0.lock().unwrap();
        *pause = Some(Pause { resumed_at: *now, settled_at: *now + Duration::from_millis(250) });
    }
}

impl Clock for TestClock {
    fn now(&self) -> Duration {
        self.0.lock().unwrap().0
    }

    fn latest_pause(&self, _: Duration) -> Option<Pause> {
        self.0.lock().unwrap().1
    }

    fn timeout_for(&self, _: usize) -> Duration {
        TIMEOUT
    }
}

struct Connection {
    pipeline: Pipeline<()>,
    clock: TestClock,
}

fn key(ttl_ms: Option<u64>) -> State {
    State { value: Some("1".into()), index: 1, ttl_ms, ..State::default() }
}

fn unknown() -> Result<Reply, RequestError> {
    Err(RequestError::Unknown(String::new()))
}

/// The reply to a request, or `None` if it has to wait.
fn evaluate(request: &Request, state: &State) -> Option<Reply> {
    let mut lua = Interpreter::new(Budget::FULL, Arc::default(), frozen_clock);
    Batch::new(vec![request.clone()]).evaluate(state, &mut lua).unwrap().replies.pop()
}

fn commit_all(requests: Vec<Request>, state: &mut State) -> Vec<Reply> {
    let batch = Batch::new(requests);
    let before = state.clone();
    let Evaluation { replies, write } = batch.evaluate_commands(state);
    write.into_iter().for_each(|write| store(state, write));
    batch.on_committed(&before, state);
    replies
}

impl Connection {
    fn new(is_key_order: bool) -> Connection {
        let clock = TestClock::default();
        Connection { pipeline: Pipeline::new(Node::new(clock.clone(), is_key_order, 4096)), clock }
    }

    fn start(&mut self, lines: &str) -> Option<(u64, Request)> {
        lines.split("; ").for_each(|line| self.pipeline.add(request(line), ()));
        assert!(self.pipeline.may_start());
        let (Start::Alone(number, request) | Start::Concurrent(number, request, _)) =
            self.pipeline.start()?;
        Some((number, request))
    }

    /// The replies that are ready, with `?` for an unknown outcome and `!` for a failure.
    fn replies(&mut self) -> String {
        let mut shown = Vec::new();
        while let Some(Output::Replies(replies)) = self.pipeline.next_output() {
            shown.extend(replies.map(|((), response)| match response {
                Response::Result(Ok(reply)) if reply == WITHDRAWN => "withdrawn".into(),
                Response::Result(Ok(reply)) | Response::Known(reply) => show(&reply),
                Response::Result(Err(RequestError::Unknown(_))) => "?".into(),
                Response::Result(Err(_)) | Response::Dropped => "!".into(),
            }));
        }
        shown.join(" ")
    }

    fn run(&mut self, lines: &str, state: &State) -> String {
        if let Some((number, request)) = self.start(lines) {
            self.pipeline.on_ended(number, Ok(evaluate(&request, state).unwrap()).into());
        }
        self.replies()
    }

    /// Like `run`, but stores the write.
    fn commit(&mut self, lines: &str, state: &mut State) -> String {
        let (number, request) = self.start(lines).unwrap();
        self.pipeline.on_ended(number, Ok(commit_all(vec![request], state).remove(0)).into());
        self.clock.advance(Duration::from_millis(1));
        self.replies()
    }

    fn fail(
        &mut self,
        lines: &str,
        result: Result<Reply, RequestError>,
        after: Duration,
    ) -> String {
        let (number, _) = self.start(lines).unwrap();
        self.clock.advance(after);
        self.pipeline.on_ended(number, result.into());
        self.replies()
    }
}

#[test]
fn a_large_value_may_wait_for_a_slow_link_while_its_client_does() {
    let large = format!("SET k {}", "v".repeat(20_000));
    let release = format!("{large} PX 5");
    for (line, seconds, has_gone, runs) in [
        (large.as_str(), 20, false, true),
        (&large, 70, false, false),
        (&large, 20, true, false),
        (&release, 20, false, false),
        ("SET k small", 20, false, false),
    ] {
        let mut connection = Connection::new(false);
        let (_, request) = connection.start(line).unwrap();
        connection.clock.advance(Duration::from_secs(seconds));
        if has_gone {
            connection.pipeline.on_client_gone();
        }
        assert_eq!(evaluate(&request, &key(Some(1000))) != Some(WITHDRAWN), runs);
    }
}

#[test]
fn a_first_ttl_runs_when_everything_else_is_withdrawn() {
    let troubles: [fn(&mut Connection); 3] = [
        |it| it.pipeline.on_client_gone(),
        |it| it.clock.pause(),
        |it| drop(it.fail("GET other", Err(RequestError::Overloaded), TIMEOUT)),
    ];
    for (trouble, is_key_order) in troubles.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let mut connection = Connection::new(is_key_order);
        connection.commit("SETNX k 1", &mut State::default());
        trouble(&mut connection);
        let passed = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() - 600;
        let script = "EVAL \"return redis.call('pexpire', KEYS[1], 5)\" 1 k";
        for (lines, expected) in [
            ("PEXPIRE k 5", ":1"),
            ("GETEX k PX 5", "$1 1"),
            ("SET k 1 XX PX 5", "+OK"),
            (&format!("EXPIREAT k {passed}"), ":1"),
            (&format!("GETEX k EXAT {passed}"), "$1 1"),
            (&format!("SET k 1 XX EXAT {passed}"), "+OK"),
            (script, ":1"),
            ("INCR k; PEXPIRE k 5; DEL k", ":2 :1 withdrawn"),
        ] {
            assert_eq!(connection.run(lines, &key(None)), expected, "{lines}");
            assert!(connection.run(lines, &key(Some(1000))).starts_with("withdrawn"), "{lines}");
        }
        let recreates = format!("GETEX k EXAT {passed}; INCR k");
        assert_eq!(connection.run(&recreates, &key(None)), "$1 1 withdrawn");
        let replaces = format!("SET k stale EXAT {passed}");
        for line in ["DEL k", "PEXPIRE k 0", "PEXPIREAT k 1", "SET k stale PX 5", &replaces] {
            assert_eq!(connection.run(line, &key(None)), "withdrawn", "{line}");
        }
    }
}

#[test]
fn input_is_fresh_again_once_all_that_waited_through_a_pause_has_been_read() {
    let mut connection = Connection::new(false);
    connection.clock.pause();
    for (has_input, expected) in [(false, "withdrawn"), (true, "withdrawn"), (false, ":2")] {
        connection.pipeline.on_waiting(|| has_input);
        assert_eq!(connection.run("INCR k", &key(None)), expected);
        connection.clock.advance(Duration::from_secs(1));
    }
}

#[test]
fn a_release_that_waits_for_a_write_is_withdrawn_if_its_outcome_is_unknown() {
    let script = "EVAL \"return redis.call('del', KEYS[1])\" 1 lock";
    for release in ["DEL lock", script, "DEL lock; SET lock next PX 5000"] {
        for (result, is_withdrawn) in [(Ok(Reply::OK), false), (unknown(), true)] {
            let mut connection = Connection::new(true);
            let (write, _) = connection.start("SET data 1").unwrap();
            let (_, release) = connection.start(release).unwrap();
            assert_eq!(evaluate(&release, &key(Some(1000))), None);
            connection.pipeline.on_ended(write, result.into());
            assert_eq!(evaluate(&release, &key(Some(1000))).unwrap() == WITHDRAWN, is_withdrawn);
        }
    }
}

#[test]
fn releases_run_again_once_the_client_has_learned_of_an_unknown_outcome() {
    for is_key_order in [false, true] {
        let mut connection = Connection::new(is_key_order);
        let held = key(Some(1000));
        assert_eq!(connection.fail("SET data 1", unknown(), Duration::ZERO), "?");
        let learning_time = connection.pipeline.on_waiting(|| false).unwrap();
        assert_eq!(connection.run("DEL lock", &held), "withdrawn");
        assert_eq!(connection.run("PEXPIRE lock 1", &held), "withdrawn");
        assert_eq!(connection.run("PEXPIRE lock 1000", &held), ":1");
        connection.clock.advance(learning_time);
        for (has_input, expected) in [(true, "withdrawn"), (false, ":1")] {
            assert_eq!(connection.pipeline.on_waiting(|| has_input), None);
            assert_eq!(connection.run("DEL lock", &held), expected);
        }
    }
}

/// How many commands start in each round trip, if all keys hold values of this size.
fn round_trips(connection: &mut Connection, command: &str, value_bytes: usize) -> Vec<usize> {
    let pipeline = &mut connection.pipeline;
    let round_trip = |_| {
        let mut started = Vec::new();
        loop {
            if !pipeline.has_unstarted() {
                pipeline.add(request(command), ());
            }
            if !pipeline.may_start() {
                break;
            }
            let Some(Start::Concurrent(number, ..)) = pipeline.start() else { panic!() };
            started.push(number);
        }
        for number in &started {
            pipeline.on_ended(*number, Ended { result: Some(Ok(Reply::OK)), value_bytes });
            assert!(pipeline.next_output().is_some());
        }
        started.len()
    };
    (0..16).map(round_trip).collect()
}

#[test]
fn commands_are_weighed_by_the_values_that_they_move() {
    for command in ["EXPIRE k 5", "PERSIST k", "DEL k", "SET k 1 NX"] {
        for (value_bytes, most) in [(10, 1024), (100_000, 40), (1 << 20, 3)] {
            let mut connection = Connection::new(true);
            let counts = round_trips(&mut connection, command, value_bytes);
            assert_eq!((counts[0], counts[15]), (16, most), "{command}: {counts:?}");
        }
    }
    assert_eq!(round_trips(&mut Connection::new(true), "INCR k", 10)[0], 1024);

    let mut connection = Connection::new(true);
    round_trips(&mut connection, "EXPIRE k 5", 10);
    connection.clock.advance(Duration::from_secs(1));
    assert_eq!(round_trips(&mut connection, "EXPIRE k 5", 100_000)[0], 16);
}

#[test]
fn replies_wait_for_earlier_ones_and_a_dropped_read_is_repeated() {
    let mut connection = Connection::new(true);
    let numbers = ["GET a", "GET b", "INCR b"].map(|line| connection.start(line).unwrap().0);
    let dropped = || Ended { result: None, value_bytes: 0 };
    connection.pipeline.on_ended(numbers[2], Ok(Reply::Integer(1)).into());
    connection.pipeline.on_ended(numbers[1], dropped());
    assert_eq!(connection.replies(), "");
    connection.pipeline.on_ended(numbers[0], dropped());
    let Some(Output::Repeat(number, _)) = connection.pipeline.next_output() else { panic!() };
    connection.pipeline.on_ended(number, Ok(Reply::Null).into());
    // The second read would now see the increment behind it.
    assert_eq!(connection.replies(), "$-1 ! :1");
}

#[test]
fn wait_confirms_nothing_after_an_unknown_outcome() {
    for is_key_order in [false, true] {
        let mut connection = Connection::new(is_key_order);
        for (result, replicas) in [
            (Ok(Reply::OK), 2),
            (Err(RequestError::Overloaded), 2),
            (unknown(), 0),
            (Ok(Reply::OK), 2),
        ] {
            connection.fail("SET k 1", result, Duration::ZERO);
            assert_eq!(connection.pipeline.confirmed_replicas(3), Reply::Integer(replicas));
        }
        connection.fail("SET k 1", unknown(), Duration::ZERO);
        connection.fail("SET other 1", Ok(Reply::OK), Duration::ZERO);
        for _ in 0..2 {
            assert_eq!(connection.pipeline.confirmed_replicas(3), Reply::Integer(0));
        }
    }
}
