//! docs/start/tutorial.md: its `console` blocks run in one shell, and print what the page shows.

use crate::support::hosts::run_on_own_host;

/// `step` reads a command, and then the lines that it must print. It repeats the command until it
/// prints them, because a reader's pauses give the nodes time. A command without such lines runs
/// once, in this shell, and must succeed.
///
/// `mask` replaces the fields that differ between runs, in the page and in the output: who leads,
/// terms, indices, times, sizes, fencing tokens, cluster IDs and the release.
const STEP: &str = r#"
set +e
export ETCD_HEARTBEAT_INTERVAL=200 ETCD_ELECTION_TIMEOUT=2000 ETCD_BCRYPT_COST=4

mask() {
  sed -E 's/ +/ /g
    s/^(m[0-9] yes) (leader|follower) m[0-9] [0-9]+ [0-9]+ [0-9]+ [0-9ms]+ /\1 ROLE LEADER TERM INDEX LAG UP /
    s/[0-9.]+ [kMGT]B/SIZE/g
    s/for [0-9.]+ s/for TIME/
    s/[0-9-]+T[0-9:.]+[+-][0-9:]+/TIME/g
    s/TIME \([^)]*\)/TIME/
    s/on the disk of m[0-9]/on the disk of NODE/
    s/^token [0-9]+$/token TOKEN/
    s/^using (cluster [0-9a-f]+|a cluster whose ID is unknown) /using cluster ID /
    s/ [0-9]+\.[0-9]+\.[0-9]+$/ RELEASE/'
}

step() {
  # Without -r, a backslash continues the line.
  read command
  mapfile -t expected < <(mask)
  echo "\$ $command"
  if ((${#expected[@]} == 0)); then
    eval "$command" || exit 1
    return
  fi
  while true; do
    output=$(eval "$command" 2>&1)
    masked=$(mask <<<"$output")
    missing=
    for line in "${expected[@]}"; do
      grep -qxF -- "$line" <<<"$masked" || missing=$line
    done
    [[ -z $missing ]] && break
    ((SECONDS < 100)) || { echo "$output"; echo "missing: $missing"; exit 1; }
    sleep 0.1
  done
  echo "$output"
}
"#;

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
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/start/tutorial.md");
    let page = std::fs::read_to_string(page).unwrap();
    let output = run_on_own_host(&format!("{STEP}{}", steps(&page)));
    assert!(output.contains("2 keys written"), "{output}");
}
