//! A restore loses no acknowledged write, whichever node lags, hangs or starts first.

use std::cell::Cell;
use std::fs;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use serde_json::json;

use super::{JSON, exits, run};
use crate::support::fake::{Behaviour, Fake, Judge};
use crate::support::redis_server::RedisServer;
use crate::support::{
    Answer, Cluster, Protocol, file_at, move_to_redis, own_address, program, request, wait_until,
    write,
};

const ROUTE: &str = "/v2/admin/restore";
const LINE: &str = "{\"key\":\"k\",\"value\":\"saved\"}\n";

on_both_protocols! {
    a_lagging_node_writes_nothing_during_a_restore
    no_request_outlives_its_run
    an_awaited_restore_comes_before_any_client
    a_stray_flag_does_not_stop_a_cluster_in_use
    a_cluster_whose_keys_were_deleted_is_in_use
}

/// Repeats a request until the node has a definite response.
pub(super) fn ask(method: &str, url: &str, body: Option<&str>) -> Answer {
    let mut response = None;
    wait_until("the outcome is known", || {
        response = request(method, url, body.map(|it| (JSON, it.as_bytes()))).ok();
        response.as_ref().is_some_and(|it| it.status < 500)
    });
    response.unwrap()
}

/// Starts a run as a tool does that is then killed, and returns the URL for its batches.
pub(super) fn start_run(node: &str, backup: Option<u32>) -> String {
    let url = format!("{node}{ROUTE}");
    let after = ask("GET", &url, None).json()["mark"].take();
    let start = json!({ "run": { "start": { "after": after, "backup": backup } } });
    let mark = ask("POST", &url, Some(&start.to_string())).json()["mark"].take();
    assert!(mark.as_u64() > after.as_u64(), "{mark} after {after}");
    format!("{url}/keys?keep=false&run={mark}")
}

fn a_lagging_node_writes_nothing_during_a_restore(protocol: Protocol) {
    let mut cluster = Cluster::start(protocol, 3);
    let current = cluster.leader().unwrap_or(0);
    let lagging = (current + 1) % 3;
    let strace = cluster.inject_into_syncs(lagging, "delay_enter=600s");
    start_run(&cluster.url(current), Some(7));
    for (method, path, body) in [
        ("PUT", "/raw", "v"),
        ("PUT", "/raw?ttl=100", "v"),
        ("PUT", "/v2/keys/v2?value=v", ""),
        ("POST", "/change", r#"{"name":"write","key":"js","params":{"ver":0,"val":1}}"#),
        ("POST", "/v3/kv/put", r#"{"key":"aw=="}"#),
        ("POST", "/v3/lease/grant", r#"{"TTL":100}"#),
    ] {
        let (url, body) = (format!("{}{path}", cluster.url(lagging)), (JSON, body.as_bytes()));
        let response = request(method, &url, Some(body).filter(|it| !it.1.is_empty())).unwrap();
        assert!(response.status >= 400, "{path}: {}", response.text());
    }
    drop(strace);
    let status = ask("GET", &format!("{}{ROUTE}", cluster.url(current)), None).json();
    assert_eq!((&status["empty"], &status["unfinished"]), (&json!(true), &json!(7)));
}

fn no_request_outlives_its_run(protocol: Protocol) {
    assert_runs_end(&Cluster::start(protocol, 3));
}

#[test]
fn no_request_outlives_its_run_on_redis() {
    let address = own_address();
    let mut file = file_at(&address, Protocol::Caspaxos, 1);
    move_to_redis(&mut file, &address, 6379);
    let _server = RedisServer::at(&address, 6379, &[]);
    assert_runs_end(&Cluster::of_file(Protocol::Caspaxos, &file, address));
}

fn assert_runs_end(cluster: &Cluster) {
    let (node, key) = (cluster.url(0), format!("{}/k", cluster.url(0)));
    // The first restore holds clients off, and the second is a merge.
    for _ in 0..2 {
        let (host, has_hung) = (cluster.host(0), Arc::new(AtomicBool::new(false)));
        let judge: Judge = Arc::new(Mutex::new(|_: &[u8]| true));
        let proxy = Fake::on_a_thread(move |request| {
            match request.contains("/restore/keys") && !has_hung.swap(true, Ordering::Relaxed) {
                true => Behaviour::CloseInsteadOfAnswer,
                false => Behaviour::Forward { host: host.clone(), judge: judge.clone() },
            }
        });
        let line = format!("restore --etcd {} --lines - --merge replace", proxy.url());
        assert_eq!(exits(cluster, &line, LINE, 0), "1 keys written\n");
        assert_eq!(ask("GET", &key, None).text(), "saved");
        write(&key, b"later");
        // A node that wakes up may deliver any request of the tool.
        let mut statuses = Vec::new();
        for sent in proxy.writes() {
            let [method, path, body] = sent.splitn(3, ' ').collect::<Vec<_>>()[..] else {
                panic!("{sent}")
            };
            let status = ask(method, &format!("{node}{path}"), Some(body)).status;
            statuses.extend(path.contains("/keys").then_some(status));
            assert_eq!(ask("GET", &key, None).text(), "later", "{sent}");
        }
        assert!(statuses.len() >= 2 && statuses.iter().all(|it| *it == 409), "{statuses:?}");
    }
    for ending in ["abort-restore", "restore --lines /dev/null --merge keep"] {
        let batches = start_run(&node, None);
        assert_eq!(ask("POST", &batches, Some(&LINE.replace("\"k\"", "\"other\""))).status, 200);
        run(cluster, ending);
        assert_eq!(ask("POST", &batches, Some(LINE)).status, 409, "after {ending}");
    }
    assert_eq!(ask("GET", &key, None).text(), "later");
}

/// Three stopped nodes, each of which starts with the flags that [`restart`] has left in a file.
fn with_flags(protocol: Protocol) -> Cluster {
    let (address, next) = (own_address(), Cell::new(0));
    Cluster::with_command(protocol, &file_at(&address, protocol, 3), address.clone(), || {
        let node = next.replace(next.get() + 1);
        let mut command = Command::new("sh");
        command.arg("-c").arg(format!("exec \"$0\" $(cat flags{node}) \"$@\""));
        command.arg(program("gryadka"));
        command
    })
}

fn restart(cluster: &mut Cluster, node: usize, flags: &str) {
    cluster.kill(node);
    fs::write(cluster.dir.path().join(format!("flags{node}")), flags).unwrap();
    cluster.launch(node);
}

fn assert_awaits(cluster: &Cluster, node: usize) {
    wait_until("the node reports that it awaits a restore", || {
        let Ok(response) = request("PUT", &format!("{}/v2/keys/early", cluster.url(node)), None)
        else {
            return false;
        };
        assert!(response.status >= 500, "{}", response.text());
        response.status == 503 && response.text().contains("a restore is awaited")
    });
}

fn an_awaited_restore_comes_before_any_client(protocol: Protocol) {
    let mut cluster = with_flags(protocol);
    for (node, flags) in ["--await-restore", "", ""].into_iter().enumerate() {
        restart(&mut cluster, node, flags);
    }
    assert_awaits(&cluster, 0);
    // One node's flag holds the whole cluster, even after it is gone.
    let status = format!("{}{ROUTE}", cluster.url(1));
    wait_until("the hold is replicated", || ask("GET", &status, None).json()["awaited"] == true);
    restart(&mut cluster, 0, "");
    (0..3).for_each(|node| assert_awaits(&cluster, node));
    assert!(ask("GET", &status, None).json()["unfinished"].is_null(), "any backup may begin");

    let lines = format!("{{\"key\":\"directory\",\"dir\":true}}\n{LINE}");
    exits(&cluster, "restore --lines -", &lines, 0);
    restart(&mut cluster, 0, "--await-restore");
    for url in cluster.urls() {
        assert_eq!(ask("GET", &format!("{url}/k"), None).text(), "saved");
    }
}

fn a_stray_flag_does_not_stop_a_cluster_in_use(protocol: Protocol) {
    let mut cluster = with_flags(protocol);
    (0..3).for_each(|node| restart(&mut cluster, node, ""));
    let key = format!("{}/k", cluster.url(1));
    assert_eq!(ask("PUT", &key, Some("live")).status, 204);
    restart(&mut cluster, 0, "--await-restore");
    cluster.wait_for_log(0, "already in use");
    assert_awaits(&cluster, 0);
    assert_eq!(ask("GET", &key, None).text(), "live");
    assert!(
        exits(&cluster, "restore --lines - --merge replace", LINE, 3).contains("clients wrote")
    );
    assert!(run(&cluster, "abort-restore").contains("is aborted"));
    assert_eq!(ask("GET", &format!("{}/k", cluster.url(0)), None).text(), "live");
}

/// As one that holds only locks, while all of them are free.
fn a_cluster_whose_keys_were_deleted_is_in_use(protocol: Protocol) {
    let mut cluster = with_flags(protocol);
    (0..3).for_each(|node| restart(&mut cluster, node, ""));
    let key = format!("{}/v2/keys/lock", cluster.url(1));
    assert!(ask("PUT", &format!("{key}?value=held"), None).status < 300);
    assert!([200, 404].contains(&ask("DELETE", &key, None).status));
    restart(&mut cluster, 0, "--await-restore");
    cluster.wait_for_log(0, "already in use");
    assert_eq!(ask("GET", &key, None).status, 404);
}
