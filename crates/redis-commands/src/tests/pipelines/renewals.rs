//! With the order `connection`, only a renewal passes the commands before it.

use std::collections::BTreeMap;

use kv::Key;
use proptest::prelude::*;

use super::*;

const RENEW: &str = "EVAL \"return redis.call('get', KEYS[1]) == ARGV[1] and \
                     redis.call('pexpire', KEYS[1], ARGV[2])\" 1";
const NOW_MS: i64 = 1_000_000;

impl Connection {
    /// Adds the commands as a server does that reads all of them ahead.
    fn read_ahead(&mut self, lines: &[impl AsRef<str>]) {
        let mut session = Session::new(1, Arc::default());
        session.set_time(NOW_MS);
        for line in lines {
            let Action::Run(request) = session.handle(words(line.as_ref()), true) else { panic!() };
            assert!(self.pipeline.takes(&request) || self.pipeline.queue());
            self.pipeline.add(request, ());
        }
        self.pipeline.on_input_added();
    }

    fn start_next(&mut self) -> Option<(u64, Request)> {
        assert!(self.pipeline.may_start());
        let Start::Alone(number, request) = self.pipeline.start()? else { panic!() };
        Some((number, request))
    }
}

/// Runs a request, stores its write, and returns its reply.
fn apply(request: Request, state: &mut State, budget: Budget) -> Reply {
    let batch = Batch::new(vec![request]);
    let Evaluation { mut replies, write } = match batch.has_script() {
        true => batch.evaluate(state, &mut Interpreter::new(budget, Arc::default(), frozen_clock)),
        false => Ok(batch.evaluate_commands(state)),
    }
    .unwrap();
    write.into_iter().for_each(|write| store(state, write));
    replies.remove(0)
}

/// Whether commands on the key `k` take effect ahead of a write to another key, after `delay`.
fn passes(lines: &str, mut state: State, delay: Duration) -> bool {
    let mut connection = Connection::new(false);
    connection.read_ahead(&Vec::from_iter(["SET data 1"].into_iter().chain(lines.split("; "))));
    connection.clock.advance(delay);
    let Some((_, attempt)) = connection.pipeline.next_attempt() else { return false };
    let before = state.clone();
    let has_passed = apply(attempt, &mut state, Budget::QUICK) != WITHDRAWN;
    assert_eq!(has_passed, state != before, "{lines}");
    has_passed
}

#[test]
fn a_command_passes_only_if_it_only_lengthens_a_ttl() {
    let script = |source: &str| format!("EVAL \"{source}\" 1 k");
    let renewal = "redis.call('pexpire', KEYS[1], 5000)";
    for (lines, expected) in [
        ("PEXPIRE k 5000", true),
        ("PEXPIRE k 1000", true),
        ("EXPIRE k 5 XX", true),
        ("PEXPIREAT k 1005000", true),
        ("GETEX k PX 5000", true),
        ("SET k 1 XX PX 5000", true),
        ("SET k 1 IFEQ 1 PX 5000", true),
        ("SET k 1 IFDEQ 65cd25028f98f158 PX 5000", true),
        ("PEXPIRE k 5000; PEXPIRE k 6000", true),
        (&format!("{RENEW} k 1 5000"), true),
        (&script("redis.call('set', KEYS[1], 1, 'PX', 5000)"), true),
        ("PEXPIRE k 999", false),
        ("PEXPIRE k 0", false),
        ("PEXPIREAT k 1000999", false),
        ("EXPIRE k 5 NX", false),
        ("SET k 2 XX PX 5000", false),
        ("SET k 2 IFEQ 1 PX 5000", false),
        ("SET k 1 IFEQ 2 PX 5000", false),
        ("INCREX k PX 5000", false),
        ("DEL k", false),
        ("GET k", false),
        ("PEXPIRE k 5000; GET k", false),
        ("PEXPIRE k 1; PEXPIRE k 5000", false),
        (&format!("{RENEW} k 1 999"), false),
        (&format!("{RENEW} k other 5000"), false),
        (&script("return redis.call('get', KEYS[1])"), false),
        (&script("redis.call('set', KEYS[1], 1, 'KEEPTTL')"), false),
        (&script(&format!("redis.call('incr', KEYS[1]) {renewal}")), false),
        (&script("redis.call('del', KEYS[1]) redis.call('set', KEYS[1], 1, 'PX', 5000)"), false),
        (&script(&format!("{renewal} return ('x'):rep(1000)")), false),
        (&script(&format!("for i = 1, 10000 do end {renewal}")), false),
    ] {
        assert_eq!(passes(lines, key(Some(1000)), Duration::ZERO), expected, "{lines}");
        for state in [key(None), State::default()] {
            assert!(!passes(lines, state, Duration::ZERO), "{lines}");
        }
    }
}

#[test]
fn a_deadline_that_has_come_nearer_while_it_waited_does_not_pass() {
    for (seconds, expected) in [(3, true), (5, false)] {
        let delay = Duration::from_secs(seconds);
        assert_eq!(passes("PEXPIREAT k 1005000", key(Some(1000)), delay), expected);
        assert!(passes("PEXPIRE k 5000", key(Some(1000)), delay));
    }
}

#[test]
fn a_renewal_waits_only_for_earlier_commands_on_its_key() {
    let mut connection = Connection::new(false);
    connection.read_ahead(&["GET k", "SET a 1", "PEXPIRE k 5000", "SET b 1", "PEXPIRE k 6000"]);
    assert!(connection.pipeline.next_attempt().is_none());
    let (read, _) = connection.start_next().unwrap();
    assert!(connection.pipeline.next_attempt().is_none());
    connection.pipeline.on_ended(read, Ok(Reply::Null).into());
    assert_eq!(connection.replies(), "$-1");
    for expected in [3, 5] {
        let (number, _) = connection.pipeline.next_attempt().unwrap();
        assert!(number == expected && connection.pipeline.next_attempt().is_none());
        connection.pipeline.on_ended(number, Ok(Reply::Integer(1)).into());
    }
    assert_eq!(connection.replies(), "");
}

#[test]
fn an_attempt_is_repeated_in_its_turn_only_if_it_had_no_effect() {
    for (result, reply) in [
        (Ok(Reply::Integer(1)), Some(":1")),
        (unknown(), Some("?")),
        (Ok(WITHDRAWN), None),
        (Err(RequestError::Overloaded), None),
    ] {
        let mut connection = Connection::new(false);
        connection.read_ahead(&["DEL other", "PEXPIRE k 5000"]);
        let (attempt, _) = connection.pipeline.next_attempt().unwrap();
        let (first, deletion) = connection.start_next().unwrap();
        connection.pipeline.on_ended(first, Ok(evaluate(&deletion, &key(None)).unwrap()).into());
        assert_eq!(connection.replies(), ":1");
        assert!(!connection.pipeline.may_start());
        connection.pipeline.on_ended(attempt, result.into());
        assert_eq!(connection.start_next().is_none(), reply.is_some());
        assert_eq!(connection.replies(), reply.unwrap_or_default());
    }
}

#[test]
fn queued_commands_are_stale_after_a_pause_or_behind_a_timeout() {
    for is_pause in [false, true] {
        let mut connection = Connection::new(false);
        connection.read_ahead(&["SET a 1", "DEL lock", "PEXPIRE k 5000"]);
        let (first, _) = connection.start_next().unwrap();
        if is_pause {
            connection.clock.pause()
        } else {
            connection.clock.advance(TIMEOUT)
        }
        let result = if is_pause { Ok(Reply::OK) } else { Err(RequestError::Overloaded) };
        connection.pipeline.on_ended(first, result.into());
        connection.replies();
        connection.clock.advance(Duration::from_secs(1));
        connection.pipeline.on_waiting(|| false);
        let (_, attempt) = connection.pipeline.next_attempt().unwrap();
        assert_eq!(evaluate(&attempt, &key(Some(1000))), Some(WITHDRAWN));
        assert!(connection.start_next().is_none());
        assert_eq!(connection.replies(), "withdrawn");
    }
}

fn commands() -> impl Strategy<Value = Vec<String>> {
    let command = (0..12, prop::sample::select(&["a", "b", "c", "d"]), 1..4, 1..4);
    let command = command.prop_map(|(kind, key, value, ms)| match kind {
        0 => format!("SET {key} {value}"),
        1 => format!("SET {key} {value} PX {ms}"),
        2 => format!("SET {key} {value} XX PX {ms}"),
        3 => format!("DEL {key}"),
        4 => format!("INCR {key}"),
        5 => format!("GET {key}"),
        6 => format!("PTTL {key}"),
        7 => format!("GETEX {key} PX {ms}"),
        8 => format!("{RENEW} {key} {value} {ms}"),
        _ => format!("PEXPIRE {key} {ms}"),
    });
    prop::collection::vec(command, 1..30)
}

#[derive(Default)]
struct Keys(BTreeMap<Key, State>);

impl Keys {
    fn of(&mut self, request: &Request) -> &mut State {
        self.0.entry(request.key().unwrap().clone()).or_insert_with(|| key(Some(2)))
    }

    fn contents(&self) -> Vec<(&Key, &Option<Bytes>, Option<u64>)> {
        Vec::from_iter(self.0.iter().map(|(key, it)| (key, &it.value, it.ttl_ms)))
    }
}

proptest! {
    #![proptest_config(seeded())]

    /// `choices` decides which of the requests in flight commits next.
    #[test]
    fn a_pipeline_acts_as_its_commands_do_one_by_one(lines in commands(), choices in prop::collection::vec(0..60_usize, 64)) {
        let mut expected = Keys::default();
        let expected_replies = Vec::from_iter(lines.iter().map(|line| {
            show(&apply(request(line), expected.of(&request(line)), Budget::FULL))
        }));

        let (mut connection, mut keys) = (Connection::new(false), Keys::default());
        let (mut in_flight, mut replies, mut started) = (Vec::new(), Vec::new(), 0);
        let mut choices = choices.iter().cycle();
        connection.read_ahead(&lines);
        while connection.pipeline.has_unstarted() || !in_flight.is_empty() {
            in_flight.extend(std::iter::from_fn(|| connection.pipeline.next_attempt()));
            if connection.pipeline.has_unstarted() && connection.pipeline.may_start() {
                started += 1;
                prop_assert!(in_flight.iter().all(|(number, _)| *number > started));
                in_flight.extend(connection.start_next());
            } else {
                let (number, request) = in_flight.remove(choices.next().unwrap() % in_flight.len());
                let state = keys.of(&request);
                let before = state.clone();
                let reply = apply(request, state, Budget::FULL);
                if number > started && reply == WITHDRAWN {
                    prop_assert_eq!(&before, &*state);
                } else if number > started {
                    prop_assert_eq!(&before.value, &state.value);
                    prop_assert!(before.ttl_ms.is_some() && state.ttl_ms >= before.ttl_ms);
                }
                connection.pipeline.on_ended(number, Ok(reply).into());
            }
            replies.extend(Some(connection.replies()).filter(|it| !it.is_empty()));
        }
        prop_assert_eq!(replies.join(" "), expected_replies.join(" "));
        prop_assert_eq!(keys.contents(), expected.contents());
        prop_assert_eq!(connection.pipeline.queued_bytes(), 0);
    }
}

#[test]
fn each_plain_write_is_announced_once_before_its_turn() {
    let mut lines = Vec::from_iter((0..40).map(|number| format!("SET k{number} 1 NX PX 5000")));
    let large = format!("SET large {}", "v".repeat(20_000));
    let others = ["GET read", "PEXPIRE renewed 5000", "EVAL \"return 1\" 1 scripted", &large];
    lines.splice(20..20, others.map(String::from));
    let mut connection = Connection::new(false);
    connection.read_ahead(&lines);
    let (mut announced, mut written, mut batches) = (Vec::new(), Vec::new(), 0);
    while connection.pipeline.has_unstarted() {
        let (number, request) = connection.start_next().unwrap();
        let key = request.key().unwrap().clone();
        if number > 2 && lines[number as usize - 1].starts_with("SET k") {
            assert!(announced.contains(&key), "{key:?}");
            written.push(key);
        }
        let keys = connection.pipeline.upcoming_writes();
        batches += usize::from(!keys.is_empty());
        announced.extend(keys);
        connection.pipeline.on_ended(number, Ok(Reply::OK).into());
        connection.replies();
    }
    assert_eq!((announced, batches), (written, 3));
}

#[test]
fn nothing_is_announced_while_writes_are_rejected() {
    let mut connection = Connection::new(false);
    connection.read_ahead(&Vec::from_iter((0..40).map(|number| format!("SET k{number} 1"))));
    for _ in 0..20 {
        let (number, _) = connection.start_next().unwrap();
        assert_eq!(connection.pipeline.upcoming_writes(), []);
        connection.pipeline.on_ended(number, Err(kv::RequestError::Overloaded).into());
        connection.replies();
    }
}
