//! What applications use: locks, elections, watches and TTLs through `gryadkactl`, the Rust
//! client and the examples.

/// Makes a test of each function on one node of each protocol and of a real etcd.
macro_rules! on_all_servers {
    ($($name:ident)*) => {
        $(mod $name {
            use crate::support::{Cluster, Protocol};

            #[test]
            fn caspaxos() {
                super::$name(Cluster::start(Protocol::Caspaxos, 1));
            }
            #[test]
            fn raft() {
                super::$name(Cluster::start(Protocol::Raft, 1));
            }
            #[test]
            fn etcd() {
                super::$name(Cluster::etcd(1));
            }
        })*
    };
}

mod backups;
#[path = "../../../../examples/coordination.rs"]
mod example;
mod handles;
mod locks;
mod proxies;
mod queues;
mod recipes;
mod watches;
#[expect(dead_code, reason = "the test calls only `serve`")]
#[path = "../../../../crates/client/examples/axum.rs"]
mod web_server;

use std::process::{Command, Output};
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::support::{Cluster, Process, program, start};

/// `gryadkactl` in the cluster's directory. Text after ` -- ` is run as a shell script.
fn command(cluster: &Cluster, line: &str) -> Command {
    let mut command = Command::new(program("gryadkactl"));
    command.current_dir(cluster.dir.path()).env("GRYADKA_TIMEOUT", "100s");
    // etcd has no cluster file, and a variable that cannot be compared with the other is an error.
    if cluster.dir.path().join("cluster.json").exists() {
        command.env("GRYADKA_CLUSTER", "cluster.json");
    }
    command.env("GRYADKA_ENDPOINTS", cluster.urls().join(","));
    match line.split_once(" -- ") {
        Some((line, script)) => command.args(line.split(' ')).args(["--", "sh", "-c", script]),
        None => command.args(line.split(' ')),
    };
    command
}

fn output(cluster: &Cluster, line: &str) -> Output {
    command(cluster, line).output().unwrap()
}

/// The standard output of a command that must succeed.
fn run(cluster: &Cluster, line: &str) -> String {
    let output = output(cluster, line);
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn spawn(cluster: &Cluster, line: &str) -> Process {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    let log = format!("gryadkactl-{}.log", NEXT.fetch_add(1, Ordering::Relaxed));
    start(command(cluster, line), &cluster.dir.path().join(log))
}
