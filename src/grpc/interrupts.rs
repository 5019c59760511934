//! Ends long calls when the node stops, loses its leader, or no longer knows their user.
//!
//! One task checks these conditions on behalf of all calls, so an idle stream has no timer.

use std::rc::Rc;
use std::time::Duration;

use etcd_proto::Error;
use futures::future::LocalBoxFuture;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::call::{Call, Node};
use crate::config::Users;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Streams outlast this many election timeouts without a leader, as in etcd.
const GRACE_ELECTIONS: u32 = 3;
const MIN_GRACE: Duration = Duration::from_secs(2);
/// Streams and waiting calls on a node.
const MAX_STREAMS: usize = 65_536;

#[derive(Default, PartialEq)]
struct Conditions {
    is_leaderless: bool,
    users: Option<Users>,
}

/// Broadcasts the conditions to long calls; `None` once the node is stopping.
pub struct Interrupts(watch::Sender<Option<Conditions>>);

impl Interrupts {
    pub fn start(node: Rc<Node>, stopping: CancellationToken) -> Interrupts {
        let sender = watch::Sender::new(Some(Conditions::default()));
        let interrupts = Interrupts(sender.clone());
        actix::spawn(async move {
            stopping.run_until_cancelled(monitor(&node, &sender)).await;
            sender.send_replace(None);
        });
        interrupts
    }

    /// Registers a long call. The future resolves to the error that ends it.
    pub fn register(
        &self,
        call: Call,
        requires_leader: bool,
    ) -> Result<LocalBoxFuture<'static, Error>, Error> {
        if self.0.receiver_count() >= MAX_STREAMS {
            return Err(Error::TooManyRequests);
        }
        let mut conditions = self.0.subscribe();
        let check = move |conditions: &Option<Conditions>| {
            let is_leaderless = conditions.as_ref().ok_or(Error::Stopped)?.is_leaderless;
            // A leader may have appeared since the last check.
            if requires_leader && is_leaderless && !call.v3().replica().hears_leader() {
                return Err(Error::NoLeader);
            }
            call.check_user()
        };
        Ok(Box::pin(async move {
            loop {
                if let Err(error) = check(&conditions.borrow_and_update()) {
                    return error;
                }
                if conditions.changed().await.is_err() {
                    return Error::Stopped;
                }
            }
        }))
    }
}

async fn monitor(node: &Node, sender: &watch::Sender<Option<Conditions>>) {
    let replica = node.v3.replica();
    let grace = MIN_GRACE.max(GRACE_ELECTIONS * replica.election_timeout());
    let mut led_at = Instant::now();
    loop {
        if replica.hears_leader() {
            led_at = Instant::now();
        }
        let is_leaderless = led_at.elapsed() > grace;
        let users = node.users.as_ref().map(|users| users.borrow().clone());
        let conditions = Some(Conditions { is_leaderless, users });
        if is_leaderless || *sender.borrow() != conditions {
            sender.send_replace(conditions);
        }
        sleep(CHECK_INTERVAL).await;
    }
}
