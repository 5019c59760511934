//! What the HTTP APIs offer only on Raft: members, stale reads and the replica's state.

use load::cluster::Protocol;
use serde_json::json;

use crate::support::{Answer, Cluster, get, get_once, request, wait_until};

fn send(cluster: &Cluster, method: &str, path: &str, body: &str) -> Answer {
    let body = Some(("text/plain", body.as_bytes()));
    request(method, &format!("{}{path}", cluster.url(0)), body).unwrap()
}

fn peer_url(cluster: &Cluster, port: u16) -> String {
    format!("http://{}:{port}", cluster.address)
}

#[test]
fn a_change_of_members_has_a_status_for_each_end() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let url = peer_url(&cluster, 8104) + "/";
    let learner = send(&cluster, "POST", "/4", &url);
    assert_eq!(learner.status, 202);
    let learner = learner.json();
    assert_eq!((&learner["id"], &learner["state"]), (&json!(4), &json!("learner")));
    assert!(learner["reason"].is_string(), "{learner}");
    assert_eq!(send(&cluster, "DELETE", "/4", "").status, 204);
    let conflict = send(&cluster, "POST", "/4", &url);
    assert_eq!(conflict.status, 409);
    assert!(conflict.json()["message"].as_str().unwrap().contains("removed"));
    assert_eq!(send(&cluster, "DELETE", "/7", "").status, 404);

    let before = send(&cluster, "GET", "/v2/members", "").json();
    for path in ["/0", "/four", "/4/5", "/"] {
        assert_eq!(send(&cluster, "POST", path, &url).status, 400, "POST {path}");
        assert_eq!(send(&cluster, "DELETE", path, "").status, 400, "DELETE {path}");
    }
    for body in ["", "127.0.0.1:42379", "http://127.0.0.1:42379/raft", "http://a@b:1"] {
        let bad = send(&cluster, "POST", "/5", body);
        assert_eq!(bad.status, 400, "{body}");
        assert!(bad.json()["message"].as_str().unwrap().contains("http://HOST:PORT"), "{body}");
    }
    assert_eq!(send(&cluster, "POST", "/5", &"x".repeat(1025)).status, 413);
    let patch = send(&cluster, "PATCH", "/5", "");
    assert_eq!((patch.status, patch.header("Allow")), (405, Some("GET, HEAD, PUT, POST, DELETE")));
    assert_eq!(send(&cluster, "GET", "/v2/members", "").json(), before);
}

#[test]
fn members_are_shown_as_etcd_shows_them() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    // A node is ready only once the members show it, so this does not wait.
    let (name, client, own) = (cluster.name(0), cluster.url(0), peer_url(&cluster, 8101));
    let first =
        format!(r#"{{"id":"1","name":"{name}","peerURLs":["{own}"],"clientURLs":["{client}"]}}"#);
    let leader = send(&cluster, "GET", "/v2/members/leader", "");
    assert_eq!((leader.status, leader.text()), (200, &*format!("{first}\n")));

    let added = peer_url(&cluster, 8102);
    assert_eq!(send(&cluster, "POST", "/26", &added).status, 202);
    let second = format!(
        r#"{{"id":"1a","name":"","peerURLs":["{added}"],"clientURLs":[],"isLearner":true}}"#
    );
    for path in ["/v2/members", "/v2/members/"] {
        let all = send(&cluster, "GET", path, "");
        assert_eq!(all.text(), format!("{{\"members\":[{first},{second}]}}\n"));
        assert_eq!(all.header("Content-Type"), Some("application/json"));
        assert_eq!(all.header("X-Etcd-Cluster-Id").map(str::len), Some(16));
    }
    for (path, allowed) in [("/v2/members", "GET, HEAD, POST"), ("/v2/members/leader", "GET, HEAD")]
    {
        let other = send(&cluster, "PUT", path, "");
        assert_eq!((other.status, other.header("Allow")), (405, Some(allowed)), "{path}");
    }
    assert_eq!(send(&cluster, "GET", "/v2/members/1", "").status, 405);
}

#[test]
fn stale_reads_are_local_and_all_others_need_a_quorum() {
    let check = |default: &str, status_of_plain_v2_reads| {
        let mut cluster = Cluster::replicas(json!({ "v2_default": default }));
        wait_until("the key is written", || send(&cluster, "PUT", "/d/k", "v").status == 204);
        wait_until("the member has it", || send(&cluster, "GET", "/d/k", "").status == 200);
        cluster.kill(1);
        cluster.kill(2);
        wait_until("no leader is known", || {
            let leader = send(&cluster, "GET", "/v2/members/leader", "");
            leader.status == 503 && leader.json()["message"] == "During election"
        });
        let reads = [
            // The default applies only to the v2 API.
            ("/d/k", 503),
            ("/d/k?consistency=linearizable", 503),
            ("/d/k?consistency=stale", 200),
            ("/d/k?consistency=eventual", 400),
        ];
        let queries = [
            ("", status_of_plain_v2_reads),
            ("?quorum=false", 200),
            ("?consistency=stale", 200),
            ("?quorum=true", 503),
            ("?consistency=linearizable", 503),
            ("?consistency=eventual", 400),
        ];
        let v2 = |name| queries.map(|(query, status)| (format!("/v2/keys/{name}{query}"), status));
        let reads = reads.map(|(path, status)| (path.to_owned(), status));
        std::thread::scope(|scope| {
            for (path, status) in reads.into_iter().chain(v2("d/k")).chain(v2("d")) {
                let url = format!("{}{path}", cluster.url(0));
                scope.spawn(move || {
                    let response = if status == 503 { get_once(&url) } else { get(&url) };
                    assert_eq!(response.status, status, "{default} {path}");
                    assert!(status != 200 || response.header("X-Raft-Index").is_some(), "{path}");
                    assert!(status != 400 || response.text().contains("linearizable or stale"));
                });
            }
        });
        let change = send(&cluster, "DELETE", "/3", "");
        let outcome = (change.status, change.json()["outcome"].take());
        assert!(
            [(503, json!("failed")), (504, json!("unknown"))].contains(&outcome),
            "{outcome:?}"
        );
    };
    check("linearizable", 503);
    check("stale", 200);
}

#[test]
fn the_admin_listener_shows_the_replica() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    assert_eq!(cluster.ask(0, "/raft").unwrap()["role"], "leader");
    let hash = || cluster.ask(0, "/raft/hash").unwrap();
    let empty = hash();
    assert_eq!(send(&cluster, "PUT", "/k", "v").status, 204);
    assert_eq!((&empty["keys"], &hash()["keys"]), (&json!(0), &json!(1)));
    assert_ne!(hash()["hash"], empty["hash"]);
}
