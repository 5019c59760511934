//! Members that find no data, old data or a neighbour's data, with flags that are out of date.

use load::cluster::ends_with_stdin;
use serde_json::{Value, json};

use super::{Site, wait_until_ready};
use crate::support::site::PLAIN_URLS;
use crate::support::{
    Process, freeze, own_address, program, require, wait_for_end, wait_for_log, wait_until,
};

/// The flags of a member that lists the first so many, followed by `more`.
fn listing(count: u8, more: &str) -> String {
    let members = Vec::from_iter((1..=count).map(|n| format!("m{n}=http://HOST:1{n}380")));
    format!("--initial-cluster={} {more}", members.join(","))
}

impl Site {
    fn start_three(&self, more: &str) -> [Process; 3] {
        let members = [1, 2, 3].map(|member| self.start(member, &listing(3, more)));
        members.iter().for_each(wait_until_ready);
        self.put(1, "b2xk");
        members
    }

    /// Returns the member's ID.
    fn put(&self, member: u8, value: &str) -> Value {
        self.call(member, "kv/put", &json!({ "key": "aw==", "value": value }))["header"]["member_id"].take()
    }

    fn get(&self, member: u8) -> Value {
        self.call(member, "kv/range", &json!({ "key": "aw==" }))["kvs"][0]["value"].clone()
    }

    fn add(&self, member: u8, is_learner: bool) -> Value {
        let body = json!({ "peerURLs": [format!("http://{}:1{member}380", self.host)], "isLearner": is_learner });
        self.call(1, "cluster/member/add", &body)["member"]["ID"].take()
    }
}

#[track_caller]
fn assert_exits(mut member: Process, texts: &[&str]) {
    assert_eq!(wait_for_end(&mut member).code(), Some(1), "{}", member.log());
    let log = member.log();
    let last = log.lines().last().unwrap();
    assert!(texts.iter().all(|text| last.contains(text)) && !last.contains("curl"), "{log}");
}

#[test]
fn a_wiped_first_member_gives_up_its_second_cluster_and_returns_to_the_real_one() {
    let site = Site::new();
    let first = site.start(1, "");
    site.put(1, "b2xk");
    let others = [2, 3].map(|member| {
        let id = site.add(member, true);
        let process = site.start(member, &listing(member, "--initial-cluster-state=existing"));
        site.call(1, "cluster/member/promote", &json!({ "ID": id }));
        process
    });
    assert_eq!([2, 3].map(|member| site.get(member)), ["b2xk"; 2]);
    drop((first, others));
    site.shell("rm -r m1").unwrap();
    let second = site.start(1, "");
    site.put(1, "bmV3");
    let others = [2, 3].map(|member| site.start(member, ""));
    assert_exits(second, &["second cluster"]);

    // It remembers that, and has kept what it was given.
    drop(others);
    assert_exits(site.start(1, ""), &["second cluster"]);
    let recovered = site.start(1, "--force-new-cluster");
    assert_eq!(site.get(1), "bmV3");
    drop(recovered);

    // Its flags name a peer that is gone, so it learns of the others only from their calls.
    site.shell("rm -r m1").unwrap();
    let _others = [2, 3].map(|member| site.start(member, ""));
    let _first = site.start(1, "--initial-cluster=m1=http://HOST:11380,m9=http://HOST:19380");
    assert_eq!(site.get(1), "b2xk");
}

#[test]
fn empty_members_wait_for_a_survivor_that_hangs_or_has_been_seen() {
    let site = Site::new();
    let [survivor, second, third] = site.start_three("");
    drop((second, third));
    site.shell("rm -r m2 m3").unwrap();
    let start_empty =
        || [2, 3].map(|member| site.start(member, &listing(3, "--self-repair=false")));
    let wait_for = |members: &[Process], text| {
        wait_until(text, || members.iter().any(|it| it.log().contains(text)))
    };
    freeze(&survivor);
    let empty = start_empty();
    wait_for(&empty, "accepts connections but has not responded");
    survivor.signal("CONT");
    empty.iter().for_each(|member| _ = wait_for_log(member, "its data is gone"));
    drop((empty, survivor));
    let empty = start_empty();
    wait_for(&empty, "belongs to an existing cluster");

    site.shell("rm -r m1").unwrap();
    let _first = site.start(1, &listing(3, ""));
    assert_eq!(site.get(2), Value::Null, "once all are empty, they bootstrap");
}

#[test]
fn a_copy_of_a_neighbours_directory_exits_and_harms_nobody() {
    let site = Site::new();
    let [_first, mut donor, lost] = site.start_three("");
    drop(lost);
    donor.kill();
    site.shell("rm -r m3; cp -a m2 m3").unwrap();
    let start = |member| site.start(member, &listing(3, ""));
    assert_exits(start(3), &["is a copy of that of the member at", ":12380"]);
    donor = start(2);
    site.put(2, "bmV3");
    assert_exits(start(3), &["is a copy of that of the member at", ":12380"]);
    assert_eq!(site.get(2), "bmV3");
    assert!(!donor.log().contains("starting again"), "{}", donor.log());
}

#[test]
fn a_wiped_member_finds_its_id_although_its_flags_give_another() {
    let site = Site::new();
    let [_first, _second, third] = site.start_three("");
    let id = site.put(3, "bmV3");
    drop(third);
    site.shell("rm -r m3").unwrap();
    let _third = site.start(3, &listing(3, "--initial-cluster-token=outdated"));
    assert_eq!(site.get(3), "bmV3");
    assert_eq!(site.put(3, "b2xk"), id);
}

#[test]
fn a_member_of_a_new_cluster_does_not_join_the_cluster_that_had_its_url() {
    let site = Site::new();
    let [_first, _second, third] = site.start_three("");
    drop(third);
    site.shell("rm -r m3").unwrap();
    // Both clusters have the default token, so the member's ID is the same too.
    let start = |member: u8, all: &[u8]| {
        let listed =
            Vec::from_iter(all.iter().map(|n| format!("new{n}=http://HOST:1{n}380"))).join(",");
        site.start(member, &format!("--name=new{member} --initial-cluster={listed}"))
    };
    let early = start(3, &[3, 4, 5]);
    wait_for_log(&early, "To join it on purpose");
    let _others = [4, 5].map(|member| start(member, &[3, 4, 5]));
    assert_eq!(site.get(3), Value::Null);
    site.put(3, "bmV3");
    assert_eq!([1, 4].map(|member| site.get(member)), ["b2xk", "bmV3"]);
}

#[test]
fn a_copy_that_contradicts_the_restored_majority_exits_or_is_repaired() {
    let site = Site::new();
    drop(site.start_three(""));
    site.shell("cp -a m1 copy1; cp -a m2 copy2").unwrap();
    let members = site.start_three("");
    (0..20).for_each(|_| drop(site.put(3, "bG9zdA==")));
    drop(members);
    site.shell("rm -r m1 m2; mv copy1 m1; mv copy2 m2").unwrap();
    let _majority = [1, 2].map(|member| site.start(member, ""));
    site.put(1, "bmV3");
    assert_eq!(site.get(2), "bmV3");
    assert_exits(
        site.start(3, "--self-repair=false"),
        &["contradicts what a majority", "etcdctl member remove"],
    );
    let _third = site.start(3, "");
    assert_eq!(site.get(3), "bmV3");
}

#[test]
fn a_member_that_has_not_caught_up_is_not_listed_in_place_of_a_removed_voter() {
    let site = Site::new();
    let _members = site.start_three("");
    site.add(4, false);
    site.call(1, "cluster/member/remove", &json!({ "ID": site.put(3, "bmV3") }));
    let voters = || {
        let list = site.call(1, "cluster/member/list", &json!({ "linearizable": true }));
        list["members"].as_array().unwrap().iter().filter(|it| it["isLearner"] != true).count()
    };
    assert_eq!(voters(), 2);
    let _fourth = site.start(4, &listing(4, "--initial-cluster-state=existing"));
    wait_until("it votes without a promotion", || voters() == 3);
}

#[test]
fn a_corrupt_store_gets_this_servers_remedy() {
    let site = Site::new();
    let member = site.start(1, "");
    site.put(1, "b2xk");
    drop(member);
    crate::recovery::self_repair::corrupt(&site.dir.path().join("m1/member/gryadka"));
    assert_exits(site.start(1, ""), &["is damaged", "etcdctl member remove", "restore a snapshot"]);
    assert_exits(site.start(1, "--self-repair=false"), &["is damaged", "with self-repair on"]);
}

#[test]
fn a_file_system_without_locks_is_distinguished_from_a_directory_in_use() {
    let site = Site::new();
    for (server, flags) in [
        ("gryadka-etcd", "--listen-peer-urls=http://HOST:11380"),
        ("raftkvd", "--host HOST --cluster http://HOST:9021"),
    ] {
        let mut command = ends_with_stdin(require("strace"));
        command.args(["-Dfqq", "-o/dev/null", "-etrace=flock", "-einject=flock:error=ENOLCK"]);
        command.arg(program(server)).args(flags.replace("HOST", &site.host).split(' '));
        command.env("ETCD_LISTEN_CLIENT_URLS", site.url(1));
        command.env("ETCD_ADVERTISE_CLIENT_URLS", site.url(1)).current_dir(&site.dir);
        let mut member = site.launch(1, command);
        assert!(!wait_for_end(&mut member).success());
        let log = member.log();
        assert!(log.contains("a file system that supports locks"), "{log}");
        assert!(!log.contains("in use") && !log.contains("damaged"), "{log}");
    }
    let owner = site.start(1, "");
    wait_until_ready(&owner);
    assert_exits(site.start(2, "--data-dir=m1"), &["m1 is in use"]);
}

#[test]
fn an_ignored_data_directory_stops_only_a_first_start_in_the_default_one() {
    let site = Site::with_flags(own_address(), &format!("--name=m# {PLAIN_URLS}"));
    let start = |flags: &str| {
        let mut command = site.command(&program("gryadka-etcd"), 1, flags);
        command.env("GRYADKA_DATA_DIR", "volume");
        site.launch(1, command)
    };
    assert_exits(start(""), &["GRYADKA_DATA_DIR has no effect", "m1.etcd"]);
    site.shell("echo 'data_dir: volume' >misspelt.yaml; echo 'name: m1' >short.yaml").unwrap();
    assert_exits(site.start(1, "--config-file=misspelt.yaml"), &["\"data_dir\" has no effect"]);
    assert_exits(
        site.start(1, "--config-file=short.yaml --data-dir=volume"),
        &["--data-dir has no"],
    );
    assert!(!site.path("m1.etcd").exists());

    let member = start("--data-dir=m1.etcd");
    site.put(1, "b2xk");
    drop(member);
    let _member = start("");
    assert_eq!(site.get(1), "b2xk");
}
