//! What is true of the embedded store only.

use std::assert_matches;
use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use acceptor_store::{AcceptorIdentity, AcceptorStore, EmbeddedStore, StoreError};
use caspaxos::repair::{Next, Repairer, Statuses, retirement};
use caspaxos::{AcceptorId, Call, Configuration, Epoch, Fence, MembershipRequest, Reply, Request};
use health::capacity::Stage;
use storage::{
    Disk, Durability, OpenError, ReplicaIdentity, SimulatedDirectory, Space, StoppedStore, Writes,
    claim,
};

use super::subject::*;

fn open(directory: &Path) -> Result<EmbeddedStore, OpenError> {
    EmbeddedStore::open(directory, identity()).map(confirmed)
}

#[test]
fn a_directory_in_use_is_refused() {
    let subject = EmbeddedSubject::new();
    let error = open(subject.path()).err().unwrap();
    let directory = subject.path().display();
    let expected = format!("{directory} is in use by another process; stop it first");
    assert_eq!(error.to_string(), expected);
}

#[test]
fn the_directory_of_another_acceptor_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    drop(open(directory.path()).unwrap());
    let wanted = |cluster: &str, acceptor| AcceptorIdentity {
        cluster: cluster.into(),
        acceptor: AcceptorId::from(acceptor),
    };
    for other in [wanted("other", "a1"), wanted("test", "a2")] {
        let message =
            EmbeddedStore::open(directory.path(), other.clone()).err().unwrap().to_string();
        let names = [
            directory.path().to_str().unwrap(),
            "holds acceptor a1 of cluster \"test\"",
            "give each acceptor a data directory of its own",
        ];
        let asked = [format!("{:?}", other.cluster), other.acceptor.to_string()];
        for part in names.into_iter().chain(asked.iter().map(String::as_str)) {
            assert!(message.contains(part), "{message:?} lacks {part:?}");
        }
    }
    open(directory.path()).unwrap();
}

#[test]
fn a_directory_is_created_with_its_parents() {
    let directory = tempfile::tempdir().unwrap();
    drop(open(&directory.path().join("data/p1")).unwrap());
    assert!(directory.path().join("data/p1").is_dir());
}

#[test]
fn a_path_that_is_no_directory_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("file");
    File::create(&path).unwrap();
    assert!(open(&path).err().unwrap().to_string().contains(path.to_str().unwrap()));
}

#[test]
fn a_replica_may_use_the_disk_beside_the_acceptor() {
    let directory = tempfile::tempdir().unwrap();
    let disk = Disk::open(directory.path()).unwrap();
    let store = EmbeddedStore::new(disk.clone(), directory.path(), identity(), 1);
    let mut store = admitted(store.unwrap());
    let replica = ReplicaIdentity { cluster: "test".into(), id: 1 };
    claim(&disk, directory.path(), replica.into()).unwrap();
    let mut writes = Writes::default();
    writes.put(Space::Log, "entry", "1");
    disk.commit(writes, Durability::Later).unwrap();
    store.serve(&[put("k", 1, "a")]).unwrap();
    assert_eq!(disk.view().get(Space::Log, b"entry").unwrap().as_deref(), Some(&b"1"[..]));
}

#[test]
fn a_damaged_register_breaks_the_store_for_good() {
    let directory = tempfile::tempdir().unwrap();
    let disk = Disk::open(directory.path()).unwrap();
    let store = EmbeddedStore::new(disk.clone(), directory.path(), identity(), 1);
    let mut store = admitted(store.unwrap());
    store.serve(&[put("good", 1, "a"), put("bad", 1, "b")]).unwrap();
    let mut writes = Writes::default();
    writes.put(Space::Registers, "bad", &[9, 9, 9][..]);
    disk.commit(writes, Durability::Now).unwrap();
    // What a store wrote itself it does not read again.
    let store = EmbeddedStore::new(disk.clone(), directory.path(), identity(), 1).unwrap();
    let mut store = confirmed(store);
    store.serve(&[read("good")]).unwrap();
    let calls = [put("good", 2, "c"), read("bad")];
    let message = store.serve(&calls).unwrap_err().to_string();
    for part in [directory.path().to_str().unwrap(), "\"bad\"", "damaged"] {
        assert!(message.contains(part), "{message:?} lacks {part:?}");
    }
    assert_eq!(store.serve(&[read("good")]).unwrap_err().to_string(), message);
    // Nothing of the group was written.
    drop(store);
    let mut store = confirmed(EmbeddedStore::new(disk, directory.path(), identity(), 1).unwrap());
    let good = was_read(ballot(1), value("a", ballot(1)));
    assert_eq!(store.serve(&[read("good")]).unwrap(), [good]);
    assert_matches!(store.serve(&[list("", None, 1)]), Err(StoreError::Broken { .. }));
}

#[test]
fn damage_is_refused_with_its_place() {
    let mut subject = EmbeddedSubject::new();
    for counter in 1..20 {
        subject.ask(put(&format!("k{counter}"), counter, "some text"));
    }
    let image = crash_image(subject.path());
    let path = image.path().join("0000000001.log");
    let mut content = std::fs::read(&path).unwrap();
    let at = content.windows(9).position(|at| at == b"some text").unwrap();
    content[at] ^= 1;
    std::fs::write(&path, content).unwrap();
    let message = open(image.path()).err().unwrap().to_string();
    let offset = format!("offset {}", at / 512 * 512);
    for part in [path.to_str().unwrap(), &offset, "replace the acceptor"] {
        assert!(message.contains(part), "{message:?} lacks {part:?}");
    }
}

#[test]
fn a_directory_of_the_former_store_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(directory.path().join("keyspaces")).unwrap();
    let stopped = StoppedStore::open(directory.path()).unwrap();
    let read = [stopped.verify().err(), stopped.dump(|_, _, _| {}).err()];
    drop(stopped);
    for refused in [open(directory.path()).err()].into_iter().chain(read) {
        let message = refused.unwrap().to_string();
        assert!(
            message.contains("format 4 or older") && message.contains("migrate.md"),
            "{message}"
        );
    }
}

/// Set for the process that [`a_failed_write_ends_the_store`] starts.
const FULL_DISK: &str = "GRYADKA_TEST_FULL_DISK";

#[test]
fn a_failed_write_ends_the_store() {
    if let Some(directory) = std::env::var_os(FULL_DISK) {
        return write_until_it_fails(Path::new(&directory));
    }
    let directory = tempfile::tempdir().unwrap();
    drop(open(directory.path()).unwrap());
    // This process cannot write beyond the first two megabytes of a file.
    let output = Command::new("sh")
        .args(["-c", "trap '' XFSZ; ulimit -f 4000; exec \"$0\" \"$@\""])
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", "stores::embedded::a_failed_write_ends_the_store", "--nocapture"])
        .env(FULL_DISK, directory.path())
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{output:?}");
    let acknowledged = text.lines().find_map(|line| line.strip_prefix("acknowledged "));
    let acknowledged: u64 = acknowledged.unwrap().parse().unwrap();
    assert!(acknowledged > 2);
    let mut store = open(directory.path()).unwrap();
    for counter in 1..=acknowledged {
        let expected = was_read(ballot(counter), value(large(), ballot(counter)));
        assert_eq!(store.serve(&[read(&format!("k{counter}"))]).unwrap(), [expected]);
    }
}

fn large() -> Vec<u8> {
    vec![7; 50_000]
}

fn write_until_it_fails(directory: &Path) {
    let mut store = admitted(open(directory).unwrap());
    for counter in 1..100 {
        let value = value(large(), ballot(counter));
        let call = accept(&format!("k{counter}"), ballot(counter), value, ballot(counter));
        if let Err(error) = store.serve(&[call]) {
            assert_matches!(error, StoreError::Broken { .. });
            assert!(error.to_string().contains("0000000001.log"), "{error}");
            // Not even what it knows: nobody knows what is on the disk.
            assert!(store.serve(&[read("k1")]).is_err());
            println!("\nacknowledged {}", counter - 1);
            return;
        }
    }
    panic!("no write failed");
}

#[test]
fn full_memory_takes_new_keys_only_for_the_rescan_after_a_retirement() {
    let disk = Disk::simulated(&SimulatedDirectory::default(), 64 << 10);
    let store = EmbeddedStore::new(disk.clone(), Path::new("simulated"), identity(), 1);
    let mut store = admitted(store.unwrap());
    let three = [identity().acceptor, "b".into(), "c".into()];
    let whole = Configuration::uniform(Epoch(1), &three, 2, 2);
    let Reply::Status(mut status) = store.serve(&[in_epoch(0, Request::Status)]).unwrap().remove(0)
    else {
        panic!("it has no status")
    };
    status.note_space(retirement::Space { limit_bytes: 0, tombstone_bytes: 1, free_bytes: 0 });
    let ours = status.cluster.unwrap();
    let statuses = Statuses::from_iter(three[..2].iter().map(|id| (id.clone(), status.clone())));
    let mut repairer = Repairer::new(Duration::ZERO);
    let mut after =
        |now: &Configuration| match repairer.next(Duration::ZERO, ours, now, statuses.clone()) {
            Next::Step(step) => now.after(step).unwrap(),
            other => panic!("{other:?} follows {now:?}"),
        };
    let retired = after(&whole);
    let rescanned = after(&retired);
    for (now, stage, expected) in [
        (&whole, Stage::Full, Reply::Full),
        (&retired, Stage::Exhausted, Reply::Full),
        (&retired, Stage::Full, Reply::Accepted),
        (&rescanned, Stage::Full, Reply::Full),
    ] {
        let (epoch, configuration) = (now.epoch, Some(now.clone()));
        let fence = Fence { epoch, configuration, ..Fence::default() };
        let raise = Request::Membership(MembershipRequest::RaiseFence { fence });
        store.serve(&[in_epoch(epoch.0, raise)]).unwrap();
        let account = disk.shared_account().update(|account| {
            account.memory.measurement.limit_bytes = 100 << 20;
            account.memory.data_memory.key_bytes = (stage.percent() + 1) << 20;
        });
        assert_eq!(account.stage, stage);
        let write = Call { epoch, ..put(&format!("k{}", epoch.0), 1, "a") };
        assert_eq!(store.serve(&[write]).unwrap(), [expected], "{stage:?} {now:?}");
    }
}

#[test]
fn a_full_disk_takes_no_changes_and_is_read() {
    let (files, nowhere) = (SimulatedDirectory::default(), Path::new("simulated"));
    let disk = Disk::simulated(&files, 64 << 10);
    let mut store = admitted(EmbeddedStore::new(disk.clone(), nowhere, identity(), 1).unwrap());
    store.serve(&[put("k", 1, "a")]).unwrap();
    files.set_capacity(Some(files.size_bytes() + (1 << 20)));
    disk.tidy().unwrap();
    let before = store.serve(&[read("k")]).unwrap();
    assert_eq!(store.serve(&[put("k", 2, "b")]).unwrap(), [Reply::Full]);
    assert_eq!(store.serve(&[prepare("k", ballot(3))]).unwrap(), [Reply::Full]);
    assert_eq!(store.serve(&[read("k")]).unwrap(), before);
    files.set_capacity(None);
    disk.tidy().unwrap();
    assert_eq!(store.serve(&[put("k", 2, "b")]).unwrap(), [Reply::Accepted]);
}
