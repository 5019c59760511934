//! Seeded property tests of the parsers. `bin/campaign fuzz` runs the same targets under libFuzzer.

mod memory;
mod targets;

use std::cell::{Cell, RefCell};

use client::Endpoint;
use gryadka::Location;
use os::address::HttpUrl;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::{Config, RngSeed, TestRunner};

/// `PROPTEST_CASES` and `PROPTEST_RNG_SEED` override the defaults.
fn config() -> Config {
    let mut config = Config { failure_persistence: None, ..Config::default() };
    if config.rng_seed == RngSeed::Random {
        config.rng_seed = RngSeed::Fixed(1);
    }
    config
}

/// A valid input in which a few short ranges are replaced.
fn mutants(seeds: Vec<Vec<u8>>) -> impl Strategy<Value = Vec<u8>> {
    let byte = prop_oneof![any::<u8>(), select(&b"\0\x01\xff\r\n%&=\"019a"[..])];
    let edit = (any::<Index>(), vec(byte, 0..4), proptest::option::of(0..4_usize));
    (select(seeds), vec(edit, 1..4)).prop_map(|(mut input, edits)| {
        for (at, new, removed) in edits {
            let start = at.index(input.len() + 1);
            let end = input.len().min(start + removed.unwrap_or(new.len()));
            input.splice(start..end, new);
        }
        input
    })
}

fn check(name: &str) {
    let targets::Target { seeds, mut run } = targets::by_name(name).expect("a target");
    for seed in &seeds {
        assert!(run(seed), "a valid input was rejected: {}", seed.escape_ascii());
    }
    let (run, accepted, rejected) = (RefCell::new(run), Cell::new(false), Cell::new(false));
    let result = TestRunner::new(config()).run(&mutants(seeds.clone()), |input| {
        if !seeds.contains(&input) {
            let seen = if run.borrow_mut()(&input) { &accepted } else { &rejected };
            seen.set(true);
        }
        Ok(())
    });
    result.unwrap();
    assert!(accepted.get(), "no mutant got past the checksums and the syntax");
    assert!(rejected.get(), "no mutant reached an error path");
}

#[test]
fn portions() {
    check("portions");
}

#[test]
fn batches() {
    check("batches");
}

#[test]
fn recovery() {
    check("recovery");
}

/// Random edits rarely hit a given field, such as a manifest's first segment.
#[test]
fn recovery_survives_extreme_header_fields() {
    let mut target = targets::by_name("recovery").unwrap();
    for sector in 0..24 {
        for offset in (4..56).step_by(4) {
            (target.run)(&[0, 6, sector, offset, 0xff]);
            (target.run)(&[1, 7, sector, offset, 0xff]);
        }
    }
}

#[test]
fn snapshots() {
    check("snapshots");
}

#[test]
fn backups() {
    check("backups");
}

#[test]
fn archives() {
    check("archives");
}

#[test]
fn etcd() {
    check("etcd");
}

#[test]
fn forms() {
    check("forms");
}

#[test]
fn redis() {
    check("redis");
}

proptest! {
    #![proptest_config(config())]

    /// Cluster IDs and stored configurations depend on the exact text.
    #[test]
    fn addresses_keep_their_spelling(
        host in prop_oneof![
            "[a-zA-Z0-9_][a-zA-Z0-9_.-]{0,20}",
            "(0x)?[0-9]{1,3}(\\.[0-9]{1,3}){0,4}",
            "\\[([0-9a-fA-F]{1,4}:){1,5}:(0|1\\.2\\.3\\.4)\\]",
        ],
        port in prop_oneof![Just(80), Just(443), 1..=u16::MAX],
        scheme in "https?",
    ) {
        let (url, redis) = (format!("{scheme}://{host}:{port}"), format!("redis://{host}:{port}"));
        assert_eq!(url.parse::<HttpUrl>().unwrap().to_string(), url);
        assert_eq!(url.parse::<Endpoint>().unwrap().url(), url);
        assert_eq!(redis.parse::<Location>().unwrap().to_string(), redis);
        let unbracketed = redis.replace(['[', ']'], "");
        assert_eq!(unbracketed.parse::<Location>().unwrap().to_string(), redis);
    }
}
