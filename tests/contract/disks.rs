//! The promise of every disk: commits are whole and survive in order, views
//! stand still, states come and go.

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use storage::{
    Disk, DiskView, Durability, OpenError, Pair, ReplicaIdentity, SimulatedDirectory, Space,
    Writes, claim,
};
use tempfile::TempDir;

const STATE: Space = Space::State(1);

fn writes(changes: &[(Space, &str, Option<&str>)]) -> Writes {
    let mut writes = Writes::default();
    for &(space, key, value) in changes {
        match value {
            Some(value) => writes.put(space, key, value.to_owned()),
            None => writes.remove(space, key),
        }
    }
    writes
}

fn commit(disk: &Disk, changes: &[(Space, &str, Option<&str>)]) {
    disk.commit(writes(changes), Durability::Later).unwrap();
}

fn text(pairs: impl IntoIterator<Item = Pair>) -> Vec<(String, String)> {
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    pairs.into_iter().map(|(key, value)| (text(&key), text(&value))).collect()
}

fn all(view: &DiskView, space: Space) -> String {
    let pairs = view.scan(space, b"", None, usize::MAX).unwrap();
    let pairs = text(pairs).into_iter().map(|(key, value)| format!("{key}={value}"));
    pairs.collect::<Vec<_>>().join(" ")
}

#[test]
fn commits_are_read_at_once() {
    let files = OnFiles::new();
    let disk = files.disk();
    for durability in [Durability::Later, Durability::Now] {
        let changes = [(Space::Meta, "a", Some("1")), (Space::Log, "a", Some("2"))];
        disk.commit(writes(&changes), durability).unwrap();
        assert_eq!(disk.view().get(Space::Meta, b"a").unwrap().unwrap(), "1");
        assert_eq!(disk.view().get(Space::Log, b"a").unwrap().unwrap(), "2");
        assert_eq!(disk.view().get(Space::Log, b"b").unwrap(), None);
        commit(disk, &[(Space::Meta, "a", None), (Space::Log, "missing", None)]);
        assert_eq!(all(&disk.view(), Space::Meta), "");
        assert_eq!(all(&disk.view(), Space::Log), "a=2");
    }
    disk.commit(Writes::default(), Durability::Later).unwrap();
    disk.commit(Writes::default(), Durability::Now).unwrap();
}

#[test]
fn the_last_change_of_a_key_counts() {
    let files = OnFiles::new();
    let disk = files.disk();
    let there = ("k", Some("new"));
    for (first, second) in [(Some("old"), there.1), (None, there.1), (Some("old"), None)] {
        let writes = writes(&[(Space::Log, "k", first), (Space::Log, "k", second)]);
        assert_eq!(writes.size_bytes(), 2 + first.map_or(0, str::len) + second.map_or(0, str::len));
        assert!(!writes.is_empty());
        disk.commit(writes, Durability::Later).unwrap();
        let value = disk.view().get(Space::Log, b"k").unwrap();
        assert_eq!(value.as_deref(), second.map(str::as_bytes));
        commit(disk, &[(Space::Log, "k", Some("between"))]);
        assert_eq!(disk.view().get(Space::Log, b"k").unwrap().unwrap(), "between");
    }
}

#[test]
fn scans_keep_their_bounds() {
    let files = OnFiles::new();
    let disk = files.disk();
    let changes = ["a", "b", "c", "d"].map(|key| (Space::Log, key, Some("12")));
    commit(disk, &changes);
    commit(disk, &[(Space::Meta, "bb", Some("1"))]);
    type Case = (&'static [u8], Option<&'static [u8]>, usize, &'static str);
    let cases: [Case; 12] = [
        (b"", None, 999, "abcd"),
        (b"b", None, 999, "bcd"),
        (b"b\0", None, 999, "cd"),
        (b"", Some(b"c"), 999, "ab"),
        (b"", Some(b"c\0"), 999, "abc"),
        (b"bb", Some(b"cc"), 999, "c"),
        (b"b", Some(b"b"), 999, ""),
        (b"c", Some(b"b"), 999, ""),
        (b"e", None, 999, ""),
        (b"", None, 150, "ab"),
        (b"", None, 0, "a"),
        (b"b\0", None, 1, "c"),
    ];
    for (from, to, bytes, expected) in cases {
        let pairs = disk.view().scan(Space::Log, from, to, bytes).unwrap();
        let keys: String = text(pairs).into_iter().map(|(key, _)| key).collect();
        assert_eq!(keys, expected, "{from:?} {to:?} {bytes}");
    }
}

#[test]
fn the_last_pair_is_the_highest() {
    let files = OnFiles::new();
    let disk = files.disk();
    assert_eq!(disk.view().last(Space::Log).unwrap(), None);
    commit(disk, &[(Space::Log, "b", Some("2")), (Space::Log, "a", Some("1"))]);
    assert_eq!(disk.view().last(Space::Log).unwrap().unwrap().0, "b");
    commit(disk, &[(Space::Log, "b", None)]);
    assert_eq!(disk.view().last(Space::Log).unwrap().unwrap(), ("a".into(), "1".into()));
    commit(disk, &[(Space::Log, "a", None)]);
    assert_eq!(disk.view().last(Space::Log).unwrap(), None);
}

#[test]
fn what_is_before_a_key_can_be_removed() {
    let files = OnFiles::new();
    let disk = files.disk();
    let changes = ["a", "b", "c"].map(|key| (Space::Log, key, Some("1")));
    commit(disk, &changes);
    for before in [&b"b"[..], b"b", b"a"] {
        disk.remove_before(Space::Log, before).unwrap();
        assert_eq!(all(&disk.view(), Space::Log), "b=1 c=1");
        assert_eq!(disk.key_count(Space::Log), 2);
    }
    disk.remove_before(Space::Log, b"z").unwrap();
    commit(disk, &[(Space::Log, "z", Some("1"))]);
    assert_eq!(all(&disk.view(), Space::Log), "z=1");
}

#[test]
fn views_stand_still() {
    let files = OnFiles::new();
    let disk = files.disk();
    disk.create_state(1).unwrap();
    commit(disk, &[(Space::Meta, "current", Some("1")), (STATE, "a", Some("1"))]);
    let view = disk.view();
    commit(disk, &[(STATE, "a", Some("2")), (STATE, "b", Some("2"))]);
    disk.create_state(2).unwrap();
    commit(disk, &[(Space::Meta, "current", Some("2")), (Space::State(2), "a", Some("3"))]);
    disk.drop_state(1).unwrap();
    assert_eq!(all(&view, STATE), "a=1");
    assert_eq!(view.get(STATE, b"a").unwrap().unwrap(), "1");
    assert_eq!(view.last(STATE).unwrap().unwrap().0, "a");
    assert_eq!(all(&view, Space::Meta), "current=1");
    assert_eq!(all(&disk.view(), Space::Meta), "current=2");
    assert_eq!(all(&disk.view(), Space::State(2)), "a=3");
}

#[test]
fn states_come_and_go() {
    let files = OnFiles::new();
    let disk = files.disk();
    assert!(disk.states().is_empty());
    for state_number in [10, 9] {
        disk.create_state(state_number).unwrap();
        commit(disk, &[(Space::State(state_number), "a", Some("1"))]);
    }
    assert_eq!(disk.states(), [9, 10]);
    disk.drop_state(9).unwrap();
    disk.drop_state(9).unwrap();
    assert_eq!(disk.states(), [10]);
    assert_eq!(all(&disk.view(), Space::State(10)), "a=1");
    // A number that is used again starts empty.
    disk.create_state(9).unwrap();
    assert_eq!(all(&disk.view(), Space::State(9)), "");
}

#[test]
fn clones_share_the_disk() {
    let files = OnFiles::new();
    let disk = files.disk();
    let reader = disk.clone();
    disk.create_state(1).unwrap();
    let thread = std::thread::spawn(move || {
        // Both keys change in every commit, so that no view tells them apart.
        loop {
            let view = reader.view();
            let values = [b"a", b"z"].map(|key| view.get(STATE, key).unwrap());
            assert_eq!(values[0], values[1]);
            if values[0].as_deref() == Some(b"999") {
                return;
            }
        }
    });
    for number in 0..1000 {
        let number = number.to_string();
        commit(disk, &[(STATE, "a", Some(&number)), (STATE, "z", Some(&number))]);
    }
    thread.join().unwrap();
}

struct OnFiles {
    disk: Option<Disk>,
    directory: TempDir,
}

fn identity() -> ReplicaIdentity {
    ReplicaIdentity { cluster: "test".into(), id: 1 }
}

fn open(directory: &TempDir, identity: ReplicaIdentity) -> Result<Disk, OpenError> {
    let disk = Disk::open(directory.path())?;
    claim(&disk, directory.path(), identity.into())?;
    Ok(disk)
}

impl OnFiles {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        OnFiles { disk: Some(open(&directory, identity()).unwrap()), directory }
    }

    fn disk(&self) -> &Disk {
        self.disk.as_ref().unwrap()
    }

    fn reopen(&mut self) {
        self.disk = None;
        self.disk = Some(open(&self.directory, identity()).unwrap());
    }
}

#[test]
#[should_panic(expected = "State(7) does not exist")]
fn reading_a_state_that_is_not_there_is_a_bug() {
    let _ = OnFiles::new().disk().view().get(Space::State(7), b"a");
}

#[test]
fn all_is_there_again_when_it_is_opened() {
    let mut files = OnFiles::new();
    for state_number in [1, 2, 3] {
        files.disk().create_state(state_number).unwrap();
        commit(files.disk(), &[(Space::State(state_number), "k", Some("v"))]);
    }
    commit(files.disk(), &[(Space::Log, "e", Some("1")), (Space::Meta, "m", Some("1"))]);
    files.disk().drop_state(2).unwrap();
    for _ in 0..2 {
        files.reopen();
        assert_eq!(files.disk().states(), [1, 3]);
        assert_eq!(all(&files.disk().view(), Space::State(3)), "k=v");
        assert_eq!(all(&files.disk().view(), Space::Log), "e=1");
        assert_eq!(all(&files.disk().view(), Space::Meta), "m=1");
    }
    files.disk().create_state(2).unwrap();
    assert_eq!(all(&files.disk().view(), Space::State(2)), "");
}

#[test]
fn the_directory_of_another_replica_is_refused() {
    let OnFiles { disk, directory } = OnFiles::new();
    drop(disk);
    for (cluster, id) in [("other", 1), ("test", 2)] {
        let wanted = ReplicaIdentity { cluster: cluster.into(), id };
        let message = open(&directory, wanted).err().unwrap().to_string();
        let expected = format!(
            "{} holds replica 1 of cluster \"test\", not replica {id} of cluster {cluster:?}; \
             give each replica a data directory of its own, or empty this one if its data is no \
             longer needed",
            directory.path().display()
        );
        assert_eq!(message, expected);
    }
    open(&directory, identity()).unwrap();
}

#[test]
fn a_power_cut_leaves_the_first_commits_whole() {
    for seed in 0..200_u64 {
        let mut random = SmallRng::seed_from_u64(seed);
        let files = SimulatedDirectory::default();
        let disk = Disk::simulated(&files, 64 << 10);
        disk.commit(writes(&[(Space::Log, "a", Some("0"))]), Durability::Now).unwrap();
        files.fail_after(random.random_range(0..8), false);
        let change = [(Space::Log, "a", None), (Space::Log, "b", Some("1"))];
        let is_done = disk.commit(writes(&change), Durability::Now).is_ok();
        let _ = disk.commit(writes(&[(Space::Meta, "m", Some("2"))]), Durability::Now);
        let files = files.cut_power(&mut |below| random.random_range(0..below));
        // The process that lost its power does nothing any more.
        assert!(disk.commit(writes(&change), Durability::Now).is_err());
        let disk = Disk::simulated(&files, 64 << 10);
        let found = (all(&disk.view(), Space::Log), all(&disk.view(), Space::Meta));
        let expected = [("a=0", ""), ("b=1", ""), ("b=1", "m=2")];
        let found = expected.iter().position(|it| *it == (&*found.0, &*found.1));
        let found = found.unwrap_or_else(|| panic!("seed {seed}: another state"));
        assert!(found > 0 || !is_done, "seed {seed}: what was durable is gone");
    }
}
