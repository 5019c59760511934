//! Directories that are too large or too deep for one response.

use serde_json::Value;

use super::{exits, run};
use crate::support::{Cluster, Protocol, form_request, get, write};

fn list(cluster: &Cluster, query: &str) -> Value {
    let response = get(&format!("{}/v2/keys/{query}", cluster.url(0)));
    assert_eq!(response.status, 200, "{query}: {}", response.text());
    response.json()
}

fn paths(listing: &Value) -> Vec<String> {
    let slash = |node: &Value| if node["dir"] == true { "/" } else { "" };
    let nodes = listing["node"]["nodes"].as_array().into_iter().flatten();
    nodes.map(|node| [&node["key"].as_str().unwrap()[1..], slash(node)].concat()).collect()
}

fn all_pages(cluster: &Cluster, query: &str) -> String {
    let (mut all, mut cursor) = (Vec::new(), Some(String::new()));
    while let Some(after) = cursor {
        let page = list(cluster, &format!("{query}&after={after}"));
        all.extend(paths(&page));
        cursor = page["next"].as_str().map(str::to_owned);
    }
    all.join(" ")
}

fn any_directory_is_listed_and_deleted(protocol: Protocol) {
    let cluster = Cluster::start(protocol, 1);
    let put = |key: &str, value: &[u8]| write(&format!("{}/{key}", cluster.url(0)), value);
    let deep = format!("{}k", "d/".repeat(200));
    put(&deep, b"\xff");
    put("d/_hidden", b"");
    let blobs: Vec<_> = (10..43).map(|number| format!("blobs/{number}")).collect();
    for key in &blobs {
        put(key, &vec![b'x'; 1 << 20]);
    }

    assert_eq!(paths(&list(&cluster, "")), ["blobs/", "d/"]);
    assert_eq!(all_pages(&cluster, "?limit=1"), "blobs/ d/");
    assert_eq!(paths(&list(&cluster, "blobs?limit=1")), ["blobs/10"]);
    let whole = get(&format!("{}/v2/keys/blobs", cluster.url(0)));
    assert!(whole.status == 413 && whole.text().contains("after="), "{}", whole.status);

    assert_eq!(run(&cluster, "ls blobs --limit 2"), "blobs/10\nblobs/11\n");
    assert_eq!(run(&cluster, "ls"), format!("{}\n{deep}\n", blobs.join("\n")));
    let exported = run(&cluster, "ls d -w json");
    for loss in ["\"lossy\":true", "may be inexact", "hidden keys were left out"] {
        assert!(exported.contains(loss), "{exported}");
    }
    assert_eq!(run(&cluster, "del blobs --recursive --yes"), "33 keys deleted\n");
    exits(&cluster, "ls blobs", "", 3);
    assert_eq!(run(&cluster, &format!("backup --etcd {} saved", cluster.host(0))), "2 keys\n");
    assert_eq!(run(&cluster, "del / --recursive --yes"), "2 keys deleted\n");
    assert_eq!(run(&cluster, "ls --all"), "");
}

#[test]
fn any_directory_is_listed_and_deleted_on_caspaxos() {
    any_directory_is_listed_and_deleted(Protocol::Caspaxos);
}

#[test]
fn any_directory_is_listed_and_deleted_on_raft() {
    any_directory_is_listed_and_deleted(Protocol::Raft);
}

#[test]
fn stored_directories_are_paged_in_path_order() {
    const PATHS: &str = "a a-b-c/ a-b.k a-b/ a-b/k a.k a/ a/e-/ a/e/ a/k a0/ b/";
    let cluster = Cluster::start(Protocol::Raft, 1);
    for path in PATHS.split(' ').filter(|path| *path != "a/") {
        let form = if path.ends_with('/') { "dir=true" } else { "value=v" };
        let url = format!("{}/v2/keys/{path}", cluster.url(0));
        // No directory can be created below a key.
        assert!(path == "a" || form_request("PUT", &url, form).status == 201, "{path}");
    }
    write(&format!("{}/a", cluster.url(0)), b"v");
    for limit in [1, 2, 99] {
        assert_eq!(all_pages(&cluster, &format!("?recursive=true&limit={limit}")), PATHS);
        let children = all_pages(&cluster, &format!("?limit={limit}"));
        assert_eq!(children, "a a-b-c/ a-b.k a-b/ a.k a/ a0/ b/");
    }
    assert_eq!(run(&cluster, "del / --recursive --yes"), "5 keys deleted\n");
    assert_eq!(run(&cluster, "ls"), "");
}
