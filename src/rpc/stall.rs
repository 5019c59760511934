//! Timeouts that count from the last progress, so that a slow link is not mistaken for a dead one.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use crate::client::Progress;

/// Resolves once `timeout` has passed since this call, and since the time that `silent_from` gives.
pub async fn stalled<F>(timeout: Duration, silent_from: impl Fn() -> F)
where
    F: Future<Output = Option<Instant>>,
{
    let mut from = Instant::now();
    loop {
        sleep_until(from + timeout).await;
        match silent_from().await {
            Some(later) if later > from => from = later,
            _ => return,
        }
    }
}

/// The requests that one link has in flight.
#[derive(Default)]
pub struct Transfers {
    in_flight: RefCell<Vec<Progress>>,
    /// When a slow one last succeeded. The calls behind it have been waiting for a working link.
    slow_ended_at: Cell<Option<Instant>>,
}

/// Counts a request as in flight until it is dropped.
pub struct Transfer<'t> {
    transfers: &'t Transfers,
    pub progress: Progress,
}

impl Transfers {
    pub fn begin(&self) -> Transfer<'_> {
        let progress = Progress::default();
        self.in_flight.borrow_mut().push(progress.clone());
        Transfer { transfers: self, progress }
    }

    pub fn note_slow_success(&self) {
        self.slow_ended_at.set(Some(Instant::now()));
    }

    /// Whether [`Progress::is_transferring`] holds for any of them.
    pub fn is_any_transferring(&self) -> bool {
        self.in_flight.borrow().iter().any(Progress::is_transferring)
    }

    /// The latest [`Progress::silent_from`] of the link.
    pub fn silent_from(&self) -> Option<Instant> {
        let in_flight = self.in_flight.borrow();
        in_flight.iter().filter_map(Progress::silent_from).chain(self.slow_ended_at.get()).max()
    }
}

impl Drop for Transfer<'_> {
    fn drop(&mut self) {
        self.transfers.in_flight.borrow_mut().retain(|it| !it.is_same(&self.progress));
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_timeout_counts_from_the_last_progress() {
        let second = Duration::from_secs(1);
        for moves_for in [Duration::ZERO, second / 2, 60 * second] {
            let began = Instant::now();
            stalled(second, || ready(Some(Instant::now().min(began + moves_for)))).await;
            assert_eq!(began.elapsed(), moves_for + second);
        }
    }
}
