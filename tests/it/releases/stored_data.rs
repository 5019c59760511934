//! Data directories, configuration files and backups that earlier releases wrote. See
//! `tests/releases/README.md`.

mod feature_level;
mod fixture;
mod migration;
mod v3;

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use config::Cluster as ClusterFile;

use self::fixture::{Fixture, OLDEST, check_values, isolated, releases, run};
use crate::support::{Cluster, Protocol, file_at, own_address, program};

/// The release folders that have a file of this name.
fn releases_with(name: &str) -> Vec<PathBuf> {
    let folders = fs::read_dir(releases()).unwrap().map(|entry| entry.unwrap().path());
    let folders: Vec<_> = folders.filter(|folder| folder.join(name).exists()).collect();
    assert!(!folders.is_empty(), "no release has {name}");
    folders
}

fn opens_in_every_release(kind: &str) {
    isolated(|| {
        for release in releases_with(&format!("{kind}.tar.xz")) {
            println!("{}", release.display());
            let mut fixture = Fixture::unpack(&release, kind);
            if release.ends_with(OLDEST) {
                fixture.migrate(kind);
            }
            fixture.start_redis();
            fixture.start_nodes();
            fixture.check();
        }
    });
}

#[test]
fn embedded_acceptors_open() {
    opens_in_every_release("caspaxos");
}

#[test]
fn redis_acceptors_open() {
    opens_in_every_release("redis");
}

#[test]
fn raft_replicas_open() {
    opens_in_every_release("raft");
}

#[test]
fn raftkvd_members_open() {
    opens_in_every_release("raftkvd");
}

#[test]
fn gryadka_etcd_members_open() {
    opens_in_every_release("gryadka-etcd");
}

#[test]
fn backups_restore_into_both_protocols() {
    for release in releases_with("raft.backup") {
        let expected = Fixture::unpack(&release, "raft").expected;
        for protocol in [Protocol::Caspaxos, Protocol::Raft] {
            let address = own_address();
            let file = file_at(&address, protocol, 1);
            let cluster = Cluster::of_file(protocol, &file, address);
            let path = cluster.dir.path().join("restore.json");
            fs::write(&path, file.to_string()).unwrap();
            let mut restore = Command::new(program("gryadkactl"));
            run(
                restore.args(["restore", "--cluster"]).arg(path).arg(release.join("raft.backup")),
                0,
            );
            check_values(&cluster.url(0), &expected);
        }
    }
}

#[test]
fn shipped_cluster_files_load() {
    for release in releases_with("configs") {
        for file in fs::read_dir(release.join("configs")).unwrap() {
            assert!(!ClusterFile::load(&file.unwrap().path()).unwrap().endpoints().is_empty());
        }
    }
}
