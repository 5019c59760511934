//! Two of three CASPaxos nodes start on old volumes by mistake, and the operator gets the data back.

use std::fs;
use std::path::PathBuf;

use super::{ctl, data, outdate_copies, replace, start};
use crate::support::load::Load;
use crate::support::{Cluster, Protocol, freeze, get, request, wait_until, write};

/// The complete safety copies in a node's data directory, earliest first.
pub fn safety_copies(cluster: &Cluster, node: usize, acceptor: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(data(cluster, node).join("safety-copies")).into_iter().flatten();
    let named =
        entries.flatten().filter(|it| it.file_name().to_string_lossy().starts_with(acceptor));
    let mut paths = Vec::from_iter(named.map(|entry| entry.path()));
    paths.sort();
    paths
}

fn aside(cluster: &Cluster, name: &str, node: usize) -> PathBuf {
    cluster.dir.path().join(format!("{name}{node}"))
}

fn url(cluster: &Cluster) -> String {
    format!("{}/k", cluster.url(2))
}

/// Starts the first two nodes on volumes on which the key is `old`. On the right ones it is `right`.
fn start_on_old_volumes(cluster: &mut Cluster) {
    write(&url(cluster), b"old");
    let writers = Load::writers(cluster);
    for node in 0..2 {
        freeze(cluster.node(node));
        replace(&data(cluster, node), &aside(cluster, "old", node));
        cluster.node(node).signal("CONT");
        outdate_copies(cluster, node);
    }
    drop(writers);
    write(&url(cluster), b"right");
    (0..2).for_each(|node| cluster.kill(node));
    for node in 0..2 {
        fs::rename(data(cluster, node), aside(cluster, "right", node)).unwrap();
        fs::rename(aside(cluster, "old", node), data(cluster, node)).unwrap();
        cluster.launch(node);
    }
}

#[test]
fn nothing_is_merged_beside_a_running_acceptor_or_without_a_way_back() {
    let mut cluster = start(Protocol::Caspaxos, true);
    start_on_old_volumes(&mut cluster);
    wait_until("status names the choices", || {
        let said = String::from_utf8(ctl(&cluster, "status").stdout).unwrap();
        said.contains("a3 has kept running") && said.contains("gryadkactl recover")
    });
    assert!(request("GET", &url(&cluster), None).unwrap().status >= 500);
    assert!((0..3).all(|node| safety_copies(&cluster, node, "a").is_empty()));

    let obstacle = data(&cluster, 2).join("safety-copies");
    fs::write(&obstacle, "").unwrap();
    cluster.kill(2);
    cluster.launch(2);
    cluster.wait_for_log(2, "waits until a safety copy can be saved");
    assert!(request("GET", &url(&cluster), None).unwrap().status >= 500);
    fs::remove_file(obstacle).unwrap();
    wait_until("it has resumed", || ctl(&cluster, "status").status.success());
    cluster.wait_for_log(2, "To go back, stop all nodes");
    write(&url(&cluster), b"merged");

    // A right volume that returns alone looks stale.
    cluster.kill(0);
    replace(&aside(&cluster, "right", 0), &data(&cluster, 0));
    cluster.launch(0);
    cluster.wait_for_any_log("a1 is repaired");

    (0..3).for_each(|node| cluster.kill(node));
    for node in [0, 2] {
        let [copy] = &safety_copies(&cluster, node, "a")[..] else { panic!("not one copy") };
        replace(copy, &aside(&cluster, "right", node));
        replace(&aside(&cluster, "right", node), &data(&cluster, node));
        cluster.launch(node);
    }
    cluster.wait_ready(2);
    assert_eq!(get(&url(&cluster)).text(), "right");
}
