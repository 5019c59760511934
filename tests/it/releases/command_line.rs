//! Commands and flags of earlier releases.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use crate::support::{program, use_programs};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// Runs a shell command with the binaries and scripts on its path. Returns its stdout on
/// success and its stderr otherwise.
#[track_caller]
fn run(dir: &Path, line: &str, status: i32) -> String {
    let binaries = program("gryadka").with_file_name("");
    let path = format!("{}:{ROOT}/bin:{}", binaries.display(), std::env::var("PATH").unwrap());
    let mut shell = Command::new("bash");
    shell.args(["-c", line]).current_dir(dir).env_clear().env("PATH", path);
    use_programs(&mut shell);
    let output = shell.output().unwrap();
    assert_eq!(output.status.code(), Some(status), "{line}: {output:?}");
    String::from_utf8(if status == 0 { output.stdout } else { output.stderr }).unwrap()
}

/// The usage line of a help text, without the placeholders for optional flags.
fn usage(help: &str) -> String {
    let line = help.split_once("USAGE:\n").unwrap().1.lines().next().unwrap();
    let words = line.split_whitespace();
    let words = words.filter(|word| !["[FLAGS]", "[OPTIONS]", "[--]"].contains(word));
    words.collect::<Vec<_>>().join(" ")
}

/// The options that a help text declares, in the notation of the pinned list.
fn options(help: &str) -> Vec<String> {
    let declares = |line: &&str| line.starts_with("    -") || line.starts_with("        --");
    let declarations = help.lines().filter(declares).map(|line| {
        let declaration = line.trim().split("  ").next().unwrap().replace(", ", ",");
        // A switch may take an optional value after `=`.
        let declaration = declaration.trim_end_matches("=<BOOL>").to_owned();
        declaration.split_once(' ').map_or(declaration.clone(), |(names, _)| format!("{names}="))
    });
    let variables = help.split("[env:").skip(1);
    let variables =
        variables.map(|rest| format!("${}", rest.split(['=', ']']).next().unwrap().trim()));
    declarations.chain(variables).collect()
}

#[test]
fn every_command_and_option_of_f643916_exists() {
    assert_commands_exist(include_str!("command_line_f643916.txt"), 61);
}

#[test]
fn every_command_and_option_of_ac5bc9ee_exists() {
    assert_commands_exist(include_str!("command_line_ac5bc9ee.txt"), 30);
}

#[test]
fn every_command_and_option_of_4fb07ad4_exists() {
    assert_commands_exist(include_str!("command_line_4fb07ad4.txt"), 12);
}

#[test]
fn every_command_and_option_of_0_7_0_exists() {
    assert_commands_exist(include_str!("command_line_0.7.0.txt"), 34);
}

/// The programs of 0.9.0 have the same commands and options.
#[test]
fn every_command_and_option_of_0_8_0_exists() {
    assert_commands_exist(include_str!("command_line_0.8.0.txt"), 33);
}

fn assert_commands_exist(pinned: &str, count: usize) {
    let pinned: Vec<_> = pinned.lines().filter(|line| !line.starts_with('#')).collect();
    assert_eq!(pinned.len(), count);
    for line in pinned {
        let (expected_usage, expected_options) = line.split_once(" | ").unwrap();
        let words = expected_usage.split(' ').take_while(|word| !word.starts_with(['<', '[', '-']));
        let command = words.collect::<Vec<_>>().join(" ");
        let help = run(Path::new(ROOT), &format!("{command} --help"), 0);
        // Some commands now take --endpoints instead.
        let optional = expected_usage.replace(" --cluster <CLUSTER.json>", "");
        let repeated = format!("{expected_usage}...");
        let accepted = [expected_usage, &optional, &repeated];
        assert!(accepted.contains(&&*usage(&help)), "{line}: {help}");
        let found = options(&help);
        for option in expected_options.split(' ') {
            assert!(found.iter().any(|it| it == option), "{command}: no {option} in {found:?}");
        }
    }
}

#[test]
fn every_released_script_exists() {
    let scripts = "autoconfig_remote_servers.sh bench campaign chaos-client.sh check client.sh \
        concurrent-suite.sh example.sh gryadka import-gryadka.sh init-proposer.sh init-redis.sh \
        lab lint node-control.sh optimize package raftexample raftkvd release start_server.sh \
        stop_server.sh suite.sh test.sh";
    for name in scripts.split(' ') {
        let mode = fs::metadata(format!("{ROOT}/bin/{name}")).expect(name).permissions().mode();
        assert_ne!(mode & 0o100, 0, "{name} is not executable");
    }
}
