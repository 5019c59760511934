//! `gryadka-etcd --check-return`, `snapshot save` and `snapshot restore`.

use super::servers::{ETCD, GRYADKA};
use crate::support::hosts::with_hosts;
use crate::support::site::Site;
use crate::support::{deadlines, program, request, wait_for_log, wait_for_value, with_own_mounts};

const QUOTA: &str = "--quota-backend-bytes=4000000";

/// The number that follows `words` in `text`.
fn number_after(text: &str, words: &str) -> u64 {
    let (_, rest) = text.split_once(words).unwrap_or_else(|| panic!("no {words:?} in {text}"));
    rest.split(' ').next().unwrap().parse().unwrap()
}

fn put_large(site: &Site, key: &str, byte: u8) {
    site.pipe(1, &format!("put {key}"), &vec![b'a' + byte % 26; 60_000]);
}

#[test]
fn only_the_history_that_exceeds_etcds_quota_is_left_out() {
    deadlines::lengthen();
    let (site, numbers) = (Site::of(2), [1, 2]);
    let mut members = numbers.map(|it| site.start_as(GRYADKA, it, ""));
    site.wait_for(1);
    for line in ["put old 1", "put gone 1", "del gone"] {
        site.ctl(1, line);
    }
    let report = site.offline(2, "--check-return", QUOTA, 0);
    assert!(report.contains("the whole history") && report.contains("is ready"), "{report}");
    (0..100).for_each(|turn| put_large(&site, &format!("k{}", turn % 3), turn));

    let report = site.offline(2, "--check-return", QUOTA, 0);
    let compacted = number_after(&report, "will lack the history before revision ");
    let before = (compacted..=104).map(|revision| site.range(1, revision));
    let before = Vec::from_iter(before);
    site.ctl(1, "snapshot save whole.db");
    members.iter_mut().for_each(|member| site.stop(member));
    let rejection = site.offline(1, "snapshot restore whole.db", QUOTA, 1);
    assert!(rejection.contains("set quota-backend-bytes to"), "{rejection}");
    let saved = site.offline(1, "snapshot save back.db", QUOTA, 0);
    assert_eq!(number_after(&saved, "lacks the history before revision "), compacted);
    let size_bytes = site.path("back.db").metadata().unwrap().len();
    assert!((3_500_000..=3_600_000).contains(&size_bytes), "{size_bytes}");
    for number in numbers {
        site.offline(number, "snapshot restore back.db", QUOTA, 0);
        let kept = format!("{number}/member/gryadka-before-restore-1");
        assert!(site.path(&kept).is_dir());
    }

    let _etcds = numbers.map(|number| site.start_as(ETCD, number, QUOTA));
    for number in numbers {
        site.wait_for(number);
        assert!((compacted..=104).map(|it| site.range(number, it)).eq(before.iter().cloned()));
        let read = site.try_ctl(number, &format!("get old --rev {}", compacted - 1), b"");
        assert!(read.unwrap_err().contains("compacted"));
    }
    (0..3).for_each(|turn| put_large(&site, "new", turn));
    assert_eq!(site.ctl(2, "alarm list"), "");
}

#[test]
fn live_data_beyond_the_quota_fails_the_check_and_the_named_quota_works() {
    deadlines::lengthen();
    let (site, small) = (Site::of(1), "--quota-backend-bytes=1000000");
    let mut member = site.serve(GRYADKA, 1, "");
    (0..20).for_each(|turn| put_large(&site, &format!("k{turn}"), turn));
    let report = site.offline(1, "--check-return", small, 1);
    assert!(report.contains("problem: the live data alone"), "{report}");
    let enough = format!("--quota-backend-bytes={}", number_after(&report, "backend-bytes to "));
    site.offline(1, "--check-return", &enough, 0);
    site.stop(&mut member);

    assert!(site.offline(1, "snapshot save back.db", small, 1).contains("the live data alone"));
    assert!(!site.path("back.db").exists());
    assert!(!site.offline(1, "snapshot save back.db", &enough, 0).contains("lacks"));
    site.offline(1, "snapshot restore back.db", &enough, 0);
    let _etcd = site.serve(ETCD, 1, &enough);
    put_large(&site, "new", 0);
}

#[test]
fn the_check_names_each_obstacle_and_needs_no_login() {
    let (site, tls) = (
        Site::of(1),
        "--peer-auto-tls --enable-v2 --initial-cluster=m1=https://HOST:11380 \
        --listen-peer-urls=https://HOST:11380 --initial-advertise-peer-urls=https://HOST:11380",
    );
    let check = |more, code| site.offline(1, "--check-return", &format!("{tls} {more}"), code);
    assert!(check("", 1).contains("holds no data") && !site.path("1").exists());
    let mut member = site.serve(GRYADKA, 1, tls);
    let url = format!("{}/v2/keys/old?value=1", site.url(1));
    assert_eq!(request("PUT", &url, None).unwrap().status, 201);
    assert!(check("", 1).contains("problem: etcd will not get the v2 keys"));
    let unwritable = check("--log-outputs=stderr,log,missing/log", 1);
    assert!(unwritable.contains("problem: --log-outputs: missing/log"), "{unwritable}");
    assert!(unwritable.contains("2 problems") && !site.path("log").exists(), "{unwritable}");
    assert_eq!(
        request("DELETE", &format!("{}/v2/keys/old", site.url(1)), None).unwrap().status,
        200
    );
    check("--check-return=3.5", 0);
    assert!(check("--check-return=3.7", 1).contains("--enable-v2: etcd lacks"));
    for line in ["user add root:secret", "user grant-role root root", "auth enable"] {
        site.ctl(1, line);
    }
    assert!(check("--check-return=3.5", 1).contains("would admit clients without a login"));
    let tls = tls.replace(" --enable-v2", "");
    let check = |more, code| site.offline(1, "--check-return", &format!("{tls} {more}"), code);
    check("", 0);
    let report = check("--auto-compaction-mode=fit --audit-log=audit", 1);
    for text in ["etcd lacks the mode fit", "--audit-log: etcd lacks", "2 problems"] {
        assert!(report.contains(text), "{report}");
    }
    site.stop(&mut member);
    assert!(check("", 1).contains("it must be running"));
}

#[test]
fn without_an_installed_etcd_the_settings_must_suit_every_current_release() {
    let site = Site::of(1);
    let _member = site.serve(GRYADKA, 1, "");
    for (more, problem) in [
        ("", None),
        ("--force-new-cluster=false", None),
        ("--force-new-cluster", Some("removes all other members")),
        ("--experimental-initial-corrupt-check", Some("spelling (etcd 3.7)")),
        ("--experimental-initial-corrupt-check --check-return=3.6", None),
        ("--log-format=json", Some("spelling (etcd 3.5)")),
        // These two come from the pass that `--check` shares.
        ("--heartbeat-interval=0", Some("must be greater than 0")),
        ("--listen-metrics-urls=https://HOST:1 --cert-file=lost --key-file=lost", Some("lost")),
    ] {
        let mut command = site.command(&program(GRYADKA), 1, &format!("--check-return {more}"));
        let output = command.env("PATH", site.path("empty")).output().unwrap();
        let report = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(problem.is_some().into()), "{more}: {output:?}");
        assert!(report.contains(problem.unwrap_or("is ready")), "{more}: {report}");
    }
}

#[test]
fn the_check_fails_if_etcds_files_do_not_fit_on_the_disk() {
    let (site, mut command) = (Site::of(1), with_own_mounts());
    let _member = site.serve(GRYADKA, 1, "");
    let script = "mkdir wal && mount -t tmpfs -o size=50m none wal && exec \"$@\"";
    command.args(["sh", "-c", script, "sh"]).arg(program(GRYADKA)).arg("--check-return");
    command.args(site.flags(1, "--wal-dir=wal").split_whitespace()).current_dir(&site.dir);
    let output = command.output().unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("problem: the way back needs 123 MiB"), "{output:?}");
    assert!(report.contains("1 problem.") && output.status.code() == Some(1), "{output:?}");
}

#[test]
fn a_cluster_goes_back_with_authentication_and_todays_members() {
    let site = Site::of(3);
    let mut members = [1, 2, 3].map(|number| site.start_as(GRYADKA, number, ""));
    // A member serves reads before the member list has its name.
    for member in &members {
        wait_for_log(member, "ready to serve client requests");
    }
    site.ctl(1, "put a 1");
    assert!(site.offline(1, "snapshot save early.db", "", 1).contains("stop its member first"));
    members[2].kill();
    site.wait_for(1);
    site.ctl(1, &format!("member add m4 --learner --peer-urls {}", site.peer(4)));
    for line in ["put a 2", "user add root:secret", "user grant-role root root", "auth enable"] {
        site.ctl(1, line);
    }
    let listed = |number| site.try_ctl(number, "--user root:secret member list", b"");
    let before = listed(1).unwrap();
    members.iter_mut().for_each(|member| member.kill());

    site.offline(3, "snapshot save lagging.db", "", 0);
    assert!(site.offline(1, "snapshot restore lagging.db", "", 1).contains("the snapshot lacks"));
    site.offline(3, "snapshot restore lagging.db", "", 0);
    site.offline(1, "snapshot save back.db", "", 0);
    for number in 1..=3 {
        site.offline(number, "snapshot restore back.db", "", 0);
    }
    let mut etcds = [1, 2, 3].map(|number| site.start_as(ETCD, number, ""));
    site.wait_for(3);
    let read = site.ctl(3, "--user root:secret get a -w fields");
    assert!(read.contains(r#""Revision" : 3"#) && read.contains(r#""Value" : "2""#), "{read}");
    wait_for_value(Ok(before), || listed(3));
    site.ctl(3, "--user root:secret put a 3");
    etcds.iter_mut().for_each(|etcd| etcd.kill());
    assert!(site.offline(3, "snapshot restore back.db", "", 1).contains("etcd has run"));

    let _members = [1, 2, 3].map(|number| site.start_as(GRYADKA, number, ""));
    site.wait_for(2);
    assert_eq!(site.ctl(2, "--user root:secret get a"), "a\n3\n");
}

#[test]
fn a_cluster_on_ipv6_switches_from_etcd_and_back() {
    with_hosts("etcd::data::way_back::a_cluster_on_ipv6_switches_from_etcd_and_back", |_| {
        let (site, members) = (Site::on("[::1]".into(), 2), [1, 2]);
        for (turn, server) in [ETCD, GRYADKA, ETCD].into_iter().enumerate() {
            if turn == 2 {
                site.offline(1, "snapshot save back.db", "", 0);
                for number in members {
                    site.offline(number, "snapshot restore back.db", "", 0);
                }
            }
            let mut running = members.map(|number| site.start_as(server, number, ""));
            members.into_iter().for_each(|number| site.wait_for(number));
            site.ctl(1, &format!("put k{turn} v"));
            let keys = site.ctl(2, "get k --prefix --keys-only");
            assert_eq!(keys.split_whitespace().count(), turn + 1, "{server}");
            running.iter_mut().for_each(|member| site.stop(member));
        }
    });
}

#[test]
fn writes_after_the_snapshot_are_dropped_only_on_request() {
    let site = Site::of(1);
    let flags = "--wal-dir=elsewhere";
    for (write, lacks) in
        [("lease grant 600", "lease"), ("role add r", "roles"), ("put a 2", "revision 3")]
    {
        site.shell("rm -rf 1").unwrap();
        let mut server = site.serve(GRYADKA, 1, flags);
        site.ctl(1, "put a 1");
        site.ctl(1, "snapshot save back.db");
        site.ctl(1, write);
        server.kill();
        let rejection = site.offline(1, "snapshot restore back.db", flags, 1);
        assert!(rejection.contains(lacks), "{rejection}");
    }
    site.stop(&mut site.serve(GRYADKA, 1, flags));
    site.shell("head -c -1 back.db >short.db").unwrap();
    assert!(site.offline(1, "snapshot restore short.db", flags, 1).contains("truncated"));
    site.offline(1, "snapshot restore back.db --drop-later-writes", flags, 0);
    let _etcd = site.serve(ETCD, 1, flags);
    assert_eq!(site.ctl(1, "get a"), "a\n1\n");
    assert!(site.range(1, 0).0 > 1_000_000_000);
}

#[test]
fn a_snapshot_of_etcd_for_an_empty_directory_is_left_to_etcdutl() {
    let site = Site::of(1);
    let mut etcd = site.serve(ETCD, 1, "");
    site.ctl(1, "snapshot save before.db");
    etcd.kill();
    site.shell("mv 1/member away").unwrap();
    let rejection = site.offline(1, "snapshot restore before.db", "", 1);
    assert!(rejection.contains("use `etcdutl snapshot restore`"), "{rejection}");
}
