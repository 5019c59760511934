//! Nodes whose memory runs short. Each sees a `/proc/meminfo` that the test writes, so nothing
//! enforces the limit here. `bin/campaign memory-flood` uses real limits.

use std::fs;
use std::io::Write;
use std::process::Command;
use std::time::{Duration, Instant};

use ::client::v3::{Client, prefix_range};
use etcd_proto::{
    CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, PutRequest, RangeRequest,
};
use serde_json::{Value, json};

use crate::support::{
    Cluster, Protocol, TIMEOUT, file_at, form_request, get, own_address, program, put, wait_until,
    with_own_mounts,
};

on_both_protocols! {
    only_a_full_majority_stops_growth_and_nothing_else_stops
}

const AMPLE_KIB: u64 = 1 << 20;

fn start(protocol: Protocol, nodes: usize, kib: u64, compaction: Option<Value>) -> Cluster {
    let address = own_address();
    let mut file = file_at(&address, protocol, nodes);
    if let Some(setting) = compaction {
        file["raft"]["auto_compaction"] = setting;
    }
    let mount = format!(
        "echo MemTotal: {kib} kB >memory$$ && mount --bind memory$$ /proc/meminfo && exec \"$@\""
    );
    Cluster::with_command(protocol, &file, address, move || {
        let mut command = with_own_mounts();
        command.args(["sh", "-c", &mount, "sh"]).arg(program("gryadka"));
        command
    })
    .started()
}

fn set_limit(cluster: &mut Cluster, node: usize, kib: u64) {
    let name = format!("memory{}", cluster.node(node).id().unwrap());
    // Without truncation, the node never reads an empty file.
    let mut file = fs::File::options().write(true).open(cluster.dir.path().join(name)).unwrap();
    file.write_all(format!("MemTotal: {kib:20} kB\n").as_bytes()).unwrap();
    wait_until("the node sees its limit", || memory(cluster, node)["limitBytes"] == kib << 10);
}

fn memory(cluster: &Cluster, node: usize) -> Value {
    cluster.ask(node, "/debug/memoryUse").unwrap()
}

fn compacted(cluster: &Cluster) -> i64 {
    cluster.ask(0, "/debug/v3").unwrap()["compactedRevision"].as_i64().unwrap()
}

fn status(cluster: &Cluster) -> String {
    let mut command = Command::new(program("gryadkactl"));
    command.args(["status", "--endpoints", &cluster.urls().join(",")]);
    String::from_utf8(command.output().unwrap().stdout).unwrap()
}

async fn connect(cluster: &Cluster) -> Client {
    Client::connect(&cluster.url(0)).await.unwrap().with_timeout(TIMEOUT)
}

fn put_of(key: impl Into<bytes::Bytes>) -> PutRequest {
    PutRequest { key: key.into(), ..PutRequest::default() }
}

/// A node with history, a top client and full memory. Some metrics exist only then.
pub fn flooded_node() -> Cluster {
    let mut cluster = start(Protocol::Raft, 1, AMPLE_KIB, Some(json!({ "mode": "fit" })));
    let fill = async { connect(&cluster).await.call(put_of("k".repeat(400_000))).await };
    actix::System::new().block_on(fill).unwrap();
    set_limit(&mut cluster, 0, 1024);
    cluster
}

fn only_a_full_majority_stops_growth_and_nothing_else_stops(protocol: Protocol) {
    crate::support::deadlines::lengthen();
    let mut cluster = start(protocol, 3, AMPLE_KIB, None);
    let small = cluster.leader().unwrap_or(0);
    let url = cluster.url((small + 1) % 3);
    let v2 = |method, key: &str, form| {
        form_request(method, &format!("{url}/v2/keys/{key}"), form).status
    };
    wait_until("a lock is taken", || v2("PUT", "lock", "value=me&ttl=600") < 300);
    set_limit(&mut cluster, small, 1024);
    for url in cluster.urls() {
        wait_until("the others take writes", || put(&format!("{url}/old"), b"v").status == 204);
    }

    (0..3).for_each(|node| set_limit(&mut cluster, node, 1024));
    wait_until("growth is rejected", || v2("PUT", "new", "value=v") == 507);
    wait_until("reads go on", || v2("GET", "old?quorum=true", "") == 200);
    wait_until("renewals go on", || v2("PUT", "lock", "refresh=true&ttl=600") == 200);
    wait_until("deletes go on", || [200, 404].contains(&v2("DELETE", "old", "")));
    assert_eq!(get(&format!("{url}/health")).json()["memory"], "full");
    wait_until("status gives the reason", || {
        let shown = status(&cluster);
        shown.contains("its memory is full") && !shown.contains("no quorum")
    });

    (0..3).for_each(|node| set_limit(&mut cluster, node, AMPLE_KIB));
    wait_until("writes resume", || v2("PUT", "new", "value=v") < 300);
    wait_until("the small node is current", || {
        get(&format!("{}/new", cluster.url(small))).status == 200
    });
}

#[tokio::test]
async fn a_flood_is_rejected_first_and_its_memory_returns_to_the_system() {
    crate::support::deadlines::lengthen();
    let mut cluster = start(Protocol::Raft, 1, 96 << 10, None);
    let flooder = connect(&cluster).await;
    let key = |number: u32| put_of(format!("k/{number}/{}", "x".repeat(30_000)));
    for number in 0.. {
        assert!(number < 4000, "the keys alone exceed the limit");
        if let Err(error) = flooder.call(key(number)).await {
            assert!(error.message().contains("database space exceeded"), "{error}");
            break;
        }
        // On a busy machine, the flood must not outrun the measurements.
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    wait_until("a modest client writes", || {
        put(&format!("{}/modest", cluster.url(0)), b"v").status == 204
    });
    for part in ["growing most: keys", "adding most: 127.", "ends undo", "`fit`"] {
        wait_until(part, || status(&cluster).contains(part) && cluster.log(0).contains(part));
    }
    assert_eq!(compacted(&cluster), 0);

    set_limit(&mut cluster, 0, 1024);
    let (key, range_end) = prefix_range("k/");
    let deleted = flooder.call(DeleteRangeRequest { key, range_end, prev_kv: false }).await;
    let revision = deleted.unwrap().header.unwrap().revision;
    flooder.call(CompactionRequest { revision, physical: true }).await.unwrap();
    // The deleted keys stay until a later revision is compacted, so exactly one put is taken.
    let revision = flooder.call(put_of("next")).await.unwrap().header.unwrap().revision;
    assert!(flooder.call(put_of("another")).await.is_err());
    flooder.call(CompactionRequest { revision, physical: true }).await.unwrap();
    set_limit(&mut cluster, 0, 96 << 10);
    wait_until("the memory is returned", || {
        memory(&cluster, 0)["usedBytes"].as_u64() < Some(48 << 20)
    });
    let began = Instant::now();
    while let Err(error) = flooder.call(LeaseGrantRequest { id: 0, ttl: 60 }).await {
        assert!(began.elapsed() < TIMEOUT, "{error}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test]
async fn the_mode_fit_discards_history_once_memory_is_short() {
    let mut cluster = start(Protocol::Raft, 1, AMPLE_KIB, Some(json!({ "mode": "fit" })));
    let client = connect(&cluster).await;
    for _ in 0..16 {
        client.call(put_of("k")).await.unwrap();
    }
    assert!(status(&cluster).contains("undo reaches back to revision 1, or to 2"));
    set_limit(&mut cluster, 0, 1024);
    wait_until("the oldest eighth goes", || {
        cluster.log(0).contains("before revision 3: memory is short")
    });
}

#[tokio::test]
async fn the_mode_fit_takes_overwrites_while_it_rejects_new_keys() {
    crate::support::deadlines::lengthen();
    let mut cluster = start(Protocol::Raft, 1, AMPLE_KIB, Some(json!({ "mode": "fit" })));
    let client = connect(&cluster).await;
    let key = |number: u32| put_of(format!("{number}/{}", "x".repeat(100_000)));
    for number in 0..400 {
        client.call(key(number)).await.unwrap();
    }
    let is_rejected = async |number| {
        client.call(key(number)).await.is_err_and(|it| it.message().contains("space exceeded"))
    };
    let began = Instant::now();
    for new in 400.. {
        assert!(began.elapsed() < TIMEOUT, "{}", memory(&cluster, 0));
        let used_kib = memory(&cluster, 0)["usedBytes"].as_u64().unwrap() >> 10;
        set_limit(&mut cluster, 0, used_kib * 100 / 82);
        if is_rejected(new).await && client.call(key(0)).await.is_ok() && is_rejected(new).await {
            break;
        }
    }
}

#[tokio::test]
async fn periodic_compaction_runs_although_no_process_lives_for_the_retention() {
    let mut cluster = start(Protocol::Raft, 1, AMPLE_KIB, Some(json!({ "retention": "5s" })));
    let client = connect(&cluster).await;
    let began = Instant::now();
    for _ in 0..3 {
        client.call(put_of("k")).await.unwrap();
    }
    while compacted(&cluster) == 0 {
        assert!(began.elapsed() < TIMEOUT, "nothing was compacted");
        cluster.kill(0);
        cluster.launch(0);
        cluster.wait_ready(0);
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    assert!(began.elapsed() >= Duration::from_secs(5));
}

#[tokio::test]
async fn a_response_that_would_exhaust_the_memory_is_refused_until_there_is_room() {
    crate::support::deadlines::lengthen();
    let mut cluster = start(Protocol::Raft, 1, 256 << 10, None);
    let client = connect(&cluster).await;
    let value = vec![b'v'; 1_000_000];
    for key in (0..9).map(|number| format!("k/{number}")) {
        assert_eq!(put(&format!("{}/{key}", cluster.url(0)), &value).status, 204);
        client.call(PutRequest { value: value.clone().into(), ..put_of(key) }).await.unwrap();
    }
    let (key, range_end) = prefix_range("k/");
    let all = RangeRequest { key, range_end, ..RangeRequest::default() };
    let directory = format!("{}/v2/keys/k", cluster.url(0));

    set_limit(&mut cluster, 0, 1024);
    let error = client.call(all.clone()).await.unwrap_err();
    assert!(error.message().contains("too large for this member's free memory"), "{error}");
    let page = client.call(RangeRequest { limit: 5, ..all.clone() }).await.unwrap();
    assert_eq!(page.kvs.len(), 5);
    assert_eq!(get(&directory).status, 413);

    set_limit(&mut cluster, 0, AMPLE_KIB);
    assert_eq!(client.call(all).await.unwrap().kvs.len(), 9);
    assert_eq!(get(&directory).status, 200);
}
