//! Detects that a connection's commands are queued for a long time.
//!
//! A node cannot see when a command arrived. So it records how much input is waiting at some
//! moment, and measures how long processing that much takes.

use std::time::Duration;

use tokio::time::Instant;

const MAX_WAIT: Duration = Duration::from_secs(1);

#[derive(Default)]
pub struct Backlog {
    /// A time, and the offset up to which input had arrived by then.
    mark: Option<(Instant, u64)>,
}

impl Backlog {
    /// Whether the command at input offset `parsed` has waited longer than `MAX_WAIT`. `waiting`
    /// returns how many bytes have arrived after that offset.
    pub fn is_long(&mut self, parsed: u64, now: Instant, waiting: impl FnOnce() -> u64) -> bool {
        match self.mark {
            Some((since, end)) if parsed < end => now - since > MAX_WAIT,
            _ => {
                self.mark = Some((now, parsed + waiting()));
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_connection_is_not_a_slow_one() {
        let start = Instant::now();
        // A command of ten bytes takes 10 ms.
        let is_slow = |waiting_bytes: u64| {
            let mut backlog = Backlog::default();
            let at = |step: u64| start + Duration::from_millis(10 * step);
            (0..1000).any(|step| backlog.is_long(10 * step, at(step), || waiting_bytes))
        };
        assert!(!is_slow(900) && is_slow(1100));
    }
}
