//! The order in which waiters get a v2 lock, and `lock --hold-at-least`.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use client::Connection;
use serde_json::Value;
use tokio::time::timeout;

use super::handles::handle;
use super::{output, run, spawn};
use crate::support::fake::{Behaviour, Fake, Judge};
use crate::support::{
    Cluster, Process, Protocol, TIMEOUT, form_request, get, wait_for_end, wait_for_log,
    wait_for_value, wait_until,
};

on_all_servers! {
    the_tool_and_the_rust_client_wait_in_one_line
    dead_waiters_and_a_damaged_list_block_nobody
    a_job_keeps_its_lock_after_it_has_ended
}

const TTL: Duration = Duration::from_secs(300);

fn queue_url(cluster: &Cluster) -> String {
    format!("{}/v2/keys/jobs/_lock-queue.l", cluster.url(0))
}

fn write_queue(cluster: &Cluster, list: &str) {
    let response = form_request("PUT", &queue_url(cluster), &format!("value={list}"));
    assert!(matches!(response.status, 200 | 201), "{}", response.text());
}

/// The value of the queue's key, which is empty if that is absent.
fn queue(cluster: &Cluster) -> String {
    get(&queue_url(cluster)).json()["node"]["value"].as_str().unwrap_or_default().to_owned()
}

pub fn wait_for_waiters(cluster: &Cluster, count: usize) {
    let waiters = |list: String| (!list.contains('*')).then(|| list.split_whitespace().count());
    wait_for_value(Some(count), || waiters(queue(cluster)));
}

fn tool_waiter(cluster: &Cluster, name: usize) -> Process {
    spawn(cluster, &format!("lock jobs/l --ttl 300 -- echo {name} >>turns"))
}

fn rust_waiter(cluster: &Cluster, name: usize) -> JoinHandle<()> {
    let (mut lock, path) =
        (handle(cluster).lock("jobs/l", "", TTL), cluster.dir.path().join("turns"));
    let work = async move {
        lock.acquire().await.unwrap();
        let mut turns = OpenOptions::new().create(true).append(true).open(path).unwrap();
        turns.write_all(format!("{name}\n").as_bytes()).unwrap();
        assert_eq!(lock.release().await, Ok(true));
    };
    thread::spawn(|| actix::System::new().block_on(work))
}

fn the_tool_and_the_rust_client_wait_in_one_line(cluster: Cluster) {
    // A waiter that a slow machine stalls for two seconds is rightly passed.
    wait_for_value("012345", || order_of_six_waiters(&cluster));
}

fn order_of_six_waiters(cluster: &Cluster) -> String {
    let mut holder = spawn(cluster, "lock jobs/l --ttl 300");
    wait_for_log(&holder, "\n");
    let watch = ureq::get(format!("{}/v2/keys/jobs?wait=true&recursive=true", cluster.url(0)));
    let watch = watch.call().unwrap();
    let (mut tools, mut threads) = (Vec::new(), Vec::new());
    for name in 0..6 {
        match name % 3 {
            1 => threads.push(rust_waiter(cluster, name)),
            _ => tools.push(tool_waiter(cluster, name)),
        }
        wait_for_waiters(cluster, name + 1);
    }
    assert!(!run(cluster, "ls jobs").contains("queue"));

    holder.signal("TERM");
    let event: Value = serde_json::from_reader(watch.into_body().into_reader()).unwrap();
    assert_eq!(event["node"]["key"], "/jobs/l");
    for process in tools.iter_mut().chain([&mut holder]) {
        assert!(wait_for_end(process).success(), "{}", process.log());
    }
    threads.into_iter().for_each(|thread| thread.join().unwrap());
    wait_for_waiters(cluster, 0);
    let path = cluster.dir.path().join("turns");
    let turns = fs::read_to_string(&path).unwrap().replace('\n', "");
    fs::remove_file(path).unwrap();
    turns
}

fn dead_waiters_and_a_damaged_list_block_nobody(cluster: Cluster) {
    run(&cluster, "put jobs/l recipe");
    let mut first = tool_waiter(&cluster, 1);
    wait_for_waiters(&cluster, 1);
    assert_eq!(form_request("DELETE", &queue_url(&cluster), "").status, 200);
    wait_for_waiters(&cluster, 1);

    // A client has died between overwriting the list and putting it back.
    let id = queue(&cluster);
    write_queue(&cluster, "*+killed");
    let mut changed_at = Instant::now();
    wait_until("the gap is filled, although the list keeps changing", || {
        let node = get(&queue_url(&cluster)).json()["node"].take();
        let form = format!("value=*+killed&prevIndex={}", node["modifiedIndex"]);
        let has_gap = node["value"] == "* killed";
        if has_gap && changed_at.elapsed() > Duration::from_secs(1) {
            form_request("PUT", &queue_url(&cluster), &form);
            changed_at = Instant::now();
        }
        !has_gap
    });
    assert_eq!(queue(&cluster), format!("{id} killed"));

    write_queue(&cluster, &format!("dead+dead+gone+{id}+killed+{id}"));
    let mut second = tool_waiter(&cluster, 2);
    wait_until("it has joined", || queue(&cluster).starts_with("dead gone"));
    run(&cluster, "del jobs/l");
    for process in [&mut first, &mut second] {
        assert!(wait_for_end(process).success(), "{}", process.log());
    }
    wait_for_waiters(&cluster, 0);

    write_queue(&cluster, "dead");
    run(&cluster, "lock jobs/l --ttl 300 --wait 0s -- true");
    assert_eq!(queue(&cluster), "dead");
    wait_until("a tool that hardly waits gets the lock", || {
        output(&cluster, "lock jobs/l --ttl 300 --wait 1ms -- true").status.success()
    });

    write_queue(&cluster, "dead+gone");
    let (store, runtime) = (handle(&cluster), actix::System::new());
    wait_until("a program that never waits long gets the lock", || {
        let mut lock = store.lock("jobs/l", "", TTL);
        runtime.block_on(async { timeout(Duration::from_secs(1), lock.acquire()).await }).is_ok()
    });
}

fn a_job_keeps_its_lock_after_it_has_ended(cluster: Cluster) {
    let began = Instant::now();
    assert_eq!(
        output(&cluster, "lock l --ttl 300 --hold-at-least 1s -- exit 9").status.code(),
        Some(9)
    );
    assert!(began.elapsed() >= Duration::from_secs(1));

    let line = "lock l --ttl 300 --wait 0s --hold-at-least 1h -- echo $PPID; exit 7";
    for is_revoked in [false, true] {
        let mut job = spawn(&cluster, line);
        let guard = format!("/proc/{}", wait_for_log(&job, "\n").lines().next().unwrap());
        wait_until("the command has ended", || !fs::exists(&guard).unwrap());
        assert_eq!(output(&cluster, line).status.code(), Some(4));
        if is_revoked {
            drop(run(&cluster, "del l"))
        } else {
            job.signal("TERM")
        }
        assert_eq!(wait_for_end(&mut job).code(), Some(7), "{}", job.log());
        assert_eq!(job.log().contains("the lock was lost"), is_revoked, "{}", job.log());
    }

    let mut stopped =
        spawn(&cluster, "lock l --ttl 300 --hold-at-least 1h -- echo on; exec sleep 300");
    wait_for_log(&stopped, "on");
    stopped.signal("TERM");
    wait_for_end(&mut stopped);
    assert_eq!(output(&cluster, "get l").status.code(), Some(3));
    assert_eq!(output(&cluster, "lock l --hold-at-least 1s").status.code(), Some(2));
}

/// A proxy that records the requests, and denies those for a queue if `denies_queue` is set.
fn recording_proxy(cluster: &Cluster, denies_queue: bool) -> (Fake, Arc<Mutex<Vec<String>>>) {
    let (host, requests) = (cluster.host(0), Arc::<Mutex<Vec<String>>>::default());
    let (recorded, judge): (_, Judge) = (requests.clone(), Arc::new(Mutex::new(|_: &[u8]| true)));
    let proxy = Fake::on_a_thread(move |request| {
        recorded.lock().unwrap().push(request.split(['?']).next().unwrap().trim().to_owned());
        match denies_queue && request.contains("_lock-queue") {
            true => Behaviour::Answer(403, "{}".into()),
            false => Behaviour::Forward { host: host.clone(), judge: judge.clone() },
        }
    });
    (proxy, requests)
}

#[actix::test]
async fn a_free_lock_costs_one_read_of_the_queue() {
    let cluster = Cluster::start(Protocol::Caspaxos, 1);
    for denies_queue in [false, true] {
        let (proxy, requests) = recording_proxy(&cluster, denies_queue);
        let mut lock = Connection::new(proxy.url(), TIMEOUT).lock("l", "", TTL);
        lock.acquire().await.unwrap();
        let expected = ["GET /v2/keys/_lock-queue.l", "GET /v2/keys/l", "PUT /v2/keys/l"];
        assert_eq!(requests.lock().unwrap()[..3], expected);
        assert_eq!(lock.release().await, Ok(true));
        assert!(!proxy.writes().concat().contains("queue"));
    }
}

#[actix::test]
async fn a_waiter_leaves_the_queue_through_the_node_that_gave_it_the_lock() {
    let cluster = Cluster::start(Protocol::Caspaxos, 1);
    write_queue(&cluster, "dead");
    let (host, judge): (_, Judge) = (cluster.host(0), Arc::new(Mutex::new(|_: &[u8]| true)));
    let failing =
        Fake::on_a_thread(move |request| match request.starts_with("PUT /v2/keys/jobs/l?") {
            true => Behaviour::CloseInsteadOfAnswer,
            false => Behaviour::Forward { host: host.clone(), judge: judge.clone() },
        });
    let store = Connection::new(failing.url(), TIMEOUT).with_other(&cluster.url(0));
    let mut lock = store.lock("jobs/l", "", TTL);
    lock.acquire().await.unwrap();
    assert_eq!(lock.release().await, Ok(true));
    assert!(!failing.writes().concat().contains("DELETE"), "{:?}", failing.writes());
}
