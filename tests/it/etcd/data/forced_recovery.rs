//! `--force-new-cluster` stays in the settings, and a lone member's settings gain further members.

use super::servers::{ETCD, GRYADKA};
use crate::support::site::Site;
use crate::support::{Process, request, wait_for_log, wait_until};

const FORCE: &str = "--force-new-cluster";
const ALONE: &str = "--initial-cluster=m1=http://HOST:11380";
const NO_WRITES: &str = "its settings now list other members, so it takes no writes";

impl Site {
    fn start_all(&self, server: &str) -> [Process; 3] {
        let members = [1, 2, 3].map(|number| self.start_as(server, number, ""));
        self.write_key(1, "a first");
        (1..=3).for_each(|number| self.wait_for(number));
        members
    }

    fn write_key(&self, number: u8, pair: &str) {
        wait_until(pair, || self.try_ctl(number, &format!("put {pair}"), b"").is_ok());
    }

    fn member_count(&self, number: u8) -> usize {
        self.ctl(number, "member list").lines().count()
    }

    /// Adds a member through member 1, which must be alone or have added all earlier numbers.
    fn join(&self, number: u8) -> Process {
        let add = format!("member add m{number} --peer-urls {}", self.peer(number));
        wait_until(&add, || self.try_ctl(1, &add, b"").is_ok());
        let member = self.serve(GRYADKA, number, "--initial-cluster-state=existing");
        let ready = format!("{}/readyz", self.url(number));
        wait_until("it votes", || request("GET", &ready, None).is_ok_and(|it| it.status == 200));
        member
    }
}

#[test]
fn a_flag_that_stays_recovers_once_and_leaves_self_repair_on() {
    let site = Site::of(3);
    let (members, record) = (site.start_all(GRYADKA), "1/member/gryadka/repair.json");
    wait_until("it has its repair record", || site.path(record).exists());
    drop(members);
    // The survivor was waiting for a repair, which the recovery must end.
    site.shell(&format!("rm -r 2 3; grep -q Intact {record}; sed -i s/Intact/Diverged/ {record}"))
        .unwrap();
    let first = site.serve(GRYADKA, 1, FORCE);
    site.write_key(1, "a recovered");
    let others = [2, 3].map(|number| site.join(number));

    // The flag is ignored even if nobody can be asked.
    drop((first, others));
    let first = site.start_as(GRYADKA, 1, FORCE);
    wait_for_log(&first, "ignoring --force-new-cluster, because the previous start had it too");
    wait_for_log(&first, "delete 1/member/gryadka/force-new-cluster, and start this one again");
    let others = [2, 3].map(|number| site.start_as(GRYADKA, number, ""));
    site.write_key(1, "a shared");
    site.wait_for(2);
    assert_eq!(site.ctl(2, "get a"), "a\nshared\n");

    // A lost disk is repaired, and the flag does not act on the repaired data either.
    drop(first);
    site.shell("rm -r 1").unwrap();
    let first = site.serve(GRYADKA, 1, FORCE);
    wait_for_log(&first, "the store is repaired");
    drop((first, others));
    let first = site.start_as(GRYADKA, 1, FORCE);
    wait_for_log(&first, "the previous start had it too");

    // A start without the flag allows the next recovery.
    drop(first);
    let first = site.start_as(GRYADKA, 1, "");
    wait_for_log(&first, "waiting for a majority");
    drop(first);
    let _first = site.serve(GRYADKA, 1, FORCE);
    assert_eq!((site.member_count(1), site.ctl(1, "get a")), (1, "a\nshared\n".into()));
}

#[test]
fn a_first_use_is_ignored_beside_a_quorum_unless_it_starts_a_copy_elsewhere() {
    let site = Site::of(3);
    let [first, second, third] = site.start_all(GRYADKA);
    drop(first);
    site.shell("cp -a 1 4").unwrap();
    let _copy = site.serve(GRYADKA, 4, FORCE);
    assert_eq!((site.member_count(4), site.ctl(4, "get a")), (1, "a\nfirst\n".into()));
    let first = site.serve(GRYADKA, 1, FORCE);
    wait_for_log(&first, "the other members are running, and are a quorum");
    assert_eq!(site.member_count(1), 3);

    // That start has not used the flag up.
    wait_for_log(&first, "within ten minutes");
    drop((first, second, third));
    let _first = site.serve(GRYADKA, 1, FORCE);
    assert_eq!((site.member_count(1), site.ctl(1, "get a")), (1, "a\nfirst\n".into()));
}

#[test]
fn a_flag_that_was_ignored_long_ago_does_not_act_after_a_power_cut() {
    let site = Site::of(3);
    let [first, second, third] = site.start_all(GRYADKA);
    drop(first);
    let first = site.serve(GRYADKA, 1, FORCE);
    wait_for_log(&first, "within ten minutes");
    drop((first, second, third));
    site.shell("touch -d '11 minutes ago' $(find 1 -name force-new-cluster)").unwrap();
    let first = site.start_as(GRYADKA, 1, FORCE);
    wait_for_log(&first, "the previous start had it too");
    let _second = site.serve(GRYADKA, 2, "");
    assert_eq!(site.member_count(1), 3);
}

#[test]
fn a_switch_from_etcd_with_the_flag_keeps_one_cluster() {
    let site = Site::of(3);
    let [mut first, second, third] = site.start_all(ETCD);
    let report = site.offline(1, "--check", FORCE, 1);
    assert!(report.contains("problem: --force-new-cluster"), "{report}");
    site.stop(&mut first);
    let first = site.start_as(GRYADKA, 1, FORCE);
    wait_for_log(&first, "still runs there");
    drop((second, third));
    let second = site.serve(GRYADKA, 2, "");
    site.write_key(1, "a switched");
    assert_eq!((site.member_count(1), site.ctl(2, "get a")), (3, "a\nswitched\n".into()));

    // The flag is left over from etcd, so it does not act after a power cut either.
    drop((first, second));
    let first = site.start_as(GRYADKA, 1, FORCE);
    wait_for_log(&first, "the previous start had it too");
}

#[test]
fn a_member_that_began_alone_takes_no_writes_until_it_has_a_listed_member() {
    let site = Site::of(3);
    let first = site.serve(GRYADKA, 1, ALONE);
    site.write_key(1, "a trial");
    drop(first);
    let first = site.serve(GRYADKA, 1, "");
    for write in ["put a lonely", "del a", "lease grant 60"] {
        let error = site.try_ctl(1, write, b"").unwrap_err();
        assert!(error.contains(NO_WRITES), "{write}: {error}");
    }
    wait_for_log(&first, NO_WRITES);
    assert_eq!(request("GET", &format!("{}/health", site.url(1)), None).unwrap().status, 503);
    assert_eq!(site.ctl(1, "get a"), "a\ntrial\n");
    site.ctl(1, "snapshot save trial.db");

    // An addition with a mistyped URL, and its removal, leave it alone.
    let added = site.ctl(1, &format!("member add m3 --peer-urls {}", site.peer(3)));
    site.ctl(1, &format!("member remove {}", added.split_whitespace().nth(1).unwrap()));
    assert!(site.try_ctl(1, "put a lonely", b"").unwrap_err().contains(NO_WRITES));

    // Both remedies work.
    drop(first);
    let first = site.serve(GRYADKA, 1, ALONE);
    site.write_key(1, "a corrected");
    drop(first);
    let first = site.serve(GRYADKA, 1, "");
    let added = site.ctl(1, &format!("member add m2 --peer-urls {}", site.peer(2)));
    assert!(site.try_ctl(1, "put a early", b"").unwrap_err().contains(NO_WRITES));
    let _second = site.serve(GRYADKA, 2, "--initial-cluster-state=existing");
    site.write_key(1, "a shared");
    assert_eq!(site.ctl(2, "get a"), "a\nshared\n");

    // It has had a peer, so it may go on without one.
    let remove = format!("member remove {}", added.split_whitespace().nth(1).unwrap());
    wait_until("the peer is removed", || site.try_ctl(1, &remove, b"").is_ok());
    site.write_key(1, "a last");
    drop(first);
    let _first = site.serve(GRYADKA, 1, "");
    site.write_key(1, "a restarted");
}

#[test]
fn the_first_login_succeeds_on_a_member_that_takes_no_writes() {
    let site = Site::of(3);
    let first = site.serve(GRYADKA, 1, &format!("{ALONE} --bcrypt-cost=4"));
    for line in ["put a trial", "user add root:tulip", "user grant-role root root", "auth enable"] {
        site.ctl(1, line);
    }
    drop(first);
    let _first = site.serve(GRYADKA, 1, "");
    assert_eq!(site.ctl(1, "--user root:tulip get a"), "a\ntrial\n");
    assert!(
        site.try_ctl(1, "--user root:tulip put a lonely", b"").unwrap_err().contains(NO_WRITES)
    );
}

#[test]
fn a_converted_recovered_or_restored_member_serves_alone_whatever_it_lists() {
    let (site, listing) =
        (Site::of(1), "--initial-cluster=m1=http://HOST:11380,m2=http://HOST:12380");
    for (server, flags) in [(GRYADKA, FORCE), (ETCD, "")] {
        site.shell("rm -rf 1").unwrap();
        let mut first = site.serve(server, 1, "");
        site.write_key(1, "a first");
        site.stop(&mut first);
        drop(site.serve(GRYADKA, 1, flags));
        let _first = site.serve(GRYADKA, 1, listing);
        site.write_key(1, "a second");
        site.ctl(1, "snapshot save all.db");
    }
    site.restore(1, "all.db");
    let _first = site.serve(GRYADKA, 1, listing);
    site.write_key(1, "a third");
}

#[test]
fn a_sole_member_does_not_begin_again_without_its_store() {
    let site = Site::of(1);
    let first = site.serve(GRYADKA, 1, "");
    site.write_key(1, "a first");
    wait_until("it has its repair record", || site.path("1/member/gryadka/repair.json").exists());
    drop(first);
    site.shell("rm -r 1/member/gryadka/store/*").unwrap();
    assert!(site.rejection(GRYADKA, 1).contains("store is gone"));
}
