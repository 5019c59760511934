//! Deleted keys give their space back: acceptors forget them, nothing comes
//! back, and the indices of keys that are created again go on.

use std::assert_matches;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use acceptor_store::{AcceptorIdentity, AcceptorStore, EmbeddedStore};
use caspaxos::{
    AcceptorId, AcceptorStatus, Age, Call, Epoch, ListKind, ListRequest, MembershipRequest, Reply,
    Request,
};
use serde_json::json;

use crate::support::campaign::rounds;
use crate::support::load::Load;
use crate::support::redis_server::RedisServer;
use crate::support::{
    Cluster, Protocol, file_at, get, move_to_redis, own_address, request, wait_until,
};

const CLIENTS: usize = 32;

fn keys() -> usize {
    rounds(1_000, 100_000)
}

/// Three proposers; their acceptors are embedded, or in these Redis servers.
fn cluster(address: &str, redis: bool) -> serde_json::Value {
    let mut file = file_at(address, Protocol::Caspaxos, 3);
    // A write that takes three quarters of the retention has an unknown outcome, so that must be
    // longer than a client waits. A campaign has the machine to itself.
    let retain_ms = rounds(14_000, 2_000);
    file["collection"] = json!({ "interval_ms": 100, "retain_ms": retain_ms, "pause_ms": 20 });
    if redis {
        move_to_redis(&mut file, address, 6381);
    }
    file
}

fn agent() -> ureq::Agent {
    let config = ureq::Agent::config_builder()
        .http_status_as_error(false)
        .timeout_global(Some(Duration::from_secs(10)));
    config.build().new_agent()
}

/// Does something to each key, through all nodes in turn; what it gives is in
/// the order of the keys.
fn for_each_key<T: Send>(
    urls: &[String],
    what: impl Fn(&ureq::Agent, String) -> T + Sync,
) -> Vec<T> {
    let next = AtomicUsize::new(0);
    let work = || {
        let (agent, mut results) = (agent(), Vec::new());
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= keys() {
                return results;
            }
            let url = format!("{}/v2/keys/gone/k{number}", urls[number % urls.len()]);
            results.push((number, what(&agent, url)));
        }
    };
    let mut all: Vec<(usize, T)> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..CLIENTS).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("a worker")).collect()
    });
    all.sort_unstable_by_key(|(number, _)| *number);
    all.into_iter().map(|(_, result)| result).collect()
}

type Response = ureq::http::Response<ureq::Body>;

/// The body of an answer with this status. A node that reached no quorum in time is asked
/// again; a change has a name, so that it is done once.
fn expect(status: u16, ask: impl Fn() -> Result<Response, ureq::Error>) -> String {
    let (mut got, mut body) = (0, String::new());
    wait_until("a quorum of acceptors answers", || {
        let mut answer = ask().expect("an answer");
        got = answer.status().as_u16();
        body = answer.body_mut().read_to_string().expect("a body");
        ![503, 504].contains(&got)
    });
    assert_eq!(got, status, "{body}");
    body
}

/// A name for a request that no other has.
fn request_id() -> String {
    format!("{:032x}", rand::random::<u128>())
}

fn set(agent: &ureq::Agent, url: String) -> u64 {
    let (id, value) = (request_id(), "x".repeat(100));
    let set = || agent.put(&url).header("Idempotency-Key", &id).send_form([("value", &value)]);
    let body = expect(201, set);
    let answer: serde_json::Value = serde_json::from_str(&body).expect("JSON");
    answer["node"]["modifiedIndex"].as_u64().expect("an index")
}

fn delete(agent: &ureq::Agent, url: String) {
    let id = request_id();
    expect(200, || agent.delete(&url).header("Idempotency-Key", &id).call());
}

fn must_be_absent(agent: &ureq::Agent, url: String) {
    expect(404, || agent.get(&url).call());
}

/// Until no acceptor holds a deleted register.
fn wait_until_collected(cluster: &Cluster) -> Duration {
    let began = Instant::now();
    let timeout = Duration::from_secs(120 + keys() as u64 / 500);
    loop {
        let acceptors = get(&format!("{}/acceptors", cluster.admin_url(0))).json();
        let left = acceptors.as_array().expect("a list").iter();
        let left: Vec<Option<u64>> =
            left.map(|acceptor| acceptor["status"]["deleted"].as_u64()).collect();
        if left.iter().all(|left| *left == Some(0)) {
            return began.elapsed();
        }
        let collectors = || [0, 1, 2].map(|at| cluster.ask(at, "/collector"));
        assert!(began.elapsed() < timeout, "{left:?} are left: {:?}", collectors());
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Writes, deletes, waits for the collectors, and looks whether all is gone
/// and stays gone. `count` counts the registers whose keys begin with `gone/`,
/// while the nodes are down.
fn space_is_given_back(mut cluster: Cluster, count: impl Fn(&Cluster) -> usize) {
    let urls = cluster.urls();
    let (mut load, began) = (Load::writers(&cluster), Instant::now());
    let created = for_each_key(&urls, set);
    for_each_key(&urls, delete);
    let took = wait_until_collected(&cluster);
    for_each_key(&urls, must_be_absent);
    let gaps: Vec<_> = (0..3).map(|writer| load.gap(writer, began)).collect();
    let (writes, failures) = load.finish();
    assert_eq!(failures, Vec::<String>::new(), "of {writes} writes beside it");
    // A read whose answers came late has asked for a promise, which is a register too.
    wait_until_collected(&cluster);
    for index in 0..3 {
        cluster.kill(index);
    }
    assert_eq!(count(&cluster), 0, "registers of deleted keys");
    for index in 0..3 {
        cluster.launch(index);
    }
    for index in 0..3 {
        cluster.wait_ready(index);
    }
    for_each_key(&urls, must_be_absent);
    let again = for_each_key(&urls, set);
    let grew = created.iter().zip(&again).all(|(before, after)| *after > before + 1);
    assert!(grew, "an index went back");
    println!(
        "{} keys: collected {took:.1?} after the last deletion; {writes} writes beside it, \
         longest gaps {gaps:.0?}",
        keys()
    );
}

#[test]
fn embedded_acceptors_forget_deleted_keys() {
    crate::support::deadlines::lengthen();
    let address = own_address();
    let file = cluster(&address, false);
    let cluster = Cluster::of_file(Protocol::Caspaxos, &file, address);
    space_is_given_back(cluster, |cluster| {
        let each = (1..=3).map(|i| {
            let directory = cluster.dir.path().join(format!("data/p{i}/store"));
            let acceptor = AcceptorId::from(format!("a{i}").as_str());
            registers_on_disk(&directory, AcceptorIdentity { cluster: "test".into(), acceptor })
        });
        each.sum()
    });
}

fn registers_on_disk(directory: &Path, identity: AcceptorIdentity) -> usize {
    let mut store = EmbeddedStore::open(directory, identity).expect("the store opens");
    let mut ask = |cluster, epoch, age, request| {
        store.serve(&[Call { cluster, epoch, age, request }]).expect("it serves").remove(0)
    };
    // What it stands for is not to be changed by looking.
    let status = ask(None, Epoch(0), Age(0), Request::Status);
    let Reply::Status(AcceptorStatus { fence, cluster, claim, .. }) = status else {
        panic!("no status: {status:?}")
    };
    let confirm = Request::Membership(MembershipRequest::Confirm {
        store_version: claim.store_version(),
        tag: 1,
    });
    let reply = ask(cluster, fence.epoch, fence.age, confirm);
    assert_matches!(reply, Reply::Confirmed(_));
    let mut count = 0;
    for kind in [ListKind::Accepted, ListKind::Dead] {
        let mut after = None;
        loop {
            let prefix = "gone/".to_owned();
            let request = Request::List(ListRequest { kind, prefix, after, limit_bytes: u32::MAX });
            let reply = ask(cluster, fence.epoch, fence.age, request);
            let Reply::Listed(page) = reply else { panic!("no page: {reply:?}") };
            count += page.entries.len();
            after = page.more_after;
            if after.is_none() {
                break;
            }
        }
    }
    count
}

#[test]
fn acceptors_in_redis_forget_deleted_keys() {
    crate::support::deadlines::lengthen();
    let address = own_address();
    let _servers = [6381, 6382, 6383].map(|port| RedisServer::at(&address, port, &[]));
    let file = cluster(&address, true);
    let cluster = Cluster::of_file(Protocol::Caspaxos, &file, address.clone());
    space_is_given_back(cluster, |_| {
        let each = (1..=3).map(|i| {
            let client = redis::Client::open((address.as_str(), 6380 + i)).unwrap();
            let mut connection = client.get_connection().unwrap();
            let keys: Vec<String> =
                redis::cmd("KEYS").arg("*}:r:gone/*").query(&mut connection).unwrap();
            keys.len()
        });
        each.sum()
    });
}

#[test]
fn collection_waits_for_an_acceptor_that_is_down() {
    let address = own_address();
    let file = cluster(&address, false);
    let mut cluster = Cluster::of_file(Protocol::Caspaxos, &file, address);
    let (agent, url) = (agent(), format!("{}/v2/keys/gone/k", cluster.url(0)));
    cluster.kill(2);
    let created = set(&agent, url.clone());
    delete(&agent, url.clone());
    let collector = format!("{}/collector", cluster.admin_url(0));
    wait_until("it says whom it waits for", || {
        let reason = get(&collector).json()["waitsFor"].to_string();
        reason.contains("acceptor a3 does not answer") && reason.contains("acceptors shrink")
    });
    wait_until("the backlog and its age are visible", || {
        let status = get(&collector).json();
        status["backlog"].as_u64() >= Some(1) && status["oldestSeconds"].as_u64() >= Some(1)
    });
    let acceptors = get(&format!("{}/acceptors", cluster.admin_url(0))).json();
    // A key that was asked for and never written may be among them.
    assert!(acceptors[0]["status"]["deleted"].as_u64() >= Some(1), "{acceptors}");
    assert!(request("GET", &format!("{}/livez", cluster.url(2)), None).is_err());
    cluster.launch(2);
    cluster.wait_ready(2);
    wait_until_collected(&cluster);
    must_be_absent(&agent, url.clone());
    assert!(set(&agent, url) > created + 1);
}

/// Such a floor comes with the backup of a restored Raft cluster.
#[test]
fn keys_above_a_high_index_floor_are_collected() {
    const FLOOR: u64 = 1 << 50;
    for is_redis in [false, true] {
        let address = own_address();
        let ports = (6381..6384).filter(|_| is_redis);
        let _servers = Vec::from_iter(ports.map(|port| RedisServer::at(&address, port, &[])));
        let cluster = Cluster::of_file(Protocol::Caspaxos, &cluster(&address, is_redis), address);
        let (agent, url) = (agent(), format!("{}/v2/keys/gone/k", cluster.url(0)));
        let (route, body) =
            (format!("{}/v2/admin/index-floor", cluster.url(0)), json!({ "index": FLOOR }));
        wait_until("the floor is raised", || {
            let raised =
                request("POST", &route, Some(("application/json", body.to_string().as_bytes())));
            raised.is_ok_and(|it| it.status == 204)
        });
        let created = set(&agent, url.clone());
        delete(&agent, url.clone());
        wait_until_collected(&cluster);
        assert!(created > FLOOR && set(&agent, url) > created + 1);
    }
}
