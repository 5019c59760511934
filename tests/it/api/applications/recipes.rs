//! The examples, and the commands in `docs/gryadka/recipes.md`.

use std::process::Command;

use super::example;
use crate::support::{Cluster, REFUSING_ADDRESS, TIMEOUT, program, require, start, wait_for_end};

on_all_servers! {
    the_examples_work_with_a_node_down
    the_documented_commands_succeed
}

const EXPECTED: &str = "lock: the counter is 3
election: host-a, then host-b
discovery: host-a:80 is left
configuration: green, then blue";

fn log_of(cluster: &Cluster, command: Command) -> String {
    let mut process = start(command, &cluster.dir.path().join("recipe.log"));
    assert!(wait_for_end(&mut process).success(), "{}", process.log());
    process.log()
}

fn the_examples_work_with_a_node_down(cluster: Cluster) {
    let nodes = [REFUSING_ADDRESS.to_owned(), cluster.host(0)];
    let rust = async { tokio::time::timeout(TIMEOUT, example::run(&nodes)).await };
    assert_eq!(actix::System::new().block_on(rust).unwrap().unwrap(), EXPECTED);
    let mut python = Command::new(require("python3"));
    python.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/examples/coordination.py")).args(&nodes);
    assert_eq!(log_of(&cluster, python).trim_end(), EXPECTED);
}

fn the_documented_commands_succeed(cluster: Cluster) {
    let blocks = include_str!("../../../../docs/gryadka/recipes.md").split("```");
    let scripts = blocks.filter_map(|block| block.strip_prefix("sh\n"));
    let script: String = scripts.filter(|script| script.starts_with("gryadkactl")).collect();
    let path = format!("{}:{}", program("").display(), std::env::var("PATH").unwrap());
    let mut shell = Command::new("sh");
    shell.args(["-ec", &format!("{script}wait")]).env("PATH", path);
    shell.env("GRYADKA_ENDPOINTS", cluster.host(0)).env("GRYADKA_TIMEOUT", "100s");
    let log = log_of(&cluster, shell);
    for expected in ["nobody held it", "host-a:9000", "services/web/a\thost-a:80", "\"blue\""] {
        assert!(log.contains(expected), "{expected}: {log}");
    }
}
