//! What was durable survives every power cut, and no commit is there by half.

use durable_log::{Bug, Log, SimulatedDirectory};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use crate::seeds;
use crate::world::{SEGMENT_BYTES, World};

/// A log that lives some times; each life ends where it may.
fn run(seed: u64, bug: Option<Bug>) -> Result<(), String> {
    let mut world = World::new(seed, bug);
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
        Bug::SyncBeforeWrite,
        Bug::NextFrameTooEarly,
        Bug::RemovedTooEarly,
        Bug::IndexedTooEarly,
        Bug::SpareNotSynced,
        Bug::DirectoryNotSynced,
        Bug::TornRuleInverted,
        Bug::LastFrameNotWrittenAgain,
    ];
    for bug in bugs {
        let found = (0..500).find_map(|seed| Some((seed, run(seed, Some(bug)).err()?)));
        let (seed, why) = found.unwrap_or_else(|| panic!("{bug:?} is not found"));
        println!("{bug:?}: seed {seed}: {why:.120}");
    }
}
