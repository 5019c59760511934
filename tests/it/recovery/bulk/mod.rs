//! Work that exceeds one response: paged listings, restores in batches, and moving v3 data.

mod listing;
mod restore;
mod runs;
mod v3;

use std::io::Write;
use std::process::{Command, Output, Stdio};

use crate::support::{Cluster, program};

const JSON: &str = "application/json";

/// Runs a program in the cluster's directory, with `input` in a pipe.
fn pipe(mut command: Command, cluster: &Cluster, line: &str, input: &[u8]) -> Output {
    command.current_dir(cluster.dir.path()).args(line.split(' '));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).unwrap();
    child.wait_with_output().unwrap()
}

/// Checks the exit code of `gryadkactl`, and returns its standard output and standard error.
fn exits(cluster: &Cluster, line: &str, input: &str, code: i32) -> String {
    let mut command = Command::new(program("gryadkactl"));
    command.env("GRYADKA_CLUSTER", "cluster.json").env("GRYADKA_TIMEOUT", "100s");
    let output = pipe(command, cluster, line, input.as_bytes());
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {text}");
    crate::support::without_cluster_name(&text)
}

fn run(cluster: &Cluster, line: &str) -> String {
    exits(cluster, line, "", 0)
}
