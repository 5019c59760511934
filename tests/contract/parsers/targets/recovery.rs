//! Log recovery. The input is a byte that selects the layout, then edits to a real log.
//!
//! Plain corruption is reported or harmless. With repaired checksums the content is arbitrary,
//! but nothing panics. A rejected log is never modified.

use std::collections::BTreeMap;

use bytes::Bytes;
use crc32c::crc32c;
use storage::engine::{Change, Durability, Log, SimulatedDirectory};

use super::Target;

const SECTOR: usize = 512;
const SEGMENT_BYTES: u32 = 4096;
const KEYS: u8 = 10;
/// More could erase every trace of the log, or of its last frames.
const MAX_PLAIN_EDITS: usize = 3;

type Files = BTreeMap<String, Vec<u8>>;
/// The kind, a sector among those in use, an offset and a value.
type Edit = [u8; 4];

pub fn target() -> Target {
    let logs = [false, true].map(original);
    // These edits copy a sector onto itself.
    let seeds = [0, 1].map(|layout| vec![layout, 3, 0, 9, 0, 3, 7, 50, 7, 3, 20, 4, 20]).into();
    let run = move |input: &[u8]| {
        input
            .split_first()
            .is_some_and(|(layout, edits)| run(&logs[usize::from(layout % 2)], edits.as_chunks().0))
    };
    Target { seeds, run: Box::new(run) }
}

fn run(original: &Files, edits: &[Edit]) -> bool {
    if let Some(log) = open(edited(original, &edits[..edits.len().min(MAX_PLAIN_EDITS)])) {
        for key in 0..KEYS {
            assert!(
                log.get(0, &[key])
                    .ok()
                    .is_none_or(|found| found.as_deref() == Some(&value(key)[..])),
                "key {key}"
            );
        }
        assert_eq!([log.key_count(0), log.key_count(1)], [KEYS.into(), 0]);
    }
    let mut files = edited(original, edits);
    seal(&mut files);
    let Some(log) = open(files) else { return false };
    for key in log.keys(0) {
        assert!(!matches!(log.get(0, &key), Ok(None)), "a listed key is absent");
    }
    if log.commit(&[Change::Put { space: 0, key: &[0], value: b"new" }], Durability::Now).is_ok() {
        assert_eq!(log.get(0, &[0]).unwrap().unwrap(), "new");
    }
    true
}

fn open(files: Files) -> Option<Log> {
    let directory = SimulatedDirectory::new(files.clone());
    let opened = Log::open(directory.clone(), SEGMENT_BYTES, 1);
    assert!(opened.is_ok() || directory.files() == files, "a rejected log was modified");
    opened.ok().map(|(log, _)| log)
}

fn value(key: u8) -> Vec<u8> {
    vec![key + 1; 900]
}

/// Several segments with index files and every kind of record, all marked as durable.
/// The upgraded layout also has references and deletes files.
fn original(is_upgraded: bool) -> Files {
    let directory = SimulatedDirectory::default();
    let open = || Log::open(directory.clone(), SEGMENT_BYTES, 1).unwrap().0;
    let log = open();
    let commit = |changes: &[Change<'_>], parts: &[Bytes]| {
        log.commit_sharing(changes, parts, Durability::Now).unwrap();
        while log.tidy().unwrap() {}
    };
    if is_upgraded {
        log.upgrade();
        commit(&[], &[]);
    }
    let removals = [
        Change::Remove { space: 1, key: b"a" },
        Change::RemoveBefore { space: 1, key: b"b" },
        Change::Drop { space: 1 },
    ];
    for (key, removal) in (0..KEYS).zip(removals.into_iter().cycle()) {
        if is_upgraded && key == KEYS / 2 {
            // Segments of garbage, which are cleaned before the older ones.
            let garbage = Change::Put { space: 1, key: b"a", value: &[0; 3900] };
            (0..6).for_each(|_| commit(&[garbage, removal], &[]));
        }
        if is_upgraded {
            let shared = [Bytes::from(value(key))];
            commit(&[Change::Put { space: 1, key: b"a", value: &shared[0] }], &shared);
        }
        commit(&[removal, Change::Put { space: 0, key: &[key], value: &value(key) }], &[]);
    }
    log.mark().unwrap();
    drop(log);
    // This brings the other manifest slot up to date.
    drop(open());
    let files = directory.files();
    let has = |suffix| files.keys().any(|name| name.ends_with(suffix));
    assert!(has(".index") && has(".deletes") == is_upgraded, "{:?}", files.keys());
    files
}

fn edited(original: &Files, edits: &[Edit]) -> Files {
    // In reverse, so that the manifest and the end of the log have low numbers.
    let sectors = original.iter().rev().flat_map(|(name, file)| {
        let used = file.chunks(SECTOR).enumerate().filter(|(_, sector)| **sector != [0; SECTOR]);
        used.map(move |(number, sector)| (name, number * SECTOR, sector))
    });
    let sectors: Vec<_> = sectors.collect();
    let pick = |number: u8| sectors[usize::from(number) % sectors.len()];
    let mut files = original.clone();
    for &[kind, sector, offset, value] in edits {
        let (name, start, _) = pick(sector);
        let at = start + usize::from(offset);
        let Some(file) = files.get_mut(name) else { continue };
        match kind % 8 {
            0 => drop(files.remove(name)),
            1 => file.truncate(at),
            2 => overwrite(file, start, &[0; SECTOR]),
            3 => overwrite(file, start, pick(value).2),
            width => overwrite(file, at, &[value; 8][..1 << (width - 4)]),
        }
    }
    files
}

fn overwrite(file: &mut [u8], at: usize, bytes: &[u8]) {
    file.iter_mut().skip(at).zip(bytes).for_each(|(old, new)| *old = *new);
}

/// Repairs the checksums of index files, manifest slots and frames, and the chain of frames.
fn seal(files: &mut Files) {
    let mut previous = Vec::new();
    for (name, file) in files {
        if name.ends_with(".deletes") {
            // It stands in for a segment, and has the checksum of its last frame.
            overwrite(file, 32, &previous);
            previous = file.get(44..48).unwrap_or_default().into();
        }
        if name.ends_with(".index") || name.ends_with(".deletes") {
            if let Some((checksum, rest)) = file.split_first_chunk_mut() {
                *checksum = crc32c(rest).to_le_bytes();
            }
            continue;
        }
        for sector in 0..file.len() / SECTOR {
            let (header, rest) = file[sector * SECTOR..].split_at_mut(44);
            if header.starts_with(b"GLF") {
                let length = u32::from_le_bytes(header[4..8].try_into().unwrap()) as usize;
                overwrite(header, 32, &previous);
                overwrite(header, 36, &crc32c(&rest[..length.min(rest.len())]).to_le_bytes());
            }
            if header.starts_with(b"GL") {
                previous = crc32c(&header[..40]).to_le_bytes().into();
                overwrite(header, 40, &previous);
            }
        }
    }
}
