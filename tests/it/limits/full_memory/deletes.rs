//! The way out of a full memory.

use etcd_proto::LeaseRevokeRequest;
use futures::future::join_all;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;

use super::*;

const LIMIT_KIB: u64 = 56 << 10;
const BATCH_KEYS: usize = 128;
const CONCURRENT_BATCHES: usize = 8;

fn job(number: usize) -> String {
    format!("/jobs/{number:09}")
}

fn is_shortage(error: &Status) -> bool {
    error.message().contains("space exceeded")
}

/// Adds short keys until that is rejected. Returns a bound on their numbers.
async fn fill(client: &Client) -> usize {
    for first in (0..).step_by(BATCH_KEYS * CONCURRENT_BATCHES) {
        let end = first + BATCH_KEYS * CONCURRENT_BATCHES;
        let batches = (first..end).step_by(BATCH_KEYS).map(|first| {
            transact(
                client,
                (first..first + BATCH_KEYS).map(|it| Request::RequestPut(put_of(job(it)))),
            )
        });
        if let Some(error) = join_all(batches).await.into_iter().find_map(Result::err) {
            assert!(is_shortage(&error), "{error}");
            return end;
        }
    }
    unreachable!("the numbers do not end")
}

fn compact_all(cluster: &Cluster) {
    let mut command = Command::new(program("gryadkactl"));
    let output = command.args(["v3", "compact", "all", "--endpoints", &cluster.url(0)]).output();
    assert!(output.unwrap().status.success());
}

#[tokio::test]
async fn a_full_member_survives_deletes_by_name_in_random_order_and_restarts() {
    crate::support::deadlines::lengthen();
    let mut cluster = start(Protocol::Raft, 1, LIMIT_KIB, None);
    let client = connect(&cluster).await;
    let mut numbers = Vec::from_iter(0..fill(&client).await);
    numbers.shuffle(&mut SmallRng::seed_from_u64(1));
    let delete = async |numbers: &[usize]| {
        let by_name =
            |it: &usize| DeleteRangeRequest { key: job(*it).into(), ..Default::default() };
        transact(&client, numbers.iter().map(by_name).map(Request::RequestDeleteRange)).await
    };
    for part in numbers.chunks(BATCH_KEYS * CONCURRENT_BATCHES) {
        let attempt = async || join_all(part.chunks(BATCH_KEYS).map(&delete)).await;
        while let Some(error) = attempt().await.into_iter().find_map(Result::err) {
            assert!(is_shortage(&error), "{error}");
            compact_all(&cluster);
        }
    }
    assert_never_exceeded(&mut cluster, LIMIT_KIB);

    cluster.kill(0);
    cluster.launch(0);
    cluster.wait_ready(0);
    compact_all(&cluster);
    assert_never_exceeded(&mut cluster, LIMIT_KIB);
    wait_until("the memory has room", || memory(&cluster, 0)["isLow"] == false);
}

#[tokio::test]
async fn deletes_wait_for_a_compaction_at_the_last_stage_but_a_lock_is_released() {
    let mut cluster = start(Protocol::Raft, 1, AMPLE_KIB, None);
    let client = connect(&cluster).await;
    let lease = client.call(LeaseGrantRequest { id: 0, ttl: 600 }).await.unwrap().id;
    for key in ["lock", "second lock"] {
        client.call(PutRequest { lease, ..put_of(key) }).await.unwrap();
    }
    // The history must outweigh the memory that the process cannot account for.
    for _ in 0..1000 {
        transact(&client, (0..BATCH_KEYS).map(|it| Request::RequestPut(put_of(job(it)))))
            .await
            .unwrap();
    }
    set_limit(&mut cluster, 0, 1024);
    wait_until("the warning names the history", || {
        status(&cluster).contains("growing most: history; ")
    });

    let delete =
        |key: String| client.call(DeleteRangeRequest { key: key.into(), ..Default::default() });
    assert!(is_shortage(&delete(job(0)).await.unwrap_err()));
    assert_eq!(delete("lock".into()).await.unwrap().deleted, 1);
    client.call(LeaseRevokeRequest { id: lease }).await.unwrap();
    compact_all(&cluster);
    let began = Instant::now();
    while let Err(error) = delete(job(0)).await {
        assert!(began.elapsed() < TIMEOUT, "{error}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[test]
fn deleting_missing_redis_keys_takes_no_memory_of_a_full_acceptor() {
    let mut cluster = start(Protocol::Caspaxos, 1, AMPLE_KIB, None);
    let url = format!("redis://{}:{REDIS_PORT}", cluster.address);
    let mut connection = crate::api::redis::open(&::redis::Client::open(url).unwrap());
    set_limit(&mut cluster, 0, 1024);
    for number in 0..100 {
        assert_eq!(::redis::cmd("DEL").arg(job(number)).query::<u64>(&mut connection).unwrap(), 0);
    }
    set_limit(&mut cluster, 0, AMPLE_KIB);
    wait_until("it has room", || put(&format!("{}/k", cluster.url(0)), b"v").status == 204);
    let history = r#"gryadka_room_history_bytes{limit="memory"}"#;
    assert!(metric(&cluster, history) < 2000.0, "the deletes have left registers");
}

#[tokio::test]
async fn a_put_blocks_no_delete_while_one_member_is_down_and_another_is_full() {
    crate::support::deadlines::lengthen();
    let mut cluster = start(Protocol::Raft, 3, AMPLE_KIB, None);
    let leader = cluster.leader().unwrap();
    let client = Client::connect(&cluster.url(leader)).await.unwrap().with_timeout(TIMEOUT);
    let lease = client.call(LeaseGrantRequest { id: 0, ttl: 600 }).await.unwrap().id;
    client.call(put_of("old")).await.unwrap();
    let full = (leader + 1) % 3;
    wait_until("it is current", || get(&format!("{}/k", cluster.url(full))).status == 404);
    set_limit(&mut cluster, full, 1024);
    cluster.kill((leader + 2) % 3);

    // The leader appends puts until it has noticed that the member is down.
    let url = format!("{}/new", cluster.url(leader));
    wait_until("puts are rejected", || put(&url, b"v").status == 507);
    client.call(LeaseRevokeRequest { id: lease }).await.unwrap();
    let delete = DeleteRangeRequest { key: "old".into(), ..Default::default() };
    assert_eq!(client.call(delete).await.unwrap().deleted, 1);
}

#[tokio::test]
async fn a_defragmentation_frees_the_names_of_deleted_keys_only_if_memory_is_short() {
    crate::support::deadlines::lengthen();
    // The short member hands over if it leads, and must take the write as a follower.
    let mut cluster = start(Protocol::Raft, 3, AMPLE_KIB, None);
    let client = connect(&cluster).await;
    transact(&client, (0..100).map(|it| Request::RequestPut(put_of(job(it))))).await.unwrap();
    let (key, range_end) = prefix_range("/jobs/");
    let deleted = client.call(DeleteRangeRequest { key, range_end, prev_kv: false }).await;
    let revision = deleted.unwrap().header.unwrap().revision;
    wait_until("it has applied that", || metric(&cluster, "gryadka_v3_versions") == 200.0);
    let mut versions_after_defragmenting = async |kib| {
        set_limit(&mut cluster, 0, kib);
        wait_until("it follows", || cluster.leader() != Some(0));
        client.call(etcd_proto::DefragmentRequest {}).await.unwrap();
        metric(&cluster, "gryadka_v3_versions")
    };
    assert_eq!(versions_after_defragmenting(1024).await, 200.0, "nobody has given up undo");
    client.call(CompactionRequest { revision, physical: true }).await.unwrap();
    assert_eq!(versions_after_defragmenting(AMPLE_KIB).await, 200.0);
    versions_after_defragmenting(1024).await;
    crate::support::wait_for_value(2.0, || metric(&cluster, "gryadka_v3_versions"));
}

#[test]
fn a_recursive_delete_waits_for_a_collection_unless_its_keys_have_ttls() {
    let mut cluster = start(Protocol::Caspaxos, 3, AMPLE_KIB, None);
    // Without the third acceptor, no deleted key is collected.
    cluster.kill(2);
    let url = format!("{}/v2/keys", cluster.url(0));
    let create = |key: &str, form| {
        wait_until(key, || form_request("PUT", &format!("{url}/{key}"), form).status < 300);
    };
    let delete = |name| form_request("DELETE", &format!("{url}/{name}?recursive=true"), "");
    (0..30).for_each(|number| create(&format!("old/{number}{}", "x".repeat(3000)), "value=v"));
    create("logs/a", "value=v");
    create("locks/a", "value=v&ttl=600");
    assert_eq!(delete("old").status, 200);
    let history = r#"gryadka_room_history_bytes{limit="memory"}"#;
    wait_until("the deleted keys count", || metric(&cluster, history) > 50_000.0);

    set_limit(&mut cluster, 0, 1024);
    assert_eq!(["logs", "logs/a"].map(|name| delete(name).status), [507, 507]);
    assert_eq!(get(&format!("{url}/logs/a")).status, 200);
    wait_until("the locks are released", || {
        delete("locks");
        get(&format!("{url}/locks/a")).status == 404
    });
}
