//! Request deadlines for tests that keep their nodes busy and tolerate no timeout.
//!
//! Such nodes share the cores with all other tests, so the time of a request says nothing about
//! them. A request that is stuck still fails the test. Campaigns keep the shipped deadline.

use std::cell::Cell;
use std::process::Command;
use std::time::Duration;

use super::campaign::is_campaign;

/// Below [`TIMEOUT`](super::TIMEOUT) even if a client waits for several requests in turn.
const LONG: Duration = Duration::from_secs(25);

thread_local! {
    static IS_LONG: Cell<bool> = const { Cell::new(false) };
}

/// Gives the long deadline to the nodes that this test prepares from now on.
pub fn lengthen() {
    IS_LONG.set(!is_campaign());
}

/// How long a client waits for the nodes of this test.
pub fn client_timeout() -> Duration {
    if IS_LONG.get() { 2 * LONG } else { Duration::from_secs(10) }
}

/// Passes this test's deadline to a node.
pub fn apply(node: &mut Command) {
    if IS_LONG.get() {
        node.env("GRYADKA_REQUEST_TIMEOUT", format!("{}s", LONG.as_secs()));
    }
}
