//! How many threads the nodes of a test get. There is no time to run the suites twice, so they run
//! a mix that does not depend on the machine.

use std::process::Command;

use config::Threads;

use super::campaign::is_campaign;

/// Tests with one of these in their name get four threads even for a lone node.
const CONCURRENT: [&str; 6] =
    ["hostile_clients::raft", "watch", "fault", "memory::", "security::", "grpc::"];

/// Gives every other node of a cluster four threads, starting with the first, and the rest one.
/// `GRYADKA_THREADS` overrides that, and campaigns measure the default.
pub fn mix(mut node: Command, number: usize, cluster_size: usize) -> Command {
    let is_set = std::env::var_os(Threads::VARIABLE).is_some()
        || node.get_envs().any(|(name, _)| name == Threads::VARIABLE);
    if !is_set && !is_campaign() {
        let test = std::thread::current();
        let is_concurrent = CONCURRENT.iter().any(|it| test.name().unwrap_or("").contains(it));
        let has_four = number.is_multiple_of(2) && (cluster_size > 1 || is_concurrent);
        node.env(Threads::VARIABLE, if has_four { "4" } else { "1" });
    }
    super::deadlines::apply(&mut node);
    node
}
