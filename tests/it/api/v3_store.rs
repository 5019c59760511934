//! Large v3 requests and automatic compaction on real nodes. `bin/campaign v3-store` uses
//! 1,000,000 keys.

use std::time::{Duration, Instant};

use client::v3::{Client, prefix_range};
use etcd_proto::request_op::Request;
use etcd_proto::response_op::Response;
use etcd_proto::{DeleteRangeRequest, HashKvRequest, PutRequest, RequestOp, TxnRequest};
use serde_json::json;

use crate::support::campaign::{judge, rounds};
use crate::support::{Cluster, wait_until};

const TIMEOUT: Duration = Duration::from_secs(120);

fn txn(requests: impl IntoIterator<Item = Request>) -> TxnRequest {
    let success = requests.into_iter().map(|it| RequestOp { request: Some(it) }).collect();
    TxnRequest { success, ..TxnRequest::default() }
}

fn put(key: String, value_bytes: usize) -> Request {
    let (key, value) = (key.into(), vec![7; value_bytes].into());
    Request::RequestPut(PutRequest { key, value, ..PutRequest::default() })
}

#[tokio::test]
async fn a_follower_returns_a_large_deletion_and_all_members_compact_it() {
    let (keys, value_bytes) = rounds((1_000, 2_500), (1_000_000, 100));
    let mut cluster = Cluster::replicas(json!({ "auto_compaction": { "retention": "1s" } }));
    let (follower, term) = ((cluster.leader().unwrap() + 1) % 3, cluster.term());
    let client = Client::connect(&cluster.url(follower)).await.unwrap().with_timeout(TIMEOUT);
    for batch in 0..keys / 100 {
        let puts = (0..100).map(|number| put(format!("k/{number}/{batch}"), value_bytes));
        client.call(txn(puts)).await.unwrap();
    }

    let ((key, range_end), long_key) = (prefix_range("k/"), "x".repeat(100_000));
    let delete = Request::RequestDeleteRange(DeleteRangeRequest { key, range_end, prev_kv: true });
    let began = Instant::now();
    let mut response = client.call(txn([put(long_key.clone(), 1), delete])).await.unwrap();
    judge("deleting and returning all keys", began.elapsed(), Duration::from_secs(10));
    let Some(Response::ResponseDeleteRange(deleted)) = response.responses.remove(1).response else {
        panic!("a deletion has a response of its kind");
    };
    assert_eq!((deleted.deleted, deleted.prev_kvs.len()), (keys as i64, keys));
    assert!(deleted.prev_kvs.iter().all(|kv| kv.value.len() == value_bytes));

    let revision = response.header.unwrap().revision;
    while client.call(HashKvRequest::default()).await.unwrap().compact_revision < revision {
        assert!(began.elapsed() < TIMEOUT, "revision {revision} was never compacted");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    judge("elections", cluster.term() - term, 0);
    cluster.kill(follower);
    cluster.launch(follower);
    cluster.wait_ready(follower);
    wait_until("all members have the same state", || {
        let hashes = [0, 1, 2].map(|node| cluster.ask(node, "/raft/hash"));
        hashes.iter().all(|hash| hash.is_some() && *hash == hashes[0])
    });
    let client = Client::connect(&cluster.url(follower)).await.unwrap().with_timeout(TIMEOUT);
    assert_eq!(client.get(long_key).await.unwrap().unwrap().mod_revision, revision);
    assert_eq!(client.get("k/0/0").await.unwrap(), None);
}
