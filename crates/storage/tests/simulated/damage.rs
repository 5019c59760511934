//! One damage to the files of a log that was closed: it is told, or it changes nothing.

use std::assert_matches;
use std::collections::BTreeMap;

use identity::planted::plant;
use rand::RngExt;
use rand::seq::IndexedRandom;
use storage::engine::{Change, Durability, Error, Log, SimulatedDirectory, verify};

use crate::seeds;
use crate::world::{Content, SEGMENT_BYTES, World, content};

type Files = BTreeMap<String, Vec<u8>>;

/// What came of a damage.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Outcome {
    /// The log does not open, or a read fails; the error names file and offset.
    Told,
    /// All that was there still is.
    Intact,
    /// The last frames are gone, as if they had never been written, before the manifest
    /// said that they were durable.
    GoneUnmarked,
    /// Anything else.
    LostInSilence,
}

const KINDS: [&str; 6] = ["truncated", "bit flipped", "zeroed", "deleted", "swapped", "older copy"];

/// Damages one file, or two.
fn damage(kind: &str, world: &mut World, files: &mut Files, older: &Files) {
    let random = &mut world.random;
    let names: Vec<String> = files.keys().cloned().collect();
    let name = names.choose(random).unwrap();
    let file = files.get_mut(name).unwrap();
    match kind {
        // An index file that was begun a moment ago.
        "truncated" | "bit flipped" | "zeroed" if file.is_empty() => {}
        "truncated" => file.truncate(random.random_range(0..file.len())),
        "bit flipped" => {
            let at = random.random_range(0..file.len());
            file[at] ^= 1 << random.random_range(0..8);
        }
        "zeroed" => {
            let sector = random.random_range(0..file.len().div_ceil(512)) * 512;
            let end = file.len().min(sector + 512 * random.random_range(1..9));
            file[sector..end].fill(0);
        }
        "deleted" => drop(files.remove(name)),
        "swapped" => {
            let other = names.choose(random).unwrap();
            let (one, two) = (files[name].clone(), files[other].clone());
            files.extend([(name.clone(), two), (other.clone(), one)]);
        }
        "older copy" => {
            if let Some(copy) = older.get(name) {
                files.insert(name.clone(), copy.clone());
            }
        }
        _ => unreachable!("{kind}"),
    }
}

fn read(files: Files, bug: Option<&str>) -> Result<Content, Error> {
    let directory = SimulatedDirectory::new(files);
    let verified = verify(&directory);
    let (log, _) = Log::open(directory, SEGMENT_BYTES, 1)?;
    let content = content(&log);
    // Who reads every byte finds whatever a reader of records would, unless it has a bug.
    assert!(content.is_ok() || verified.is_err() || bug.is_some());
    content
}

fn run(seed: u64, kind: &str, bug: Option<&'static str>) -> Outcome {
    let _planted = bug.map(plant);
    let mut world = if seed % 3 == 2 { World::with_cold_keys(seed) } else { World::new(seed) };
    let steps = world.random.random_range(1..150);
    let copied_at = world.random.random_range(0..steps);
    let mut older = Files::new();
    for step in 0..steps {
        world.step().unwrap();
        if step == copied_at {
            older = world.directory.files();
        }
    }
    // As a node does when it is stopped.
    world.log.commit(&[], Durability::Now).unwrap();
    let is_marked = world.random.random_bool(0.8);
    if is_marked {
        world.log.mark().unwrap();
    }
    let mut files = world.directory.files();
    damage(kind, &mut world, &mut files, &older);
    match read(files, bug) {
        Err(Error::Damaged(_)) => Outcome::Told,
        Ok(found) if found == *world.now() => Outcome::Intact,
        Ok(_) if !is_marked => Outcome::GoneUnmarked,
        other => {
            let found = format!("{other:?}");
            println!("seed {seed}, {kind}: {found:.120}");
            Outcome::LostInSilence
        }
    }
}

#[test]
fn no_damage_goes_unnoticed() {
    let mut counts = BTreeMap::<(&str, Outcome), usize>::new();
    for kind in KINDS {
        for seed in seeds(500) {
            *counts.entry((kind, run(seed, kind, None))).or_default() += 1;
        }
    }
    counts.iter().for_each(|((kind, outcome), count)| println!("{kind}: {outcome:?} {count}"));
    assert!(!counts.keys().any(|(_, outcome)| *outcome == Outcome::LostInSilence));
}

#[test]
fn a_chain_that_is_not_checked_is_found() {
    let bug = Some("ChainNotChecked");
    assert!((0..500).any(|seed| run(seed, "zeroed", bug) == Outcome::LostInSilence));
}

#[test]
fn a_reference_that_is_not_checked_is_found() {
    let is_lost = |seed, bug| run(seed, "bit flipped", bug) == Outcome::LostInSilence;
    let seed = (2..9000).step_by(3).find(|seed| is_lost(*seed, Some("ReferenceNotChecked")));
    assert!(!is_lost(seed.expect("the bug is found"), None));
}

#[test]
fn the_frame_that_is_damaged_is_named() {
    let World { log, directory, .. } = World::new(0);
    for _ in 0..5 {
        let change = Change::Put { space: 0, key: b"key", value: b"value" };
        log.commit(&[change], Durability::Now).unwrap();
    }
    let mut files = directory.files();
    files.get_mut("0000000001.log").unwrap()[2 * 512 + 50] ^= 1;
    let told = read(files, None).unwrap_err().to_string();
    assert!(told.contains("at offset 1024, where frame 3 is expected"), "{told}");
    assert!(told.ends_with("earlier frames in this file are intact"), "{told}");
}

#[test]
fn a_lone_index_or_deletes_file_is_not_taken_for_a_new_log() {
    for name in ["0000000001.index", "0000000002.index", "0000000001.deletes", "0000000002.deletes"]
    {
        let files = Files::from([(name.into(), vec![1; 48])]);
        let directory = SimulatedDirectory::new(files.clone());
        let opened = Log::open(directory.clone(), SEGMENT_BYTES, 1).map(drop);
        assert_matches!(&opened, Err(Error::Damaged(it)) if it.why.contains(name));
        assert_eq!(directory.files(), files);
    }
}
