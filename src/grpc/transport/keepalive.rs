//! HTTP/2 pings on quiet connections.
//!
//! A load balancer closes a connection that carries no data, and TCP's keepalives are not data to
//! it. A client that does not respond to a ping is gone.

use std::pin::pin;
use std::time::Duration;

use config::ApiConfig;
use h2::{Ping, PingPong};
use tokio::time::{sleep, timeout};

use super::socket::Socket;

/// The shortest ping interval. As in etcd, a shorter setting is raised to it.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// When to ping a client, and how long to wait for it.
#[derive(Clone, Copy)]
pub struct Keepalive {
    interval: Duration,
    timeout: Duration,
}

impl Keepalive {
    /// Returns `None` if pings are disabled.
    pub fn new(api: &ApiConfig) -> Option<Keepalive> {
        let (interval, timeout) = (api.keepalive_interval, api.keepalive_timeout);
        let is_on = !interval.is_zero() && !timeout.is_zero();
        is_on.then(|| Keepalive { interval: interval.max(MIN_INTERVAL), timeout })
    }

    /// Pings whenever the client has been idle for the interval. Resolves when the client is gone.
    pub async fn run(self, mut pings: PingPong, socket: Socket) {
        loop {
            while let Some(rest) = self.interval.checked_sub(socket.silence()) {
                sleep(rest).await;
            }
            let mut pong = pin!(pings.ping(Ping::opaque()));
            loop {
                match timeout(self.timeout, &mut pong).await {
                    Ok(Ok(_)) => break,
                    // Never resolve: the connection has ended, and its own future reports why.
                    Ok(Err(_)) => return std::future::pending().await,
                    Err(_) if socket.silence() >= self.timeout => return,
                    // Data still arrives, so the pong may be queued behind a large request.
                    Err(_) => {}
                }
            }
        }
    }
}
