use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

#[test]
fn values() {
    Server::new().check(
        "GET k => $-1
        SET k a XX => $-1
        SET k a NX GET => $-1
        set k b nx get => $1 a
        SETNX k b => :0
        SET k b NX => $-1
        SET k b XX GET => $1 a
        MGET k k => *2 $1 b $1 b
        EXISTS k k => :2
        GETDEL k => $1 b
        GETDEL k => $-1
        EXISTS k => :0
        SETNX k '' => :1
        GET k => $0
        DEL k k => :1
        UNLINK k => :0
        SET k a NX XX => -ERR syntax error
        SET k a EX 1 PX 1 => -ERR syntax error
        SET k a KEEPTTL EX 1 => -ERR syntax error
        SET k a PX => -ERR syntax error
        SET k a EX x NOPE => -ERR syntax error
        SET k => -ERR wrong number of arguments for 'set' command
        GET k x => -ERR wrong number of arguments for 'get' command
        PING => +PONG
        PING x => $1 x
        ECHO y => $1 y
        SELECT 0 => +OK",
    );
}

#[test]
fn counters() {
    Server::new().check(
        "INCR k => :1
        DECRBY k 5 => :-4
        DECR k => :-5
        INCRBY k -9223372036854775803 => :-9223372036854775808
        DECR k => -ERR increment or decrement would overflow
        DECRBY k -9223372036854775808 => -ERR decrement would overflow
        INCRBY k 9223372036854775808 => -ERR value is not an integer or out of range
        INCRBY k +1 => -ERR value is not an integer or out of range
        INCRBY k 01 => -ERR value is not an integer or out of range
        SET k -0 => +OK
        INCR k => -ERR value is not an integer or out of range
        GET k => $2 -0",
    );
}

#[test]
fn lifetimes() {
    Server::new().check(
        "PTTL k => :-2
        EXPIRE k 5 => :0
        SET k 1 KEEPTTL => +OK
        TTL k => :-1
        PERSIST k => :0
        EXPIRE k 5 XX => :0
        PEXPIRE k 1500 NX => :1
        EXPIRE k 5 NX => :0
        TTL k => :2
        INCR k => :2
        SET k 7 KEEPTTL => +OK
        PTTL k => :1500
        PERSIST k => :1
        PTTL k => :-1
        SETEX k 3 a => +OK
        PTTL k => :3000
        PSETEX k 1499 a => +OK
        TTL k => :1
        SET k a => +OK
        PTTL k => :-1
        SET k a EX 0 => -ERR invalid expire time in 'set' command
        SETEX k -1 a => -ERR invalid expire time in 'setex' command
        PSETEX k 9223372036854775807 a => -ERR invalid expire time in 'psetex' command
        EXPIRE k -9223372036854775807 => -ERR invalid expire time in 'expire' command
        EXPIRE k 1 NX XX => -ERR NX and XX, GT or LT options at the same time are not compatible
        EXPIRE k 1 no => -ERR Unsupported option no
        EXPIRE k 0 => :1
        GET k => $-1",
    );
}

#[test]
fn batches_keep_the_countdown_unless_they_replace_it() {
    let state = State { value: Some("1".into()), index: 3, ttl_ms: Some(800), ..State::default() };
    let set = |value: &'static str, lifetime| Some(Write::Set(value.into(), lifetime));
    for (lines, expected) in [
        (&["INCR k", "INCR k"][..], set("3", Lifetime::Keep)),
        (&["SET k 5 KEEPTTL", "PTTL k"], set("5", Lifetime::Keep)),
        (&["PEXPIRE k 9", "INCR k"], set("2", Lifetime::Millis(9))),
        (&["DEL k", "INCR k"], set("1", Lifetime::Permanent)),
        (&["PEXPIRE k 9"], Some(Write::Renew(9))),
        (&["INCR k", "DEL k"], Some(Write::Delete)),
        (&["SET k 2 NX", "GET k"], None),
    ] {
        let batch = Batch::new(lines.iter().map(|line| request(line)).collect());
        let state = State { ttl_ms: Some(1), ..state.clone() };
        assert_eq!(
            batch.change_at(state, 0, |_| panic!("it has no script")),
            expected,
            "{lines:?}"
        );
    }
}

#[test]
fn other_ways_to_read_and_write_a_string() {
    Server::new().check(
        "TYPE k => +none
        GETRANGE k 0 -1 => $0
        GETEX k EX 0 => $-1
        MSETNX k a k hello => :1
        MSETNX k b => :0
        TYPE k => +string
        GETRANGE k 1 3 => $3 ell
        GETRANGE k -3 99 => $3 llo
        GETRANGE k 0 -99 => $1 h
        GETRANGE k -1 -5 => $0
        GETRANGE k 9 9223372036854775807 => $0
        GETEX k EX 0 => -ERR invalid expire time in 'getex' command
        GETEX k PERSIST EX 5 => -ERR syntax error
        GETEX k PX 900 => $5 hello
        GETEX k => $5 hello
        PTTL k => :900
        GETEX k PERSIST => $5 hello
        PTTL k => :-1
        GETEX k EX 5 => $5 hello
        GETSET k b => $5 hello
        PTTL k => :-1
        MSET k c k => -ERR wrong number of arguments for 'mset' command
        MSET k c => +OK
        GET k => $1 c",
    );
}

#[test]
fn refusals_change_nothing() {
    let mut server = Server::new();
    server.check("SET k held PX 500 => +OK");
    let before = server.state.clone();
    server.check(
        "DEL k j => -ERR this server supports one key...
        MGET k j => -ERR this server supports one key...
        EVAL 'return 1' 2 k j => :1
        MSET k 1 j 1 => -ERR this server supports one key...
        HSET k a 1 => -ERR unknown command 'HSET': this server supports only...
        EXPIRE k 1 GT => -ERR GT and LT are not supported...
        SCRIPT FLUSH => -ERR unknown subcommand 'FLUSH'...
        SENTINEL FAILOVER x => -ERR unknown subcommand 'FAILOVER'...",
    );
    let large = vec!["SET".into(), "k".into(), vec![0; kv::MAX_VALUE_BYTES + 1].into()];
    assert_eq!(server.send(large), "-ERR the value is larger than 1048576 bytes");
    assert_eq!(server.state, before);
}

#[test]
fn transactions() {
    Server::new().check(
        "EXEC => -ERR EXEC without MULTI
        DISCARD => -ERR DISCARD without MULTI
        MULTI => +OK
        EXEC => *0
        MULTI => +OK
        MULTI => -ERR MULTI calls can not be nested
        INCR k => +QUEUED
        SET k 1 NOPE => +QUEUED
        EVAL 'return 1' 0 => +QUEUED
        EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0 => +QUEUED
        INCR k => +QUEUED
        EXEC => *5 :1 -ERR syntax error :1 :1 :2
        MULTI => +OK
        INCR k => +QUEUED
        DISCARD => +OK
        MULTI => +OK
        GET => -ERR wrong number...
        INCR k => +QUEUED
        EXEC => -EXECABORT Transaction discarded because of previous errors.
        MULTI => +OK
        INCR k => +QUEUED
        INCR j => -ERR this server supports one key...
        EXEC => -EXECABORT...
        MULTI => +OK
        SELECT 1 => -ERR a transaction or script cannot select another database
        EXEC => -EXECABORT...
        SELECT 0 => +OK
        MULTI => +OK
        INCR k => +QUEUED
        EVAL \"redis.call('get', 'j')\" 1 k => +QUEUED
        EXEC => -ERR this server supports one key...
        GET k => $1 2",
    );
}

#[test]
fn transactions_and_their_replies_are_bounded() {
    let mut server = Server::new();
    server.check("MULTI => +OK");
    server.check(&"INCR k => +QUEUED\n".repeat(1024));
    server.check("INCR k => -ERR the transaction exceeds...\n EXEC => -EXECABORT...");

    let set = vec![Bytes::from("SET"), "k".into(), vec![0; kv::MAX_VALUE_BYTES].into()];
    server.check("MULTI => +OK");
    assert_eq!(server.send(set.clone()), "+QUEUED");
    assert!(server.session.held_bytes() > kv::MAX_VALUE_BYTES);
    assert!(server.send(set.clone()).starts_with("-ERR the transaction exceeds"));
    assert_eq!(server.session.held_bytes(), 0);
    server.check("DISCARD => +OK");

    server.send(set);
    server.check(
        "MULTI => +OK
        GET k => +QUEUED
        GETDEL k => +QUEUED
        EXEC => -ERR the reply would be larger...
        EXISTS k => :1",
    );
}

#[test]
fn handshake() {
    let mut server = Server::new();
    server.check(
        "HELLO 4 => -NOPROTO unsupported protocol version
        HELLO 3 SETNAME => -ERR Syntax error in HELLO option 'SETNAME'
        CLIENT GETNAME => $-1
        CLIENT SETNAME 'a b' => -ERR Client names cannot contain spaces...
        CLIENT SETINFO LIB-NAME x => +OK
        CLIENT MAINT_NOTIFICATIONS on => -ERR unknown subcommand...
        HELLO 2 SETNAME n => *14 $6 server $5 redis $7 version $6 7.0.15 $5 proto :2 $2 id :7...
        CLIENT GETNAME => $1 n",
    );
    let session = &mut server.session;
    for line in ["GET k", "PING", "MULTI", "INFO", "SENTINEL MASTERS", "HELLO 3", "SCRIPT LOAD x"] {
        let Action::Reply(reply) = session.handle(words(line), false) else { panic!("{line}") };
        assert!(show(&reply).starts_with("-NOAUTH"), "{line}");
    }
    let Action::Auth(login) = session.handle(words("HELLO 3 AUTH me secret"), false) else {
        panic!("HELLO has credentials")
    };
    assert_eq!((login.user.clone(), login.password.clone()), (Some("me".into()), "secret".into()));
    assert_eq!(session.protocol(), Protocol::Resp2);
    assert!(matches!(session.authenticated(login), Reply::Map(_)));
    assert_eq!(session.protocol(), Protocol::Resp3);
    let action = session.handle(words("sentinel get-master-addr-by-name m"), true);
    assert!(matches!(action, Action::Sentinel(Sentinel::MasterAddress(name)) if name == "m"));
}

#[test]
fn permissions_apply_inside_scripts_and_transactions() {
    let mut server = Server { rights: (false, true), ..Server::new() };
    server.check(
        "SET k 1 => +OK
        GET k => -NOPERM...
        SET k 2 GET => -NOPERM...
        INCRBY k 0 => -NOPERM...
        EVAL \"return redis.call('get', KEYS[1])\" 1 k => -NOPERM...",
    );
    server.rights = (true, false);
    server.check(
        "DEL k => -NOPERM...
        MULTI => +OK
        PERSIST k => +QUEUED
        EXEC => -NOPERM...
        EVAL \"return redis.pcall('del', KEYS[1])\" 1 k => -NOPERM...
        EVAL \"return redis.call('get', KEYS[1])\" 1 k => $1 1",
    );
    server.rights = (false, false);
    server.check("EVAL 'return 1' 1 k => -NOPERM...\n EVAL 'return 1' 0 => :1");
}

#[test]
fn key_names() {
    for (key, name) in [
        (&b"lock:{orders}.a_b"[..], "redis/lock:{orders}.a_b"),
        (b"", "redis/%"),
        (b"%", "redis/%25"),
        (b"_a/_b", "redis/%5Fa%2F_b"),
        (b"..", "redis/%2E."),
        (b"\0 \xff", "redis/%00%20%FF"),
    ] {
        assert_eq!(escape_key(key).unwrap().as_str(), name);
    }
    for name in ["other", "redis/", "redis/%41", "redis/%2f", "redis/a/b", "redis/%é", "redis/a%"]
    {
        assert_eq!(unescape_key(name), None, "{name}");
    }
    assert_eq!(locate_key("redis/.db15/%2Ea"), Some((15, b".a".to_vec())));
    for name in ["redis/.db1", "redis/.db0/a", "redis/.db01/a", "redis/.db16/a", "redis/.db1/a/b"] {
        assert_eq!(locate_key(name), None, "{name}");
    }
    assert!(escape_key(&[b'k'; 4090]).is_ok());
    for key in [&[b'k'; 4091][..], &[b'k'; 9000], &[0; 1364]] {
        assert!(
            show(&escape_key(key).unwrap_err()).starts_with("-ERR the key is longer than 4090")
        );
    }
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn escaping_is_reversible_and_keeps_prefixes(key in vec(any::<u8>(), 1..12), cut in 1..12_usize) {
        let name = escape_key(&key).unwrap();
        let segment = name.as_str().strip_prefix(KEY_PREFIX).unwrap();
        prop_assert!(!segment.contains('/') && !segment.starts_with(['_', '.']));
        let prefix = escape_key(&key[..cut.min(key.len())]).unwrap();
        prop_assert!(name.as_str().starts_with(prefix.as_str()));
        prop_assert_eq!(unescape_key(name.as_str()), Some(key));
    }
}

#[test]
fn absolute_deadlines_become_ttls() {
    let (mut server, now) = (Server::new(), std::time::UNIX_EPOCH.elapsed().unwrap().as_secs());
    let (at, at_ms) = (now + 100_000, (now + 100_000) * 1000);
    for command in [
        format!("SET k 1 EXAT {at}"),
        format!("SET k 1 PXAT {at_ms}"),
        format!("GETEX k EXAT {at}"),
        format!("EXPIREAT k {at} NX"),
        format!("PEXPIREAT k {at_ms}"),
        format!("EVAL \"redis.call('expireat', KEYS[1], {at})\" 1 k"),
    ] {
        server.check("SET k 1 => +OK");
        server.send(words(&command));
        assert!(matches!(server.state.ttl_ms, Some(90_000_000..=100_000_000)), "{command}");
    }
    server.check(
        "EXPIREAT k -5 => :1
        EXPIREAT k 5 => :0
        SET k 1 => +OK
        GETEX k PXAT 5 => $1 1
        EXISTS k => :0
        SET k 1 => +OK
        SET k 2 GET EXAT 5 => $1 1
        EXISTS k => :0
        SET k 1 EXAT 0 => -ERR invalid expire time in 'set' command
        SET k 1 EX 5 EXAT 5 => -ERR syntax error
        SET k 1 PXAT 9223372036854775807 => +OK
        EXPIREAT k 9223372036854775807 => -ERR invalid expire time in 'expireat' command",
    );
}
