//! When a member reports to systemd that it is ready, so that a loop over the hosts goes on.

use std::net::{TcpListener, TcpStream};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::process::Command;

use serde_json::json;

use crate::support::site::Site;
use crate::support::{
    Cluster, Process, Protocol, TIMEOUT, file_at, get, own_address, program, start, uninterrupted,
    wait_for_end, wait_until, write,
};

const THREE: &str =
    "--initial-cluster=m1=http://HOST:11380,m2=http://HOST:12380,m3=http://HOST:13380";

on_both_protocols! {
    a_node_is_ready_in_a_cold_start_but_not_without_its_network_or_its_data
}

/// A member, and the socket on which it reports to systemd.
struct Unit {
    process: Process,
    systemd: UnixDatagram,
    may_be_ready: bool,
}

impl Unit {
    fn new(mut command: Command, launch: impl FnOnce(Command) -> Process) -> Unit {
        let name = format!("gryadka-{:x}", rand::random::<u64>());
        let address = SocketAddr::from_abstract_name(&name).unwrap();
        let systemd = UnixDatagram::bind_addr(&address).unwrap();
        systemd.set_read_timeout(Some(TIMEOUT)).unwrap();
        command.env("NOTIFY_SOCKET", format!("@{name}"));
        Unit { process: launch(command), systemd, may_be_ready: false }
    }

    /// Starts one of three members of `gryadka-etcd`.
    fn member(site: &Site, member: u8, more: &str) -> Unit {
        let command = site.command(&program("gryadka-etcd"), member, &format!("{THREE} {more}"));
        Unit::new(command, |command| site.launch(member, command))
    }

    /// Starts a node of `gryadka`.
    fn node(cluster: &Cluster, name: &str) -> Unit {
        let mut command = Command::new(program("gryadka"));
        command.args([&format!("deployment/{name}.json"), "--exit-with-stdin"]);
        command.current_dir(&cluster.dir);
        Unit::new(command, |it| start(it, &cluster.dir.path().join(format!("{name}.log"))))
    }

    /// Waits for a message with this text, and fails if the member is ready before that is expected.
    #[track_caller]
    fn until(self, text: &str) -> Unit {
        let mut buffer = [0; 4096];
        wait_until(&format!("systemd gets {text:?}"), || {
            let length = uninterrupted(|| self.systemd.recv(&mut buffer)).expect(text);
            let message = String::from_utf8_lossy(&buffer[..length]);
            print!("{message}");
            assert!(self.may_be_ready || !message.contains("READY"), "expected {text:?}");
            message.contains(text)
        });
        self
    }

    fn ready(self) -> Unit {
        Unit { may_be_ready: true, ..self }.until("READY=1")
    }
}

/// Makes connections to an address time out, by filling a listener's backlog.
fn black_hole(url: &str) -> (TcpListener, TcpStream) {
    let listener = TcpListener::bind(url.trim_start_matches("http://")).unwrap();
    socket2::SockRef::from(&listener).listen(0).unwrap();
    let queued = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    (listener, queued)
}

fn a_node_is_ready_in_a_cold_start_but_not_without_its_network_or_its_data(protocol: Protocol) {
    let address = own_address();
    let file = file_at(&address, protocol, 3);
    let cluster = Cluster::prepare(protocol, &file, address.clone());
    let start = |name| Unit::node(&cluster, name);
    for _ in ["new", "with data"] {
        let _units = ["p1", "p2", "p3"].map(|name| start(name).ready());
        for url in cluster.urls() {
            wait_until("it counts", || get(&format!("{url}/readyz")).status == 200);
        }
        write(&format!("{}/k", cluster.url(2)), b"v");
    }

    let holes = [8102, 8103].map(|port| black_hole(&format!("{address}:{port}")));
    let first = start("p1").until("it cannot connect to");
    drop(holes);
    let _first = first.ready();

    std::fs::remove_dir_all(cluster.dir.path().join("data/p2")).unwrap();
    let emptied = start("p2").until("it lacks the data of cluster");
    let _third = start("p3").ready();
    emptied.ready();
}

#[test]
fn a_member_that_its_running_peers_cannot_call_is_not_ready() {
    let site = Site::new();
    let start = |member| Unit::member(&site, member, "").ready();
    drop([1, 2, 3].map(start));
    let [first, second, third] = [1, 2, 3].map(start);
    let _first = first.until("STATUS=serving");

    // A stopped second member does not make this a cold start.
    for stopped in [third, second] {
        drop(stopped);
        Unit::member(&site, 3, "--listen-peer-urls=http://HOST:14380")
            .until("STATUS=not ready: its running peers cannot call it");
    }
    let _third = start(3);
    site.call(3, "kv/put", &json!({ "key": "aw==" }));
}

#[test]
fn a_member_without_data_is_not_ready_beside_peers_that_it_cannot_reach_or_join() {
    let site = Site::new();
    let start = |member| Unit::member(&site, member, "--initial-cluster-token=restored");
    let holes = [2, 3].map(|member| black_hole(&site.peer(member)));
    let first = start(1).until("it cannot connect to");
    drop(holes);
    let first = first.ready();
    Unit::member(&site, 2, "--data-dir=other").until("cannot be joined: it has another");

    let [second, _third] = [2, 3].map(|member| start(member).ready());
    for stopped in [first, second] {
        drop(stopped);
        Unit::member(&site, 1, "--data-dir=mistyped --self-repair=false")
            .until("it lacks the data of cluster");
    }
}

#[test]
fn an_emptied_member_does_not_hold_back_the_cold_start_of_the_others() {
    let site = Site::new();
    let start = |member| Unit::member(&site, member, "").ready();
    let members = [1, 2, 3].map(start);
    for member in 1..=3 {
        site.call(member, "kv/put", &json!({ "key": "aw==" }));
    }
    drop(members);
    site.shell("rm -r m1").unwrap();
    let _members = [1, 2, 3].map(start);
    assert_eq!(site.call(1, "kv/range", &json!({ "key": "aw==" }))["count"], "1");
}

#[test]
fn a_cluster_that_awaits_a_restore_says_so_until_it_meets_a_survivor() {
    let site = Site::new();
    let members = [1, 2, 3].map(|member| Unit::member(&site, member, ""));
    site.call(3, "kv/put", &json!({ "key": "aw==" }));
    drop(members);
    site.shell("rm -r m1 m2").unwrap();

    let start = |member| Unit::member(&site, member, "--await-restore");
    let [_first, second] = [1, 2].map(|member| start(member).ready());
    let second = second.until("STATUS=not serving: a restore is awaited (--await-restore); run");
    let _survivor = start(3).until("it lacks the data of cluster");
    second.until(&format!("but the member at {} has responded with the data", site.peer(3)));
}

#[test]
fn a_member_that_was_removed_while_it_was_down_ends_without_a_failure() {
    let site = Site::new();
    let [_first, _second, third] = [1, 2, 3].map(|member| Unit::member(&site, member, ""));
    let id = &site.call(3, "kv/put", &json!({ "key": "aw==" }))["header"]["member_id"];
    drop(third);
    site.call(1, "cluster/member/remove", &json!({ "ID": id }));
    let mut removed = Unit::member(&site, 3, "").ready().process;
    assert!(wait_for_end(&mut removed).success());
    let line = format!("member {:x} was removed", id.as_str().unwrap().parse::<u64>().unwrap());
    assert!(removed.log().contains(&line), "{}", removed.log());
}
