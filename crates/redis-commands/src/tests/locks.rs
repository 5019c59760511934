//! Fencing tokens, and the conditional commands of Redis 8 and Valkey.

use super::groups::{evaluate, group, held};
use super::*;

const TOKEN_SCRIPT: &str = "EVAL \"return redis.call('Gryadka.Token', KEYS[1], 2)\" 1 k";

#[test]
fn a_token_survives_renewals_and_rises_with_each_holder() {
    Server::new().check(
        "GRYADKA.TOKEN k a => $-1
        SET k a NX PX 900 => +OK
        GRYADKA.TOKEN k a => :1
        GRYADKA.TOKEN k b => $-1
        PEXPIRE k 900 => :1
        SET k a IFEQ a PX 900 => +OK
        SET k a PX 900 => +OK
        GRYADKA.TOKEN k a => :1
        SET k b IFEQ a PX 900 => +OK
        GRYADKA.TOKEN k a => $-1
        GRYADKA.TOKEN k b => :5
        MULTI => +OK
        GRYADKA.TOKEN k b => +QUEUED
        DEL k => +QUEUED
        SET k b NX PX 900 => +QUEUED
        EXEC => *3 :5 :1 +OK
        MULTI => +OK
        SET k c => +QUEUED
        GRYADKA.TOKEN k c => +QUEUED
        EXEC => -ERR GRYADKA.TOKEN cannot follow a write...
        GRYADKA.TOKEN k b => :6
        GRYADKA.TOKEN k => -ERR wrong number of arguments for 'gryadka.token' command",
    );
}

#[test]
fn a_token_is_read_only_after_earlier_writes_have_been_committed() {
    for token in ["GRYADKA.TOKEN k 2", TOKEN_SCRIPT] {
        let replies = |first| evaluate(vec![request(first), request(token)], &held(None)).0;
        assert_eq!(replies("SET k 2"), ["+OK"], "{token}");
        assert!(group("SET k 2").join(request(token)).is_some(), "{token}");
        // Without a write, it need not wait.
        assert_eq!(replies("SET k 2 NX"), ["$-1", "$-1"], "{token}");
        assert!(group("GET k").join(request(token)).is_none(), "{token}");
    }
    let computed = "EVAL \"return redis.call('gryadka.' .. 'token', KEYS[1], 2)\" 1 k";
    let (replies, _) = evaluate(vec![request("SET k 2"), request(computed)], &held(None));
    assert!(replies[1].starts_with("-ERR GRYADKA.TOKEN cannot follow"), "{replies:?}");
}

#[test]
fn a_value_that_returns_within_a_batch_is_not_a_renewal() {
    for lines in ["DEL k; SET k 1 PX 9", "SET k 2; SET k 1 PX 9", "DECR k; INCREX k PX 9"] {
        let write = evaluate(vec![group(lines)], &held(Some(5))).1;
        assert_eq!(write, Some(Write::Set("1".into(), Lifetime::Millis(9))), "{lines}");
    }
}

#[test]
fn conditions_on_the_value() {
    Server::new().check(
        "DIGEST k => $-1
        SET k a IFEQ a => $-1
        SET k a IFDEQ short => $-1
        DELEX k IFNE a => :0
        DELEX k NOPE a => :0
        SET k a IFNE a => +OK
        DIGEST k => $16 e6c632b61e964e1f
        SET k b IFNE a GET => $1 a
        SET k b IFDNE e6c632b61e964e1f => $-1
        SET k b IFDEQ short => -ERR must be exactly 16 hexadecimal characters
        SET k b IFDEQ E6C632B61E964E1F PX 900 => +OK
        SET k c ifeq b KEEPTTL GET => $1 b
        PTTL k => :900
        SET k a IFEQ c NX => -ERR syntax error
        SET k a XX IFEQ c => -ERR syntax error
        SET k a IFEQ b IFEQ c => -ERR syntax error
        SET k a IFEQ => -ERR syntax error
        DELEX k IFEQ => -ERR wrong number of arguments for 'delex' command
        DELEX k NOPE a => -ERR Invalid condition...
        DELEX k IFEQ a => :0
        DELEX k IFNE c => :0
        DELIFEQ k a => :0
        DELEX k IFDEQ e6c632b61e964e1f => :0
        DELEX k IFDNE e6c632b61e964e1f => :1
        SET k a IFDNE e6c632b61e964e1f => +OK
        DELIFEQ k a => :1
        SET k a => +OK
        DELEX k => :1",
    );
}

#[test]
fn a_digest_follows_the_changes_of_its_batch() {
    let lines = "DIGEST k; SET k a; DIGEST k; DEL k; DIGEST k; INCR k; DIGEST k";
    let (one, a) = ("$16 65cd25028f98f158", "$16 e6c632b61e964e1f");
    let replies = evaluate(vec![group(lines)], &held(None)).0;
    assert_eq!(replies, [format!("*7 {one} +OK {a} :1 $-1 :1 {one}")]);
}

#[test]
fn bounded_increments() {
    Server::new().check(
        "INCREX k UBOUND 0 EX 9 => *2 :0 :0
        EXISTS k => :0
        INCREX k PX 900 ENX => *2 :1 :1
        INCREX k BYINT 5 UBOUND 6 PX 5000 ENX => *2 :6 :5
        INCREX k UBOUND 6 PX 5000 => *2 :6 :0
        INCREX k BYINT -9 LBOUND 2 SATURATE => *2 :2 :-4
        PTTL k => :900
        INCREX k BYINT 9223372036854775807 => *2 :2 :0
        INCREX k BYINT 9223372036854775807 SATURATE PERSIST => *2 :9223372036854775807 :9223372036854775805
        PTTL k => :-1
        INCREX k UBOUND -9 SATURATE => -ERR applied increment would overflow
        INCREX k BYINT -1 EXAT 1 => *2 :9223372036854775806 :-1
        EXISTS k => :0
        INCREX k LBOUND 5 UBOUND 4 => -ERR LBOUND can't be greater than UBOUND
        INCREX k LBOUND x => -ERR LBOUND is not an integer or out of range
        INCREX k BYINT 1 BYINT 1 => -ERR syntax error
        INCREX k EX 1 PERSIST => -ERR syntax error
        INCREX k EX 0 => -ERR invalid expire time in 'increx' command
        INCREX k PERSIST ENX => -ERR syntax error
        INCREX k ENX => -ERR ENX flag requires an expiration
        INCREX k UBOUND 2.5 BYFLOAT 1.5 => -ERR BYFLOAT is not supported...
        SET k a => +OK
        INCREX k => -ERR value is not an integer or out of range",
    );
}

#[test]
fn a_condition_on_the_value_needs_the_right_to_read() {
    let writes = ["SET k 1 IFEQ 1", "SET k 1 IFNE 1", "SET k 1 IFDEQ 1", "SET k 1 IFDNE 1"];
    let writes = writes.into_iter().chain(["DELEX k IFEQ 1", "DELIFEQ k 1", "INCREX k"]);
    let needs = |line: &str| {
        [(false, true), (true, false)]
            .map(|(read, write)| request(line).authorize(read, write).is_err())
    };
    writes.for_each(|line| assert_eq!(needs(line), [true, true], "{line}"));
    for line in ["DIGEST k", "GRYADKA.TOKEN k 1"] {
        assert_eq!(needs(line), [true, false], "{line}");
    }
    for line in ["DELEX k", "SET k 1 NX", "SET k 1 XX"] {
        assert_eq!(needs(line), [false, true], "{line}");
    }
}

#[test]
fn conditional_deletes_are_classified_as_deletions() {
    assert!(request("DELEX k IFEQ 1").is_deletion() && request("DELIFEQ k 1").is_deletion());
}
