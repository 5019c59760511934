//! Certificates, users and the names of hosts in both kinds of files.

use std::path::{Path, PathBuf};

use serde_json::json;

use super::{cluster, deployment, edited, raft};
use crate::{Deployment, TlsFiles, check_together};

#[test]
fn certificates_give_all_addresses_https() {
    let text = edited(
        cluster::GOOD,
        &[
            ("/tls", Some(json!({ "directory": "certs" }))),
            ("/users", Some(json!("users.json"))),
            ("/insecure", Some(json!(false))),
            ("/nodes/n2/host", Some(json!("n2.example"))),
            ("/nodes/n2/listen/peer", Some(json!("0.0.0.0:8102"))),
        ],
    );
    let cluster = cluster::good(&text);
    let n1 = &cluster.deployments()["n1"];
    let files = ["certs/n1.pem", "certs/n1.key", "certs/ca.pem"].map(PathBuf::from);
    let [cert, key, ca] = files;
    assert_eq!(n1.tls, Some(TlsFiles { cert, key, ca }));
    assert_eq!(n1.users.as_deref(), Some(Path::new("users.json")));
    assert_eq!(n1.peers["n2"].to_string(), "https://n2.example:8102");
    assert_eq!(n1.clients["n1"].to_string(), "https://127.0.0.1:8001");
    let n2 = &cluster.deployments()["n2"];
    assert_eq!(n2.client_url().unwrap().to_string(), "https://n2.example:8002");
    assert_eq!(n2.peer_url().unwrap().to_string(), "https://n2.example:8102");
    // What is written for a node says the same.
    let written = serde_json::to_string(n2).unwrap();
    assert_eq!(deployment::good(&written), *n2);
}

#[test]
fn replicas_have_hosts_too() {
    let host = ("/nodes/n1/host", Some(json!("n1.example")));
    let everywhere = ("/nodes/n1/listen/peer", Some(json!("0.0.0.0:8121")));
    let cluster = cluster::good(&edited(raft::CLUSTER, &[host, everywhere]));
    let members = &cluster.deployments()["n2"].actors.raft.as_ref().unwrap().members;
    assert_eq!(members[&1].to_string(), "http://n1.example:8121");
}

#[test]
fn what_others_reach_is_not_open_by_accident() {
    let exposed = |name: &str, missing: &str| {
        format!(
            "listen.{name}: 0.0.0.0:9 is reachable from other machines without authentication; \
             add {missing}, or set \"insecure\": true to allow that (docs/gryadka/three-hosts.md)"
        )
    };
    let tls = json!({ "cert": "c", "key": "k", "ca": "a" });
    let everywhere = Some(json!("0.0.0.0:9"));
    let client = ("/listen/client", everywhere.clone());
    let peer = ("/listen/peer", everywhere);
    let certified = ("/tls", Some(tls.clone()));
    let users = ("/users", Some(json!("users.json")));
    for (edits, expected) in [
        (vec![client.clone()], exposed("client", "tls and users")),
        (vec![client.clone(), users.clone()], exposed("client", "tls")),
        (vec![client.clone(), certified.clone()], exposed("client", "users")),
        (vec![client.clone(), certified.clone(), users], "fine".into()),
        (vec![client.clone(), ("/insecure", Some(json!(true)))], "fine".into()),
        (vec![peer.clone()], exposed("peer", "tls")),
        (vec![peer, certified.clone()], "fine".into()),
        (vec![certified.clone(), ("/listen/client", Some(json!("[::1]:9")))], "fine".into()),
        (
            vec![("/peers/p2", Some(json!("https://127.0.0.1:8102")))],
            "peers.p2: https://127.0.0.1:8102 uses TLS, but this node has no tls setting".into(),
        ),
        (vec![("/host", Some(json!("a b")))], "host: \"a b\" is not a host…".into()),
    ] {
        deployment::check_messages(deployment::GOOD, &[(&edits, &expected)]);
    }
}

#[test]
fn what_is_open_on_purpose_is_told() {
    let open = |edits: &[super::Edit]| {
        deployment::good(&edited(deployment::GOOD, edits)).open_listeners().len()
    };
    let insecure = ("/insecure", Some(json!(true)));
    let everywhere = json!({ "client": "0.0.0.0:1", "peer": "10.0.0.1:2", "admin": "127.0.0.1:3" });
    let listen = ("/listen", Some(everywhere));
    let tls = ("/tls", Some(json!({ "cert": "c", "key": "k", "ca": "a" })));
    assert_eq!(open(std::slice::from_ref(&insecure)), 0);
    assert_eq!(open(&[insecure.clone(), listen.clone()]), 2);
    assert_eq!(open(&[insecure, listen, tls]), 1);
}

#[test]
fn files_of_one_cluster_are_held_against_each_other() {
    let node = |name: &str, edits: &[super::Edit]| -> (PathBuf, Deployment) {
        let cluster = cluster::good(cluster::GOOD);
        let text = serde_json::to_string(&cluster.deployments()[name]).unwrap();
        (PathBuf::from(name), deployment::good(&edited(&text, edits)))
    };
    let other = ("/actors/proposer/quorum/read", Some(json!(3)));
    let files = [node("n1", &[]), node("n2", std::slice::from_ref(&other))];
    let message = check_together(&files).unwrap_err().to_string();
    assert!(message.starts_with("n2: proposers.n2: asks a1, a2, a3 with read 3"), "{message}");
    assert_eq!(check_together(&[node("n1", &[]), node("n2", &[])]), Ok(()));
    let elsewhere = node("n2", &[other, ("/cluster", Some(json!("other")))]);
    assert_eq!(check_together(&[node("n1", &[]), elsewhere]), Ok(()));
}
