//! `recover` and `--rebuild` check first, and work with TLS, new addresses and volumes.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use net::tls::Authority;

use super::{curl, failure, issue, operate, with_certificates, write_secure};
use crate::support::{Protocol, own_address, program, start, wait_for_log, wait_until};

on_both_protocols! {
    the_last_disk_is_verified_and_moves_to_a_new_address
}

fn read_secure(directory: &Path, url: &str) -> String {
    let mut response = Default::default();
    wait_until("it serves", || {
        response = curl(directory, "--cacert certs/ca.pem", url);
        response.0 == "200"
    });
    response.1
}

fn the_last_disk_is_verified_and_moves_to_a_new_address(protocol: Protocol) {
    const RECOVER: &str = "recover deployment/p1.json --yes-i-lose";
    let mut cluster = with_certificates(protocol, 2);
    let directory = &cluster.dir.path().to_owned();
    (0..2).for_each(|node| cluster.launch(node));
    ["first-value", "last-value"]
        .iter()
        .for_each(|value| write_secure(directory, &cluster.url(0), value));
    (0..2).for_each(|node| cluster.kill(node));

    let segment = directory.join("data/p1/store/0000000001.log");
    let intact = fs::read(&segment).unwrap();
    let mut corrupt = intact.clone();
    corrupt[memchr::memmem::find(&intact, b"first-value").unwrap()] ^= 1;
    fs::write(&segment, &corrupt).unwrap();
    assert!(failure(directory, &format!("gryadkactl {RECOVER}")).contains("restore a backup"));
    assert!(fs::read(&segment).unwrap() == corrupt);
    fs::write(&segment, &intact).unwrap();

    let (file, address) = (directory.join("cluster.json"), own_address());
    fs::write(&file, fs::read_to_string(&file).unwrap().replace(&cluster.address, &address))
        .unwrap();
    operate(directory, "deploy cluster.json", &[]);
    assert!(failure(directory, &format!("gryadkactl {RECOVER}")).contains("subjectAltName lacks"));
    assert!(fs::read(&segment).unwrap() == intact);
    operate(directory, "certs cluster.json p1", &[]);
    operate(directory, RECOVER, &[]);
    cluster.launch(0);
    let url = cluster.url(0).replace(&cluster.address, &address);
    assert_eq!(read_secure(directory, &format!("{url}/k")), "last-value");
    write_secure(directory, &url, "moved");
}

#[test]
fn a_member_on_a_volume_is_rebuilt_with_its_certificate() {
    let (root, volume) = (tempfile::tempdir().unwrap(), crate::support::memory_directory());
    let (directory, host) = (root.path(), own_address());
    symlink(&volume, directory.join("raftkvd-3")).unwrap();
    Authority::open(&directory.join("certs/ca.pem")).unwrap();
    let url = |id| format!("https://{host}:800{id}");
    let peers = [1, 2, 3].map(|id| format!("https://{host}:810{id}")).join(",");
    let common = |id| {
        format!(
            "--host {host} --port 800{id} --trusted-ca-file certs/ca.pem \
             --cert-file certs/{id}.pem --key-file certs/{id}.key"
        )
    };
    let line = |id| format!("--id {id} --cluster {peers} {}", common(id));
    let launch = |line: &str, log: &str| {
        let mut command = Command::new(program("raftkvd"));
        command.args(line.split(' ')).current_dir(directory);
        start(command, &directory.join(log))
    };
    let mut members = [1, 2, 3].map(|id| {
        issue(
            directory,
            &id.to_string(),
            "ca",
            &format!("subjectAltName=DNS:raftkvd-{id},IP:{host}"),
        );
        launch(&line(id), &format!("{id}.log"))
    });
    write_secure(directory, &url(3), "v");
    members[2].kill();
    assert!(!directory.join("raftkvd-3-snap").exists());
    fs::create_dir(volume.path().join("snapshots")).unwrap();
    let foreign = ["store/notes", "snapshots/backup.snap", "snapshots/notes.tmp"]
        .map(|name| volume.path().join(name));
    foreign.iter().for_each(|path| fs::write(path, "the operator's").unwrap());
    let other = storage::ReplicaIdentity { cluster: "raftkv".into(), id: 9 };
    let store = directory.join("other/store");
    storage::claim(&storage::Disk::open(&store).unwrap(), &store, other.into()).unwrap();

    write_secure(directory, &url(1), "w");
    let rebuild = format!("{} --rebuild {}", line(3), url(1));
    for (mistake, expected) in [
        ("--users none.json", "none.json: cannot be read"),
        ("--name other", "subjectAltName lacks"),
        ("--data-dir 1.log", "cannot be written"),
        ("--data-dir other", "holds replica 9"),
    ] {
        wait_until(expected, || {
            let why = failure(directory, &format!("raftkvd {rebuild} {mistake}"));
            assert!(why.contains(expected) || why.contains("status 503"), "{why}");
            why.contains(expected)
        });
    }
    assert!(read_secure(directory, &format!("{}/v2/members", url(1))).contains(r#""id":"3""#));
    let mut successor = launch(&rebuild, "rebuilt.log");
    wait_until("it is replaced", || {
        // An election interrupts it, and a rerun resumes.
        if successor.ended().is_some() {
            wait_for_log(&successor, "resumes here");
            successor.start().unwrap();
        }
        successor.log().contains(" from now on")
    });
    assert_eq!(read_secure(directory, &format!("{}/k", url(3))), "w");
    successor.kill();
    let log = successor.log();
    let options = log.split_once("start it with ").unwrap().1.split_once(" from now on").unwrap().0;
    let _restarted = launch(&format!("{options} {}", common(3)), "restarted.log");
    write_secure(directory, &url(3), "x");
    assert!(foreign.iter().all(|path| path.exists()) && !directory.join("raftkvd-4").exists());
}
