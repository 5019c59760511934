//! What the simulations share: running many seeds, counting what they
//! exercised, and drawing what clients ask.

mod commands;
pub mod restores;
mod statistics;
pub mod volume;

use std::fmt::{Debug, Display};
use std::io::Write;
use std::ops::{AddAssign, Range};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

pub use commands::draw_command;
use rand::RngExt;
use rand::rngs::SmallRng;
pub use statistics::Slowest;

const WITNESSES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/witnesses.txt");

/// What one seed came to: counts of what it exercised, and what was wrong.
pub type Run<S> = (S, Result<(), String>);

/// The number in an environment variable, if there is one.
pub fn number_from_environment(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} must be a number, not {text:?}")))
}

/// One of several, each as likely as the others.
pub fn pick<'a, T>(random: &mut SmallRng, choices: &'a [T]) -> &'a T {
    &choices[random.random_range(0..choices.len())]
}

/// Runs `SIM_SEEDS` seeds from `SIM_FIRST_SEED` on, and returns their number and what they
/// exercised. If one fails this panics with what is wrong, and how to replay it.
pub fn run_all<S: Default + AddAssign + Display + Send>(
    simulator: &str,
    usual: u64,
    run: impl Fn(u64) -> Run<S> + Sync,
) -> (u64, S) {
    let seeds = number_from_environment("SIM_SEEDS").unwrap_or(usual);
    (seeds, run_count(simulator, seeds, run))
}

/// As [`run_all`], with a given number of seeds.
pub fn run_count<S: Default + AddAssign + Display + Send>(
    simulator: &str,
    seeds: u64,
    run: impl Fn(u64) -> Run<S> + Sync,
) -> S {
    let first = number_from_environment("SIM_FIRST_SEED").unwrap_or(0);
    let (statistics, failure) = run_many(first..first + seeds, run);
    println!("{seeds} seeds:\n{statistics}");
    if let Some((seed, why)) = failure {
        panic!(
            "seed {seed}: {why}\nto see it: SIM_SEED={seed} cargo test --workspace --test sim -- {simulator}::replay --ignored --nocapture"
        );
    }
    statistics
}

/// Returns one of the first seeds that shows a bug, by what is wrong then. The seeds that `witnesses.txt`
/// lists for it are tried first, which saves the search until the simulated code changes.
pub fn assert_shows<S: Default + AddAssign + Send>(
    bug: impl Debug,
    seeds: u64,
    evidence: &[&str],
    run: impl Fn(u64) -> Run<S> + Sync,
) -> u64 {
    find_witness(&bug, seeds, evidence, &run)
}

fn find_witness<S: Default + AddAssign + Send>(
    bug: &dyn Debug,
    seeds: u64,
    evidence: &[&str],
    run: &(dyn Fn(u64) -> Run<S> + Sync),
) -> u64 {
    let has_sign = |why: &String| evidence.iter().any(|sign| why.contains(sign));
    let show = |seed| {
        // A planted bug may trip a production assertion before it shows its sign.
        let Ok((statistics, result)) = catch_unwind(AssertUnwindSafe(|| run(seed))) else {
            return (S::default(), Ok(()));
        };
        (statistics, result.or_else(|why| if has_sign(&why) { Err(why) } else { Ok(()) }))
    };
    let found = format!("{bug:?} is found by seed ");
    let witnesses = std::fs::read_to_string(WITNESSES).expect("the file is in the repository");
    let failure = witnesses
        .lines()
        .filter_map(|line| line.strip_prefix(&found)?.parse().ok().filter(|seed| *seed < seeds))
        .find_map(|seed| Some((seed, show(seed).1.err()?)))
        .or_else(|| {
            let (seed, why) = run_many(0..seeds, show).1?;
            // The test harness would hide `eprintln!` in a test that passes.
            let line = format!("update tests/sim/witnesses.txt: {found}{seed}\n");
            std::io::stderr().write_all(line.as_bytes()).expect("standard error is open");
            Some((seed, why))
        });
    let (seed, why) = failure.expect("no seed shows the bug");
    println!("{found}{seed}\n{why}");
    seed
}

/// Runs the seeds on all cores, up to the first that fails. Tells what they exercised,
/// and the lowest that failed.
pub fn run_many<S: Default + AddAssign + Send>(
    seeds: Range<u64>,
    run: impl Fn(u64) -> Run<S> + Sync,
) -> (S, Option<(u64, String)>) {
    run_each(seeds, &run)
}

/// This is compiled once for each simulator, instead of once for each test.
fn run_each<S: Default + AddAssign + Send>(
    seeds: Range<u64>,
    run: &(dyn Fn(u64) -> Run<S> + Sync),
) -> (S, Option<(u64, String)>) {
    let next = AtomicU64::new(seeds.start);
    let many = Mutex::new((S::default(), None::<(u64, String)>));
    let work = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= seeds.end {
                return;
            }
            let (counts, result) = run(seed);
            let mut many = many.lock().expect("no worker panics");
            let (statistics, first_failure) = &mut *many;
            *statistics += counts;
            if let Err(why) = result {
                // Lower seeds that others still run may fail too.
                next.store(seeds.end, Ordering::Relaxed);
                if first_failure.as_ref().is_none_or(|(first, _)| seed < *first) {
                    *first_failure = Some((seed, why));
                }
            }
        }
    };
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| (0..workers).for_each(|_| drop(scope.spawn(work))));
    many.into_inner().expect("no worker panics")
}
