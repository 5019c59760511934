//! etcd's Auth service and alarms, on real nodes.

use std::path::Path;
use std::process::Command;

use client::v3::Client;
use etcd_proto::{self as pb, Error};
use serde_json::{Value, json};

use super::{ending, error, etcdctl, watch};
use crate::support::{Cluster, Protocol, freeze, program, request_with, wait_for_end, wait_until};

const ROOT: Option<&str> = Some("Bearer root:secret");
const ANN: Option<&str> = Some("Bearer ann:first");

/// What `tests/releases/*/users.backup` holds too.
const SETUP: &[(&str, &str)] = &[
    ("auth enable", "root user does not exist"),
    ("user add root:secret", "created"),
    ("user grant-role root root", "granted"),
    ("user add ann:first", "created"),
    ("role add shop", "created"),
    ("role grant-permission shop --prefix readwrite shop/", "updated"),
    ("role grant-permission shop read news", "updated"),
    ("user grant-role ann shop", "granted"),
    ("put shop/1 kept", "OK"),
    ("auth enable", "Enabled"),
];

#[track_caller]
fn expect(cluster: &Cluster, node: usize, steps: &[(&str, &str)]) {
    for (arguments, expected) in steps {
        let output = etcdctl(cluster, node, arguments);
        assert!(output.contains(expected), "{arguments}: {output}");
    }
}

fn status(method: &str, url: &str, credentials: Option<&str>) -> u16 {
    let headers = Vec::from_iter(credentials.map(|it| ("Authorization", it)));
    request_with(method, url, &headers, None).unwrap().status
}

fn post(cluster: &Cluster, node: usize, path: &str, token: &str, body: Value) -> Value {
    let (url, body) = (format!("{}/v3/{path}", cluster.url(node)), body.to_string());
    let body = Some(("application/json", body.as_bytes()));
    request_with("POST", &url, &[("Authorization", token)], body).unwrap().json()
}

fn gryadkactl(cluster: &Cluster, token: &str, verb: &str, file: &Path) {
    let mut command = Command::new(program("gryadkactl"));
    command.env("GRYADKA_TOKEN", token).args([verb, "--etcd", &cluster.url(0)]);
    let output = command.arg(file).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

async fn log_in(cluster: &Cluster, node: usize, name: &str, password: &str) -> Client {
    let client = Client::connect(&cluster.url(node)).await.unwrap();
    client.authenticate(name, password).await.unwrap()
}

#[tokio::test]
async fn permissions_apply_on_every_member_and_to_open_streams() {
    let mut cluster = Cluster::start(Protocol::Raft, 3);
    let leader = cluster.leader().unwrap();
    let (hung, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let anonymous = Client::connect(&cluster.url(hung)).await.unwrap();
    let early = watch(&anonymous, "news").await.unwrap();
    freeze(cluster.node(hung));
    expect(&cluster, leader, SETUP);
    cluster.node(hung).signal("CONT");
    assert!(status("PUT", &format!("{}/color", cluster.url(hung)), None) >= 400);
    wait_until("it serves", || etcdctl(&cluster, hung, "get k").contains("user name is empty"));
    assert_eq!(error(anonymous.put("k", "v").await), Error::UserEmpty);
    assert_eq!(ending(early).await, Error::UserEmpty);
    assert!(error(watch(&anonymous, "news").await).to_string().contains("user name is empty"));

    let (root, ann) = (
        log_in(&cluster, leader, "root", "secret").await,
        log_in(&cluster, hung, "ann", "first").await,
    );
    assert_eq!(error(ann.put("news", "forged").await), Error::PermissionDenied);
    assert_eq!(error(ann.get("k").await), Error::PermissionDenied);
    assert_eq!(error(ann.call(pb::MemberRemoveRequest { id: 3 }).await), Error::PermissionDenied);
    let (mut revoked, mut kept) =
        (watch(&ann, "news").await.unwrap(), watch(&ann, "shop/2").await.unwrap());
    freeze(cluster.node(hung));
    let revoke = "--user root:secret role revoke-permission shop news";
    expect(&cluster, other, &[(revoke, "revoked")]);
    root.put("news", "withheld").await.unwrap();
    cluster.node(hung).signal("CONT");
    assert!(ann.get("news").await.is_err());
    let last = revoked.next().await.unwrap();
    assert!(last.canceled && last.cancel_reason.contains("permission denied"), "{last:?}");
    ann.put("shop/2", "v").await.unwrap();
    assert_eq!(kept.next().await.unwrap().events.len(), 1);

    // A token works on another member, also after a restart, until the password changes.
    let login = json!({ "name": "ann", "password": "first" });
    let token = post(&cluster, leader, "auth/authenticate", "", login)["token"].take();
    let (token, key) = (token.as_str().unwrap(), json!({ "key": "c2hvcC8x" }));
    cluster.kill(other);
    cluster.launch(other);
    cluster.wait_ready(other);
    assert_eq!(post(&cluster, other, "kv/range", token, key.clone())["count"], "1");
    let change = json!({ "name": "ann", "password": "second" });
    assert!(
        post(&cluster, leader, "auth/user/changepw", "root:secret", change)["header"].is_object()
    );
    for path in ["kv/put", "kv/range"] {
        let response = post(&cluster, other, path, token, key.clone());
        assert_eq!(response["message"], Error::InvalidAuthToken.to_string());
    }
    assert_eq!(ending(kept).await, Error::InvalidAuthToken);
    for node in 0..3 {
        let url = format!("{}/color", cluster.url(node));
        assert_eq!([None, ANN].map(|it| status("PUT", &url, it)), [401; 2]);
        wait_until("root has written", || (200..300).contains(&status("PUT", &url, ROOT)));
    }
}

#[test]
fn backups_carry_users_and_no_other_api_bypasses_them() {
    let (source, mut target) =
        (Cluster::start(Protocol::Raft, 1), Cluster::start(Protocol::Raft, 1));
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases/0.3.0/users.backup");
    gryadkactl(&source, "", "restore", &fixture);
    let (client, admin) = (source.url(0), source.admin_url(0));
    for (method, url, expected) in [
        ("GET", format!("{client}/metrics"), [200, 200, 200]),
        ("GET", format!("{client}/health"), [200, 200, 200]),
        ("OPTIONS", format!("{client}/health"), [200, 200, 200]),
        ("OPTIONS", format!("{client}/"), [200, 200, 200]),
        ("OPTIONS", format!("{client}/k"), [401, 403, 405]),
        ("GET", format!("{client}/v2/members"), [401, 200, 200]),
        ("GET", format!("{client}/health/k"), [401, 403, 404]),
        ("PUT", format!("{client}/v2/keys/k"), [401, 403, 201]),
        ("GET", format!("{client}/v2/admin/backup"), [401, 403, 200]),
        ("GET", format!("{admin}/viewer"), [401, 200, 200]),
        ("GET", format!("{admin}/nodes"), [401, 403, 200]),
    ] {
        assert_eq!([None, ANN, ROOT].map(|it| status(method, &url, it)), expected, "{url}");
    }
    let file = source.dir.path().join("users.backup");
    gryadkactl(&source, "root:secret", "backup", &file);
    gryadkactl(&target, "", "restore", &file);
    expect(
        &target,
        0,
        &[
            ("get shop/1", "user name is empty"),
            ("--user ann:first get shop/1", "kept"),
            ("--user ann:first put news forged", "permission denied"),
        ],
    );

    for (alarm, text) in [("NOSPACE", "database space exceeded"), ("CORRUPT", "corrupt cluster")] {
        let request = json!({ "action": "ACTIVATE", "memberID": 1, "alarm": alarm });
        let raise = |user| post(&target, 0, "maintenance/alarm", user, request.clone());
        assert_eq!(raise("ann:first")["message"], Error::PermissionDenied.to_string());
        assert_eq!(raise("root:secret")["alarms"][0]["alarm"], alarm);
        expect(
            &target,
            0,
            &[
                ("--user root:secret put k v", text),
                ("--user root:secret endpoint status", alarm),
                ("--user root:secret alarm disarm", alarm),
                ("--user root:secret put k v", "OK"),
            ],
        );
    }

    target.stop(0);
    let deployment = target.dir.path().join(format!("deployment/{}.json", target.name(0)));
    let mut fields: Value = serde_json::from_slice(&std::fs::read(&deployment).unwrap()).unwrap();
    fields["users"] = json!(target.dir.path().join("users.json"));
    std::fs::write(target.dir.path().join("users.json"), r#"{"ann": {"role": "admin"}}"#).unwrap();
    std::fs::write(deployment, fields.to_string()).unwrap();
    target.launch(0);
    assert!(!wait_for_end(target.node(0)).success());
    assert!(target.log(0).contains("a cluster uses only one of them"), "{}", target.log(0));
}
