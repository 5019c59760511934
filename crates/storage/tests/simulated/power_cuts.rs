//! What was durable survives every power cut, and no commit is there by half.

use identity::planted::plant;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use storage::engine::{Durability, Log, SimulatedDirectory};

use crate::seeds;
use crate::world::{SEGMENT_BYTES, World};

/// A log that lives some times; each life ends where it may.
fn run(seed: u64, bug: Option<&'static str>) -> Result<(), String> {
    let _planted = bug.map(plant);
    live(World::new(seed))
}

/// The same with cleaning out of order, on a disk that tears all but segments.
fn run_upgraded(seed: u64, bug: Option<&'static str>) -> Result<(), String> {
    let _planted = bug.map(plant);
    let mut world = World::with_cold_keys(seed);
    world.tears = |name| !name.ends_with(".log");
    live(world)
}

fn live(mut world: World) -> Result<(), String> {
    for _ in 0..world.random.random_range(1..6) {
        let steps = world.random.random_range(0..80);
        if world.random.random_bool(0.5) {
            let (calls, is_forgotten) = (world.random.random_range(0..150), world.random.random());
            world.directory.fail_after(calls, is_forgotten);
        }
        for _ in 0..steps {
            if world.step().is_err() {
                break;
            }
        }
        world.restart()?;
    }
    Ok(())
}

#[test]
fn what_was_durable_survives_every_power_cut() {
    for seed in seeds(2000) {
        run(seed, None).unwrap_or_else(|why| panic!("SEED={seed}: {why}"));
    }
}

#[test]
fn a_log_whose_creation_was_cut_off_is_not_refused() {
    for seed in seeds(2000) {
        let (mut directory, mut random) =
            (SimulatedDirectory::default(), SmallRng::seed_from_u64(seed));
        for id in 1..3 {
            directory.fail_after(random.random_range(0..18), random.random());
            let _ = Log::open(directory.clone(), SEGMENT_BYTES, id);
            directory = directory.cut_power(&mut |below| random.random_range(0..below));
        }
        assert_eq!(Log::open(directory, SEGMENT_BYTES, 3).err(), None, "SEED={seed}");
    }
}

#[test]
fn planted_bugs_are_found() {
    let bugs = [
        "SyncBeforeWrite",
        "NextFrameTooEarly",
        "RemovedTooEarly",
        "IndexedTooEarly",
        "SpareNotSynced",
        "DirectoryNotSynced",
        "TornRuleInverted",
        "LastFrameNotWrittenAgain",
    ];
    for bug in bugs {
        let found = (0..500).find_map(|seed| Some((seed, run(seed, Some(bug)).err()?)));
        let (seed, why) = found.unwrap_or_else(|| panic!("{bug} is not found"));
        println!("{bug}: seed {seed}: {why:.120}");
    }
}

#[test]
fn an_upgraded_log_survives_power_cuts_that_tear_its_manifest() {
    for seed in seeds(400) {
        run_upgraded(seed, None).unwrap_or_else(|why| panic!("SEED={seed}: {why}"));
    }
}

/// Frames share physical sectors, as do the slots of a manifest in the original layout.
#[test]
fn a_tear_that_destroys_durable_data_is_reported() {
    let (mut manifests, mut segments) = (0, 0);
    for seed in seeds(150) {
        let mut world = World::new(seed);
        world.tears = |_| true;
        let Err(why) = live(world) else { continue };
        assert!(why.contains(" is damaged at offset "), "SEED={seed}: {why}");
        *(if why.contains("manifest is") { &mut manifests } else { &mut segments }) += 1;
    }
    assert!(manifests > 0 && segments > 0, "{manifests} manifests, {segments} segments");
}

#[test]
fn planted_bugs_of_the_upgraded_layout_are_found() {
    for bug in ["DeletesDropped", "DeletesNotSynced"] {
        let found = (0..500).find_map(|seed| Some((seed, run_upgraded(seed, Some(bug)).err()?)));
        let (seed, why) = found.unwrap_or_else(|| panic!("{bug} is not found"));
        println!("{bug}: seed {seed}: {why:.120}");
    }
}

/// Cuts two successive starts short at every pair of calls.
#[test]
fn a_torn_manifest_survives_another_tear_during_its_repair() {
    let survives = |bug: Option<&'static str>| {
        let _planted = bug.map(plant);
        (0..64).all(|calls| {
            let World { log, mut directory, .. } = World::with_cold_keys(0);
            log.commit(&[], Durability::Now).unwrap();
            for calls in [calls / 8, calls % 8] {
                directory.fail_after(calls, false);
                let _ = Log::open(directory.clone(), SEGMENT_BYTES, 1);
                directory = directory.cut_power_tearing(|name| name == "manifest", &mut |_| 0);
            }
            Log::open(directory, SEGMENT_BYTES, 1)
                .is_ok_and(|it| it.0.live_bytes() == log.live_bytes())
        })
    };
    assert!(survives(None));
    assert!(!survives(Some("IntactSlotRewritten")));
}
