//! A disk that the log alone fills.

use std::collections::BTreeMap;

use storage::engine::{Change, Directory, Durability, Log, RESERVE_BYTES, SimulatedDirectory};

/// A log on a disk with so many segments beside the reserve, and that disk.
fn log_on_disk(segments: usize, segment_bytes: usize) -> (Log, SimulatedDirectory) {
    let directory = SimulatedDirectory::new(BTreeMap::new());
    directory.set_capacity(Some(RESERVE_BYTES as usize + segments * segment_bytes));
    let (log, _) = Log::open(directory.clone(), segment_bytes as u32, 1).unwrap();
    (log, directory)
}

/// Else nothing could be changed any more, though a third of the disk is garbage.
#[test]
fn what_does_not_count_goes_before_the_disk_is_full() {
    let (log, _) = log_on_disk(40, 64 << 10);
    for round in 0..2_000 {
        // 1.5 MiB count, which are 24 segments.
        let change = Change::Put { space: 0, key: &[(round % 192) as u8], value: &[7; 8 << 10] };
        log.commit(&[change], Durability::Now).unwrap();
        while log.tidy().unwrap() {}
        assert!(!log.is_full(), "after {round} changes");
    }
}

#[test]
fn a_full_log_knows_whether_cleaning_will_make_room() {
    for (keys, is_garbage) in [(16, true), (u16::MAX, false)] {
        let (log, _) = log_on_disk(40, 64 << 10);
        let view = log.view();
        for key in (0..keys).cycle().take_while(|_| !log.is_full()) {
            // It nearly fills its sectors, because their padding would be garbage too.
            let change = Change::Put { space: 0, key: &key.to_be_bytes(), value: &[7; 16_200] };
            log.commit(&[change], Durability::Now).unwrap();
            while log.tidy().unwrap() {}
        }
        assert_eq!(log.frees_enough(), is_garbage);
        drop(view);
        while log.tidy().unwrap() {}
        assert_eq!(log.is_full(), !is_garbage);
    }
}

/// Who writes on while the log is cleaned must not take the space for that.
#[test]
fn a_disk_full_of_old_values_gives_back_what_does_not_count() {
    let (log, _) = log_on_disk(20, 1 << 20);
    let write = |key: u16| {
        let change = Change::Put { space: 0, key: &key.to_be_bytes(), value: &[7; 8 << 10] };
        log.commit(&[change], Durability::Now).unwrap();
    };
    // 12 MiB that nobody changes any more, and behind them what is written again and again.
    (1..1_500).for_each(write);
    let mut written = 0;
    for step in 0..30_000 {
        if !log.is_full() {
            write(0);
            written += 1;
        }
        assert!(log.has_space_for(0), "after {step} steps");
        if step % 4 == 0 {
            log.tidy().unwrap();
        }
    }
    assert!(written > 10_000, "{written}");
}

/// Of small values under long keys an index file takes nearly as much as a segment.
#[test]
fn index_files_take_nothing_of_what_is_kept_free() {
    let (log, directory) = log_on_disk(8, 1 << 20);
    let keys: Vec<String> = (0..60_000).map(|number| format!("{number:060}")).collect();
    let (mut least, mut is_full) = (u64::MAX, false);
    for keys in keys.chunks(100).cycle().take(3_000) {
        if !log.is_full() {
            let puts =
                keys.iter().map(|key| Change::Put { space: 0, key: key.as_bytes(), value: b"v" });
            let changes: Vec<Change<'_>> = puts.collect();
            log.commit(&changes, Durability::Now).unwrap();
        }
        log.tidy().unwrap();
        is_full |= log.is_full();
        least = least.min(directory.free_bytes().unwrap());
    }
    assert!(is_full && least >= RESERVE_BYTES, "{is_full} {least}");
}

#[test]
fn scattered_deletes_free_a_full_disk() {
    for is_upgraded in [false, true] {
        let (log, _) = log_on_disk(12, 64 << 10);
        if is_upgraded {
            log.upgrade();
        }
        let mut count = 0_u32;
        while !log.is_full() {
            let change = Change::Put { space: 0, key: &count.to_be_bytes(), value: &[7; 4_000] };
            log.commit(&[change], Durability::Now).unwrap();
            while log.tidy().unwrap() {}
            count += 1;
        }
        for key in (0..count).step_by(3) {
            assert!(log.has_space_for_deletes(log.deletion_bytes()));
            let change = Change::Remove { space: 0, key: &key.to_be_bytes() };
            log.commit(&[change], Durability::Now).unwrap();
        }
        while log.tidy().unwrap() {}
        assert!(!log.is_full());
    }
}
