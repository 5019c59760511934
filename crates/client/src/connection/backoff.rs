//! Backoff for requests that are safe to repeat at another node.

use tokio::time::{Instant, sleep};

use super::Connection;
use crate::{ClientError, Retries};

/// A run of consecutive failures.
#[derive(Debug, Default)]
pub(super) struct Outage {
    began: Option<Instant>,
    failures: u32,
}

impl Outage {
    /// Pauses before the next attempt. Returns the error if it is permanent, or if every node
    /// was tried and the connection's retry time is over.
    pub(super) async fn back_off(
        &mut self,
        connection: &Connection,
        error: ClientError,
    ) -> Result<(), ClientError> {
        self.failures += 1;
        let within = connection.retries.map_or_default(|retries| retries.within);
        let is_over = self.began.get_or_insert_with(Instant::now).elapsed() >= within
            && self.failures as usize >= connection.urls.len();
        let pause = Retries::pause(self.failures);
        if !error.may_pass() || is_over || connection.time_left() <= pause {
            return Err(error);
        }
        sleep(pause).await;
        Ok(())
    }
}
