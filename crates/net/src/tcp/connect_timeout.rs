//! How long an attempt to connect to another node may take.
//!
//! The limit must be short: on a network that drops packets, the kernel backs off between its
//! retries, while a new attempt starts immediately. But it must exceed the round trip. So after an
//! attempt has timed out, the host's round-trip time is measured once with a longer timeout, and
//! later attempts get twice that time.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use actix_tls::connect::ConnectError;
use tokio::time::{Instant, timeout};

/// The longest wait for a DNS lookup, whatever the connect timeout is.
const MAX_LOOKUP_WAIT: Duration = Duration::from_secs(60);

/// The timeout for measuring a round trip. It is below TCP's one-second retransmission timeout, so
/// that a lost packet does not make the host look distant.
const MEASURE_TIMEOUT: Duration = Duration::from_millis(900);
/// The upper bound on the connect timeout that is derived from a host's round-trip time.
pub const LONGEST_LIMIT: Duration = MEASURE_TIMEOUT.saturating_mul(2);
/// The size at which `DISTANCES` is cleared. It exceeds the number of members of any cluster.
const MAX_HOSTS: usize = 1024;

static DISTANCES: Mutex<Distances> = Mutex::new(Distances(BTreeMap::new()));

/// The hosts to which an attempt has timed out.
struct Distances(BTreeMap<String, Distance>);

/// What is known about the round-trip time to a host.
#[derive(Default)]
struct Distance {
    /// How long the latest successful attempt to connect took.
    connect_time: Duration,
    /// When the latest measurement began.
    measured_at: Option<Instant>,
}

impl Distances {
    fn limit(&self, host: &str, nearby_limit: Duration) -> Duration {
        let connect_time = self.0.get(host).map_or(Duration::ZERO, |it| it.connect_time);
        nearby_limit.max(LONGEST_LIMIT.min(2 * connect_time))
    }

    fn note_connection(&mut self, host: &str, took: Duration) {
        if let Some(distance) = self.0.get_mut(host) {
            distance.connect_time = took;
        }
    }

    /// Records a timeout. Returns whether to measure the round trip, which is false while an
    /// earlier measurement may still be running.
    fn note_timeout(&mut self, now: Instant, host: &str) -> bool {
        if self.0.len() >= MAX_HOSTS {
            self.0.clear();
        }
        let measured_at = &mut self.0.entry(host.to_owned()).or_default().measured_at;
        let is_due = measured_at.is_none_or(|at| now - at >= MEASURE_TIMEOUT);
        if is_due {
            *measured_at = Some(now);
        }
        is_due
    }
}

fn distances() -> MutexGuard<'static, Distances> {
    DISTANCES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Waits for `connecting`. The timeout is `nearby_limit`, or longer if the host is known to be far.
pub async fn connect_within<T>(
    nearby_limit: Duration,
    host: &str,
    port: u16,
    connecting: impl Future<Output = Result<T, ConnectError>>,
) -> Result<T, ConnectError> {
    let (began, limit) = (Instant::now(), distances().limit(host, nearby_limit));
    let Ok(result) = timeout(limit, connecting).await else {
        if limit < MEASURE_TIMEOUT && distances().note_timeout(Instant::now(), host) {
            tokio::spawn(measure(host.to_owned(), port));
        }
        let why = "timeout while establishing connection";
        return Err(ConnectError::Io(io::Error::new(io::ErrorKind::TimedOut, why)));
    };
    result.inspect(|_| distances().note_connection(host, began.elapsed()))
}

async fn measure(host: String, port: u16) {
    let (began, connecting) = (Instant::now(), crate::dns::connect(&host, port, MEASURE_TIMEOUT));
    if let Ok(Ok(_socket)) = timeout(MEASURE_TIMEOUT, connecting).await {
        distances().note_connection(&host, began.elapsed());
    }
}

/// The DNS timeout: just below the connect timeout, so that a slow lookup is reported as such.
pub fn lookup_limit(connect_limit: Duration) -> Duration {
    connect_limit.min(MAX_LOOKUP_WAIT).mul_f32(0.9)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEARBY: Duration = Duration::from_millis(200);

    #[test]
    fn the_limit_follows_the_distance_of_each_host() {
        let (mut distances, now) = (Distances(BTreeMap::new()), Instant::now());
        assert!(distances.note_timeout(now, "far"));
        assert!(!distances.note_timeout(now + NEARBY, "far"), "it is being measured");
        assert_eq!(distances.limit("far", NEARBY), NEARBY, "it may be unreachable");

        distances.note_connection("far", Duration::from_millis(500));
        assert_eq!(distances.limit("far", NEARBY), Duration::from_secs(1));
        assert_eq!(distances.limit("near", NEARBY), NEARBY);

        distances.note_connection("far", Duration::from_millis(1));
        assert_eq!(distances.limit("far", NEARBY), NEARBY, "it has moved");
        assert!(distances.note_timeout(now + MEASURE_TIMEOUT, "far"));
    }
}
