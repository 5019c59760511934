//! All keys are saved while a cluster serves, and written to one of the other protocol.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Instant;

use backup::{Entry, Format, Reader, Writer};
use bytes::Bytes;
use kv::{Key, Record};

use super::width_warning;
use crate::support::campaign::rounds;
use crate::support::load::Load;
use crate::support::{Cluster, Protocol, get, program, put, request, wait_until, write};

fn command(command: &str, cluster: &Cluster, file: &Path, more: &[&str]) -> Command {
    let mut gryadkactl = Command::new(program("gryadkactl"));
    gryadkactl.arg(command).arg("--cluster").arg(cluster.dir.path().join("cluster.json"));
    gryadkactl.arg(file).args(more);
    gryadkactl
}

fn gryadkactl(name: &str, cluster: &Cluster, file: &Path, more: &[&str]) -> Output {
    command(name, cluster, file, more).output().unwrap()
}

#[test]
fn a_backup_goes_to_a_real_etcd_and_back() {
    let (raft, etcd) = (Cluster::start(Protocol::Raft, 1), Cluster::etcd(1));
    let keys = [("color", "green\n"), ("directory/a b", "\u{433}"), ("empty", "")];
    for (key, value) in keys {
        write(&format!("{}/{}", raft.url(0), key.replace(' ', "%20")), value.as_bytes());
    }
    let files = tempfile::tempdir().unwrap();
    let [ours, theirs] = ["ours", "theirs"].map(|name| files.path().join(name));
    assert_eq!(said(&gryadkactl("backup", &raft, &ours, &[])), "3 keys\n");
    let with_etcd = |command: &str, file: &Path| {
        let mut gryadkactl = Command::new(program("gryadkactl"));
        gryadkactl.arg(command).args(["--etcd", &etcd.host(0)]).arg(file).output().unwrap()
    };
    let warning = "warning: this server cannot raise its indices; earlier ones may be reused";
    assert_eq!(said(&with_etcd("restore", &ours)), format!("3 keys written\n{warning}\n"));
    assert_eq!(with_etcd("restore", &ours).status.code(), Some(3), "it has keys");
    let warning = "warning: etcd does not list hidden keys (_name) or v3 keys; they are not saved";
    assert_eq!(said(&with_etcd("backup", &theirs)), format!("3 keys\n{warning}\n"));
    let other = Cluster::start(Protocol::Caspaxos, 1);
    let (restored, wide) = (gryadkactl("restore", &other, &theirs, &[]), width_warning());
    assert_eq!(said(&restored), format!("3 keys written\n{wide}"));
    for (key, value) in keys {
        let found = get(&format!("{}/{}", other.url(0), key.replace(' ', "%20")));
        assert_eq!(found.text(), value, "{key}");
    }
    // One of our nodes gives what JSON cannot have, and a link to a backup stays one.
    let (photo, link) = (b"\xff\0", files.path().join("link"));
    write(&format!("{}/photo", raft.url(0)), photo);
    std::os::unix::fs::symlink(&theirs, &link).unwrap();
    let mut backup = Command::new(program("gryadkactl"));
    backup.args(["backup", "--etcd", &raft.host(0)]).arg(&link);
    let name = theirs.display();
    let kept = format!("the previous {name} comes from another cluster, so it is kept as {name}");
    assert_eq!(said(&backup.output().unwrap()), format!("4 keys\nwarning: {kept}.kept-1\n"));
    assert!(link.is_symlink());
    let merged = gryadkactl("restore", &other, &theirs, &["--merge", "keep"]);
    assert_eq!(said(&merged), format!("1 keys written\n{wide}note: 3 existing keys were kept\n"));
    assert_eq!(get(&format!("{}/photo", other.url(0))).body, photo);
}

fn said(output: &Output) -> String {
    let both = [&output.stdout[..], &output.stderr[..]].concat();
    crate::support::without_cluster_name(&String::from_utf8_lossy(&both))
}

#[test]
fn a_backup_is_restored_on_the_other_protocol() {
    let raft = Cluster::start(Protocol::Raft, 3);
    let caspaxos = Cluster::start(Protocol::Caspaxos, 3);
    let large = vec![0xfe; 1 << 20];
    let keys: [(&str, &[u8]); 5] = [
        ("color", b"green\n\"\\"),
        ("directory/_hidden", b"\xff\x00\x01"),
        ("empty", b""),
        ("large", &large),
        ("%D0%B3%D1%80%D1%8F%D0%B4%D0%BA%D0%B0", b"bed"),
    ];
    for (key, value) in keys {
        write(&format!("{}/{key}", raft.url(0)), value);
    }
    write(&format!("{}/gone", raft.url(0)), b"v");
    let deleted = request("DELETE", &format!("{}/v2/keys/gone", raft.url(1)), None);
    assert_eq!(deleted.unwrap().status, 200);
    for number in 0..300 {
        write(&format!("{}/many/{number}", raft.url(number % 3)), &[b'x'; 1000]);
    }

    let files = tempfile::tempdir().unwrap();
    let (mut from, wide) = (&raft, width_warning());
    for (turn, to) in [&caspaxos, &Cluster::start(Protocol::Raft, 1)].into_iter().enumerate() {
        let file = files.path().join(format!("{turn}.backup"));
        let saved = gryadkactl("backup", from, &file, &[]);
        assert_eq!(said(&saved), "305 keys\n");
        let restored = gryadkactl("restore", to, &file, &[]);
        assert_eq!(said(&restored), format!("305 keys written\n{wide}"));
        for (key, value) in keys {
            assert_eq!(get(&format!("{}/{key}", to.url(0))).body, value, "{key}");
        }
        assert_eq!(get(&format!("{}/many/299", to.url(0))).body, [b'x'; 1000]);
        assert_eq!(get(&format!("{}/gone", to.url(0))).status, 404);
        from = to;
    }

    // What is there stays, unless it is said otherwise.
    let file = files.path().join("0.backup");
    put(&format!("{}/color", caspaxos.url(0)), b"red");
    let color = || get(&format!("{}/color", caspaxos.url(1))).body;
    let refused = gryadkactl("restore", &caspaxos, &file, &[]);
    assert_eq!(refused.status.code(), Some(3), "{refused:?}");
    assert!(said(&refused).contains("--merge keep or --merge replace"), "{refused:?}");
    assert_eq!(
        said(&gryadkactl("restore", &caspaxos, &file, &["--merge", "keep"])),
        format!("0 keys written\n{wide}note: 305 existing keys were kept\n")
    );
    assert_eq!(color(), b"red");
    let replaced = gryadkactl("restore", &caspaxos, &file, &["--merge", "replace"]);
    assert_eq!(said(&replaced), format!("305 keys written\n{wide}"));
    assert_eq!(color(), b"green\n\"\\");

    // A part of it, by its lines.
    let backup = BufReader::new(zstd::Decoder::new(File::open(&file).unwrap()).unwrap());
    let lines = backup.lines().map(Result::unwrap).filter(|line| line.contains("\"color\""));
    let part = files.path().join("part");
    fs::write(&part, lines.collect::<String>()).unwrap();
    put(&format!("{}/color", caspaxos.url(0)), b"red");
    let replaced = gryadkactl("restore", &caspaxos, &part, &["--lines", "--merge", "replace"]);
    assert_eq!(said(&replaced), format!("1 keys written\n{wide}"));
    assert_eq!(color(), b"green\n\"\\");

    // A damaged one changes nothing.
    let mut bytes = std::fs::read(&file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&file, bytes).unwrap();
    put(&format!("{}/color", caspaxos.url(0)), b"red");
    let refused = gryadkactl("restore", &caspaxos, &file, &["--merge", "replace"]);
    assert_eq!(refused.status.code(), Some(2), "{refused:?}");
    assert!(said(&refused).contains("it is damaged between lines"), "{refused:?}");
    assert_eq!(color(), b"red");
}

/// A backup that nobody made, of keys that begin with "many/".
fn backup_of(count: usize) -> Vec<u8> {
    let record = |number: usize| Record {
        value: Some(format!("{number:0100}").into()),
        created_index: 1,
        modified_index: 1,
    };
    let key = |number: usize| Key::try_from(format!("many/{number:07}").as_str()).unwrap();
    let (mut writer, mut bytes) =
        Writer::begin("none", String::new(), "none", None, Format::Plain, false);
    for first in (0..count).step_by(1000) {
        let numbers = first..count.min(first + 1000);
        let nodes = numbers.map(|number| kv::v2::Node::from_record(key(number), record(number)));
        bytes.extend(writer.nodes(nodes.collect()).unwrap());
    }
    bytes.extend(writer.end(None));
    bytes
}

/// What a cluster has under "many/", by a backup that goes to this file.
fn many_of(cluster: &Cluster, file: &Path) -> BTreeMap<Key, Bytes> {
    assert!(gryadkactl("backup", cluster, file, &[]).status.success());
    let lines = BufReader::new(zstd::Decoder::new(File::open(file).unwrap()).unwrap());
    let mut reader = Reader::begin(lines).unwrap();
    let all = std::iter::from_fn(|| reader.next_entry().unwrap()).filter_map(|entry| match entry {
        Entry::Node(item) => Some((item.key, item.value?)),
        _ => None,
    });
    all.filter(|(key, _)| key.as_str().starts_with("many/")).collect()
}

/// `bin/campaign backup` does it with a million.
#[test]
fn many_keys_go_from_one_protocol_to_the_other_whoever_is_killed() {
    crate::support::deadlines::lengthen();
    let count = rounds(5_000, 1_000_000);
    let files = tempfile::tempdir().unwrap();
    let names = ["first", "second", "third"];
    let [first, second, third] = names.map(|name| files.path().join(name));
    fs::write(&first, backup_of(count)).unwrap();
    let (caspaxos, raft) =
        (Cluster::start(Protocol::Caspaxos, 3), Cluster::start(Protocol::Raft, 3));
    let timed = |name: &str, cluster: &Cluster, file: &Path, more: &[&str]| {
        let began = Instant::now();
        let output = gryadkactl(name, cluster, file, more);
        println!("{name} of {count} keys, {:?}: {:.1?}", cluster.protocol, began.elapsed());
        assert!(output.status.success(), "{}", said(&output));
        said(&output)
    };

    // A restore that is killed goes on where it was.
    let quiet = |name, cluster, file| {
        let mut command = command(name, cluster, file, &[]);
        command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
    };
    let mut killed = quiet("restore", &caspaxos, &first);
    wait_until("the restore has begun", || {
        get(&format!("{}/v2/admin/restore", caspaxos.url(0))).json()["empty"] == false
    });
    killed.kill().unwrap();
    killed.wait().unwrap();
    timed("restore", &caspaxos, &first, &["--merge", "keep"]);
    let all = many_of(&caspaxos, &third);
    assert_eq!(all.len(), count);

    // Of a backup that is killed there is nothing, or all.
    let load = Load::writers_after_restore(&caspaxos);
    let mut killed = quiet("backup", &caspaxos, &second);
    let unfinished = || fs::read_dir(files.path()).unwrap().count() > 2;
    wait_until("a backup begins", unfinished);
    killed.kill().unwrap();
    killed.wait().unwrap();
    if second.exists() {
        assert!(gryadkactl("backup", &caspaxos, &second, &["--verify"]).status.success());
    }
    timed("backup", &caspaxos, &second, &[]);
    load.finish_and_check(&caspaxos);
    timed("restore", &raft, &second, &[]);
    assert!(many_of(&raft, &third) == all, "the clusters differ");
}
