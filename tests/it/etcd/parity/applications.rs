//! What applications expect of a current etcd: its version, their usual settings, and bursts.

use std::fs;

use bytes::Bytes;
use client::v3::Client;
use etcd_proto::{CLUSTER_VERSION, Code, SERVER_VERSION};
use serde_json::json;
use tokio::net::TcpStream;

use super::{Site, wait_until_ready};
use crate::support::{get, program, wait_for_log, wait_for_metric, wait_until};

const PROTECTED: &str = "--root-password-file=password --bcrypt-cost=4";

fn logs_in(site: &Site, password: &str) -> bool {
    let root = json!({ "name": "root", "password": password });
    site.try_call(1, "auth/authenticate", &root)["token"].is_string()
}

#[test]
fn every_place_reports_the_chosen_version_and_the_storage_version_stays() {
    for (flag, variable, server, cluster) in [
        ("", "", SERVER_VERSION, CLUSTER_VERSION),
        ("", "3.5", "3.5.30", "3.5.0"),
        ("--reported-version=3.6.2", "3.5", "3.6.2", "3.6.0"),
    ] {
        let site = Site::new();
        let command = |more: &str| {
            let mut command = site.command(&program("gryadka-etcd"), 1, &format!("{more} {flag}"));
            command.env("GRYADKA_REPORTED_VERSION", variable);
            command
        };
        let printed = command("--version").output().unwrap().stdout;
        assert!(printed.starts_with(format!("etcd Version: {server}\n").as_bytes()));

        let _member = site.launch(1, command(""));
        site.call(1, "kv/put", &json!({ "key": "aw==" }));
        let status = site.call(1, "maintenance/status", &json!({}));
        assert_eq!([&status["version"], &status["storageVersion"]], [server, "3.5.0"]);
        let shown = get(&format!("{}/version", site.url(1))).json();
        let shown = ["etcdserver", "etcdcluster", "storage"].map(|field| &shown[field]);
        assert_eq!(shown, [server, cluster, "3.5.0"]);
        for line in [
            &format!(r#"etcd_server_version{{server_version="{server}"}} 1"#),
            r#"etcd_server_request_duration_seconds_count{success="true",type="Put"} 1"#,
            r#"grpc_server_handled_total{grpc_code="Unavailable",grpc_method="Txn",grpc_service="etcdserverpb.KV",grpc_type="unary"} 0"#,
        ] {
            wait_for_metric(&site.url(1), line);
        }
    }
}

#[tokio::test]
async fn too_high_a_request_limit_is_lowered_and_errors_name_the_real_one() {
    let site = Site::new();
    let member = site.start(1, "--max-request-bytes=104857600");
    wait_until_ready(&member);
    wait_for_log(&member, "--max-request-bytes: using 10485760");
    let client = Client::connect(&site.url(1)).await.unwrap();
    client.put("k", vec![0; 2 << 20]).await.unwrap();
    for bytes in [10 << 20, 11 << 20] {
        let error = client.put("k", vec![0; bytes]).await.unwrap_err();
        assert!(error.message().contains("10485760"), "{error}");
    }
}

#[test]
fn a_member_is_ready_only_once_its_password_file_is_usable_which_may_come_from_windows() {
    let site = Site::new();
    let file = site.dir.path().join("password");
    fs::write(&file, b"caf\xe9").unwrap();
    let member = site.start(1, PROTECTED);
    wait_for_log(&member, "save it as UTF-8");
    wait_until("it has joined", || {
        site.call(1, "cluster/member/list", &json!({}))["members"][0]["clientURLs"].is_array()
    });
    assert!(!member.log().contains("ready to serve client requests"));

    fs::write(&file, "\u{feff} tulip \r\n").unwrap();
    wait_until_ready(&member);
    assert!(logs_in(&site, " tulip ") && !logs_in(&site, "tulip"));
    assert_eq!(site.call(1, "auth/status", &json!({}))["enabled"], true, "it needs no login");
}

#[test]
fn a_password_that_was_set_with_the_mark_and_the_carriage_return_is_kept() {
    let site = Site::new();
    let password = "\u{feff}tulip\r";
    fs::write(site.dir.path().join("password"), format!("{password}\n")).unwrap();
    let mut member = site.start(1, "--bcrypt-cost=4");
    site.call(1, "auth/user/add", &json!({ "name": "root", "password": password }));
    // Authentication is off at the first restart, and on at the second.
    for _ in 0..2 {
        member.kill();
        member = site.start(1, PROTECTED);
        wait_until("root logs in", || logs_in(&site, password));
    }
}

#[test]
fn a_users_file_may_come_from_windows() {
    let site = Site::new();
    let file = site.dir.path().join("users.json");
    fs::write(&file, "\u{feff}{\r\n\"ann\": {\"role\": \"read\"}\r\n}\r\n").unwrap();
    config::Users::load(&file).unwrap();
}

#[tokio::test]
async fn as_many_calls_as_the_server_advertises_wait_for_their_turns() {
    let site = Site::new();
    let member = site.start(1, "");
    wait_until_ready(&member);
    let socket = TcpStream::connect(format!("{}:11379", site.host)).await.unwrap();
    let mut builder = h2::client::Builder::new();
    builder.initial_connection_window_size(1 << 20).data_frame_budget(usize::MAX);
    let (mut sender, connection) = builder.handshake::<_, Bytes>(socket).await.unwrap();
    tokio::spawn(connection);
    let head = |method| {
        let request =
            http::Request::post(format!("{}/grpc.health.v1.Health/{method}", site.url(1)));
        request.header("content-type", "application/grpc").body(()).unwrap()
    };
    // The response to an unknown method needs no turn, and shows that all before it has arrived.
    sender.send_request(head("Unknown"), true).unwrap().0.await.unwrap();
    let mut calls = Vec::new();
    for _ in 1..sender.current_max_send_streams() {
        sender = sender.ready().await.unwrap();
        calls.push(sender.send_request(head("Check"), false).unwrap());
    }
    sender = sender.ready().await.unwrap();
    sender.send_request(head("Unknown"), true).unwrap().0.await.unwrap();

    // On a slow machine, the first calls may have given up waiting for their messages.
    for (_, stream) in &mut calls {
        let _ = stream.send_data(Bytes::from_static(&[0; 5]), true);
    }
    let too_slow = (Code::DeadlineExceeded as i32).to_string();
    for (response, _stream) in calls {
        let response = response.await.unwrap();
        let failure = response.headers().get("grpc-status");
        assert!(failure.is_none_or(|code| *code == too_slow), "{response:?}");
    }
}
