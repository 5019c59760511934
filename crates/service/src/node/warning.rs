//! Warns that a peer is unreachable, at a limited rate, and reports its return.

use std::fmt::Display;

use os::Throttle;

/// Operators select these lines by this name in `RUST_LOG`.
const LOG_TARGET: &str = "gryadka::rpc::warning";

/// A rate-limited warning. The same text is logged at most every 10 s, a different text after 1 s.
#[derive(Default)]
pub struct RepeatedWarning {
    throttle: Throttle,
    is_away: bool,
}

impl RepeatedWarning {
    /// Warns that the peer `who` did not respond, for the reason `why`.
    pub fn note(&mut self, who: &str, why: &dyn Display) {
        if self.say(&format_args!("{who} does not answer: {why}")) {
            self.is_away = true;
        }
    }

    /// Logs a warning if it is due, and returns whether it was.
    pub fn say(&mut self, what: &dyn Display) -> bool {
        let is_due = self.throttle.is_due(what);
        if is_due {
            log::warn!(target: LOG_TARGET, "{what}");
        }
        is_due
    }

    /// Logs that the peer `who` responds again, if it was reported as unreachable.
    pub fn end(&mut self, who: &str) {
        if std::mem::take(&mut self.is_away) {
            log::info!(target: LOG_TARGET, "{who} answers again");
        }
    }
}
