//! The timeouts of calls between nodes. A *link* queues the calls to one node, and sends them in
//! *batches*, each of which is one HTTP request.
//!
//! The timeouts for connecting grow with the configured election timeout and the measured round
//! trip, so a distant cluster needs no extra setting. The limits on waiting for a slow node are
//! multiples of etcd's default election timeout. The rest depend on TCP, proxies or bandwidth.

use std::time::Duration;

use service::node::context::Context;

/// A working node sends some response within this time. It is etcd's default election timeout.
pub const SILENCE: Duration = Duration::from_secs(1);

/// The round trips allowed for a batch on a new connection: one for TCP, up to two for TLS, one for
/// the batch, and one as a margin for the node's work.
pub const ROUND_TRIPS: u32 = 5;

/// The most time that a batch is allowed on a link whose responses have been late. A link also
/// keeps listening for a timed-out batch's response until this long after sending it.
pub const MAX_ALLOWANCE: Duration = SILENCE.saturating_mul(ROUND_TRIPS);

/// How long a node counts as overloaded after a sign of overload. During an overload, a TLS link
/// also waits this long for a response, to avoid a new handshake.
pub const OVERLOAD: Duration = MAX_ALLOWANCE.saturating_mul(3);

/// A timer that fires this late shows that this node is overloaded. Without that sign, starved
/// members take longer to recover in `bin/campaign starvation`.
pub const LATE_TIMER: Duration = Duration::from_millis(100);

/// How long an unused connection or link is kept. The other node and common proxies keep theirs
/// longer. With less, rarely used links would need new handshakes after an overload.
pub const IDLE: Duration = Duration::from_secs(50);

/// The shortest pause before a node is asked again, or its connections are replaced again.
pub const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// The lowest round-trip estimate for resending a batch. Scheduling delays alone vary this much.
pub const MIN_ROUND_TRIP: Duration = Duration::from_micros(7500);

/// How long connecting to a nearby node may take. TCP would retry only after 1, 3 and 7 s, whereas
/// a new attempt succeeds as soon as the network does.
const CONNECT: Duration = Duration::from_millis(200);

/// How long an acceptor may take for each byte of a batch.
const TIME_PER_BYTE: Duration = Duration::from_micros(1);

/// How long a proxy may take to pass on a byte. It lets eight requests share 1 Mbit/s.
const PROXY_TIME_PER_BYTE: Duration = Duration::from_micros(64);

/// How many round trips to wait for a reply that identifies the node, before reconnecting.
const IDENTIFYING_ROUND_TRIPS: u32 = 10;

/// Returns `timeout`, or the node's minimum timeout for calls if that is longer.
pub fn raised(context: &Context, timeout: Duration) -> Duration {
    timeout.max(context.config.peers.min_timeout)
}

/// The base timeout for calls: `SILENCE`, or the node's longer minimum, which is the election
/// timeout or an eighth of `GRYADKA_REQUEST_TIMEOUT`.
pub fn election(context: &Context) -> Duration {
    raised(context, SILENCE)
}

/// The TCP connect timeout for a nearby node. A slower DNS lookup is used by the next attempt.
pub fn connect(context: &Context) -> Duration {
    raised(context, CONNECT)
}

/// The TLS handshake timeout. It uses other links' round trips, so a new link need not fail first.
pub fn handshake(context: &Context) -> Duration {
    election(context).max(ROUND_TRIPS * context.distances.farthest())
}

/// How long connections to an unidentified server are kept, if its last response took `round_trip`.
/// Until a proposer knows its cluster, every server is unidentified.
pub fn reconnect_pause(round_trip: Duration) -> Duration {
    RETRY_PAUSE.max(IDENTIFYING_ROUND_TRIPS * round_trip.min(SILENCE))
}

/// How long a call to an acceptor may wait in the queue. No CASPaxos round takes longer.
pub fn acceptor_queue() -> Duration {
    3 * SILENCE
}

/// The extra time that an acceptor gets for a batch of this size.
pub fn for_bytes(bytes: usize) -> Duration {
    TIME_PER_BYTE * bytes as u32
}

/// How long a proxy that has taken a request of this size may need to pass it on.
pub fn behind_proxy(bytes: usize) -> Duration {
    IDLE.min(PROXY_TIME_PER_BYTE * bytes as u32)
}

/// The timeout of a query outside of batches, which may have to connect to `url` first.
pub fn inquiry(context: &Context, url: &str) -> Duration {
    raised(context, 2 * SILENCE) + 3 * context.distances.to(url)
}

/// The timeout of a request before the replica has started, when no round trip is known. Connecting
/// and TLS may each take the configured election timeout.
pub fn discovery(context: &Context) -> Duration {
    MAX_ALLOWANCE + 2 * raised(context, Duration::ZERO)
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
