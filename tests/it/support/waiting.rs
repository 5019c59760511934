//! Waiting for what a test expects. A node writes its log and updates its metrics in the
//! background, so either may lag behind a response.

use std::fmt::Debug;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use super::{Process, get};

/// How long anything that a test waits for may take. It ends a test that hangs and says
/// nothing of the speed of the machine.
pub const TIMEOUT: Duration = Duration::from_secs(120);

const SHORTEST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_millis(100);

/// Returns whether the condition held before the deadline. An attempt often costs a request, a
/// process or a browser's work, so the pauses grow with the wait and with the time of an attempt.
fn poll(mut is_met: impl FnMut() -> bool) -> bool {
    let started = Instant::now();
    loop {
        let attempt = Instant::now();
        if is_met() {
            return true;
        }
        if started.elapsed() >= TIMEOUT {
            return false;
        }
        let by_wait = (started.elapsed() / 8).clamp(SHORTEST_PAUSE, LONGEST_PAUSE);
        let by_attempt = 3 * attempt.elapsed().min(LONGEST_PAUSE);
        // A campaign measures how long some waits take.
        std::thread::sleep(super::campaign::rounds(by_wait.max(by_attempt), SHORTEST_PAUSE));
    }
}

/// Waits for a condition, with a deadline.
#[track_caller]
pub fn wait_until(what: &str, is_met: impl FnMut() -> bool) {
    assert!(poll(is_met), "waited {TIMEOUT:?} in vain until {what}");
}

/// Waits until `read` returns the expected value, such as a count.
#[track_caller]
pub fn wait_for_value<T: PartialEq<E> + Debug, E: Debug>(expected: E, mut read: impl FnMut() -> T) {
    let is_met = poll(|| read() == expected);
    assert!(is_met, "waited {TIMEOUT:?} in vain for {expected:?}, and now it is {:?}", read());
}

/// Waits until the log of a process contains a text, and returns the log.
#[track_caller]
pub fn wait_for_log(process: &Process, text: &str) -> String {
    let is_met = poll(|| process.log().contains(text));
    let log = process.log();
    assert!(is_met, "waited {TIMEOUT:?} in vain for {text:?} in this log:\n{log}");
    log
}

/// Waits until the metrics of the listener at `url` have exactly this line.
#[track_caller]
pub fn wait_for_metric(url: &str, line: &str) {
    wait_until(&format!("the metrics have {line:?}"), || {
        get(&format!("{url}/metrics")).text().lines().any(|it| it == line)
    });
}

/// Waits for a process to end by itself.
#[track_caller]
pub fn wait_for_end(process: &mut Process) -> ExitStatus {
    wait_until("the process ends", || process.ended().is_some());
    process.ended().expect("it ended")
}

/// Repeats a step that makes progress, such as a write or a key press, until it returns true.
/// A busy machine slows down every step, so the deadline applies only after `enough_steps`.
#[track_caller]
pub fn repeat_until(what: &str, enough_steps: usize, mut step: impl FnMut() -> bool) {
    let (started, mut steps) = (Instant::now(), 0);
    while !step() {
        steps += 1;
        let may_go_on = steps < enough_steps || started.elapsed() < TIMEOUT;
        assert!(may_go_on, "took {steps} steps and {:?} in vain until {what}", started.elapsed());
        std::thread::sleep(SHORTEST_PAUSE);
    }
}
