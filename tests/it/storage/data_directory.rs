//! A member writes only to the directory that it opened, and takes no writes once that has left its
//! path.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use serde_json::json;

use crate::support::site::Site;
use crate::support::{
    Cluster, Protocol, file_at, get, own_address, program, put, request, wait_for_end,
    wait_for_log, wait_for_value, wait_until, with_own_mounts, write,
};

on_both_protocols! {
    the_only_copy_can_be_saved_after_its_directory_is_deleted_under_load
    a_directory_that_takes_over_the_path_is_left_alone
    the_others_go_on_without_a_member_whose_directory_has_moved
    self_repair_does_not_restart_a_member_whose_files_are_deleted
    links_bind_mounts_and_overlays_are_no_fault
    only_a_restart_reports_existing_data
}

const GONE: &str = "its data directory was deleted, moved or mounted over";

fn data(cluster: &Cluster, node: usize) -> PathBuf {
    cluster.dir.path().join(format!("data/p{}", node + 1))
}

fn gryadkactl(cluster: &Cluster, node: usize, words: &[&str]) -> Output {
    let mut command = Command::new(program("gryadkactl"));
    command.args(words).args(["--endpoints", &cluster.url(node)]).current_dir(cluster.dir.path());
    command.output().unwrap()
}

/// Waits until a node has noticed, and checks that it says so everywhere.
fn expect_fault(cluster: &Cluster, node: usize) {
    let url = cluster.url(node);
    cluster.wait_for_log(node, "put the directory back");
    let health = get(&format!("{url}/health"));
    assert!(health.status == 503 && health.text().contains(GONE), "{health:?}");
    assert_eq!(get(&format!("{url}/readyz")).status, 503);
    assert_eq!(get(&format!("{url}/livez")).status, 200);
    let late = || put(&format!("{url}/late"), b"v");
    match cluster.size() {
        1 => assert!(late().status == 503 && late().text().contains(GONE), "{:?}", late()),
        // The others store its clients' writes.
        _ => wait_for_value(204, || late().status),
    }
    let status = gryadkactl(cluster, node, &["status"]);
    assert_eq!(status.status.code(), Some(1), "{status:?}");
    assert!(String::from_utf8_lossy(&status.stdout).contains(GONE), "{status:?}");
}

/// The contents of all files under a directory.
fn contents(directory: &Path) -> BTreeMap<OsString, Vec<u8>> {
    let of = |path: PathBuf| match path.is_dir() {
        true => contents(&path),
        false => [(path.clone().into(), fs::read(path).unwrap())].into(),
    };
    fs::read_dir(directory).unwrap().flat_map(|entry| of(entry.unwrap().path())).collect()
}

fn the_only_copy_can_be_saved_after_its_directory_is_deleted_under_load(protocol: Protocol) {
    let cluster = Cluster::start(protocol, 1);
    let url = |number: usize| format!("{}/key-{number}", cluster.url(0));
    write(&url(0), b"first");
    fs::remove_dir_all(data(&cluster, 0)).unwrap();
    let mut count = 1;
    wait_until("a write is rejected", || {
        let answer = put(&url(count), &vec![b'v'; 500_000]);
        count += usize::from(answer.status == 204);
        answer.status != 204
    });
    expect_fault(&cluster, 0);
    assert_eq!(get(&url(0)).text(), "first");

    let saved = gryadkactl(&cluster, 0, &["backup", "saved.jsonl"]);
    assert!(saved.status.success(), "{saved:?}");
    let saved = fs::File::open(cluster.dir.path().join("saved.jsonl")).unwrap();
    let saved = String::from_utf8(zstd::decode_all(saved).unwrap()).unwrap();
    (0..count).for_each(|number| assert!(saved.contains(&format!("key-{number}\"")), "{number}"));
    assert!(!data(&cluster, 0).exists(), "nothing has created the directory again");
}

fn a_directory_that_takes_over_the_path_is_left_alone(protocol: Protocol) {
    let mut cluster = Cluster::start(protocol, 1);
    let (path, key) = (data(&cluster, 0), format!("{}/k", cluster.url(0)));
    let [real, stray] = ["real", "stray"].map(|name| cluster.dir.path().join(name));
    let value = vec![b'v'; 500_000];
    (0..8).for_each(|number| _ = write(&format!("{key}{number}"), &value));
    cluster.stop(0);
    fs::rename(&path, &real).unwrap();
    let before = Vec::from_iter(contents(&real).into_values());

    // As when the member starts before its disk is mounted.
    cluster.launch(0);
    cluster.wait_ready(0);
    fs::rename(&path, &stray).unwrap();
    fs::rename(&real, &path).unwrap();
    wait_until("a write is rejected", || put(&key, &value).status != 204);
    expect_fault(&cluster, 0);
    cluster.stop(0);
    assert!(Vec::from_iter(contents(&path).into_values()) == before, "its files have changed");

    cluster.launch(0);
    cluster.wait_ready(0);
    assert_eq!(get(&format!("{key}7")).text().len(), value.len());
}

fn the_others_go_on_without_a_member_whose_directory_has_moved(protocol: Protocol) {
    let mut cluster = Cluster::start(protocol, 3);
    write(&format!("{}/k", cluster.url(0)), b"1");
    let leader = cluster.leader();
    let moved = leader.unwrap_or(0);
    let (other, third) = ((moved + 1) % 3, (moved + 2) % 3);
    let (key, aside) = (format!("{}/k", cluster.url(other)), cluster.dir.path().join("aside"));
    fs::rename(data(&cluster, moved), &aside).unwrap();
    expect_fault(&cluster, moved);
    wait_until("another member leads", || leader.is_none() || cluster.leader() != leader);
    write(&key, b"2");
    wait_for_value(200, || get(&format!("{}/health", cluster.url(other))).status);
    assert_eq!(get(&format!("{}/late", cluster.url(other))).text(), "v");
    let (url, v2) = (cluster.url(moved), "v2/keys/k");
    match protocol {
        Protocol::Caspaxos => {
            assert_eq!(get(&format!("{url}/k")).text(), "2");
            assert_eq!(request("DELETE", &format!("{url}/{v2}"), None).unwrap().status, 200);
        }
        Protocol::Raft => {
            let read = get(&format!("{url}/k?consistency=linearizable"));
            assert!(read.status == 503 && read.text().contains(GONE), "{read:?}");
            // etcd's clients try another member only if the connection fails.
            assert!(request("GET", &format!("{url}/{v2}"), None).is_err());
        }
    }

    cluster.kill(third);
    assert_ne!(put(&key, b"3").status, 204, "the member has counted towards a quorum");

    fs::rename(aside, data(&cluster, moved)).unwrap();
    wait_until("writes resume", || put(&key, b"4").status == 204);
    cluster.wait_ready(moved);
    assert_eq!(get(&format!("{url}/{v2}")).status, 200);
    assert_eq!(get(&format!("{}/k", cluster.url(moved))).text(), "4");
}

fn self_repair_does_not_restart_a_member_whose_files_are_deleted(protocol: Protocol) {
    let address = own_address();
    let mut file = file_at(&address, protocol, 3);
    file["self_repair"] = true.into();
    let cluster = Cluster::of_file(protocol, &file, address);
    write(&format!("{}/k", cluster.url(0)), b"v");
    wait_until("it has its repair record", || data(&cluster, 2).join("repair.json").exists());
    // The directory stays, as a mount point does.
    for entry in fs::read_dir(data(&cluster, 2).join("store")).unwrap() {
        fs::remove_file(entry.unwrap().path()).unwrap();
    }
    expect_fault(&cluster, 2);
    let started = request("POST", &format!("{}/v2/admin/scrub", cluster.url(2)), None).unwrap();
    assert!(started.status < 300, "{started:?}");
    cluster.wait_for_log(2, "a scrub has found damage");
    let log = cluster.wait_for_log(2, "the damaged store serves until");
    assert!(!log.contains("starting again"), "{log}");
    assert_eq!(get(&format!("{}/livez", cluster.url(2))).status, 200);
}

fn links_bind_mounts_and_overlays_are_no_fault(protocol: Protocol) {
    // The directory starts in the overlay's lower layer, and the first write copies it up.
    let mount = "mkdir -p lower/p1/store rest one two && mount -t tmpfs none rest && \
                 mkdir rest/upper rest/work && mount -t overlay none one \
                 -o lowerdir=lower,upperdir=rest/upper,workdir=rest/work && \
                 mount --bind one two && ln -s one data && exec \"$@\"";
    let address = own_address();
    let file = file_at(&address, protocol, 1);
    let cluster = Cluster::with_command(protocol, &file, address, move || {
        let mut command = with_own_mounts();
        command.args(["sh", "-c", mount, "sh"]).arg(program("gryadka"));
        command
    })
    .started();
    let (link, key) = (cluster.dir.path().join("data"), format!("{}/k", cluster.url(0)));
    fs::remove_file(&link).and_then(|()| symlink("two", &link)).unwrap();
    // Long enough for several checks, and for the store to rename its manifest and its segments.
    let (began, mut writes) = (Instant::now(), 0_u64);
    while began.elapsed() < Duration::from_secs(5) || writes < 140 {
        let bytes = if writes < 140 { 1_000_000 } else { 1 };
        let answer = put(&key, &vec![writes as u8; bytes]);
        assert!(!answer.text().contains(GONE), "{answer:?}");
        writes += 1;
    }
    assert!(!cluster.log(0).contains(GONE), "{}", cluster.log(0));
}

fn only_a_restart_reports_existing_data(protocol: Protocol) {
    let address = own_address();
    let cluster = Cluster::prepare(protocol, &file_at(&address, protocol, 1), address);
    // An empty `store/`, such as a mount point, is not data.
    fs::create_dir_all(data(&cluster, 0).join("store")).unwrap();
    let mut cluster = cluster.started();
    cluster.wait_for_log(0, "store, new and empty");
    write(&format!("{}/k", cluster.url(0)), b"v");
    cluster.kill(0);
    cluster.launch(0);
    cluster.wait_for_log(0, "store, with existing data");
}

#[test]
fn gryadka_etcd_stays_alive_and_saves_a_snapshot_without_its_directory() {
    let site = Site::new();
    let member = site.start(1, "");
    wait_for_log(&member, "store, new and empty");
    site.call(1, "kv/put", &json!({ "key": "aw==", "value": "dg==" }));
    let etcdctl = |words| site.shell(&format!("etcdctl --endpoints HOST:11379 {words}"));
    etcdctl("user add root:secret").and_then(|_| etcdctl("auth enable")).unwrap();
    fs::remove_dir_all(site.path("m1/member")).unwrap();
    wait_for_log(&member, GONE);
    let status = |path| get(&format!("{}/{path}", site.url(1))).status;
    assert_eq!(["health", "readyz"].map(status), [503; 2]);
    assert_eq!(["livez", "health?exclude=NOSPACE&serializable=true"].map(status), [200; 2]);
    for words in ["--user root:secret del k", "--user root:secret lease grant 5"] {
        let error = etcdctl(words).unwrap_err();
        assert!(error.contains(GONE), "{error}");
    }
    etcdctl("--user root:secret snapshot save saved.db").unwrap();
    let backup = "backup --endpoints HOST:11379 --user root:secret saved.jsonl";
    site.shell(&format!("{} {backup}", program("gryadkactl").display())).unwrap();
}

#[test]
fn a_disk_that_is_mounted_while_a_new_member_waits_is_left_alone() {
    let site = Site::new();
    let both = "--initial-cluster=m1=http://HOST:11380,m2=http://HOST:12380";
    let mut first = site.start(1, both);
    let peer = site.peer(1).replace("http://", "");
    wait_until("it waits for the other member", || {
        first.log().contains("wait") && std::net::TcpStream::connect(&peer).is_ok()
    });
    fs::rename(site.path("m1"), site.path("stray")).unwrap();
    fs::create_dir(site.path("m1")).unwrap();
    let _second = site.start(2, both);
    assert!(!wait_for_end(&mut first).success());
    assert!(first.log().contains("is no longer the directory"), "{}", first.log());
    assert_eq!(fs::read_dir(site.path("m1")).unwrap().count(), 0);
}

#[test]
fn etcds_clients_use_the_other_members_until_no_others_have_the_data() {
    let site = Site::new();
    let all = "--initial-cluster=m1=http://HOST:11380,m2=http://HOST:12380,m3=http://HOST:13380";
    let members = [1, 2, 3].map(|member| site.start(member, all));
    let key = json!({ "key": "aw==" });
    (1..=3).for_each(|member| drop(site.call(member, "kv/put", &key)));
    let etcdctl = |ports: &str, words: &str| {
        let endpoints = Vec::from_iter(ports.chars().map(|it| format!("HOST:1{it}379"))).join(",");
        site.shell(&format!("etcdctl --command-timeout 60s --endpoints {endpoints} {words}"))
    };
    let is_served = |member| !site.try_call(member, "kv/range", &key).is_null();

    fs::rename(site.path("m1"), site.path("aside")).unwrap();
    wait_until("it turns clients away", || !is_served(1));
    for count in 0..15 {
        etcdctl("123", &format!("put k {count}")).unwrap();
        assert_eq!(etcdctl("123", "get --print-value-only k").unwrap().trim(), count.to_string());
    }
    assert!(get(&format!("{}/health", site.url(1))).text().contains(GONE));

    // Without a quorum of others, each member lets its data be saved.
    for (member, name) in members.iter().zip(["m1", "m2", "m3"]).skip(1) {
        fs::remove_dir_all(site.path(name).join("member")).unwrap();
        wait_for_log(member, GONE);
    }
    for member in 1..=3 {
        wait_until("it admits clients", || is_served(member));
        etcdctl(&member.to_string(), &format!("snapshot save {member}.db")).unwrap();
    }
}
