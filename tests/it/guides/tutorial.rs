//! docs/etcd/tutorial.md: its `console` blocks run in one shell, and print what the page shows.

use crate::support::hosts::run_on_own_host;

/// `step` reads a command, and then the lines that it must print. It repeats the command until it
/// prints them, because a reader's pauses give the nodes time. A command without such lines runs
/// once, in this shell, and must succeed.
///
/// `mask` replaces the fields that differ between runs, in the page and in the output: who leads,
/// terms, indices, times, sizes, fencing tokens, cluster IDs and the release.
const STEP: &str = include_str!("tutorial/step.sh");

/// Only the first scrub finds the corruption, so a repeated one cannot be required to.
const SHOWN_ONCE: [&str; 2] = ["is damaged", "not verified"];

/// A call of `step` for each command of the page.
fn steps(page: &str) -> String {
    let blocks = page.split("```").filter_map(|block| block.strip_prefix("console\n$ "));
    let mut script = String::new();
    for step in blocks.flat_map(|block| block.split("\n$ ")) {
        let is_required = |line: &&str| !SHOWN_ONCE.iter().any(|part| line.contains(part));
        let lines = Vec::from_iter(step.lines().filter(is_required));
        script.push_str(&format!("step <<'END'\n{}\nEND\n", lines.join("\n")));
    }
    script
}

#[test]
fn the_commands_print_what_the_page_shows() {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/etcd/tutorial.md");
    let page = std::fs::read_to_string(page).unwrap();
    let output = run_on_own_host(&format!("{STEP}{}", steps(&page)));
    assert!(output.contains("2 keys written"), "{output}");
}
