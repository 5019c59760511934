//! Decides when a leader adds a timestamp to an entry, so that v3 revisions have times.

use std::time::{Duration, SystemTime};

use tokio::time::Instant;

use super::entries::WaitingWrite;
use super::leader::Appender;
use super::queues::Timed;
use crate::feature_levels::LEVEL_6;
use crate::types::command::LogCommand;

/// The minimum time between timestamps. So a revision's recorded time may be early by this much.
const INTERVAL: Duration = Duration::from_millis(250);

impl Appender {
    /// The timestamp command to put before `group`, the commands of one entry, if one is due.
    pub(crate) fn time_for(&self, group: &[WaitingWrite]) -> Option<(LogCommand, Timed)> {
        let now = Timed(self.core.term(), Instant::now());
        let is_recent = |last: Timed| last.0 == now.0 && now.1 < last.1 + INTERVAL;
        let is_due = group.iter().flat_map(|it| &it.commands).any(LogCommand::may_add_revision)
            && self.core.state.feature_level() >= LEVEL_6
            && !self.queues.last_time().is_some_and(is_recent);
        is_due.then(|| {
            let time = self.core.settings.fixed_time.unwrap_or_else(SystemTime::now);
            let time_ms =
                time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis();
            let time = mvcc::Command::Time(time_ms as i64);
            (LogCommand::V3(mvcc::Proposal::new(&time).expect("every time is valid")), now)
        })
    }
}
