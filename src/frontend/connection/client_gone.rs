//! Whether the client of a write is still waiting for it.
//!
//! A client that times out closes its connection. A write that could delete a key or shorten its
//! life must not begin or be retried after that, or it could free the lock of the next holder. But
//! tools such as `nc -N` close their sending side as soon as they have sent a request, which looks
//! the same. So a closed connection counts as abandoned only once its request may be older than
//! [`GRACE`].

use std::pin::Pin;
use std::time::Duration;

use futures::FutureExt;
use service::node::pauses::BootInstant;
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep, sleep};

const GRACE: Duration = Duration::from_millis(250);
/// How long a node may take to accept the connections that queued while its process was paused.
const ACCEPT_TIME: Duration = Duration::from_secs(2);
const CHECK_INTERVAL: Duration = Duration::from_millis(25);

/// Whether the other side has closed the connection, even if unread input remains. It makes no
/// system call.
pub(crate) fn has_closed(tcp: &TcpStream) -> bool {
    // The socket is not registered for `PRIORITY`, so only a closed connection makes this ready.
    matches!(tcp.ready(Interest::PRIORITY).now_or_never(), Some(Ok(ready)) if ready.is_read_closed())
}

/// When a connection was accepted or last got a response. The node treats this as the time at which
/// the connection's next request was sent.
#[derive(Clone, Copy)]
pub(crate) struct Since(Instant, BootInstant);

impl Since {
    pub fn now() -> Since {
        Since(Instant::now(), BootInstant::now())
    }

    /// Skips the grace period, for a client that never closes its side while it waits.
    pub fn without_grace() -> Since {
        Since(Instant::now().checked_sub(GRACE).unwrap_or_else(Instant::now), BootInstant::now())
    }

    /// Whether the request is old enough to count as abandoned if the connection is closed.
    pub fn is_old(self) -> bool {
        self.0.elapsed() >= GRACE || self.1.is_near_pause(ACCEPT_TIME)
    }
}

/// A timer reused for consecutive requests. Resetting it takes no lock, unlike creating a timer.
#[derive(Default)]
pub(crate) struct Ticks(Option<Pin<Box<Sleep>>>);

impl Ticks {
    /// Resolves soon after `is_abandoned` becomes true, like [`until`], but reuses this timer.
    pub async fn until(&mut self, is_abandoned: impl Fn() -> bool) {
        let timer = self.0.get_or_insert_with(|| Box::pin(sleep(CHECK_INTERVAL)));
        loop {
            timer.as_mut().reset(Instant::now() + CHECK_INTERVAL);
            timer.as_mut().await;
            if is_abandoned() {
                return;
            }
        }
    }
}

/// Resolves soon after `is_abandoned` becomes true.
pub(crate) async fn until(is_abandoned: impl Fn() -> bool) {
    Ticks::default().until(is_abandoned).await
}
