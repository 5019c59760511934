//! Requests beyond etcd's default limits.

use client::v3::Client;
use etcd_proto::request_op::Request;
use etcd_proto::{Error, PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest};
use serde_json::json;

use super::{Site, wait_until_ready};
use crate::support::{program, wait_for_log};

const RAISED: &str = "--max-request-bytes=10485760 --max-txn-ops=5000";
const THREE: &str = "--initial-cluster=m1=http://HOST:11380,m2=http://HOST:12380,m3=http://HOST:13380 \
                     --snapshot-count=2 --snapshot-catchup-entries=1 --election-timeout=5000";

fn puts(count: usize) -> TxnRequest {
    let put = |number| PutRequest { key: format!("k{number}").into(), ..Default::default() };
    let op = |number| RequestOp { request: Some(Request::RequestPut(put(number))) };
    TxnRequest { success: (0..count).map(op).collect(), ..Default::default() }
}

async fn value(site: &Site, member: u8, key: &'static str) -> bytes::Bytes {
    site.call(member, "kv/range", &json!({ "key": "aw==" }));
    let client = Client::connect(&site.url(member)).await.unwrap();
    let range = RangeRequest { key: key.into(), ..Default::default() };
    client.call(range).await.unwrap().kvs.remove(0).value
}

#[tokio::test]
async fn large_requests_reach_every_member_and_survive_a_backup() {
    crate::support::deadlines::lengthen();
    let site = Site::new();
    // Only the member that takes a request applies its own limits.
    let flags = [format!("{THREE} {RAISED}"), THREE.into(), THREE.into()];
    let mut members = [1, 2, 3].map(|it| site.start(it, &flags[usize::from(it) - 1]));
    members.iter().for_each(wait_until_ready);
    members[2].kill();
    site.call(1, "kv/put", &json!({ "key": "aw==" }));
    let raised = Client::connect(&site.url(1)).await.unwrap();
    let usual = Client::connect(&site.url(2)).await.unwrap();
    let create = WatchCreateRequest { key: "large".into(), ..Default::default() };
    let mut watch = usual.watch(create).await.unwrap();

    let large = vec![b'"'; (10 << 20) - 100];
    raised.put("large", large.clone()).await.unwrap();
    raised.call(puts(5000)).await.unwrap();
    let keep = PutRequest { key: "large".into(), ignore_value: true, ..Default::default() };
    let error = raised.call(keep).await.unwrap_err();
    assert!(error.to_string().contains("ignore_value would keep"), "{error}");
    for (error, expected) in [
        (raised.put("larger", vec![0; 10 << 20]).await.unwrap_err(), Error::RequestTooLarge),
        (raised.call(puts(5001)).await.unwrap_err(), Error::TooManyOps),
        (usual.call(puts(129)).await.unwrap_err(), Error::TooManyOps),
    ] {
        assert!(error.to_string().contains(&expected.to_string()), "{error}");
    }
    let event = loop {
        if let Some(event) = watch.next().await.unwrap().events.pop() {
            break event;
        }
    };
    assert!(event.kv.unwrap().value == large);

    members[2] = site.start(3, THREE);
    assert!(value(&site, 3, "large").await == large);
    members[1].kill();
    members[1] = site.start(2, THREE);
    assert!(value(&site, 2, "large").await == large);
    assert!(value(&site, 2, "k4999").await.is_empty());

    let empty = site.start(4, "");
    wait_until_ready(&empty);
    let ctl = program("gryadkactl").display().to_string();
    site.shell(&format!("{ctl} backup saved --endpoints {}", site.url(1))).unwrap();
    site.shell(&format!("{ctl} restore saved --endpoints {}", site.url(4))).unwrap();
    assert!(value(&site, 4, "large").await == large);
}

#[tokio::test]
async fn a_large_value_reaches_a_new_member_in_a_snapshot() {
    crate::support::deadlines::lengthen();
    let site = Site::new();
    let flags = format!("{RAISED} --snapshot-count=2 --snapshot-catchup-entries=1");
    let first = site.start(1, &flags);
    wait_until_ready(&first);
    let (client, large) = (Client::connect(&site.url(1)).await.unwrap(), vec![7; 10_000_000]);
    client.put("large", large.clone()).await.unwrap();
    for _ in 0..100 {
        client.put("small", "").await.unwrap();
    }
    let url = format!("http://{}:12380", site.host);
    site.call(1, "cluster/member/add", &json!({ "peerURLs": [url], "isLearner": true }));
    let join = "--initial-cluster=m1=http://HOST:11380,m2=http://HOST:12380";
    let second = site.start(2, &format!("{join} --initial-cluster-state=existing"));
    wait_for_log(&second, "is installed");
    assert!(value(&site, 2, "large").await == large);
}
