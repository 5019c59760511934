//! Users, roles and key prefixes, over TLS.

use std::path::Path;
use std::process::Command;

use client::Security;
use client::v3::{Client, Status};
use etcd_proto as pb;
use etcd_proto::Error::{self, PermissionDenied};
use etcd_proto::request_op::Request;
use net::tls::{Files, Tls};
use serde_json::json;

use super::{ending, error, etcdctl, watch};
use crate::support::{Cluster, Protocol, file_at, own_address, program, require, wait_until};

fn run(directory: &Path, program: impl AsRef<Path>, arguments: &str) -> String {
    let mut command = Command::new(require(program.as_ref()));
    let output = command.args(arguments.split(' ')).current_dir(directory).output().unwrap();
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

#[tokio::test]
async fn tokens_and_certificates_grant_their_users_permissions() {
    let address = own_address();
    let mut file = file_at(&address, Protocol::Raft, 1);
    (file["tls"], file["users"]) = (json!({ "directory": "." }), json!("users.json"));
    let mut cluster = Cluster::prepare(Protocol::Raft, &file, address);
    let (directory, url) = (cluster.dir.path().to_owned(), cluster.url(0));
    let operate = |arguments| run(&directory, program("gryadkactl"), arguments);
    operate("certs cluster.json");
    operate("certs cluster.json --client shop");
    let ann = operate("user ann users.json --role admin");
    let eve = operate("user eve users.json --role read");
    let shop = operate("user shop users.json --role write --keys shop");
    cluster.launch(0);

    // curl offers both HTTP/2 and HTTP/1.1.
    let curl = |rest: String| run(&directory, "curl", &format!("-s -m 20 --cacert ca.pem {rest}"));
    wait_until("it serves", || curl(format!("--http2 {url}/health")).contains("\"true\""));
    let certificate = "--cert shop.pem --key shop.key";
    for (credentials, expected) in [
        ("-s", "user name is empty"),
        ("-H Authorization:wrong", "invalid auth token"),
        (certificate, "permission denied"),
        (&format!("-H Authorization:{eve}"), "permission denied"),
        (&format!("--user ann:{ann}"), "revision"),
    ] {
        let output = curl(format!(r#"{credentials} -d {{"key":"aw=="}} {url}/v3/kv/put"#));
        assert!(output.contains(expected), "{credentials}: {output}");
    }
    for (arguments, expected) in [
        (format!("{certificate} put /shop/1 first"), "OK"),
        (format!("{certificate} get --prefix /shop/"), "first"),
        (format!("{certificate} get --prefix /shop"), "permission denied"),
        (format!("{certificate} member list"), "started"),
        (format!("{certificate} compact 2"), "permission denied"),
        (format!("--user eve:{eve} get /shop/1"), "first"),
        (format!("--user eve:{eve} member remove 1"), "permission denied"),
        (format!("--user ann:{ann} auth enable"), "kept in the users file"),
        (format!("--user ann:{eve} get k"), "authentication failed"),
    ] {
        let output = etcdctl(&cluster, 0, &format!("--cacert ca.pem {arguments}"));
        assert!(output.contains(expected), "{arguments}: {output}");
    }

    // All three users share one connection.
    let tls = Tls::load(Files { authorities: directory.join("ca.pem"), own: None }).ok();
    let nobody = Client::connect_with(&url, &Security { tls, token: None }).await.unwrap();
    let login = async |name, token| nobody.clone().authenticate(name, token).await.unwrap();
    let (ann, eve, shop) =
        (login("ann", &ann).await, login("eve", &eve).await, login("shop", &shop).await);
    transactions_and_leases_are_checked(&ann, &eve, &shop).await;
    assert_eq!(error(nobody.get("shop/1").await), Error::UserEmpty);
    assert!(error(watch(&shop, "k").await).to_string().contains("permission denied"));

    let (revoked, mut kept) = (watch(&eve, "k").await.unwrap(), watch(&ann, "k").await.unwrap());
    operate("user eve users.json --remove");
    cluster.node(0).signal("HUP");
    assert_eq!(ending(revoked).await, Error::InvalidAuthToken);
    assert_eq!(error(eve.get("k").await), Error::InvalidAuthToken);
    ann.put("k", "last").await.unwrap();
    assert_eq!(kept.next().await.unwrap().events.len(), 1);
}

/// Sends an operation in a nested transaction, on a branch that is not taken.
async fn nested(client: &Client, request: Request) -> Result<pb::TxnResponse, Status> {
    let txn = |request| pb::TxnRequest {
        failure: vec![pb::RequestOp { request: Some(request) }],
        ..Default::default()
    };
    client.call(txn(Request::RequestTxn(txn(request)))).await
}

async fn transactions_and_leases_are_checked(admin: &Client, reader: &Client, shop: &Client) {
    let put =
        |key: &'static str, lease| pb::PutRequest { key: key.into(), lease, ..Default::default() };
    for (client, key, id) in [(admin, "k", 1), (shop, "shop/1", 2)] {
        client.call(pb::LeaseGrantRequest { id, ttl: 9000 }).await.unwrap();
        client.call(put(key, id)).await.unwrap();
    }
    let read = Request::RequestRange(pb::RangeRequest { key: "k".into(), ..Default::default() });
    let delete =
        pb::DeleteRangeRequest { key: "shop/".into(), range_end: "\0".into(), prev_kv: false };
    let compare = vec![pb::Compare { key: "k".into(), ..Default::default() }];
    nested(reader, read.clone()).await.unwrap();
    nested(shop, Request::RequestPut(put("shop/2", 2))).await.unwrap();
    for (client, request) in [
        (reader, Request::RequestPut(put("k", 0))),
        (reader, Request::RequestDeleteRange(delete.clone())),
        (shop, read),
        (shop, Request::RequestPut(put("k", 0))),
        (shop, Request::RequestPut(put("shop/2", 1))),
        (shop, Request::RequestDeleteRange(delete.clone())),
        (shop, Request::RequestTxn(pb::TxnRequest { compare, ..Default::default() })),
    ] {
        assert_eq!(error(nested(client, request).await), PermissionDenied);
    }
    assert_eq!(error(shop.call(delete).await), PermissionDenied);
    assert_eq!(error(shop.call(put("shop/2", 1)).await), PermissionDenied);
    assert_eq!(
        error(shop.call(pb::LeaseTimeToLiveRequest { id: 1, keys: true }).await),
        PermissionDenied
    );
    assert_eq!(error(shop.call(pb::LeaseRevokeRequest { id: 1 }).await), PermissionDenied);
    assert_eq!(error(reader.call(pb::LeaseRevokeRequest { id: 2 }).await), PermissionDenied);
    shop.call(pb::LeaseRevokeRequest { id: 2 }).await.unwrap();
}
