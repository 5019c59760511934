//! Maps revisions to times, and divides the history into time intervals for the dashboard's chart.

use etcd_proto::times::{TimeMark, TimesRequest};
use mvcc::Reader;
use serde::{Deserialize, Serialize};

use crate::grpc::codec::quoted;

const INTERVALS: i64 = 48;
/// The possible lengths of an interval. Longer intervals are whole days.
const STEP_SECONDS: [i64; 14] =
    [1, 2, 5, 15, 30, 60, 120, 300, 900, 1800, 3600, 10_800, 21_600, 43_200];
const DAY_SECONDS: i64 = 86_400;

#[derive(prost::Message, Deserialize)]
#[serde(default)]
pub struct IntervalsRequest {
    /// How far to go back from the newest revision; 0 for the whole history.
    #[prost(uint32, tag = "1")]
    seconds: u32,
}

#[derive(prost::Message, Serialize)]
pub struct IntervalsResponse {
    /// The start of each interval, and the end of the last. Empty if no revision has a time.
    #[prost(message, repeated, tag = "1")]
    bounds: Vec<Bound>,
}

#[derive(prost::Message, Serialize)]
struct Bound {
    #[prost(int64, tag = "1")]
    time_ms: i64,
    /// The first revision that was written at `time_ms` or later.
    #[prost(int64, tag = "2")]
    #[serde(serialize_with = "quoted")]
    revision: i64,
}

/// The first revision whose predecessor can be read. Revision 1 is the empty store.
pub fn oldest_change(reader: &Reader) -> i64 {
    reader.compacted().max(1) + 1
}

/// Divides the history into intervals of equal length. Their bounds are multiples of that length,
/// so that a later call repeats most of the intervals.
pub fn divide(reader: &Reader, request: IntervalsRequest) -> IntervalsResponse {
    let mut clock = Clock::new(reader);
    // Find the oldest revision that has a time.
    let mut revision = clock.first_since(i64::MIN, oldest_change(reader));
    let Some((first_ms, last_ms)) = clock.time_ms(revision).zip(clock.time_ms(reader.revision()))
    else {
        return IntervalsResponse::default();
    };
    let seconds = match request.seconds {
        0 => (last_ms - first_ms) / 1000,
        seconds => seconds.into(),
    };
    // `least` is the shortest step in seconds that covers the span. One interval is spare, because
    // the bounds are aligned to the step.
    let least = seconds / (INTERVALS - 1) + 1;
    let step = STEP_SECONDS.into_iter().find(|step| *step >= least);
    let step_ms = 1000 * step.unwrap_or((least / DAY_SECONDS + 1) * DAY_SECONDS);
    let end = last_ms / step_ms + 1;
    let bound = |number: i64| {
        let time_ms = number * step_ms;
        revision = clock.first_since(time_ms, revision);
        Bound { time_ms, revision }
    };
    IntervalsResponse { bounds: (end - INTERVALS..=end).map(bound).collect() }
}

/// Looks up when revisions were written. It caches the last page of stored times that it read.
pub struct Clock<'a> {
    reader: &'a Reader,
    /// Each mark has the time of its revision, and of all later revisions up to the next mark.
    marks: Vec<TimeMark>,
}

impl<'a> Clock<'a> {
    pub fn new(reader: &'a Reader) -> Self {
        Clock { reader, marks: Vec::new() }
    }

    /// Returns when a revision was written. `None` if the revision predates the conversion from
    /// etcd, or the upgrade to a release that stores times.
    pub fn time_ms(&mut self, revision: i64) -> Option<i64> {
        let ends = self.marks.first().zip(self.marks.last());
        if !ends.is_some_and(|(first, last)| (first.revision..=last.revision).contains(&revision)) {
            self.marks = self.reader.times(TimesRequest { revision, time_ms: None }).marks;
        }
        let earlier = self.marks.partition_point(|mark| mark.revision <= revision);
        self.marks[..earlier].last().map(|mark| mark.time_ms)
    }

    /// Returns the first revision from `low` on that was written at `time_ms` or later. This is a
    /// binary search, because the store's own search by time scans all earlier `TimeMark`s.
    fn first_since(&mut self, time_ms: i64, mut low: i64) -> i64 {
        let mut high = self.reader.revision() + 1;
        while low < high {
            let middle = low.midpoint(high);
            match self.time_ms(middle) < Some(time_ms) {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        low
    }
}
