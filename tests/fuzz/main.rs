//! The libFuzzer binary of `bin/campaign fuzz`.
//!
//! `FUZZ_TARGET` names the target. Its seeds are written to the directory `FUZZ_CORPUS`, if set.

#![no_main]

#[path = "../contract/parsers/targets/mod.rs"]
mod targets;

use std::cell::RefCell;
use std::mem::ManuallyDrop;
use std::path::Path;
use std::{env, fs};

use targets::Target;

thread_local! {
    /// Never dropped, because a runtime cannot shut down while thread-locals are destroyed.
    static TARGET: RefCell<ManuallyDrop<Target>> = {
        let target = env::var("FUZZ_TARGET").ok().and_then(|name| targets::by_name(&name));
        RefCell::new(ManuallyDrop::new(target.expect("FUZZ_TARGET must name a target")))
    };
}

fn write_seeds(target: &Target) {
    let Some(corpus) = env::var_os("FUZZ_CORPUS") else { return };
    for (number, seed) in target.seeds.iter().enumerate() {
        fs::write(Path::new(&corpus).join(format!("seed-{number}")), seed).expect("a corpus");
    }
}

libfuzzer_sys::fuzz_target!(init: TARGET.with_borrow(|target| write_seeds(target)), |input: &[u8]| {
    TARGET.with_borrow_mut(|target| (target.run)(input));
});
