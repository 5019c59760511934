//! Ends long calls when the node stops, loses its leader, falls behind, or no longer knows their
//! user.
//!
//! One task on the consensus loop checks these conditions on behalf of the calls of all threads, so
//! an idle stream has no timer.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use etcd_proto::{Code, Error};
use futures::future::{LocalBoxFuture, join};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::call::Call;
use super::method::{Access, Method, Shape};
use crate::actors::V3;
use crate::config::{Role, Users};
use crate::kv::Refusal;
use crate::raft::Lag;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Streams outlast this many election timeouts without a leader, as in etcd.
const GRACE_ELECTIONS: u32 = 3;
const MIN_GRACE: Duration = Duration::from_secs(2);
/// How often a member with watchers checks that it keeps up with the cluster.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// After this many checks in a row, a leader that is heard but confirms nothing is no election.
const MAX_UNCONFIRMED: u32 = 2;
const BEHIND: &str = "this member has fallen behind the cluster; use another one";
/// Streams and waiting calls on a node.
const MAX_STREAMS: usize = 65_536;

#[derive(Default, PartialEq)]
struct Conditions {
    is_leaderless: bool,
    is_behind: bool,
    /// Whether etcd's Auth service is enabled, and its revision.
    auth: (bool, u64),
}

/// Broadcasts the conditions to long calls; `None` once the node is stopping.
#[derive(Clone)]
pub struct Interrupts(watch::Sender<Option<Conditions>>);

impl Interrupts {
    pub fn start(v3: V3, stopping: CancellationToken) -> Interrupts {
        let sender = watch::Sender::new(Some(Conditions::default()));
        let interrupts = Interrupts(sender.clone());
        actix::spawn(async move {
            let is_behind = Cell::new(false);
            let checks = join(monitor(&v3, &sender, &is_behind), follow(&v3, &is_behind));
            stopping.run_until_cancelled(checks).await;
            sender.send_replace(None);
        });
        interrupts
    }

    /// Has the calls check their users again whenever this thread's copy changes.
    pub fn follow_users(&self, users: Rc<RefCell<Users>>, stopping: CancellationToken) {
        let (sender, mut known) = (self.0.clone(), users.borrow().clone());
        actix::spawn(async move {
            while stopping.run_until_cancelled(sleep(CHECK_INTERVAL)).await.is_some() {
                if known != *users.borrow() {
                    known = users.borrow().clone();
                    sender.send_modify(|_| ());
                }
            }
        });
    }

    /// Registers a long call. The future resolves to the error that ends it.
    pub fn register(
        &self,
        call: Call,
        method: &Method,
        requires_leader: bool,
    ) -> Result<LocalBoxFuture<'static, Error>, Error> {
        let mut conditions = self.0.subscribe();
        if self.0.receiver_count() > MAX_STREAMS {
            return Err(Error::TooManyRequests);
        }
        let awaits_events = awaits_events(method);
        let check = move |conditions: &Option<Conditions>| {
            let Conditions { is_leaderless, is_behind, .. } =
                *conditions.as_ref().ok_or(Error::Stopped)?;
            // A leader may have appeared since the last check.
            if requires_leader && is_leaderless && !call.v3().replica().hears_leader() {
                return Err(Error::NoLeader);
            }
            if awaits_events && is_behind {
                // etcd's Go client reports the first error, and reconnects after the second.
                return Err(match requires_leader {
                    true => Error::NoLeader,
                    false => Error::new(Code::Unavailable, BEHIND),
                });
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

/// Whether a long call depends on what this member applies: watches, observers and waiters do.
/// Lease renewals do not, because the leader applies them.
fn awaits_events(method: &Method) -> bool {
    method.shape == Shape::Waiting || method.access == Access::Keys(Role::Read)
}

async fn monitor(v3: &V3, sender: &watch::Sender<Option<Conditions>>, is_behind: &Cell<bool>) {
    let replica = v3.replica();
    let grace = MIN_GRACE.max(GRACE_ELECTIONS * replica.election_timeout());
    let mut led_at = Instant::now();
    loop {
        if replica.hears_leader() {
            led_at = Instant::now();
        }
        let (is_leaderless, is_behind) = (led_at.elapsed() > grace, is_behind.get());
        v3.watches().set_stale(is_leaderless || is_behind);
        let auth = v3.auth();
        let auth = (auth.is_enabled(), auth.revision());
        let conditions = Some(Conditions { is_leaderless, is_behind, auth });
        if is_leaderless || *sender.borrow() != conditions {
            sender.send_replace(conditions);
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// Keeps `is_behind` up to date while there are watchers, which include waiters and observers.
async fn follow(v3: &V3, is_behind: &Cell<bool>) {
    let (replica, mut unconfirmed) = (v3.replica(), 0);
    loop {
        sleep(PROGRESS_INTERVAL).await;
        let is_needed = is_behind.get() || v3.watches().has_watchers();
        let lag = if is_needed { replica.check_progress().await.err() } else { None };
        let is_ignored = matches!(lag, Some(Lag::Unconfirmed(_))) && replica.hears_leader();
        unconfirmed = if is_ignored { unconfirmed + 1 } else { 0 };
        let cause = lag.filter(|it| matches!(it, Lag::Behind(_)) || unconfirmed >= MAX_UNCONFIRMED);
        match (is_behind.replace(cause.is_some()), cause) {
            (false, Some(lag)) => log::warn!("ending all v3 watches: {}", Refusal::from(lag)),
            (true, None) if replica.hears_leader() => log::info!("serving v3 watches again"),
            _ => {}
        }
    }
}
