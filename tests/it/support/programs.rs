//! The programs under test.

use std::fs::OpenOptions;
use std::io::Write;
use std::panic::Location;
use std::path::{Path, PathBuf};
use std::process::Command;

/// No release ships this program, so it always comes from the build of the tests.
const MIGRATION: &str = "gryadka-migrate";

/// The path of a program of this workspace, in `GRYADKA_BIN` or else where cargo has built it.
/// The empty name gives the directory of the programs.
#[track_caller]
pub fn program(name: &str) -> PathBuf {
    record_use(name);
    match std::env::var_os("GRYADKA_BIN").filter(|path| !path.is_empty() && name != MIGRATION) {
        Some(directory) => std::path::absolute(directory).expect("a directory").join(name),
        None => Path::new(env!("CARGO_BIN_EXE_gryadka")).with_file_name(name),
    }
}

/// Has the scripts use the programs under test.
#[track_caller]
pub fn use_programs(script: &mut Command) {
    script.env("GRYADKA_BIN", program("").components().as_path());
}

/// Adds a line to the file `PROGRAM_USES`, from which `bin/check --changed` learns which tests a
/// program can affect. A test's own thread has its name. For another thread, the caller's source file
/// stands for all tests that can reach it.
#[track_caller]
fn record_use(program: &str) {
    let Some(path) = std::env::var_os("PROGRAM_USES") else { return };
    let thread = std::thread::current();
    let test = thread.name().filter(|name| name.contains("::"));
    let line = format!("{program}\t{}\n", test.unwrap_or(Location::caller().file()));
    let file = OpenOptions::new().append(true).open(path);
    file.and_then(|mut file| file.write_all(line.as_bytes())).expect("PROGRAM_USES is a file");
}
