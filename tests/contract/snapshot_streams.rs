//! A snapshot that is streamed from one disk into another.

use bytes::Bytes;
use disk::{
    Disk, Durability, Pair, Pairs, RESERVE_BYTES, SimulatedDirectory, SnapshotError, SnapshotFile,
    SnapshotReader, SnapshotSink, SnapshotSource, Space, Writes,
};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

fn disk(directory: &SimulatedDirectory) -> Disk {
    let disk = Disk::simulated(directory, 1 << 20);
    disk.create_state(0).unwrap();
    disk
}

fn rows(disk: &Disk, state: u32) -> Vec<Pair> {
    Pairs::new(&disk.view(), Space::State(state), Vec::new(), None).map(Result::unwrap).collect()
}

/// A source with values around the lengths at which the encoding changes, and its rows.
fn source(count: u32) -> (SnapshotSource, Vec<Pair>) {
    let disk = disk(&SimulatedDirectory::default());
    let commit = |key: u32, bytes: usize| {
        let mut writes = Writes::default();
        writes.put(Space::State(0), key.to_be_bytes(), vec![key as u8; bytes]);
        disk.commit(writes, Durability::Later).unwrap();
    };
    for key in 0..count {
        let large = [127, 128, 16_383, 16_384, 65_532, 65_533, 200_000];
        commit(key, if key % 40 == 0 { large[key as usize % 7] } else { key as usize % 3 });
    }
    let made = (SnapshotSource::new(disk.view(), Space::State(0), b"header"), rows(&disk, 0));
    commit(1, 999);
    made
}

fn receive(disk: &Disk, bytes: &[u8], piece_bytes: usize) -> Result<SnapshotFile, SnapshotError> {
    let mut sink = SnapshotSink::new(disk, bytes.len() as u64)?;
    bytes.chunks(piece_bytes).try_for_each(|piece| sink.write(piece))?;
    sink.finish()
}

#[test]
fn a_stream_is_the_file_that_earlier_releases_read() {
    for count in [0, 1, 3_000] {
        let (mut source, expected) = source(count);
        let bytes = source.read_at(0, usize::MAX >> 8).unwrap();
        assert_eq!(bytes.len() as u64, source.total_bytes());
        let path = crate::directory().keep().join("file");
        std::fs::write(&path, &bytes).unwrap();
        let (mut reader, mut read) = (SnapshotReader::open(&path).unwrap(), Vec::new());
        std::fs::remove_dir_all(path.parent().unwrap()).unwrap();
        while let Some(block) = reader.next_block().unwrap() {
            read.extend(block);
        }
        assert!(read == expected && reader.header() == "header");
        for piece_bytes in [7, 100_000] {
            let disk = disk(&SimulatedDirectory::default());
            let whole = receive(&disk, &bytes, piece_bytes).unwrap();
            assert_eq!(whole.staged().unwrap().header(), b"header");
            assert!(rows(&disk, 1) == expected);
            drop(whole);
            assert_eq!(disk.states(), [0]);
        }
    }
}

#[test]
fn a_stream_continues_at_any_offset() {
    let (mut source, _) = source(3_000);
    let (bytes, mut random) = (source.read_at(0, 1 << 30).unwrap(), SmallRng::seed_from_u64(1));
    for turn in 0..60 {
        let offset = if turn % 10 == 0 { turn } else { random.random_range(0..bytes.len()) };
        let length = random.random_range(1..300_000);
        let expected = bytes.slice(offset..bytes.len().min(offset + length));
        assert!(source.read_at(offset as u64, length).unwrap() == expected, "{offset}");
    }
    assert_eq!(source.read_at(bytes.len() as u64, 1).unwrap(), Bytes::new());
}

#[test]
fn a_damaged_stream_leaves_nothing() {
    let bytes = source(30).0.read_at(0, 1 << 30).unwrap();
    let disk = disk(&SimulatedDirectory::default());
    for at in 0..bytes.len() {
        let mut flipped = bytes.to_vec();
        flipped[at] ^= 1;
        for damaged in [&flipped[..], &bytes[..at], &[&bytes[..], b"x"].concat()] {
            assert!(receive(&disk, damaged, 50).is_err(), "{at}");
            assert_eq!(disk.states(), [0]);
        }
    }
}

#[test]
fn a_receiver_needs_space_for_one_copy() {
    let bytes = source(3_000).0.read_at(0, 1 << 30).unwrap();
    let directory = SimulatedDirectory::default();
    let disk = disk(&directory);
    let limit = |free| {
        directory.set_capacity(Some(directory.size_bytes() + RESERVE_BYTES as usize / 2 + free))
    };
    limit(bytes.len() / 2);
    let error = receive(&disk, &bytes, 100_000).unwrap_err();
    assert!(error.to_string().contains("MiB are free"), "{error}");
    limit(bytes.len() + (2 << 20));
    receive(&disk, &bytes, 100_000).unwrap();
}
