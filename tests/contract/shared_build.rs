//! `bin/check` must reuse what `cargo run --release` has built.

use std::collections::BTreeSet;
use std::process::Command;

/// The packages of a build, each with its features.
fn packages(selection: &str) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--frozen", "--prefix=none", "--color=never", "--format={p} {f}"]);
    let output = cargo.args(selection.split(' ')).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().lines().map(|line| line.replace(" (*)", "")).collect()
}

#[test]
fn the_tests_enable_no_further_feature_in_a_package_of_the_programs() {
    let (programs, tests) = (packages("--edges=no-dev"), packages("--workspace --exclude=sim"));
    let changed = Vec::from_iter(programs.difference(&tests));
    assert!(changed.is_empty(), "enable the tests' features of these in Cargo.toml: {changed:#?}");
}
