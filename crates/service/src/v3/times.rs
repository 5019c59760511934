//! The times of revisions. Those from before a conversion or an upgrade have no stored time.
//!
//! Each member remembers when it first saw the last such *untimed* revision, so that the first
//! write after it can also be undone by time.

use std::time::Duration;

use etcd_proto::Error;
use etcd_proto::times::{TimeMark, TimesRequest, TimesResponse};

use super::{V3, v3_error};

const INTERVAL: Duration = Duration::from_millis(500);

impl V3 {
    /// Returns the times of revisions. The last untimed revision is included only if `request`
    /// searches by time, because its time is when this member first saw it, not that of a write.
    pub fn times(&self, request: TimesRequest) -> Result<TimesResponse, Error> {
        let mut times = self.replica().state().try_v3().map_err(v3_error)?.times(request);
        let last_untimed = times.marks.first().map_or(times.revision, |first| first.revision - 1);
        let seen = *self.member.untimed.lock().expect("no holder panics");
        if let Some(time_ms) = request.time_ms
            && let Some(seen) = seen.filter(|it| it.revision == last_untimed)
            && seen.revision >= times.compacted.max(2)
            && times.marks.first().is_none_or(|first| first.time_ms > time_ms.max(seen.time_ms))
        {
            times.marks.insert(0, seen);
        }
        Ok(times)
    }

    /// Records when each revision without a stored time first appears, until a revision has one.
    pub async fn watch_untimed_revisions(self) {
        loop {
            match self.times(TimesRequest::default()) {
                Ok(times) if !times.marks.is_empty() => return,
                Ok(TimesResponse { revision, .. }) => {
                    let mut seen = self.member.untimed.lock().expect("no holder panics");
                    if seen.is_none_or(|seen| seen.revision != revision) {
                        *seen = Some(TimeMark {
                            revision,
                            time_ms: self.context().environment.unix_ms(),
                        });
                    }
                }
                Err(_) => {}
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }
}
