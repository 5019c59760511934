//! Proposes *countdowns*: commands that expire a v2 TTL, or store its remaining time.
//!
//! Every replica times all TTLs, so a new leader continues where its predecessor stopped. A leader
//! that restarted has lost its timers, so followers propose the countdowns that it leaves overdue.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::Expiry;
use crate::types::command::LogCommand;

/// How long a follower leaves an overdue TTL to the leader.
const FOLLOWER_DELAY: Duration = Duration::from_millis(400);
/// The longest sleep: new timers do not wake the task.
const MAX_PAUSE: Duration = Duration::from_millis(200);
/// The shortest sleep, so that TTLs that end close together share an entry.
const MIN_PAUSE: Duration = Duration::from_millis(10);
/// The maximum number of countdowns in flight. Clients' writes queue behind them.
const MAX_COUNTDOWNS: usize = 1024;
/// How long a batch of countdowns, or the read before it, may take.
const ROUND_TIMEOUT: Duration = Duration::from_secs(2);

impl Expiry {
    /// Proposes countdowns as they become due.
    pub(crate) async fn expire_ttls(self: Arc<Self>) {
        loop {
            match self.core.state.next_countdown().filter(|wait| *wait < MAX_PAUSE) {
                Some(wait) => sleep(wait.max(MIN_PAUSE)).await,
                None => self.core.tick(MAX_PAUSE).await,
            }
            // Replicas would reject the countdowns while a restore blocks clients.
            if !self.core.state.restore_mark().admits(None) {
                sleep(MAX_PAUSE).await;
            } else if self.core.leads() || self.is_expiry_stalled().await {
                while self.count_down().await {}
            }
        }
    }

    /// Whether the oldest due countdown stays unapplied though this follower is up to date.
    async fn is_expiry_stalled(&self) -> bool {
        let oldest = || self.core.state.due_countdowns(1).pop().map(|countdown| countdown.index);
        let Some(index) = oldest() else { return false };
        sleep(FOLLOWER_DELAY).await;
        oldest() == Some(index)
            && self.reads.catch_up(Instant::now() + ROUND_TIMEOUT).await.is_ok()
            && oldest() == Some(index)
    }

    /// Proposes a batch of due countdowns. Returns whether another should follow immediately.
    async fn count_down(&self) -> bool {
        let due = self.core.state.due_countdowns(MAX_COUNTDOWNS);
        if due.iter().any(|it| it.remaining_ms == 0) && !self.expiry_guard.may_expire().await {
            return false;
        }
        let deadline = Instant::now() + ROUND_TIMEOUT;
        let first = due.first().map(|countdown| countdown.index);
        let proposals =
            due.into_iter().map(|due| self.submitter.execute(LogCommand::CountDown(due), deadline));
        if join_all(proposals).await.iter().any(Result::is_err) {
            sleep(MAX_PAUSE).await;
            return false;
        }
        self.core.state.due_countdowns(1).pop().is_some_and(|next| Some(next.index) != first)
    }
}
