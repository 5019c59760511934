//! `gryadkactl compare` on a real etcd, on `gryadka-etcd`, and on their files.

use client::v3::{Client, PAGE_BYTES, Pager, pair_bytes, prefix_range, read_page};
use serde_json::json;

use super::servers::{ETCD, GRYADKA};
use crate::support::site::Site;
use crate::support::{freeze, request};

fn compare(site: &Site, words: &str, code: i32) -> String {
    let words = words.replace("ETCD", &site.url(1)).replace("OURS", &site.url(2));
    site.tool(&format!("gryadkactl compare {words}"), code)
}

#[test]
fn each_planted_difference_is_found_in_clusters_and_in_files() {
    let site = Site::new();
    let _servers = [site.serve(ETCD, 1, ""), site.serve(GRYADKA, 2, "")];
    for number in [1, 2] {
        site.call(number, "lease/grant", &json!({"ID": 1, "TTL": 3600}));
        for line in [
            "put /same/a 1 --lease 1",
            "role add app",
            "role add root",
            "user add ann --no-password",
        ] {
            site.ctl(number, line);
        }
    }
    assert!(compare(&site, "ETCD OURS", 0).starts_with("No differences in 1 keys at revision 2"));

    for (number, ttl, lines) in [
        (
            1,
            3000,
            [
                "put value x",
                "put early 1",
                "put late 1",
                "put one 1",
                "role grant-permission app read k",
            ],
        ),
        (
            2,
            4000,
            ["put value y", "put late 1", "put early 1", "put two 1", "user grant-role ann app"],
        ),
    ] {
        site.call(number, "lease/grant", &json!({"ID": 2, "TTL": ttl}));
        site.call(number, "lease/grant", &json!({"ID": 2 + number, "TTL": ttl}));
        lines.iter().for_each(|line| drop(site.ctl(number, line)));
        site.ctl(number, &format!("snapshot save {number}.db"));
    }
    site.tool(&format!("gryadkactl backup --endpoints {} 2.backup", site.url(2)), 0);
    let expected = r#"key "early": created at revision 4 in A and 5 in B; modified at revision 4 in A and 5 in B
key "late": created at revision 5 in A and 4 in B; modified at revision 5 in A and 4 in B
key "one": only in A
key "two": only in B
key "value": the values differ
lease 0000000000000002: a TTL of 3000 s in A and 4000 s in B
lease 0000000000000003: only in A
lease 0000000000000004: only in B
role "app": READ on "k" only in A
user "ann": the role "app" only in B
10 differences in 6 keys at revision 6, and the leases, users and roles.
"#;
    for sides in ["ETCD OURS", "1.db 2.db", "1.db 2.backup"] {
        assert_eq!(compare(&site, sides, 1), expected, "{sides}");
    }
    for words in ["1.db OURS --prefix /same/", "ETCD 2.db --prefix /same/", "2.db 2.backup"] {
        compare(&site, words, 0);
    }
    // A cluster that lacks later writes differs, unless the revision is given.
    site.ctl(1, "put /same/b 1");
    site.ctl(1, "snapshot save ahead.db");
    compare(&site, "ETCD OURS --rev 6 --prefix /same/", 0);
    for words in ["ETCD OURS", "ahead.db OURS"] {
        assert!(compare(&site, &format!("{words} --prefix /same/"), 1).contains("only in A"));
    }
}

#[test]
fn the_v2_keys_of_etcd_are_compared_but_not_its_internal_entries() {
    let site = Site::new();
    if !site.etcd_has_v2() {
        return;
    }
    let _servers = [site.serve(ETCD, 1, "--enable-v2"), site.serve(GRYADKA, 2, "--enable-v2")];
    let put = |number| {
        let (url, form) = (format!("{}/v2/keys/a/b", site.url(number)), &b"value=1"[..]);
        let response = request("PUT", &url, Some(("application/x-www-form-urlencoded", form)));
        assert_eq!(response.unwrap().status, 201);
    };
    assert!(compare(&site, "ETCD OURS", 0).starts_with("No differences in 0 keys"));
    put(1);
    assert!(compare(&site, "ETCD OURS", 1).starts_with("v2 key \"/a/b\": only in A\n"));
    compare(&site, "ETCD OURS --prefix /a/b/c/d", 0);
    put(2);
    assert!(compare(&site, "ETCD OURS", 0).starts_with("No differences in 1 v2 keys"));
}

#[test]
fn du_says_that_etcd_does_not_report_its_space() {
    let site = Site::new();
    let _server = site.serve(ETCD, 1, "");
    let shown = site.tool(&format!("gryadkactl du --endpoints {}", site.url(1)), 1);
    assert!(shown.contains("is etcd, which does not report its space by prefix"), "{shown}");
}

#[test]
fn later_changes_are_not_differences_and_a_compaction_is_an_error() {
    let site = Site::new();
    let _servers = [site.serve(ETCD, 1, ""), site.serve(GRYADKA, 2, "")];
    for (number, cluster) in [(1, "ETCD"), (2, "OURS")] {
        let login = "--user root:secret";
        let ctl = |line: &str| site.ctl(number, &format!("{login} {line}"));
        for line in ["put a 1", "user add root:secret", "user grant-role root root", "auth enable"]
        {
            site.ctl(number, line);
        }
        for line in [
            "snapshot save early.db",
            "put a 2",
            "lease grant 3600",
            "role add later",
            "snapshot save late.db",
        ] {
            ctl(line);
        }
        let shown = compare(&site, &format!("early.db {cluster} {login}"), 0);
        let apart = shown.split_once("may have changed meanwhile:\n").unwrap().1;
        assert!(
            apart.starts_with("  lease ") && apart.contains("  role \"later\": only in B"),
            "{shown}"
        );
        assert!(
            compare(&site, &format!("early.db {cluster} {login} --rev 0"), 1).contains("key \"a\"")
        );
        assert!(compare(&site, "early.db late.db", 1).contains("3 differences"));
        compare(&site, "early.db late.db --rev 2", 0);
        compare(&site, &format!("late.db {cluster} --b-user root:secret"), 0);

        ctl("compaction 3");
        for (words, why) in [
            (format!("early.db {cluster} {login}"), "revision 2 has been compacted"),
            (format!("early.db {cluster} --user root:wrong"), "authentication failed"),
            (format!("early.db {cluster} {login} --rev 3"), "A has reached only revision 2"),
            ("early.db absent.db".into(), "neither an existing file"),
            (format!("early.db {}", site.url(3)), "cannot connect"),
        ] {
            let shown = compare(&site, &words, 2);
            assert!(shown.contains(why) && !shown.contains("difference"), "{words}: {shown}");
        }
        site.shell("rm early.db late.db").unwrap();
    }
}

#[test]
fn copies_with_one_cluster_id_differ_by_the_writes_that_one_lacks() {
    let site = Site::new();
    let peer = site.peer(3);
    let same_id =
        format!("--name same --initial-advertise-peer-urls {peer} --initial-cluster same={peer}");
    let _servers = [site.serve(ETCD, 1, &same_id), site.serve(ETCD, 2, &same_id)];
    let put = |number| site.call(number, "kv/put", &json!({"key": "YQ==", "value": "MQ=="}));
    assert_eq!(put(1)["header"]["cluster_id"], put(2)["header"]["cluster_id"]);

    site.ctl(1, "put later 1");
    assert!(compare(&site, "ETCD OURS", 1).contains("key \"later\": only in A"));
    assert!(compare(&site, "OURS ETCD", 1).contains("key \"later\": only in B"));
}

#[test]
fn a_cluster_that_takes_writes_equals_itself() {
    let site = Site::new();
    let _server = site.serve(GRYADKA, 2, "");
    std::thread::scope(|scope| {
        let comparisons =
            scope.spawn(|| (0..10).for_each(|_| drop(compare(&site, "OURS OURS", 0))));
        while !comparisons.is_finished() {
            site.call(2, "kv/put", &json!({"key": "YQ==", "value": "MQ=="}));
        }
    });
}

#[test]
fn a_frozen_server_fails_a_comparison_after_the_timeout() {
    let site = Site::new();
    let server = site.serve(GRYADKA, 2, "");
    freeze(&server);
    let shown = compare(&site, "OURS OURS --command-timeout 100ms", 2);
    assert!(shown.contains("no response within 100ms"), "{shown}");
}

#[tokio::test]
async fn pages_stay_bounded_when_large_values_follow_small_ones() {
    const LARGE_BYTES: usize = 1 << 20;
    let (site, small, large) = (Site::new(), 130, 36);
    let _servers = [site.serve(ETCD, 1, ""), site.serve(GRYADKA, 2, "")];
    for number in [1, 2] {
        let client = Client::connect(&site.url(number)).await.unwrap();
        for at in 0..small + large {
            let value = vec![b'x'; if at < small { 1 } else { LARGE_BYTES }];
            client.put(format!("{at:03}"), value).await.unwrap();
        }
        let (mut pager, mut keys) = (Pager::new(prefix_range("")), Vec::new());
        while let Some(request) = pager.request(1 + small + large) {
            let page = read_page(&client, request).await.unwrap();
            let bytes: usize = page.kvs.iter().map(pair_bytes).sum();
            assert!(bytes <= 4 * PAGE_BYTES, "member {number} has sent {bytes} bytes");
            pager.advance(&page);
            keys.extend(page.kvs.into_iter().map(|it| it.key));
        }
        assert_eq!(keys, Vec::from_iter((0..small + large).map(|at| format!("{at:03}"))));
    }
    compare(&site, "ETCD OURS", 0);

    // A file knows the sizes, so etcd builds no response that is then rejected.
    site.ctl(1, "snapshot save all.db");
    for sides in ["all.db ETCD", "ETCD all.db"] {
        let sent = || site.metric(1, "etcd_network_client_grpc_sent_bytes_total") as usize;
        let before = sent();
        compare(&site, sides, 0);
        assert!(sent() - before < (large as usize + 1) * LARGE_BYTES, "{sides}");
    }
}
