//! What a connection sets up, and what happens when that is rejected.

use bytes::BytesMut;

use super::*;

#[test]
fn a_transaction_runs_only_if_its_watched_key_is_unchanged() {
    let mut server = Server::new();
    let increment = "MULTI => +OK\n INCR k => +QUEUED\n";
    server.check(&format!("WATCH k k => +OK\n DEL k => :0\n {increment} EXEC => *1 :1"));
    for change in ["SET k 1 => +OK", "PEXPIRE k 900 => :1", "DEL k => :1"] {
        server.check(&format!(
            "WATCH k => +OK\n {change}\n WATCH k => +OK\n {increment} EXEC => *-1"
        ));
    }
    server.check(&format!(
        "WATCH k => +OK\n SET k 1 => +OK\n DEL k => :1\n {increment} EXEC => *-1
        WATCH k => +OK\n SET k 1 => +OK\n MULTI => +OK\n UNWATCH => +QUEUED\n EXEC => *-1
        WATCH k => +OK\n SET k 1 => +OK\n UNWATCH => +OK\n {increment} EXEC => *1 :2
        WATCH k => +OK\n SET k 1 => +OK\n {increment} DISCARD => +OK\n {increment} EXEC => *1 :2
        {increment} WATCH k => -ERR WATCH inside MULTI is not allowed\n EXEC => *1 :3
        WATCH j => +OK\n MULTI => +OK\n INCR k => -ERR this server supports one key...
        EXEC => -EXECABORT..."
    ));
}

#[test]
fn a_transaction_fails_after_its_watch_did() {
    let mut server = Server::new();
    let transaction = "MULTI => +OK\n INCR k => +QUEUED\n EXEC => ";
    for watches in [
        "WATCH k j => -ERR this server supports one key...",
        "WATCH k => +OK\n WATCH j => -ERR this server supports one key...",
        "WATCH k j => -ERR...\n WATCH k => -ERR an earlier WATCH failed...",
    ] {
        server.check(&format!("{watches}\n {transaction}-EXECABORT..."));
    }
    // The key could not be read.
    assert!(matches!(server.session.task(words("WATCH k"), true), Task::Watch(_)));
    server.check(&format!("{transaction}-EXECABORT...\n {transaction}*1 :1"));
}

#[test]
fn watch_notices_changes_within_a_batch() {
    let watched = |index| {
        let mut session = Session::new(1, Arc::default());
        session.task(words("WATCH k"), true);
        session.watched(&State { index, ..State::default() });
        match ["MULTI", "INCR k", "EXEC"].map(|line| session.handle(words(line), true)) {
            [.., Action::Run(request)] => request,
            _ => panic!("EXEC is a request"),
        }
    };
    let evaluate = |requests| Batch::new(requests).evaluate_commands(&State::default());
    let replies = evaluate(vec![watched(0), watched(0)]).replies;
    assert_eq!(replies, [Reply::Array(vec![Reply::Integer(1)]), Reply::NullArray]);

    // A new value can have the index that the absent key reported.
    let created = State { value: Some("1".into()), index: 3, ttl_ms: None, ..State::default() };
    assert_eq!(
        Batch::new(vec![watched(3)]).evaluate_commands(&created).replies,
        [Reply::NullArray]
    );

    // Without a write, the index would not show that somebody has read this value.
    let brief = evaluate(["SET k 5", "GET k", "DEL k"].map(request).into());
    assert_eq!((brief.replies.len(), brief.write), (3, Some(Write::Delete)));
}

#[test]
fn each_database_has_its_own_keys() {
    let mut server = Server::new();
    let mut register = |line: &str| {
        server.check(line);
        match server.session.handle(words("GET k"), true) {
            Action::Run(request) => request.key().unwrap().as_str().to_owned(),
            Action::Reply(reply) => show(&reply),
            _ => panic!("GET is a request"),
        }
    };
    assert_eq!(register("SELECT 15 => +OK"), "redis/.db15/k");
    assert_eq!(register("EVAL \"return redis.call('select', 15)\" 0 => +OK"), "redis/.db15/k");
    assert_eq!(register("EVAL \"redis.pcall('select', 0)\" 0 => -ERR a trans..."), "redis/.db15/k");
    for rejected in ["SELECT 16 => -ERR DB index is out of range", "SELECT x => -ERR..."] {
        assert!(register(rejected).starts_with("-ERR this connection's SELECT failed"));
        register("MULTI => +OK\n SELECT 16 => -ERR a transaction...\n EXEC => -EXECABORT...");
        assert_eq!(register("SELECT 0 => +OK"), "redis/k");
    }
}

#[test]
fn nothing_relies_on_a_setting_that_was_rejected() {
    Server::new().check("CLIENT REPLY OFF => closed\n CLIENT REPLY SKIP => closed");
    Server::new().check("CLIENT NO-EVICT on => -ERR...\n HELLO 4 => -NOPROTO...\n INCR k => :1");
    for setting in ["RESET", "CLIENT TRACKING ON BCAST"] {
        Server::new().check(&format!(
            "{setting} => -ERR unknown...\n GET k => -ERR this connection's...\n PING => +PONG"
        ));
    }
}

#[test]
fn any_channel_can_be_subscribed_to() {
    let mut server = Server::new();
    server.check(
        "SUBSCRIBE lock:released => *3 $9 subscribe $13 lock:released :1
        UNSUBSCRIBE => *3 $11 unsubscribe $13 lock:released :0
        UNSUBSCRIBE => *3 $11 unsubscribe $-1 :0
        SUBSCRIBE +sdown => *3 $9 subscribe $6 +sdown :1
        PSUBSCRIBE x [-+]sdown => *3 $10 psubscribe $1 x :2 *3 $10 psubscribe $9 [-+]sdown :3
        PING => *2 $4 pong $0
        GET k => -ERR Can't execute 'get'...",
    );
    let messages = server.session.messages("+sdown", &"a".into());
    assert_eq!(
        Vec::from_iter(messages.iter().map(show)),
        ["*3 $7 message $6 +sdown $1 a", "*4 $8 pmessage $9 [-+]sdown $6 +sdown $1 a"]
    );
    let mut pushed = BytesMut::new();
    messages[0].encode_push(Protocol::Resp3, &mut pushed);
    assert!(
        pushed.starts_with(b">3\r\n") && server.session.messages("+slave", &"a".into()).is_empty()
    );
    server.check(&format!("SUBSCRIBE {} => -ERR a connection has at most...", "+a ".repeat(62)));
    server.check("PUNSUBSCRIBE => *3...\n UNSUBSCRIBE +sdown => *3...\n PING => +PONG");
}

/// These are the handshakes of StackExchange.Redis, which expects different modes in `INFO`.
#[test]
fn a_connection_that_begins_with_sentinel_is_one_to_a_sentinel() {
    for (first, is_sentinel) in
        [("HELLO 3", true), ("CLIENT SETNAME a", false), ("CONFIG GET databases", false)]
    {
        let mut session = Session::new(1, Arc::default());
        for line in [first, "SENTINEL MASTERS", "INFO server"] {
            session.task(words(line), true);
        }
        assert_eq!(session.is_sentinel(), is_sentinel, "{first}");
    }
}

#[test]
fn wait_checks_its_arguments_and_can_be_queued() {
    let mut server = Server::new();
    server.check(
        "WAIT 1 0 => :1
        WAIT -1 100 => :1
        WAIT 1 => -ERR wrong number of arguments for 'wait' command
        WAIT a 0 => -ERR value is not an integer or out of range
        WAIT 1 a => -ERR timeout is not an integer or out of range
        MULTI => +OK
        SET k 1 => +QUEUED
        WAIT 1 0 => +QUEUED
        WAIT 1 -1 => +QUEUED
        EXEC => *3 +OK :1 -ERR timeout is negative
        MULTI => +OK",
    );
    server.check(&"WAIT 1 0 => +QUEUED\n".repeat(1024));
    server.check("WAIT 1 0 => -ERR the transaction exceeds...\n EXEC => -EXECABORT...");
}
