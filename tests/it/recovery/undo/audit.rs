//! The audit log records effects, and neither secrets nor floods.

use std::process::Command;

use etcd_proto::request_op::Request;
use etcd_proto::{
    AuthenticateRequest, DeleteRangeRequest, LeaseGrantRequest, RequestOp, TxnRequest,
};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::{call, contents, has, on_user, put, run, try_call};
use crate::api::redis::{ask, listener, open, operate, prepare};
use crate::support::{
    Cluster, Protocol, TIMEOUT, file_at, own_address, program, request_with, wait_until,
};

/// The lines of a log, once it contains `awaited`.
fn lines(log: &NamedTempFile, awaited: &str) -> Vec<Value> {
    let mut text = String::new();
    wait_until("the line is written", || {
        text = std::fs::read_to_string(log).unwrap();
        text.contains(awaited) && text.ends_with('\n')
    });
    assert!(!text.contains("secret"), "{text}");
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn a_redis_lock_shows_its_winner_and_failed_logins_are_counted() {
    let log = NamedTempFile::new().unwrap();
    let flags = ["--audit-log", log.path().to_str().unwrap()];
    let mut cluster = prepare(1, &flags, |file, _| file["users"] = "users.json".into());
    let token = operate(&cluster, "user ann users.json --role admin");
    cluster.launch(0);
    let url = format!("redis://:{token}@{}", listener(&cluster, 0));
    let mut client = open(&::redis::Client::open(url).unwrap());
    wait_until("the node serves", || ask(&mut client, "GET k") == "nil");
    let release =
        "EVAL return(redis.call('get',KEYS[1])==ARGV[1])and(redis.call('del',KEYS[1])) 1 k";
    for line in ["SET k A NX", "SET k B NX", &format!("{release} B"), &format!("{release} A")] {
        ask(&mut client, line);
    }
    let effect = |line: &Value| json!([line["keys"][0]["action"], line["changed"]]);
    let expected = json!([["write", true], ["write", false], ["write", false], ["delete", true]]);
    assert_eq!(Value::from_iter(lines(&log, "delete").iter().map(effect)), expected);

    let as_ann = [("authorization", "Basic YW5uOng=")];
    request_with("GET", &format!("{}/v2/keys/k", cluster.url(0)), &as_ann, None).unwrap();
    lines(&log, r#""loginFailed":true,"loginUser":"ann""#);
    cluster.node(0).signal("HUP");
    lines(&log, "ReloadUsers");
    for _ in 0..200 {
        assert_eq!(ask(&mut client, "AUTH secret x"), "WRONGPASS");
    }
    cluster.node(0).signal("TERM");
    wait_until("each attempt is listed or counted", || {
        let attempts = lines(&log, "repeated").into_iter().filter(|it| it["operation"] == "auth");
        attempts.map(|it| it["repeated"].as_u64().unwrap_or(1)).sum::<u64>() == 200
    });
}

#[test]
fn a_merge_and_a_transaction_name_the_keys_that_they_changed() {
    let log = NamedTempFile::new().unwrap();
    let address = own_address();
    let file = file_at(&address, Protocol::Raft, 1);
    let cluster = Cluster::with_command(Protocol::Raft, &file, address, || {
        let mut command = Command::new(program("gryadka"));
        command.arg("--audit-log").arg(log.path());
        command
    })
    .started();
    let lease = call(&cluster, LeaseGrantRequest { id: 1, ttl: 3600 }).id;
    put(&cluster, "lock", "free", 0);
    put(&cluster, "price", "saved", 0);
    run(&cluster, "put tree saved");
    run(&cluster, "backup saved");
    put(&cluster, "lock", "held", lease);
    run(&cluster, "restore saved --merge keep");
    has(&run(&cluster, "restore saved --merge replace"), "1 keys were left alone");
    assert_eq!(contents(&cluster), "lock=held price=saved");
    let login = AuthenticateRequest { name: "secret".into(), password: "x".into() };
    try_call(&cluster.url(0), login, TIMEOUT).unwrap_err();
    on_user(&cluster, "delete", "secret");
    let delete = DeleteRangeRequest { key: "absent".into(), ..<_>::default() };
    let success = vec![RequestOp { request: Some(Request::RequestDeleteRange(delete)) }];
    call(&cluster, TxnRequest { success, ..<_>::default() });

    let lines = lines(&log, r#""unchanged":true}],"revision":5,"deleted":0,"changed":false"#);
    let batches = lines.iter().filter(|it| it["target"] == "/v2/admin/restore/keys");
    let keys = batches.flat_map(|it| it["keys"].as_array().unwrap()).map(|it| &it["key"]);
    assert_eq!(Vec::from_iter(keys), ["/tree", "price"]);
}
