//! Disk usage and write amplification with cold and hot keys.

use storage::engine::{Change, Directory, Durability, Log, SimulatedDirectory, destroy, verify};

use crate::world::content;

const SEGMENT_BYTES: usize = 64 << 10;

fn open(directory: &SimulatedDirectory) -> Log {
    Log::open(directory.clone(), SEGMENT_BYTES as u32, 1).unwrap().0
}

fn put(log: &Log, key: u32, value: &[u8]) {
    let change = Change::Put { space: 0, key: &key.to_be_bytes(), value };
    log.commit(&[change], Durability::Later).unwrap();
}

fn with_cold_keys(is_upgraded: bool) -> (Log, SimulatedDirectory) {
    let directory = SimulatedDirectory::default();
    let log = open(&directory);
    if is_upgraded {
        log.upgrade();
    }
    (1..3_000).for_each(|key| put(&log, key, &[1; 100]));
    (log, directory)
}

/// Writes a quarter of a segment to the hot key, and deletes a cold one.
fn churn(log: &Log, round: u32) {
    put(log, 0, &[2; 15 << 10]);
    let key = (1 + round * 7 % 3_000).to_be_bytes();
    log.commit(&[Change::Remove { space: 0, key: &key }], Durability::Now).unwrap();
}

fn count(directory: &SimulatedDirectory, suffix: &str) -> usize {
    directory.names().unwrap().iter().filter(|name| name.ends_with(suffix)).count()
}

#[test]
fn usage_stays_bounded_and_cold_data_is_rarely_copied() {
    for is_upgraded in [false, true] {
        let (log, directory) = with_cold_keys(is_upgraded);
        for round in 0..800 {
            churn(&log, round);
            while log.tidy().unwrap() {}
            let goal = log.live_bytes() as usize * 22 / 10 + 3 * SEGMENT_BYTES;
            assert!(directory.size_bytes() <= goal, "round {round}");
            assert!(count(&directory, ".deletes") <= if is_upgraded { 150 } else { 0 });
            if round == 200 {
                assert_eq!(count(&directory, "0000000001.log") == 1, is_upgraded);
                let copy = SimulatedDirectory::new(directory.files());
                assert!(content(&open(&copy)) == content(&log));
            }
        }
        assert_eq!(directory.files()["manifest"].len(), if is_upgraded { 8192 } else { 1024 });
        assert!(content(&log) == content(&open(&directory.kill())));
    }
}

#[test]
fn cold_segments_get_index_files_while_cleaning_is_behind() {
    let (log, directory) = with_cold_keys(true);
    (0..100).for_each(|round| churn(&log, round));
    for round in 100..400 {
        churn(&log, round);
        log.tidy().unwrap();
    }
    assert!(log.usage().written_bytes > 4 * log.live_bytes());
    assert!(count(&directory, ".index") >= 5);
}

#[test]
fn deletes_survive_the_loss_of_index_files() {
    let (log, directory) = with_cold_keys(true);
    let view = log.view();
    (0..40).for_each(|round| churn(&log, round));
    while log.tidy().unwrap() {}
    for name in directory.names().unwrap().iter().filter(|name| name.ends_with(".index")) {
        directory.remove(name).unwrap();
    }
    drop(view);
    while log.tidy().unwrap() {}
    assert!(count(&directory, ".deletes") > 3);
    assert!(content(&log) == content(&open(&directory.kill())));
}

#[test]
fn an_interrupted_removal_can_be_repeated_and_spares_other_files() {
    let (log, mut directory) = with_cold_keys(true);
    (0..40).for_each(|round| churn(&log, round));
    while log.tidy().unwrap() {}
    directory.create("notes.txt").unwrap();
    directory.fail_after(4, false);
    while destroy(&directory).is_err() {
        directory = directory.kill();
        assert!(!matches!(verify(&directory), Ok(Some(_))));
        directory.fail_after(4, false);
    }
    assert_eq!(directory.names().unwrap(), ["notes.txt"]);
}

#[test]
fn an_idle_log_releases_its_spare_segment() {
    let (log, directory) = with_cold_keys(true);
    (0..40).for_each(|round| churn(&log, round));
    for spares in [1, 0] {
        log.mark().unwrap();
        while log.tidy().unwrap() {}
        assert_eq!(count(&directory, "spare"), spares);
    }
}

/// Overwrites every third key, which leaves less garbage than a busy log tolerates.
fn fragmented() -> (Log, SimulatedDirectory) {
    let (log, directory) = with_cold_keys(true);
    for key in (3_000..12_000).chain((1..12_000).step_by(3)) {
        put(&log, key, &[1; 100]);
    }
    log.commit(&[], Durability::Now).unwrap();
    while log.tidy().unwrap() {}
    assert!(log.usage().written_bytes > log.live_bytes() * 13 / 10);
    (log, directory)
}

#[test]
fn a_log_is_cleaned_thoroughly_when_it_rests_or_on_request() {
    let requests: [fn(&Log); 2] = [Log::defragment, |log| (0..4).for_each(|_| log.mark().unwrap())];
    for request in requests {
        let (log, directory) = fragmented();
        let before = content(&log);
        request(&log);
        while log.tidy().unwrap() {}
        assert!(!log.is_defragmenting());
        assert!(log.usage().written_bytes < log.live_bytes() * 12 / 10);
        assert!(before == content(&open(&directory.kill())));
    }
}

#[test]
fn deletes_go_with_the_puts_that_they_cancel() {
    let (log, directory) = with_cold_keys(true);
    for key in 10_000..40_000_u32 {
        put(&log, key, &[3; 100]);
        let older = (key - 100).to_be_bytes();
        log.commit(&[Change::Remove { space: 0, key: &older }], Durability::Later).unwrap();
        if key % 100 == 0 {
            log.commit(&[], Durability::Now).unwrap();
            while log.tidy().unwrap() {}
        }
    }
    log.commit(&[], Durability::Now).unwrap();
    let files = directory.files();
    let deletes = files.iter().filter(|(name, _)| name.ends_with(".deletes"));
    assert!(deletes.map(|(_, bytes)| bytes.len()).sum::<usize>() < 30_000);
    assert!(files.contains_key("0000000001.log"));
    assert!(content(&log) == content(&open(&directory.kill())));
}

#[test]
fn a_request_at_rest_also_cleans_the_active_segment() {
    let directory = SimulatedDirectory::default();
    let log = open(&directory);
    log.upgrade();
    (0..3).for_each(|_| put(&log, 0, &[1; 5_000]));
    log.commit(&[], Durability::Now).unwrap();
    (0..4).for_each(|_| log.mark().unwrap());
    while log.tidy().unwrap() {}
    assert!(log.allocated_bytes() > 15_000);
    log.defragment();
    while log.tidy().unwrap() {}
    assert!(log.allocated_bytes() < 7_000 && !log.is_defragmenting());
}

#[test]
fn a_scrub_finds_damage_in_every_file_that_a_start_needs() {
    let (log, directory) = with_cold_keys(true);
    (0..40).for_each(|round| churn(&log, round));
    while log.tidy().unwrap() {}
    put(&log, 1, b"not durable yet");
    log.scrub(&|_| ()).unwrap();
    let is_needed = |name: &String| name.ends_with(".log") || name.ends_with(".deletes");
    let files =
        directory.files().into_iter().filter(|(name, bytes)| is_needed(name) && bytes[0] > 0);
    let mut count = 0;
    for (name, bytes) in files {
        let file = directory.open(&name).unwrap();
        file.write_at(&[!bytes[47]], 47).unwrap();
        assert!(log.scrub(&|_| ()).unwrap_err().to_string().contains(&name));
        file.write_at(&bytes[47..48], 47).unwrap();
        count += 1;
    }
    assert!(count > 8);
    log.scrub(&|_| ()).unwrap();
}
