//! `gryadkactl v3 compact all`.

use etcd_proto::PutRequest;

use super::{contents, has, run, try_call};
use crate::limits::full_memory::flooded_node;
use crate::support::{Cluster, TIMEOUT, wait_until};

#[test]
fn a_full_cluster_frees_the_names_of_its_deleted_keys() {
    let cluster = flooded_node();
    wait_until("it is full", || {
        let put = PutRequest { key: "kk".into(), ..PutRequest::default() };
        try_call(&cluster.url(0), put, TIMEOUT).is_err()
    });
    run(&cluster, "v3 del --prefix --yes k");
    let deletion = cluster.ask(0, "/debug/v3").unwrap()["revision"].as_i64().unwrap();
    let expected = format!("compacted to revision {}\n", deletion + 1);
    assert_eq!(run(&cluster, "v3 compact all"), expected);
    assert_eq!(contents(&cluster), "");
    let oldest = run(&cluster, "v3 history --prefix k");
    assert!(!oldest.contains("delete"), "{oldest}");
}

#[test]
fn etcd_is_compacted_too_and_keeps_its_keys() {
    let etcd = Cluster::etcd(1);
    run(&etcd, "v3 put a 1");
    has(&run(&etcd, "v3 compact all"), "compacted to revision 3\n");
    assert_eq!(contents(&etcd), "a=1");
}
