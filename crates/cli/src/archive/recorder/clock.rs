//! The clock with which `gryadkactl backup --follow` dates the files of its archive, and decides
//! which of them have expired. It follows the cluster's time.
//!
//! Changes carry the cluster's timestamps, so all other files must too. A member reports its time
//! only to the second, in the `Date` header, so this host's finer clock is used while it agrees. If
//! a proxy removes that header, the timestamp of the last change decides which files expire.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant, SystemTime};

use client::Operator;
use os::terminal::warn;

use super::cautious_clock::CautiousClock;
use crate::cluster::ClusterHandle;
use crate::keyspace::v3::when::Time;

/// The timeout for reading a member's clock, so that a hung member does not delay the archive.
const CLOCK_READ_TIMEOUT: Duration = Duration::from_secs(2);
const READ_INTERVAL: Duration = Duration::from_secs(10);
/// How far a `Date` header may lag the real time: it is rounded down, and servers cache it.
const DATE_LAG: Duration = Duration::from_secs(2);

pub struct Clock {
    cluster: ClusterHandle,
    /// The latest readings of the members' clocks.
    readings: RefCell<Vec<Reading>>,
    /// The time of the last archived change, and when it was archived.
    change: Cell<Option<(Instant, Time)>>,
    cautious: CautiousClock,
    /// Whether the last reading disagreed with this host's clock. It prevents repeated warnings.
    was_wrong: Cell<bool>,
    /// Whether the warning about a missing `Date` header has been printed.
    was_missing: Cell<bool>,
}

/// At `instant`, a member's clock showed a time between `earliest` and `earliest + error`.
#[derive(Clone, Copy)]
struct Reading {
    instant: Instant,
    earliest: Time,
    error: Duration,
}

impl Clock {
    /// Creates the clock. A forward jump of the time lets files expire only after `delay`.
    pub fn new(cluster: &ClusterHandle, delay: Duration) -> Clock {
        let cautious = CautiousClock::new(delay);
        Clock {
            cluster: cluster.clone(),
            readings: RefCell::default(),
            change: None.into(),
            cautious,
            was_wrong: false.into(),
            was_missing: false.into(),
        }
    }

    /// Reads the members' clocks, unless it has just done so.
    pub(crate) async fn refresh(&self) {
        if self.readings.borrow().iter().any(|it| it.instant.elapsed() < READ_INTERVAL) {
            return;
        }
        let reads = self.cluster.ask_all(async |node| {
            read(node).await.ok_or_else(|| node.silent("it has not told its time"))
        });
        let readings = Vec::from_iter(reads.await.into_iter().flatten());
        if readings.is_empty() {
            return;
        }
        let host = Time::now();
        let cluster = cluster_time(&readings, Instant::now(), host);
        if !self.was_wrong.replace(cluster != host) && cluster != host {
            warn(format!(
                "warning: this host's clock says {host}, but the cluster's says {cluster}; the \
                 archive uses the cluster's, and deletes only what is old by both"
            ));
        }
        self.readings.replace(readings);
    }

    /// Reads the members' clocks, unless one has been read before. Warns once if that fails.
    pub(crate) async fn ensure_set(&self) {
        if !self.is_set() {
            self.refresh().await;
        }
        if !self.is_set() && !self.was_missing.replace(true) {
            warn(
                "warning: no member has sent a Date header, which a proxy may have removed; until \
                 one does, the archive deletes no file before it has recorded a v3 change with its \
                 time, which etcd does not keep",
            );
        }
    }

    pub(crate) fn note_change(&self, time: Time) {
        self.change.set(Some((Instant::now(), time)));
    }

    fn is_set(&self) -> bool {
        !self.readings.borrow().is_empty()
    }

    /// The cluster's time, or the host's until a member has responded.
    pub fn now(&self) -> Time {
        cluster_time(&self.readings.borrow(), Instant::now(), Time::now())
    }

    /// A time that has passed on both the cluster's clock and this host's. `None` until the cluster
    /// has reported a time.
    pub(crate) fn certainly_passed(&self) -> Option<Time> {
        let cluster = if self.is_set() {
            self.now()
        } else {
            let (archived, time) = self.change.get()?;
            time.plus(archived.elapsed())
        };
        Some(self.cautious.at(Instant::now(), cluster.min(Time::now())))
    }
}

async fn read(node: &Operator) -> Option<Reading> {
    let asked = Instant::now();
    let date = node.date(CLOCK_READ_TIMEOUT).await?;
    let earliest = Time(date.duration_since(SystemTime::UNIX_EPOCH).ok()?.as_millis() as i64);
    Some(Reading { instant: Instant::now(), earliest, error: DATE_LAG + asked.elapsed() })
}

/// The host's time if at least half of the members agree with it, and their median otherwise.
fn cluster_time(readings: &[Reading], instant: Instant, host: Time) -> Time {
    let (mut times, mut agreeing) = (Vec::new(), 0);
    for reading in readings {
        let earliest = reading.earliest.plus(instant - reading.instant);
        let window = earliest.minus(DATE_LAG)..=earliest.plus(reading.error);
        agreeing += usize::from(window.contains(&host));
        times.push(earliest);
    }
    if 2 * agreeing >= times.len() {
        return host;
    }
    times.sort();
    times[(times.len() - 1) / 2]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_the_host_nor_one_member_decides_the_time() {
        let instant = Instant::now();
        let time = |members: &[i64], host| {
            let reading = |ms: &i64| Reading { instant, earliest: Time(*ms), error: DATE_LAG };
            let readings = Vec::from_iter(members.iter().map(reading));
            cluster_time(&readings, instant + Duration::from_secs(1), Time(host)).0
        };
        assert_eq!(time(&[], 7), 7);
        assert_eq!(time(&[10_000], 10_300), 10_300);
        assert_eq!([0, 11_500, 19_000].map(|host| time(&[10_000], host)), [11_000, 11_500, 11_000]);
        assert_eq!(time(&[10_000, 90_000, 10_000], 11_500), 11_500);
        assert_eq!(time(&[10_000, 90_000, 10_000], 91_500), 11_000);
    }
}
