//! The log on simulated files: they lose power at any moment, and are damaged.
//!
//! `SEEDS=100000 cargo test --release -p storage` runs more, `SEED=n` one alone.

mod cleaning;
mod damage;
mod index_files;
mod large_values;
mod nearly_full;
mod power_cuts;
mod readers;
mod world;

use std::ops::Range;

/// The seeds that a test runs.
fn seeds(usual: u64) -> Range<u64> {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    match number("SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("SEEDS").unwrap_or(usual),
    }
}
