//! A snapshot that is streamed from one disk into another.

use std::assert_matches;

use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use storage::{
    Disk, Durability, Pair, Pairs, RESERVE_BYTES, SimulatedDirectory, SnapshotError, SnapshotSink,
    SnapshotSource, Space, Staged, Writes,
};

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

/// The whole snapshot of these rows.
fn stream(rows: &[(&str, &[u8])]) -> Vec<u8> {
    let (disk, mut writes) = (disk(&SimulatedDirectory::default()), Writes::default());
    for (key, value) in rows {
        writes.put(Space::State(0), key.as_bytes(), value.to_vec());
    }
    disk.commit(writes, Durability::Later).unwrap();
    let mut source = SnapshotSource::new(disk.view(), Space::State(0), b"the header");
    source.read_at(0, 1 << 30).unwrap().into()
}

fn assert_invalid(disk: &Disk, bytes: &[u8], what: &str) {
    let result = receive(disk, bytes, 50);
    assert_matches!(result, Err(SnapshotError::Invalid(_)), "{what}: {result:?}");
    assert_eq!(disk.states(), [0], "{what}");
}

fn receive(disk: &Disk, bytes: &[u8], piece_bytes: usize) -> Result<Staged, SnapshotError> {
    let mut sink = SnapshotSink::new(disk, bytes.len() as u64)?;
    bytes.chunks(piece_bytes).try_for_each(|piece| sink.write(piece))?;
    sink.finish()
}

#[test]
fn what_was_sent_is_received() {
    for count in [0, 1, 3_000] {
        let (mut source, expected) = source(count);
        let bytes = source.read_at(0, usize::MAX >> 8).unwrap();
        assert_eq!(bytes.len() as u64, source.total_bytes());
        for piece_bytes in [7, 100_000] {
            let disk = disk(&SimulatedDirectory::default());
            let whole = receive(&disk, &bytes, piece_bytes).unwrap();
            assert_eq!(whole.header(), b"header");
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

/// Members of different releases exchange these bytes, so they must not change.
#[test]
fn the_format_is_that_of_version_2() {
    let bytes = stream(&[("key", b"value")]);
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    let golden = "67727961736e7002\
                  0a00000057694a5df286d5af74686520686561646572\
                  0b000000b1eda1269467e85e01036b65790576616c7565\
                  000000007168af30040fc545";
    assert_eq!(hex, golden);
}

#[test]
fn the_error_names_an_unknown_format() {
    let mut bytes = stream(&[]);
    bytes[7] = 3;
    let error = receive(&disk(&SimulatedDirectory::default()), &bytes, 50).unwrap_err();
    let expected = "the snapshot is invalid: format 3 is unknown, this program reads 2";
    assert_eq!(error.to_string(), expected);
}

#[test]
fn a_damaged_stream_leaves_nothing() {
    let bytes = source(30).0.read_at(0, 1 << 30).unwrap();
    let disk = disk(&SimulatedDirectory::default());
    for at in 0..bytes.len() {
        for bit in 0..8 {
            let mut flipped = bytes.to_vec();
            flipped[at] ^= 1 << bit;
            assert_invalid(&disk, &flipped, &format!("bit {bit} of byte {at}"));
        }
        assert_invalid(&disk, &bytes[..at], &format!("the end at {at}"));
    }
    assert_invalid(&disk, &[&bytes[..], b"x"].concat(), "a byte after the end");
}

/// Each block is valid by itself.
#[test]
fn blocks_out_of_place_are_found() {
    /// The length and the checksum of a frame.
    const HEAD_BYTES: usize = 12;
    let value = vec![7; (64 << 10) - 1];
    let bytes = stream(&["a", "b", "c"].map(|key| (key, &value[..])));
    let start = 8 + HEAD_BYTES + "the header".len();
    // A block begins with the number of rows, and a row has the lengths of its key and its value.
    let length = HEAD_BYTES + 1 + 1 + 3 + (64 << 10);
    let reordered = |order: &[usize]| {
        let blocks = order.iter().map(|number| &bytes[start + number * length..][..length]);
        [&bytes[..start], &Vec::from_iter(blocks).concat(), &bytes[start + 3 * length..]].concat()
    };
    let disk = disk(&SimulatedDirectory::default());
    receive(&disk, &reordered(&[0, 1, 2]), 50_000).unwrap();
    for order in [&[1, 0, 2][..], &[0, 1, 1], &[0, 1], &[0, 1, 2, 2], &[]] {
        assert_invalid(&disk, &reordered(order), &format!("{order:?}"));
    }
}

#[test]
fn no_more_is_taken_than_was_announced() {
    let (bytes, disk) = (stream(&[]), disk(&SimulatedDirectory::default()));
    let mut sink = SnapshotSink::new(&disk, 20).unwrap();
    sink.write(&bytes[..10]).unwrap();
    let error = sink.write(&bytes[10..21]).unwrap_err().to_string();
    assert!(error.ends_with("more than its 20 bytes were sent"), "{error}");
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
