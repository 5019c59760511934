//! Data moves between a real etcd and `gryadka-etcd`.
//!
//! `ETCD_BIN` selects another release of etcd than the one on `PATH`.

mod cluster;
mod compare;
mod forced_recovery;
mod kills;
mod leftovers;
mod rehearsal;
mod servers;
mod way_back;

use std::fs;

use self::servers::{ETCD, GRYADKA};
use crate::support::request;
use crate::support::site::Site;

/// History with a compaction at a deletion, a large value, leases and users. It ends with
/// entries that etcd 3.4 does not record in its database.
fn fill(site: &Site) {
    let puts: String =
        (0..100).map(|n| format!("put \"\\xff{n}\" {}\n", "v".repeat(n * 20 + 1))).collect();
    site.pipe(1, "txn", format!("\n{puts}put gone 1\nput a 1\n\n\n").as_bytes());
    site.pipe(1, "put large", &vec![b'x'; 300_000]);
    let lease = site.ctl(1, "lease grant 3600").split(' ').nth(1).unwrap().to_owned();
    for line in
        ["put a 2", "del gone", "put a 3", "put b 1", "put b2 1", "del b --prefix", "put b 2"]
    {
        site.ctl(1, line);
    }
    site.ctl(1, &format!("put leased 1 --lease {lease}"));
    for line in [
        "role add app",
        "role grant-permission app read a",
        "user add app:secret",
        "user grant-role app app",
    ] {
        site.ctl(1, line);
    }
    for line in ["compaction --physical 5", "lease grant 7200", "del absent"] {
        site.ctl(1, line);
    }
}

#[test]
fn history_leases_and_users_survive_the_way_from_etcd_and_back() {
    let site = Site::of(1);
    let mut etcd = site.serve(ETCD, 1, "--snapshot-count=10");
    fill(&site);
    let before = site.contents(1, 5);
    site.ctl(1, "snapshot save of-etcd.db");
    let (client, peer) = (site.url(2), site.peer(2));
    let elsewhere = format!(
        "--listen-client-urls {client} --advertise-client-urls {client} --listen-peer-urls {peer}"
    );
    assert!(
        site.tool(&format!("{GRYADKA} --data-dir 1 {elsewhere}"), 1).contains("stop etcd first")
    );
    assert!(site.offline(1, "--check", "", 0).contains("ready for the switch"));
    assert_eq!(fs::read_dir(site.path("1/member")).unwrap().count(), 2);
    site.stop(&mut etcd);
    assert!(site.tool("raftkvd --data-dir 1", 2).contains("start gryadka-etcd on it"));

    // As if a conversion had been killed.
    fs::create_dir_all(site.path("1/member/gryadka.converting/store")).unwrap();
    fs::write(site.path("1/member/gryadka.converting/store/manifest"), "torn").unwrap();
    let mut server = site.serve(GRYADKA, 1, "");
    assert_eq!(site.contents(1, 5), before);
    assert!(
        server.log().contains("2 leases, 1 users and 1 roles are the same"),
        "{}",
        server.log()
    );
    site.tool(&format!("gryadkactl compare of-etcd.db {}", site.url(1)), 0);
    for line in [
        "put c 1",
        "put c2 1",
        "del c --prefix",
        "user add root:secret",
        "user grant-role root root",
    ] {
        site.ctl(1, line);
    }
    let after = site.contents(1, 5);
    site.ctl(1, "auth enable");
    site.ctl(1, "--user root:secret snapshot save own.db");
    site.stop(&mut server);

    for server in [ETCD, GRYADKA] {
        site.restore(1, "own.db");
        let mut server = site.serve(server, 1, "");
        assert_eq!(site.ctl(1, "--user app:secret get a"), "a\n3\n");
        site.ctl(1, "--user root:secret auth disable");
        assert_eq!(site.contents(1, 5), after);
        site.ctl(1, "del --from-key \x01");
        // etcd rebalances the tree that gryadka wrote.
        site.ctl(1, &format!("compaction --physical {}", site.range(1, 0).0));
        site.stop(&mut server);
    }

    fs::remove_dir_all(site.path("1/member")).unwrap();
    let mut server = site.serve(GRYADKA, 1, "");
    let (url, file) = (site.url(1), fs::read(site.path("of-etcd.db")).unwrap());
    fs::write(site.path("short.db"), &file[..file.len() - 1]).unwrap();
    assert!(
        site.tool(&format!("gryadkactl restore --etcd {url} short.db"), 2).contains("truncated")
    );
    site.tool(&format!("gryadkactl restore --etcd {url} of-etcd.db"), 0);
    let (revision, keys) = site.range(1, 0);
    assert!(revision > 1_000_000_000 && keys == before.keys, "at revision {revision}");
    assert!(
        site.tool(&format!("gryadkactl export-etcd --endpoints {url} export.db"), 0)
            .contains("leaves out")
    );
    site.stop(&mut server);
    assert_eq!(site.restore(1, "export.db"), revision);
    let _etcd = site.serve(ETCD, 1, "");
    assert_eq!(site.range(1, 0), (revision, keys));
    assert!(site.ctl(1, "user get app").contains("Roles: app"));
}

#[test]
fn the_log_of_a_killed_etcd_is_replayed_as_etcd_replays_it() {
    let site = Site::of(1);
    let mut etcd = site.serve(ETCD, 1, "");
    site.ctl(1, "put early 1");
    site.stop(&mut etcd);
    site.shell("cp 1/member/snap/db early.db").unwrap();
    let mut etcd = site.serve(ETCD, 1, "");
    fill(&site);
    for line in ["user add root:secret", "user grant-role root root", "auth enable"] {
        site.ctl(1, line);
    }
    assert!(site.try_ctl(1, "--user app:secret put a denied", b"").is_err());
    for line in ["put a allowed", "auth disable"] {
        site.ctl(1, &format!("--user root:secret {line}"));
    }
    let before = site.contents(1, 5);
    site.ctl(1, "auth enable");
    etcd.kill();
    // As if it had committed nothing to its database since.
    site.shell("cp early.db 1/member/snap/db").unwrap();
    site.offline(1, "--check", "", 0);
    let _server = site.serve(GRYADKA, 1, "");
    assert_eq!(site.ctl(1, "--user app:secret get a"), "a\nallowed\n");
    site.ctl(1, "--user root:secret auth disable");
    assert_eq!(site.contents(1, 5), before);
}

#[test]
fn directories_of_etcd_3_6_and_3_7_convert_to_what_etcd_serves() {
    let archives =
        fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/etcd/data/directories"));
    let archives = archives.unwrap().map(|it| it.unwrap().path().display().to_string());
    let archives = Vec::from_iter(archives.filter(|it| it.ends_with(".tar.xz")));
    assert_eq!(archives.len(), 4);
    for archive in archives {
        let site = Site::of(1);
        site.shell(&format!("tar -xJf {archive}; mv data 1")).unwrap();
        let expected = fs::read(site.path("expected.json")).unwrap();
        let expected: serde_json::Value = serde_json::from_slice(&expected).unwrap();
        site.offline(1, "--check", "", 0);
        let _server = site.serve(GRYADKA, 1, "");
        let (revision, keys) = site.range(1, 0);
        assert_eq!(
            (&revision.to_string().into(), &keys),
            (&expected["revision"], &expected["kvs"])
        );
        let leases = site.call_once(1, "lease/leases", "{}")["leases"].take();
        let ids = Vec::from_iter(leases.as_array().unwrap().iter().map(|it| it["ID"].clone()));
        assert_eq!(&ids, expected["leases"].as_array().unwrap(), "{archive}");
    }
}

#[test]
fn the_check_predicts_each_refusal_and_etcd_still_starts_afterwards() {
    let site = Site::of(1);
    assert!(site.offline(1, "--check", "", 1).contains("holds no data of etcd"));
    assert!(!site.path("1").exists());
    let mut etcd = site.serve(ETCD, 1, "");
    site.ctl(1, "put a 1");
    site.stop(&mut etcd);
    for (flags, has_note) in [("", true), ("--auto-compaction-retention=0", false)] {
        let report = site.offline(1, "--check", flags, 0);
        assert_eq!(report.contains("oldest history is compacted"), has_note, "{report}");
    }
    let report = site.offline(1, "--check", "--proxy=on --bcrypt-cost=20 --enable-pprof", 1);
    for line in ["problem: --proxy", "problem: --bcrypt-cost", "note: --enable-pprof", "2 problems"]
    {
        assert!(report.contains(line), "{report}");
    }

    let weak = "openssl req -x509 -newkey rsa:1024 -nodes -keyout ca.key -out ca.pem -subj /CN=ca";
    site.shell(weak).unwrap();
    let tls = "--auto-tls --trusted-ca-file=ca.pem --listen-client-urls=";
    let tls = &format!("{tls}{}", site.url(1).replace("http", "https"));
    assert!(site.offline(1, "--check", tls, 1).contains("1 of 1 CAs"));

    let log = "1/member/wal/0000000000000000-0000000000000000.wal";
    for (file, why) in [("1/member/snap/db", "db: it is truncated"), (log, ".wal: it is corrupt")] {
        let whole = fs::read(site.path(file)).unwrap();
        let mut damaged = whole[..9000].to_vec();
        damaged[100] ^= 1;
        fs::write(site.path(file), damaged).unwrap();
        site.assert_refused(1, why);
        fs::write(site.path(file), whole).unwrap();
    }

    let has_v2 = site.etcd_has_v2();
    let mut etcd = site.serve(ETCD, 1, if has_v2 { "--enable-v2" } else { "" });
    site.ctl(1, "put a 2");
    site.ctl(1, &format!("compaction --physical {}", site.range(1, 0).0));
    site.offline(1, "--check", "", 0);
    if has_v2 {
        let url = format!("{}/v2/keys/old?value=1", site.url(1));
        assert_eq!(request("PUT", &url, None).unwrap().status, 201);
    }
    let id = site.ctl(1, "member list").split(',').next().unwrap().to_owned();
    site.ctl(1, &format!("member update {id} --peer-urls http://localhost:0"));
    let report = site.offline(1, "--check", "", 1);
    assert_eq!(report.contains("GRYADKA_SKIP_V2_KEYS=true"), has_v2, "{report}");
    site.stop(&mut etcd);
    site.assert_refused(1, "etcdctl member update");
}

#[test]
fn values_are_converted_up_to_the_highest_limit_on_requests() {
    for (bytes, is_converted) in [(9_000_000, true), (10_500_000, false)] {
        let site = Site::of(1);
        let mut etcd = site.serve(ETCD, 1, "--max-request-bytes=12000000");
        // etcdctl sends no more than 2 MiB.
        let large = format!(r#"{{"key":"bGFyZ2U=","value":"{}"}}"#, "eHh4".repeat(bytes / 3));
        let (url, body) =
            (format!("{}/v3/kv/put", site.url(1)), ("application/json", large.as_bytes()));
        assert_eq!(request("POST", &url, Some(body)).unwrap().status, 200);
        site.stop(&mut etcd);
        if is_converted {
            let _member = site.serve(GRYADKA, 1, "");
            assert!(site.ctl(1, "get large --print-value-only").trim() == "x".repeat(bytes));
        } else {
            site.assert_refused(1, r#"key "large" exceeds"#);
        }
    }
}

#[test]
fn the_first_write_after_a_conversion_is_undone_by_time() {
    let site = Site::of(1);
    let mut etcd = site.serve(ETCD, 1, "");
    site.ctl(1, "put color green");
    site.stop(&mut etcd);
    let _server = site.serve(GRYADKA, 1, "");
    let options = format!("--endpoints {} --timeout 2m", site.url(1));
    let tool = crate::support::program("gryadkactl");
    let read = format!("'{}' v3 get color --rev '0s ago' {options}", tool.display());
    crate::support::wait_until("times have begun", || site.shell(&read).is_ok());
    let time = humantime::format_rfc3339_millis(std::time::SystemTime::now());
    site.ctl(1, "del color");
    site.tool(&format!("gryadkactl v3 revert --prefix color --to {time} --yes {options}"), 0);
    assert_eq!(site.ctl(1, "get color"), "color\ngreen\n");
}
