//! A login token lives for as long as it is used on any member.

use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::{Site, THREE, wait_until_ready};
use crate::support::{deadlines, request_with, wait_for_value, wait_until};

const TTL: Duration = Duration::from_secs(12);
const INVALID: &str = "etcdserver: invalid auth token";
const ETCDCTL: &str = "etcdctl --dial-timeout 100s --command-timeout 100s --endpoints HOST:11379";

fn log_in(site: &Site, name: &str) -> String {
    let login = site.call(1, "auth/authenticate", &json!({ "name": name, "password": "secret" }));
    login["token"].as_str().unwrap().to_owned()
}

fn call(site: &Site, member: u8, token: &str, path: &str, body: Value) -> Value {
    let (url, body) = (format!("{}/v3/{path}", site.url(member)), body.to_string());
    let body = Some(("application/json", body.as_bytes()));
    request_with("POST", &url, &[("Authorization", token)], body)
        .map_or(Value::Null, |it| it.json())
}

/// Reads without a quorum, and returns the error's message or `ok`.
fn read(site: &Site, member: u8, token: &str) -> String {
    let range = json!({ "key": "aw==", "serializable": true });
    let response = call(site, member, token, "kv/range", range);
    let other = if response["header"].is_object() { "ok" } else { "no response" };
    response["message"].as_str().unwrap_or(other).to_owned()
}

fn add_users(site: &Site) {
    for user in ["root", "ann"] {
        site.shell(&format!("{ETCDCTL} user add {user}:secret")).unwrap();
        site.shell(&format!("{ETCDCTL} user grant-role {user} root")).unwrap();
    }
    site.shell(&format!("{ETCDCTL} auth enable")).unwrap();
}

fn flags() -> String {
    format!("{THREE} --bcrypt-cost=4 --auth-token-ttl={}", TTL.as_secs())
}

/// Repeats a step until a token that is issued now would have expired.
fn outlast_ttl(mut step: impl FnMut()) {
    let end = Instant::now() + TTL + Duration::from_secs(1);
    while Instant::now() < end {
        step();
        sleep(Duration::from_millis(200));
    }
}

#[test]
fn a_token_in_use_outlives_its_member_unless_it_is_idle_or_revoked() {
    deadlines::lengthen();
    let site = Site::new();
    let mut members = [1, 2, 3].map(|member| site.start(member, &flags()));
    members.iter().for_each(wait_until_ready);
    add_users(&site);
    let (used, revoked) = (log_in(&site, "root"), log_in(&site, "ann"));
    // Two logins of one user in the same quarter of a second would get the same token.
    sleep(Duration::from_secs(1));
    let idle = log_in(&site, "root");
    assert_eq!(read(&site, 1, &idle), "ok");
    outlast_ttl(|| assert_eq!([&used, &revoked].map(|it| read(&site, 1, it)), ["ok"; 2]));
    members[0].kill();

    for member in [2, 3] {
        assert_eq!([&used, &revoked].map(|it| read(&site, member, it)), ["ok"; 2]);
    }
    wait_until("the password has changed", || {
        let change = json!({ "name": "ann", "password": "other" });
        call(&site, 2, &used, "auth/user/changepw", change)["header"].is_object()
    });
    for member in [2, 3] {
        wait_until("the token is revoked", || read(&site, member, &revoked) != "ok");
        assert_eq!(read(&site, member, &idle), INVALID);
    }
}

#[test]
fn a_restarted_member_accepts_a_token_that_it_has_not_been_told_of() {
    deadlines::lengthen();
    let site = Site::new();
    let mut members = [1, 2, 3].map(|member| site.start(member, &flags()));
    members.iter().for_each(wait_until_ready);
    add_users(&site);
    let token = log_in(&site, "root");
    outlast_ttl(|| assert_eq!(read(&site, 1, &token), "ok"));
    members[2].kill();
    // Let the last report of a use pass.
    sleep(TTL / 12);
    members[2] = site.start(3, &flags());
    wait_for_value("ok", || read(&site, 3, &token));
}

#[test]
fn renewals_on_one_stream_keep_its_token_valid() {
    deadlines::lengthen();
    let site = Site::new();
    let members = [1, 2, 3].map(|member| site.start(member, &flags()));
    members.iter().for_each(wait_until_ready);
    add_users(&site);
    let token = log_in(&site, "root");
    // Each frame renews the lease 7. curl sends it as soon as it can read it.
    let renew = format!(
        r"for _ in $(seq {}); do printf '\0\0\0\0\2\10\7'; sleep 0.5; done | curl -s -o /dev/null -D - \
          --http2-prior-knowledge -H content-type:application/grpc -H token:{token} -X POST -T - \
          {}/etcdserverpb.Lease/LeaseKeepAlive",
        2 * TTL.as_secs() + 4,
        site.url(1)
    );
    assert!(site.shell(&renew).unwrap().contains("grpc-status: 0"));
    assert_eq!(read(&site, 2, &token), "ok");
}

#[test]
fn a_client_that_does_not_decode_the_message_recognizes_an_invalid_token() {
    let site = Site::new();
    let _member = site.start(1, "--bcrypt-cost=4");
    add_users(&site);
    // Send no body, because curl fails if the rejection arrives while it still sends one.
    let headers = site.shell(
        "curl -sS -o /dev/null -D - --http2-prior-knowledge -H token:x -X POST \
         -H content-type:application/grpc HOST:11379/etcdserverpb.KV/Range",
    );
    let headers = headers.unwrap();
    assert!(headers.contains(&format!("grpc-message: {INVALID}\r\n")), "{headers}");
}
