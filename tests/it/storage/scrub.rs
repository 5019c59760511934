//! `gryadkactl scrub` on nodes that have no store of their own.

use std::process::Command;

use crate::support::redis_server::RedisServer;
use crate::support::{Cluster, Protocol, file_at, move_to_redis, own_address, program, wait_until};

#[test]
fn it_passes_while_all_acceptors_in_redis_serve() {
    let address = own_address();
    let mut file = file_at(&address, Protocol::Caspaxos, 3);
    move_to_redis(&mut file, &address, 6411);
    for node in file["nodes"].as_object_mut().unwrap().values_mut() {
        node.as_object_mut().unwrap().remove("data_dir");
    }
    let mut servers = [6411, 6412, 6413].map(|port| RedisServer::at(&address, port, &[]));
    let cluster = Cluster::of_file(Protocol::Caspaxos, &file, address);
    let scrub_gives = |code: i32, text: &str| {
        let mut scrub = Command::new(program("gryadkactl"));
        let output = scrub.args(["scrub", "--endpoints", &cluster.host(0)]).output().unwrap();
        output.status.code() == Some(code) && String::from_utf8_lossy(&output.stdout).contains(text)
    };
    wait_until("it passes", || scrub_gives(0, "all acceptors serve"));
    servers[2].kill();
    wait_until("it names the acceptor", || scrub_gives(1, "acceptor a3 does not serve"));
}
