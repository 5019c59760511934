//! Nodes whose memory runs short. Each sees a `/proc/meminfo` that the test writes, so nothing
//! enforces the limit here. `bin/campaign memory-flood` uses real limits.

mod connections;
mod deletes;
mod history;
mod transit;

use std::fs;
use std::io::Write;
use std::process::Command;
use std::time::{Duration, Instant};

use client::v3::{Client, prefix_range};
use etcd_proto::request_op::Request;
use etcd_proto::{
    CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, PutRequest, RangeRequest, RequestOp,
    TxnRequest,
};
use serde_json::{Value, json};
use tonic::Status;

use crate::support::{
    Cluster, Protocol, TIMEOUT, file_at, form_request, get, own_address, program, put, wait_until,
    with_own_mounts,
};

on_both_protocols! {
    only_a_full_majority_stops_growth_and_nothing_else_stops
    overwrites_of_v2_keys_do_not_count_against_a_client
}

const AMPLE_KIB: u64 = 1 << 20;
const REDIS_PORT: u16 = 6379;

/// Without `compaction`, a Raft cluster keeps all history.
fn start(protocol: Protocol, nodes: usize, kib: u64, compaction: Option<Value>) -> Cluster {
    let address = own_address();
    let mut file = file_at(&address, protocol, nodes);
    if protocol == Protocol::Raft {
        file["raft"]["auto_compaction"] = compaction.unwrap_or_else(|| json!({ "retention": 0 }));
    }
    if protocol == Protocol::Caspaxos {
        file["nodes"]["p1"]["listen"]["redis"] = format!("{address}:{REDIS_PORT}").into();
    }
    Cluster::with_command(protocol, &file, address, || with_memory(kib)).started()
}

fn with_memory(kib: u64) -> Command {
    let mount = format!(
        "echo MemTotal: {kib} kB >memory$$ && mount --bind memory$$ /proc/meminfo && exec \"$@\""
    );
    let mut command = with_own_mounts();
    command.args(["sh", "-c", &mount, "sh"]).arg(program("gryadka"));
    command
}

fn set_limit(cluster: &mut Cluster, node: usize, kib: u64) {
    write_meminfo(cluster, node, kib, AMPLE_KIB);
    wait_until("the node sees its limit", || memory(cluster, node)["limitBytes"] == kib << 10);
}

/// Lets other programs take all memory that the node does not hold, except for `free_kib`.
fn write_meminfo(cluster: &mut Cluster, node: usize, kib: u64, free_kib: u64) {
    let name = format!("memory{}", cluster.node(node).id().unwrap());
    // Without truncation, the node never reads an empty file.
    let mut file = fs::File::options().write(true).open(cluster.dir.path().join(name)).unwrap();
    let text = format!("MemTotal: {kib:20} kB\nMemAvailable: {free_kib:20} kB\n");
    file.write_all(text.as_bytes()).unwrap();
}

/// A number in the kernel's status of the first node.
fn process_status(cluster: &mut Cluster, name: &str) -> u64 {
    let path = format!("/proc/{}/status", cluster.node(0).id().unwrap());
    let status = fs::read_to_string(path).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix(name)).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

/// Fails if a kernel would have killed the first node under this limit.
fn assert_never_exceeded(cluster: &mut Cluster, kib: u64) {
    let [peak, files, shared] =
        ["VmHWM", "RssFile", "RssShmem"].map(|name| process_status(cluster, name));
    let peak_kib = peak - files - shared;
    assert!(peak_kib < kib, "it has used {peak_kib} of {kib} KiB");
}

fn metric(cluster: &Cluster, name: &str) -> f64 {
    let text = String::from_utf8(get(&format!("{}/metrics", cluster.url(0))).body).unwrap();
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.unwrap_or_else(|| panic!("there is no {name}")).parse().unwrap()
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

/// Runs the requests in one transaction.
async fn transact(
    client: &Client,
    requests: impl IntoIterator<Item = Request>,
) -> Result<i64, Status> {
    let success = requests.into_iter().map(|it| RequestOp { request: Some(it) }).collect();
    Ok(client.call(TxnRequest { success, ..TxnRequest::default() }).await?.header.unwrap().revision)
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
    wait_until("a delete finds that a key is absent", || v2("DELETE", "absent", "") == 404);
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

fn overwrites_of_v2_keys_do_not_count_against_a_client(protocol: Protocol) {
    crate::support::deadlines::lengthen();
    let mut cluster = start(protocol, 1, AMPLE_KIB, None);
    let (url, name) = (cluster.url(0), "k".repeat(3500));
    let write = |name: &str| {
        let v2 = || form_request("PUT", &format!("{url}/v2/keys/{name}"), "value=v");
        wait_until("a key is written", || v2().status < 300);
    };
    let top_client = |cluster: &mut Cluster| {
        set_limit(cluster, 0, 1024);
        let client = memory(cluster, 0)["topClient"].clone();
        set_limit(cluster, 0, AMPLE_KIB);
        client
    };
    // These keys are too few to single a client out, but take more memory than its connection.
    (0..150).for_each(|number| write(&format!("{}{name}", number % 30)));
    assert_eq!(top_client(&mut cluster), Value::Null);
    (0..150).for_each(|number| write(&format!("{number}{name}")));
    wait_until("new keys count", || top_client(&mut cluster) != Value::Null);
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
    let health = |cluster: &Cluster| get(&format!("{}/health", cluster.url(0))).status;
    for number in 4000.. {
        assert!(number < 8000, "the member is healthy although it rejects its only client");
        let is_red = flooder.call(key(number)).await.is_err() && health(&cluster) == 503;
        let alarms = flooder.call(etcd_proto::AlarmRequest::default()).await.unwrap().alarms;
        if is_red && !alarms.is_empty() {
            break;
        }
    }
    wait_until("a modest client writes", || {
        put(&format!("{}/modest", cluster.url(0)), b"v").status == 204 && health(&cluster) == 200
    });
    for part in ["growing most: keys", "adding most: 127.", "ends undo", "`fit`"] {
        wait_until(part, || status(&cluster).contains(part));
        cluster.wait_for_log(0, part);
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
        let live_kib = metric(&cluster, r#"gryadka_room_live_bytes{limit="memory"}"#) as u64 >> 10;
        // The caches may still have the size that the earlier limit allowed.
        let used_kib = memory(&cluster, 0)["usedBytes"].as_u64().unwrap() >> 10;
        set_limit(&mut cluster, 0, (live_kib * 100 / 82).max(used_kib * 100 / 90));
        if is_rejected(new).await && client.call(key(0)).await.is_ok() && is_rejected(new).await {
            break;
        }
    }
}

#[tokio::test]
async fn a_client_that_overwrote_its_keys_while_there_was_room_is_not_taken_for_the_flood() {
    crate::support::deadlines::lengthen();
    let cluster = start(Protocol::Raft, 1, 96 << 10, Some(json!({ "mode": "fit" })));
    let [application, flooder] = [connect(&cluster).await, connect(&cluster).await];
    let name = |name: String| put_of(name + &"x".repeat(4000));
    for _ in 0..1000 {
        application.call(name("own".into())).await.unwrap();
    }
    let mut number = 0;
    while flooder.call(name(format!("{number}{}", "x".repeat(26_000)))).await.is_ok() {
        number += 1;
        assert!(number < 4000, "the keys alone exceed the limit");
        // On a busy machine, the flood must not outrun the measurements.
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let began = Instant::now();
    while let Err(error) = application.call(put_of("new")).await {
        assert!(began.elapsed() < TIMEOUT, "{error}");
        tokio::time::sleep(Duration::from_millis(50)).await;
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

#[test]
fn a_warning_names_another_process_as_the_cause() {
    let mut cluster = start(Protocol::Raft, 1, AMPLE_KIB, None);
    write_meminfo(&mut cluster, 0, AMPLE_KIB, 0);
    let part = "other processes hold the most";
    wait_until(part, || status(&cluster).contains(part));
    cluster.wait_for_log(0, part);
    assert!(!cluster.log(0).contains("delete data"));
}

#[test]
fn a_proposer_with_shards_reports_that_the_other_acceptors_are_full() {
    crate::support::deadlines::lengthen();
    let mut cluster = start(Protocol::Caspaxos, 3, AMPLE_KIB, None);
    let write = |cluster: &Cluster, key: usize| put(&format!("{}/k{key}", cluster.url(1)), b"v");
    let debug = |cluster: &Cluster| cluster.ask(1, "/debug").unwrap();
    // The keys belong to different shards.
    for key in 0..4 {
        [0, 2].into_iter().for_each(|node| set_limit(&mut cluster, node, AMPLE_KIB));
        wait_until("the cluster has room", || {
            write(&cluster, key + 4).status == 204
                && debug(&cluster)["redundancy"]["faultTolerance"] == 1
                && debug(&cluster)["health"]["servesWrites"] == true
        });
        [0, 2].into_iter().for_each(|node| set_limit(&mut cluster, node, 1024));
        wait_until("the node reports why it rejects writes", || {
            write(&cluster, key).status == 507
                && debug(&cluster)["redundancy"]["faultTolerance"] == -1
                && debug(&cluster)["health"]["faults"].to_string().contains("others_full")
        });
    }
}

#[test]
fn the_log_names_each_cause_of_a_shortage_once() {
    let mut cluster = start(Protocol::Raft, 1, AMPLE_KIB, None);
    let others = "other processes hold the most";
    // The memory is full throughout, so only the cause changes.
    let count = |cluster: &Cluster, names_others| {
        let log = cluster.log(0);
        let warnings = log.lines().filter(|line| line.contains("so it takes no new data: "));
        warnings.filter(|line| line.contains(others) == names_others).count()
    };
    write_meminfo(&mut cluster, 0, AMPLE_KIB, 0);
    wait_until("other processes are named", || count(&cluster, true) > 0);
    set_limit(&mut cluster, 0, 1024);
    wait_until("the next cause is named", || count(&cluster, false) > 0);

    write_meminfo(&mut cluster, 0, AMPLE_KIB, 0);
    wait_until("the first cause is back", || status(&cluster).contains(others));
    // The node looks at its account twice a second.
    std::thread::sleep(Duration::from_secs(2));
    assert_eq!(count(&cluster, true), 1, "{}", cluster.log(0));
}

#[test]
fn a_node_turns_huge_pages_off() {
    let mut cluster = start(Protocol::Raft, 1, AMPLE_KIB, None);
    assert_eq!(process_status(&mut cluster, "THP_enabled"), 0);
}

#[test]
fn a_small_member_serves_although_other_programs_leave_it_less_than_full_caches() {
    let mut cluster = start(Protocol::Raft, 1, AMPLE_KIB, None);
    write_meminfo(&mut cluster, 0, 2 << 20, 50 << 10);
    wait_until("it notices", || memory(&cluster, 0)["limitBytes"].as_u64() < Some(200 << 20));
    assert_eq!(memory(&cluster, 0)["isLow"], false);
    crate::support::write(&format!("{}/k", cluster.url(0)), b"v");
}

#[test]
fn a_declared_limit_applies_unless_it_is_zero_however_little_proc_shows() {
    const NO_PROC: &str = "mount -t tmpfs none /proc";
    let hidden = ["true", "mount --bind /dev/null /proc/meminfo", NO_PROC];
    let cases = hidden.into_iter().flat_map(|hide| [(hide, "1000000", 507), (hide, "0", 204)]);
    for (hide, declared, expected) in cases {
        let address = own_address();
        let file = file_at(&address, Protocol::Raft, 1);
        let mut cluster = Cluster::with_command(Protocol::Raft, &file, address, || {
            let mut command = with_own_mounts();
            // Hide the cgroups too, because a limit in them would override the declared one.
            let script = format!("mount -t tmpfs none /sys && {hide} && exec \"$@\"");
            command.args(["sh", "-c", &script, "sh"]).arg(program("gryadka"));
            command.env("GRYADKA_MEMORY_LIMIT_BYTES", declared);
            command
        });
        cluster.launch(0);
        wait_until("it listens", || cluster.ask(0, "/version").is_some());
        wait_until(declared, || put(&format!("{}/k", cluster.url(0)), b"v").status == expected);
        let log = cluster.log(0);
        assert_eq!(log.contains("cannot read /proc/self/status"), hide == NO_PROC, "{log}");
        assert_eq!(log.contains("in transit: 64 MiB (default)"), declared != "0", "{log}");
    }
}

#[test]
fn the_budget_and_the_caches_follow_a_limit_that_changes() {
    crate::support::deadlines::lengthen();
    let mut cluster = start(Protocol::Caspaxos, 1, AMPLE_KIB, None);
    let url = cluster.url(0);
    let fill = || (0..80).for_each(|key| _ = put(&format!("{url}/k{key}"), &[b'v'; 50_000]));
    for (limit_mib, budget_mib, is_cache_small) in [(1024, 512, false), (130, 65, true)].repeat(2) {
        set_limit(&mut cluster, 0, limit_mib << 10);
        let budget = || metric(&cluster, "gryadka_memory_budget_bytes") as u64 >> 20;
        crate::support::wait_for_value(budget_mib, budget);
        wait_until("the cache has its new size", || {
            fill();
            let shown = get(&format!("{}/debug", cluster.admin_url(0))).json();
            (shown["cachedPromises"]["bytes"].as_u64().unwrap() < 3 << 20) == is_cache_small
        });
    }
}
