//! Users who share a password, and users whose rights change while their streams are open.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::Command;

use client::v3::Client;
use config::Token;
use etcd_proto::{Error, LeaseGrantRequest, LeaseKeepAliveRequest};
use serde_json::{Value, json};

use super::{ending, error, watch};
use crate::support::{
    Cluster, FORM, Protocol, TIMEOUT, file_at, own_address, program, request_with, wait_until,
};

fn start(users: &Value) -> Cluster {
    let address = own_address();
    let mut file = file_at(&address, Protocol::Raft, 1);
    file["users"] = json!("users.json");
    let mut cluster = Cluster::prepare(Protocol::Raft, &file, address);
    std::fs::write(cluster.dir.path().join("users.json"), users.to_string()).unwrap();
    cluster.launch(0);
    let health = format!("{}/health", cluster.url(0));
    let is_ready = || request_with("GET", &health, &[], None).is_ok_and(|it| it.status == 200);
    wait_until("it serves", is_ready);
    // A late line from its start must not count as a reload.
    cluster.wait_for_log(0, "clients at");
    cluster
}

/// Runs `gryadkactl user`, and waits until the node has reloaded the file.
fn change_user(cluster: &mut Cluster, name: &str, flags: &str) {
    let mut command = Command::new(program("gryadkactl"));
    command.args(["user", name, "users.json"]).args(flags.split(' '));
    let output = command.current_dir(cluster.dir.path()).output().unwrap();
    assert!(output.status.success() && output.stdout.is_empty(), "{output:?}");
    let reloads = |cluster: &Cluster| cluster.log(0).matches("users in users.json").count();
    let before = reloads(cluster);
    cluster.node(0).signal("HUP");
    wait_until("it has reloaded", || reloads(cluster) > before);
}

async fn login(cluster: &Cluster, name: &str, password: &str) -> Client {
    Client::connect(&cluster.url(0)).await.unwrap().authenticate(name, password).await.unwrap()
}

#[tokio::test]
async fn a_shared_password_grants_only_the_rights_of_the_login_name() {
    let user = |role| json!({ "role": role, "token": Token::of("secret") });
    let mut cluster = start(&json!({ "admin": user("admin"), "viewer": user("read") }));
    let admin = login(&cluster, "admin", "secret").await;
    let viewer = login(&cluster, "viewer", "secret").await;
    admin.put("k", "v").await.unwrap();
    assert!(viewer.get("k").await.unwrap().is_some());
    assert_eq!(error(viewer.put("k", "w").await), Error::PermissionDenied);

    let url = cluster.url(0);
    let send = |method, path, credentials: &str, body: &str| {
        let (headers, body) = ([("authorization", credentials)], Some((FORM, body.as_bytes())));
        request_with(method, &format!("{url}{path}"), &headers, body).unwrap()
    };
    let token = |name| {
        let login = json!({ "name": name, "password": "secret" }).to_string();
        let response = send("POST", "/v3/auth/authenticate", "none", &login);
        response.json()["token"].as_str().unwrap().to_owned()
    };
    for (credentials, expected) in [
        (token("admin"), [200, 204]),
        (token("viewer"), [403, 403]),
        (format!("Bearer {}", token("admin")), [200, 204]),
        ("Bearer secret".into(), [403, 403]),
        ("secret".into(), [403, 401]),
    ] {
        let gateway = send("POST", "/v3/kv/put", &credentials, r#"{"key":"aw=="}"#);
        let raw = send("PUT", "/k", &credentials, "v");
        assert_eq!([gateway.status, raw.status], expected, "{credentials}");
    }

    change_user(&mut cluster, "viewer", "--remove");
    assert_eq!(error(viewer.put("k", "w").await), Error::InvalidAuthToken);
}

#[tokio::test]
async fn streams_end_only_when_their_user_loses_a_right_that_they_need() {
    let mut cluster = start(&json!({
        "admin": { "role": "admin", "token": Token::of("a") },
        "app": { "role": "write", "keys": "app", "token": Token::of("t") },
    }));
    let (admin, app) = (login(&cluster, "admin", "a").await, login(&cluster, "app", "t").await);
    app.call(LeaseGrantRequest { id: 1, ttl: 9000 }).await.unwrap();
    let mut renewals = app.open(LeaseKeepAliveRequest { id: 1 }).await.unwrap();
    renewals.next().await.unwrap();
    let mut v3_watch = watch(&app, "app/k").await.unwrap();
    let mut socket = TcpStream::connect(cluster.host(0)).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    let head = "HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer t\r\n\r\n";
    write!(socket, "GET /v2/keys/app/k?wait=true&stream=true {head}").unwrap();
    let mut v2_watch = BufReader::new(socket).lines().map(Result::unwrap);
    assert_eq!(v2_watch.next().unwrap(), "HTTP/1.1 200 OK");

    for role in ["admin", "read"] {
        change_user(&mut cluster, "app", &format!("--role {role} --keep-token"));
        admin.put("app/k", role).await.unwrap();
        assert_eq!(v3_watch.next().await.unwrap().events.len(), 1);
        let (url, headers) = (format!("{}/app/k", cluster.url(0)), [("authorization", "Bearer a")]);
        request_with("PUT", &url, &headers, Some((FORM, role.as_bytes()))).unwrap();
        assert!(v2_watch.any(|line| line.contains(&format!("\"value\":\"{role}\""))));
        if role == "admin" {
            renewals.send(LeaseKeepAliveRequest { id: 1 }).await.unwrap();
            assert_eq!(renewals.next().await.unwrap().id, 1);
        }
    }
    assert_eq!(error(renewals.next().await), Error::PermissionDenied);
    change_user(&mut cluster, "app", "--keys other --keep-token");
    assert_eq!(ending(v3_watch).await, Error::PermissionDenied);
}
