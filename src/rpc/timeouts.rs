//! The timeouts of calls between nodes.
//!
//! Those for connecting grow with the configured election timeout and the measured round trip, so a
//! distant cluster needs no setting of its own. The limits of further waiting are multiples of etcd's
//! default election timeout. The others describe TCP, proxies or bandwidth.

use std::time::Duration;

use requests::context::context;

/// A node that works responds to something within this time. It is etcd's default election timeout.
pub const SILENCE: Duration = Duration::from_secs(1);

/// A new connection needs one round trip for TCP, up to two for TLS, and one for the batch. One more
/// is left for the node's work.
pub const ROUND_TRIPS: u32 = 5;

/// The most time that late responses can earn a batch, and how long a link listens for them.
pub const MAX_ALLOWANCE: Duration = SILENCE.saturating_mul(ROUND_TRIPS);

/// How long a sign of overload counts, and how long a link with TLS then waits for a connection.
pub const OVERLOAD: Duration = MAX_ALLOWANCE.saturating_mul(3);

/// A timer that fires this late shows that this node is overloaded. Without that sign, starved
/// members take longer to recover in `bin/campaign starvation`.
pub const LATE_TIMER: Duration = Duration::from_millis(100);

/// How long an unused connection or link is kept. The other node and the usual proxies keep a
/// connection for longer. A shorter time would cost the quiet lanes new handshakes after an overload.
pub const IDLE: Duration = Duration::from_secs(50);

/// The shortest pause before a node is asked again, or its connections are replaced again.
pub const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// Shorter round trips count as this long when a batch is resent, because scheduling varies as much.
pub const MIN_ROUND_TRIP: Duration = Duration::from_micros(7500);

/// How long connecting to a nearby node may take. TCP would retry only after 1, 3 and 7 s, whereas a
/// new attempt succeeds as soon as the network does.
const CONNECT: Duration = Duration::from_millis(200);

/// How long an acceptor may take for each byte of a batch.
const TIME_PER_BYTE: Duration = Duration::from_micros(1);

/// How long a proxy may take to pass on a byte. It lets eight requests share 1 Mbit/s.
const PROXY_TIME_PER_BYTE: Duration = Duration::from_micros(64);

/// A reply needs this many round trips before it can identify the node behind a new connection.
const IDENTIFYING_ROUND_TRIPS: u32 = 10;

/// Raises the current node's timeouts for connecting to a node and for calling it to at least
/// `timeout`. Only the first call counts.
pub fn wait_at_least(timeout: Duration) {
    context().settings.least_peer_timeout.get_or_init(|| timeout);
}

/// A default timeout, as [`wait_at_least`] has raised it.
pub fn raised(timeout: Duration) -> Duration {
    context().settings.least_peer_timeout.get().map_or(timeout, |least| timeout.max(*least))
}

/// The election timeout, or an eighth of `GRYADKA_REQUEST_TIMEOUT`, as [`wait_at_least`] was given
/// it. It is no less than etcd's default.
pub fn election() -> Duration {
    raised(SILENCE)
}

/// For TCP's handshake with a nearby node. A DNS lookup that takes longer serves the next attempt.
pub fn connect() -> Duration {
    raised(CONNECT)
}

/// For TLS's handshake. It uses the other links' round trips, so that a new link need not fail first.
pub fn handshake() -> Duration {
    election().max(ROUND_TRIPS * context().distances.farthest())
}

/// How long connections to an unidentified server are kept, if its last response took `round_trip`.
/// Until a proposer knows its cluster, every server is unidentified.
pub fn reconnect_pause(round_trip: Duration) -> Duration {
    RETRY_PAUSE.max(IDENTIFYING_ROUND_TRIPS * round_trip.min(SILENCE))
}

/// How long a call may wait for a batch to an acceptor. No round takes longer.
pub fn acceptor_queue() -> Duration {
    3 * SILENCE
}

/// What a batch of this size adds to an acceptor's timeout.
pub fn for_bytes(bytes: usize) -> Duration {
    TIME_PER_BYTE * bytes as u32
}

/// How long a proxy that has taken a request of this size may need to pass it on.
pub fn behind_proxy(bytes: usize) -> Duration {
    IDLE.min(PROXY_TIME_PER_BYTE * bytes as u32)
}

/// For a request beside the batches, which may have to connect to this peer URL first.
pub fn inquiry(url: &str) -> Duration {
    raised(2 * SILENCE) + 3 * context().distances.to(url)
}

/// For a request before the replica has started, when no round trip is known. Connecting and TLS
/// may each take the configured election timeout.
pub fn discovery() -> Duration {
    MAX_ALLOWANCE + 2 * raised(Duration::ZERO)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_to_an_unidentified_server_are_kept_longer_on_a_slow_link() {
        let pauses =
            [2000, 500, 1].map(|ms| reconnect_pause(Duration::from_millis(ms)).as_millis());
        assert_eq!(pauses, [10_000, 5000, 250]);
    }
}
