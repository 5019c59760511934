//! Data moves between a real etcd and `gryadka-etcd`.
//!
//! `ETCD_BIN` selects another release of etcd than the one on `PATH`.

mod site;

use std::fs;

use self::site::{ETCD, GRYADKA, Site};
use crate::support::{request, wait_until};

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
    let site = Site::new(1);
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
    site.stop(&mut etcd);
    let files = site.etcd_files(1);
    assert!(site.tool("raftkvd --data-dir 1", 2).contains("start gryadka-etcd on it"));

    // As if a conversion had been killed.
    fs::create_dir_all(site.path("1/member/gryadka.converting/store")).unwrap();
    fs::write(site.path("1/member/gryadka.converting/store/manifest"), "torn").unwrap();
    let mut server = site.serve(GRYADKA, 1, "");
    assert_eq!(site.contents(1, 5), before);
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
    assert!(site.etcd_files(1) == files, "etcd's files changed");

    site.stop(&mut site.serve(ETCD, 1, ""));
    assert!(site.refusal(GRYADKA, 1).contains("each may hold writes that the other lacks"));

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
fn a_directory_that_may_lack_writes_is_refused_and_stays_usable() {
    let site = Site::new(1);
    let mut etcd = site.serve(ETCD, 1, "");
    site.ctl(1, "put a 1");
    site.stop(&mut etcd);
    let (database, log) = (
        site.path("1/member/snap/db"),
        site.path("1/member/wal/0000000000000000-0000000000000000.wal"),
    );
    let old = fs::read(&database).unwrap();
    let has_v2 = site.etcd_has_v2();
    let mut etcd = site.serve(ETCD, 1, if has_v2 { "--enable-v2" } else { "" });
    site.ctl(1, "put a 2");
    site.stop(&mut etcd);

    let (new, mut entries) = (fs::read(&database).unwrap(), fs::read(&log).unwrap());
    fs::write(&database, &new[..9000]).unwrap();
    assert!(site.refusal(GRYADKA, 1).contains("snap/db: it is truncated"));
    // As after a crash.
    fs::write(&database, old).unwrap();
    assert!(site.refusal(GRYADKA, 1).contains("committed entries that its database lacks"));
    entries[100] ^= 1;
    fs::write(&log, &entries).unwrap();
    assert!(site.refusal(GRYADKA, 1).contains(".wal: it is corrupt"));
    entries[100] ^= 1;
    fs::write(&log, entries).unwrap();
    assert_eq!(fs::read_dir(site.path("1/member")).unwrap().count(), 2);

    let mut etcd = site.serve(ETCD, 1, if has_v2 { "--enable-v2" } else { "" });
    assert_eq!(site.ctl(1, "get a"), "a\n2\n");
    if has_v2 {
        let url = format!("{}/v2/keys/old?value=1", site.url(1));
        assert_eq!(request("PUT", &url, None).unwrap().status, 201);
        site.stop(&mut etcd);
        assert!(site.refusal(GRYADKA, 1).contains("GRYADKA_SKIP_V2_KEYS=true"));
    }
}

#[test]
fn members_that_stopped_one_after_another_continue_with_every_write() {
    let site = Site::new(3);
    let mut etcds = [1, 2, 3].map(|number| site.start(ETCD, number, ""));
    site.wait_for(1);
    site.ctl(1, "put early 1");
    // etcd 3.4 stores a different hash on each member.
    site.ctl(1, "user add app:secret");
    site.stop(&mut etcds[0]);
    site.wait_for(2);
    site.ctl(2, "put late 1");
    site.wait_for(3);
    let (before, members) = (site.contents(3, 1), site.ctl(2, "member list"));
    etcds[1..].iter_mut().for_each(|etcd| site.stop(etcd));

    // As with kubeadm, whose members' flags list only the earlier ones.
    let start = |number| {
        site.start(GRYADKA, number, &format!("--initial-cluster=m{number}={}", site.peer(number)))
    };
    let _others = [2, 3].map(start);
    assert!(site.refusal(GRYADKA, 1).contains("Start this member again"));
    let _first = start(1);
    for number in 1..=3 {
        site.wait_for(number);
        assert_eq!(site.contents(number, 1), before);
    }
    wait_until("etcd's member list", || site.ctl(1, "member list") == members);

    let add = format!("member add m4 --learner --peer-urls {}", site.peer(4));
    let mut added = None;
    wait_until("a fourth member", || {
        added = site.try_ctl(1, &add, b"").ok();
        added.is_some()
    });
    let cluster = added
        .unwrap()
        .split("ETCD_INITIAL_CLUSTER=\"")
        .nth(1)
        .unwrap()
        .split('"')
        .next()
        .unwrap()
        .to_owned();
    let _fourth = site.start(
        GRYADKA,
        4,
        &format!("--initial-cluster={cluster} --initial-cluster-state=existing"),
    );
    let read = || site.try_ctl(4, "get early --consistency=s", b"");
    wait_until("the converted keys on it", || read().is_ok_and(|it| it == "early\n1\n"));
}
