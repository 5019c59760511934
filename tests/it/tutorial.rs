//! docs/tutorial.md: its `console` blocks run in one shell, and print what the page shows.

use std::fs;

use gryadka::perseus::cluster::ends_with_stdin;
use serde_json::{Value, json};

use crate::support::{
    directory, own_address, program, require, start, wait_for_end, with_long_timeouts,
};

/// `step` reads a command, and then the lines that it must print. It repeats the command until it
/// prints them, because a reader's pauses give the nodes time. A command without such lines runs
/// once, in this shell, and must succeed.
const STEP: &str = r#"
step() {
  read -r command
  mapfile -t expected
  echo "\$ $command"
  if ((${#expected[@]} == 0)); then
    eval "$command" || exit 1
    return
  fi
  while true; do
    output=$(eval "$command" 2>&1)
    missing=
    for line in "${expected[@]}"; do
      [[ $output == *"$line"* ]] || missing=$line
    done
    [[ -z $missing ]] && break
    ((SECONDS < 100)) || { echo "$output"; echo "missing: $missing"; exit 1; }
    sleep 0.1
  done
  echo "$output"
}
"#;

/// Lines with one of these differ between runs. Two spaces mark the rows of a table.
const VARYING: [&str; 5] = ["  ", "space: ", "v3: ", " s (r3)", "os error"];
/// Only the first scrub finds the corruption, so a repeated one cannot be required to.
const SHOWN_ONCE: [&str; 2] = ["is damaged", "not verified"];

/// A call of `step` for each command of the page.
fn steps(page: &str) -> String {
    let blocks = page.split("```").filter_map(|block| block.strip_prefix("console\n$ "));
    let mut script = String::new();
    for step in blocks.flat_map(|block| block.split("\n$ ")) {
        let (command, output) = step.split_once('\n').unwrap_or((step, ""));
        let mut lines = vec!["step <<'END'", command];
        for line in output.lines() {
            if line.starts_with("token ") {
                lines.push("token ");
            } else if !VARYING.iter().chain(&SHOWN_ONCE).any(|part| line.contains(*part)) {
                lines.push(line);
            }
        }
        lines.push("END\n");
        script.push_str(&lines.join("\n"));
    }
    script
}

#[test]
fn the_commands_print_what_the_page_shows() {
    for name in ["curl", "etcdctl"] {
        require(name);
    }
    let (dir, address) = (directory(), own_address());
    let file = include_str!("../../configs/raft-cluster.json").replace("127.0.0.1", &address);
    let mut file: Value = serde_json::from_str(&file).unwrap();
    file["raft"] = json!({});
    fs::write(dir.path().join("cluster.json"), with_long_timeouts(file).to_string()).unwrap();
    let page = include_str!("../../docs/tutorial.md").replace("127.0.0.1", &address);
    let script = format!("{STEP}{}", steps(&page));
    let path = format!("{}:{}", program("").display(), std::env::var("PATH").unwrap());
    let mut shell = ends_with_stdin("bash");
    shell.arg("-c").arg(script).current_dir(dir.path());
    shell.env("PATH", path).env("no_proxy", "*");
    let mut shell = start(shell, &dir.path().join("log"));
    assert!(wait_for_end(&mut shell).success(), "{}", shell.log());
    assert!(shell.log().contains("2 keys written"), "{}", shell.log());
}
