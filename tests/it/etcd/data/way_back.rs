//! `gryadka-etcd snapshot save` and `snapshot restore`.

use super::servers::{ETCD, GRYADKA};
use crate::support::hosts::with_hosts;
use crate::support::site::Site;
use crate::support::{wait_for_log, wait_for_value};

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
