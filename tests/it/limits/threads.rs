//! Connection threads share the work, and the node's limits.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::Command;

use crate::api::etcd_v2::watcher::{Watcher, done, metric};
use crate::support::{
    Cluster, Protocol, TIMEOUT, file_at, get, own_address, program, uninterrupted, wait_for_value,
    wait_until,
};

const THREADS: [&str; 4] = ["client-1", "client-2", "client-3", "client-4"];
/// What 448 descriptors allow. Other connections may use the watchers' places.
const WATCH_CAP: usize = 64;
const CAP: usize = 32 + WATCH_CAP;

fn per_thread(cluster: &Cluster, name: &str) -> [f64; 4] {
    let metrics = get(&format!("{}/metrics", cluster.admin_url(0)));
    THREADS.map(|thread| {
        let series = format!("gryadka_thread_{name}{{thread=\"{thread}\"}} ");
        let value = metrics.text().lines().find_map(|line| line.strip_prefix(&series));
        value.expect("each thread has one").parse().unwrap()
    })
}

/// Deletes a key that does not exist, and leaves the connection idle.
fn request(connection: &TcpStream) {
    let mut reader = BufReader::new(connection);
    reader.get_mut().write_all(b"DELETE /v2/keys/none HTTP/1.1\r\nHost: x\r\n\r\n").unwrap();
    let head = reader.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty());
    let head = Vec::from_iter(head);
    assert!(head[0].starts_with("HTTP/1.1 404"), "{head:?}");
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
    reader.read_exact(&mut vec![0; length.parse().unwrap()]).unwrap();
}

#[test]
fn four_threads_share_the_connections_and_the_limits_of_their_node() {
    let address = own_address();
    let mut file = file_at(&address, Protocol::Raft, 1);
    file["threads"] = 2.into();
    let limited = || {
        let mut node = Command::new("sh");
        node.args(["-c", "ulimit -n 448 && exec \"$0\" \"$@\""]).arg(program("gryadka"));
        node.args(["--threads", "4"]).env("GRYADKA_THREADS", "3");
        node
    };
    let mut cluster = Cluster::with_command(Protocol::Raft, &file, address, limited).started();
    cluster.wait_for_log(0, "threads: 4 (configured");
    let sockets = || per_thread(&cluster, "connections");
    wait_until("the probes have left", || sockets() == [0.0; 4]);

    let connect = |_| {
        let connection = TcpStream::connect(cluster.host(0)).unwrap();
        connection.set_read_timeout(Some(TIMEOUT)).unwrap();
        connection
    };
    let use_new = |number| Some(connect(number)).inspect(request).unwrap();
    let oldest = Vec::from_iter((0..8).map(use_new));
    let newer = Vec::from_iter((8..CAP).map(use_new));
    wait_for_value(CAP as f64, || sockets().iter().sum::<f64>());
    assert!(sockets().iter().all(|count| *count > 0.0), "{:?}", sockets());

    // Each further connection displaces the longest idle one, whichever thread has that.
    let newest = Vec::from_iter((0..8).map(use_new));
    for mut connection in &oldest {
        assert_eq!(uninterrupted(|| connection.read(&mut [0])).unwrap(), 0);
    }
    wait_for_value(CAP, || metric(&cluster, "gryadka_client_connections"));
    newer.iter().chain(&newest).for_each(request);
    let counted = "gryadka_request_duration_seconds_count\
                   {api=\"v2\",method=\"DELETE\",outcome=\"precondition\"}";
    wait_for_value(2 * CAP + 8, || metric(&cluster, counted));
    drop((oldest, newer, newest));
    wait_for_value([0.0; 4], sockets);

    let mut watchers =
        Vec::from_iter((0..WATCH_CAP).map(|_| Watcher::open(&cluster, "k?stream=true")));
    assert_eq!(Watcher::connect(&cluster.host(0)).request("k?", "").status(), 429);
    for value in ["1", "2"] {
        done(&cluster, &format!("PUT k?value={value}"));
        watchers.iter_mut().for_each(|it| assert_eq!(it.next().unwrap()["node"]["value"], value));
    }
    wait_until("every thread has worked", || {
        per_thread(&cluster, "busy_seconds_total").iter().all(|seconds| *seconds > 0.0)
    });

    cluster.stop(0);
    assert!(watchers.iter_mut().all(|watcher| watcher.next().is_none()));
}
