//! Damage to what a real node has stored: it is told with its place, or it changes
//! nothing. `crates/storage/src/engine` does the same to logs of its own, many more times.

use std::assert_matches;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::ops::Bound;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use storage::engine::{Error, Log, RealDirectory};

use crate::support::campaign::{judge, rounds};
use crate::support::{
    Cluster, Protocol, file_at, get, own_address, request, wait_for_end, wait_until, write,
};

on_both_protocols! {
    damage_is_told_or_changes_nothing
    a_checksum_mismatch_on_read_ends_the_node
    after_a_clean_stop_the_last_write_is_never_taken_for_a_torn_one
}

const KINDS: [&str; 6] =
    ["cut short", "a bit flipped", "a page zeroed", "deleted", "two swapped", "an older copy"];

/// A log keeps the size that it was made with. This one gives it many segments and index files.
const SEGMENT_BYTES: u32 = 128 << 10;

/// All keys and values, by space.
type Content = BTreeMap<u32, Vec<storage::engine::Pair>>;

/// Reads a store as a node does that starts on it.
fn content(store: &Path) -> Result<Content, Error> {
    let directory = RealDirectory::new(store, File::open(store).expect("it is there"));
    let (log, _) = Log::open(directory, SEGMENT_BYTES, 1)?;
    let all = (Bound::Unbounded, Bound::Unbounded);
    let view = log.view();
    (0..32).map(|space| Ok((space, view.scan(space, all, usize::MAX)?))).collect()
}

/// The files of a store.
struct Files(Vec<OneFile>);

struct OneFile {
    name: PathBuf,
    /// Without the zeros that end it.
    content: Vec<u8>,
    length: u64,
}

impl Files {
    fn read(store: &Path) -> Files {
        let read = |name: PathBuf| {
            // A node that runs may have removed it.
            let mut content = fs::read(store.join(&name)).ok()?;
            let length = content.len() as u64;
            let end = content.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
            content.truncate(end);
            content.shrink_to_fit();
            Some(OneFile { name, content, length })
        };
        Files(names(store).into_iter().filter_map(read).collect())
    }

    fn write(&self, store: &Path) {
        let _ = fs::remove_dir_all(store);
        fs::create_dir_all(store).expect("there is space");
        self.0.iter().for_each(|file| file.write(&store.join(&file.name)));
    }
}

impl OneFile {
    fn write(&self, path: &Path) {
        fs::write(path, &self.content).expect("there is space");
        let file = File::options().write(true).open(path).expect("it is there");
        file.set_len(self.length).expect("there is space");
    }
}

fn names(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).expect("it is there");
    let mut names: Vec<PathBuf> =
        entries.map(|entry| entry.expect("it is listed").file_name().into()).collect();
    names.sort();
    names
}

/// Damages a file of a store, each in its turn, or two.
fn damage(store: &Path, older: &Files, (kind, turn): (&str, usize), random: &mut SmallRng) {
    let names = names(store);
    let name = &names[turn % names.len()];
    let path = store.join(name);
    let file = File::options().read(true).write(true).open(&path).expect("it is there");
    let length = file.metadata().expect("it is there").len();
    let content = fs::read(&path).expect("it is there");
    // Zeros fill up what is written, and count for nothing.
    let places = std::iter::repeat_with(|| random.random_range(0..content.len().max(1)));
    let at = places.take(1_000).find(|at| content.get(*at) != Some(&0)).unwrap_or(0);
    match kind {
        // An index file that was begun when the node stopped.
        "cut short" | "a bit flipped" if length == 0 => {}
        "cut short" => file.set_len(random.random_range(0..length)).expect("it can be cut"),
        "a bit flipped" => {
            let flipped = content[at] ^ (1 << random.random_range(0..8));
            file.write_all_at(&[flipped], at as u64).expect("there is space");
        }
        "a page zeroed" => {
            let begin = at as u64 / 4096 * 4096;
            let end = length.min(begin + 4096);
            file.write_all_at(&vec![0; (end - begin) as usize], begin).expect("there is space");
        }
        "deleted" => fs::remove_file(&path).expect("it can be removed"),
        "two swapped" => {
            let others: Vec<_> = names.iter().filter(|other| *other != name).collect();
            let other = store.join(others.choose(random).expect("there are many"));
            let aside = store.with_extension("aside");
            for (from, to) in [(&path, &aside), (&other, &path), (&aside, &other)] {
                fs::rename(from, to).expect("it can be renamed");
            }
        }
        "an older copy" => {
            older.0.iter().filter(|older| older.name == *name).for_each(|older| older.write(&path));
        }
        _ => unreachable!("{kind}"),
    }
}

/// Writes, replaces and deletes keys, and waits until the first node has that in its `store`.
fn change_keys(cluster: &Cluster, store: &Path, round: usize) {
    let url = cluster.url(0);
    (0..4).for_each(|key| {
        _ = write(&format!("{url}/k{}", round + key), round.to_string().as_bytes())
    });
    request("DELETE", &format!("{url}/v2/keys/k{}", round / 2), None).expect("an answer");
    let word = format!("<round {round:02}>");
    let large = format!("{url}/large{round}");
    write(&large, word.repeat(1_600).as_bytes());
    // So that no commit is larger than a segment.
    wait_until("the node has stored it", || {
        let has_it =
            |file: &OneFile| memchr::memmem::find(&file.content, word.as_bytes()).is_some();
        get(&large).status == 200 && Files::read(store).0.iter().any(has_it)
    });
}

fn damage_is_told_or_changes_nothing(protocol: Protocol) {
    let address = own_address();
    let cluster = Cluster::prepare(protocol, &file_at(&address, protocol, 3), address);
    let store = cluster.dir.path().join("data/p1/store");
    fs::create_dir_all(&store).expect("there is space");
    content(&store).expect("an empty log is made");
    let mut cluster = cluster.started();
    (0..10).for_each(|round| change_keys(&cluster, &store, round));
    // While the node runs.
    let older = Files::read(&store);
    (10..30).for_each(|round| change_keys(&cluster, &store, round));
    cluster.stop(0);
    let stopped = Files::read(&store);
    println!("{protocol:?}: {:?}", names(&store));
    drop(cluster);

    let scratch = crate::support::memory_directory();
    let damaged = scratch.path().join("damaged");
    stopped.write(&damaged);
    let whole = content(&damaged).expect("it is whole");
    assert!(whole.values().map(Vec::len).sum::<usize>() > 30, "{whole:?}");
    let mut random = SmallRng::seed_from_u64(1);
    let mut lost = 0;
    for kind in KINDS {
        let (mut told, mut intact) = (0, 0);
        for turn in 0..rounds(stopped.0.len(), 5000) {
            stopped.write(&damaged);
            damage(&damaged, &older, (kind, turn), &mut random);
            match content(&damaged) {
                Err(Error::Damaged(place)) => {
                    assert!(place.path.starts_with(&damaged), "{place}");
                    told += 1;
                }
                Ok(found) if found == whole => intact += 1,
                other => {
                    println!("{kind}: {:?}", other.map(|found| found.len()));
                    lost += 1;
                }
            }
        }
        println!("{protocol:?}, {kind}: told {told}, without effect {intact}");
        assert!(told > 0, "{kind}: nothing was damaged");
    }
    judge(&format!("{protocol:?}, damages lost in silence"), lost, 0);
    assert_eq!(lost, 0);
}

fn after_a_clean_stop_the_last_write_is_never_taken_for_a_torn_one(protocol: Protocol) {
    let mut cluster = Cluster::start(protocol, 3);
    for round in 0..3 {
        for index in 0..3 {
            write(&format!("{}/key", cluster.url(index)), b"value");
            cluster.stop(index);
            let store = cluster.dir.path().join(format!("data/p{}/store", index + 1));
            let file = File::options().read(true).write(true).open(store.join("0000000001.log"));
            let (file, mut head) = (file.unwrap(), vec![0; 1 << 20]);
            file.read_exact_at(&mut head, 0).unwrap();
            let last_frame =
                head.chunks(512).rposition(|it| it.starts_with(b"GLF1")).unwrap() * 512;
            file.write_all_at(&vec![0; head.len() - last_frame], last_frame as u64).unwrap();

            let directory = RealDirectory::new(&store, File::open(&store).unwrap());
            let found = storage::engine::verify(&directory);
            assert_matches!(found, Err(Error::Damaged(_)), "round {round}, {store:?}: {found:?}");

            file.write_all_at(&head, 0).unwrap();
            cluster.launch(index);
            cluster.wait_ready(index);
        }
    }
}

fn a_checksum_mismatch_on_read_ends_the_node(protocol: Protocol) {
    let mut cluster = Cluster::start(protocol, 1);
    let url = format!("{}/key", cluster.url(0));
    write(&url, b"the value to damage");
    // This makes the applied value durable, and the restart empties the caches.
    write(&format!("{}/other", cluster.url(0)), b"v");
    cluster.stop(0);
    cluster.launch(0);
    cluster.wait_ready(0);
    let path = cluster.dir.path().join("data/p1/store/0000000001.log");
    let file = File::options().read(true).write(true).open(path).unwrap();
    let mut head = vec![0; 1 << 20];
    file.read_exact_at(&mut head, 0).unwrap();
    let at = memchr::memmem::rfind(&head, b"the value to damage").unwrap();
    file.write_all_at(b"T", at as u64).unwrap();

    assert!(!request("GET", &url, None).is_ok_and(|response| response.status < 500));
    assert_eq!(wait_for_end(cluster.node(0)).code(), Some(74));
    let log = cluster.log(0);
    assert!(log.contains("0000000001.log") && log.contains("checksum mismatch"), "{log}");
}
