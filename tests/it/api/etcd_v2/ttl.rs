//! Times to live in the v2 API and the raw API, and options that are rejected.

use std::time::{Duration, Instant};

use super::watcher::{Watcher, done, metric, send};
use crate::support::{Cluster, Protocol, get, put, wait_until};

on_both_protocols! {
    a_ttl_is_shown_refreshed_and_removed_and_expires
    bad_options_are_rejected_and_change_nothing
}

fn a_ttl_is_shown_refreshed_and_removed_and_expires(protocol: Protocol) {
    let cluster = Cluster::start(protocol, 1);
    let raw = format!("{}/k", cluster.url(0));
    let [created, taken] = [b"v", b"w"].map(|v| put(&format!("{raw}?ttl=9000&prevExist=false"), v));
    assert_eq!([created.status, taken.status], [204, 412]);
    assert_eq!(created.header("ETag").unwrap(), taken.header("ETag").unwrap());
    for node in [&done(&cluster, "GET k")["node"], &done(&cluster, "GET ")["node"]["nodes"][0]] {
        assert!((1..=9000).contains(&node["ttl"].as_u64().unwrap()), "{node}");
        let expiration: jiff::Timestamp = node["expiration"].as_str().unwrap().parse().unwrap();
        assert!(expiration > jiff::Timestamp::now());
    }
    wait_until("the TTL is counted", || metric(&cluster, "gryadka_ttl_keys") == 1);
    put(&raw, b"v");
    assert!(done(&cluster, "GET k")["node"]["ttl"].is_null());
    assert_eq!(done(&cluster, "PUT k?value=v&ttl=9000")["node"]["ttl"], 9000);
    let mut watcher = Watcher::open(&cluster, "k?");
    let refreshed = Instant::now();
    assert_eq!(done(&cluster, "PUT k?refresh=true&ttl=1&prevValue=v")["node"]["value"], "v");
    assert_eq!(watcher.next().unwrap()["action"], "expire");
    assert!(refreshed.elapsed() >= Duration::from_secs(1));
    assert_eq!(get(&raw).status, 404);
    assert_eq!(send(&cluster, "PUT k?refresh=true&ttl=1").status, 404);
    wait_until("the expiry is counted", || metric(&cluster, "gryadka_expired_keys_total") == 1);
}

fn bad_options_are_rejected_and_change_nothing(protocol: Protocol) {
    let cluster = Cluster::start(protocol, 1);
    done(&cluster, "PUT d/k?value=v");
    let before = done(&cluster, "GET ?recursive=true");
    for (request, code) in [
        ("PUT d/k?ttl=1.5", 202),
        ("PUT d/k?ttl=2147483648", 202),
        ("PUT d/k?ttl=1&ttl=2", 202),
        ("PUT d/k?refresh=true", 212),
        ("PUT d/k?refresh=true&ttl=1&value=w", 211),
        ("PUT new?refresh=true&ttl=1&prevExist=false", 209),
        ("PUT d/k?dir=true&prevValue=v", 209),
        ("POST d?prevValue=v", 209),
        ("DELETE d/k?ttl=1", 209),
        ("DELETE d?dir=true", 108),
        ("DELETE ?recursive=true", 107),
        ("DELETE %00configuration?recursive=true", 209),
        ("GET %00configuration?wait=true", 209),
        ("GET d?wait=true&waitIndex=-1", 203),
        ("GET d?wait=true&recursive=true&cursor=%0A", 209),
        ("GET d?wait=true&recursive=true&cursor=nonsense", 209),
    ] {
        assert_eq!(send(&cluster, request).json()["errorCode"], code, "{request}");
    }
    for ttl in ["", "0", "2147483648", "1&ttl=2"] {
        assert_eq!(put(&format!("{}/d/k?ttl={ttl}", cluster.url(0)), b"w").status, 400, "{ttl}");
    }
    if protocol == Protocol::Caspaxos {
        for request in ["POST d?value=v", "PUT e?dir=true"] {
            assert!(send(&cluster, request).text().contains("order across keys"), "{request}");
        }
    }
    assert_eq!(done(&cluster, "GET ?recursive=true"), before);
}
