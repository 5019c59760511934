//! Index files, which spare a start the reading of sealed segments.

use storage::engine::{Change, Directory, Durability, Error, Log, SimulatedDirectory};

use crate::world::{SEGMENT_BYTES, content};

fn open(directory: &SimulatedDirectory, segment_bytes: u32) -> Log {
    Log::open(directory.clone(), segment_bytes, 1).unwrap().0
}

fn index_files(directory: &SimulatedDirectory) -> usize {
    directory.names().unwrap().iter().filter(|name| name.ends_with(".index")).count()
}

fn put(log: &Log, key: u8, value_bytes: usize) {
    let change = Change::Put { space: 0, key: &[key], value: &vec![7; value_bytes] };
    log.commit(&[change], Durability::Now).unwrap();
}

/// With so many keys each file is written in several pieces.
#[test]
fn a_start_takes_puts_and_removals_from_index_files_alone() {
    const BYTES: u32 = 2 << 20;
    for is_restarted in [false, true] {
        let mut directory = SimulatedDirectory::default();
        let mut log = open(&directory, BYTES);
        let key = |number: u32| format!("{number:040}").into_bytes();
        for number in 0..60_000 {
            let put = Change::Put { space: 0, key: &key(number), value: b"value" };
            let remove = Change::Remove { space: 0, key: &key(number / 4) };
            let count = if number % 4 == 0 { 2 } else { 1 };
            log.commit(&[put, remove][..count], Durability::Later).unwrap();
        }
        log.commit(&[], Durability::Now).unwrap();
        if is_restarted {
            directory = directory.kill();
            log = open(&directory, BYTES);
        }
        while log.tidy().unwrap() {}
        assert_eq!(index_files(&directory), 2);
        // Who reads these segments finds no frame.
        let mut files = directory.files();
        for name in ["0000000001.log", "0000000002.log"] {
            files.get_mut(name).unwrap()[0] ^= 1;
        }
        let started = open(&SimulatedDirectory::new(files), BYTES);
        assert_eq!(started.key_count(0), 45_000);
        assert!(content(&started) == content(&log));
    }
}

#[test]
fn segments_that_wait_to_be_cleaned_get_index_files() {
    let directory = SimulatedDirectory::default();
    let log = open(&directory, SEGMENT_BYTES);
    let _keeps_all_segments = log.view();
    (0..5).for_each(|_| put(&log, 0, 7_000));
    while log.tidy().unwrap() {}
    assert_eq!(index_files(&directory), 4);
}

#[test]
fn the_loss_of_a_frame_that_an_index_file_counts_on_is_told() {
    let directory = SimulatedDirectory::default();
    let log = open(&directory, SEGMENT_BYTES);
    [(0, 10), (1, 7_000), (2, 3_000)].into_iter().for_each(|(key, bytes)| put(&log, key, bytes));
    while index_files(&directory) == 0 {
        assert!(log.tidy().unwrap());
    }
    // The second frame of the second segment.
    put(&log, 0, 20);
    while log.tidy().unwrap() {}
    let mut files = directory.files();
    files.get_mut("0000000002.log").unwrap()[3_072..].fill(0);
    let opened = Log::open(SimulatedDirectory::new(files), SEGMENT_BYTES, 1);
    assert!(matches!(opened, Err(Error::Damaged(_))));
}

#[test]
fn index_files_wait_for_space() {
    let directory = SimulatedDirectory::default();
    let log = open(&directory, SEGMENT_BYTES);
    (0..5).for_each(|key| put(&log, key, 7_000));
    for (capacity, count) in [(Some(1 << 20), 0), (None, 4)] {
        directory.set_capacity(capacity);
        while log.tidy().unwrap() {}
        assert_eq!(index_files(&directory), count);
    }
}

/// With many keys, segments may fill faster than they get their index files.
#[test]
fn a_log_that_is_too_large_is_cleaned_first() {
    let directory = SimulatedDirectory::default();
    let log = open(&directory, SEGMENT_BYTES);
    (0..20).for_each(|_| put(&log, 0, 7_000));
    while log.usage().segments > 10 {
        assert!(log.tidy().unwrap());
        assert_eq!(index_files(&directory), 0);
    }
}
