//! Ends long calls (streams, and waits for a lock or an election) when the node stops, turns
//! clients away, loses its leader, falls behind, or no longer accepts their user.
//!
//! One task on the consensus loop (the event loop that runs Raft) checks these conditions on behalf
//! of the calls of all threads, so an idle stream has no timer.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use config::{Role, Users};
use etcd_proto::{Code, Error};
use futures::future::LocalBoxFuture;
use os::spawn_background;
use raft::Lag;
use service::V3;
use service::node::quorum_monitor::QuorumMonitor;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::call::Call;
use super::method::{Access, Method, Shape};

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The initial delay before a new watch checks for a leader again. Later delays are longer.
const FIRST_PAUSE: Duration = Duration::from_millis(20);
/// Streams survive this many election timeouts without a leader, as in etcd.
const GRACE_ELECTIONS: u32 = 3;
const MIN_GRACE: Duration = Duration::from_secs(2);
/// If a reachable leader confirms no progress for this long, the member counts as behind.
const MAX_UNCONFIRMED: Duration = Duration::from_secs(5);
const BEHIND: &str = "this member has fallen behind the cluster; use another one";

#[derive(Default, PartialEq)]
struct Conditions {
    /// Whether the member has heard no leader for longer than the grace period.
    is_leaderless: bool,
    /// Whether the member fails to apply committed entries, or its leader confirms no progress.
    is_behind: bool,
    /// Whether the member cannot store new entries, while the others have a quorum without it.
    is_left_behind: bool,
    /// Whether the member rejects all clients as if it were stopping, because its data directory is
    /// gone and the others have a quorum without it.
    is_away: bool,
    /// Whether etcd's Auth service is enabled, and its revision. A change makes calls check logins.
    auth: (bool, u64),
}

/// Broadcasts the `Conditions` to long calls. The channel holds `None` once the node is stopping.
#[derive(Clone)]
pub struct Interrupts(watch::Sender<Option<Conditions>>);

impl Interrupts {
    pub fn start(v3: V3, quorum: Arc<QuorumMonitor>, stopping: CancellationToken) -> Interrupts {
        let sender = watch::Sender::new(Some(Conditions::default()));
        let interrupts = Interrupts(sender.clone());
        spawn_background(async move {
            stopping.run_until_cancelled(monitor(&v3, &quorum, &sender)).await;
            sender.send_replace(None);
        });
        interrupts
    }

    /// Makes calls recheck their users whenever this thread's copy of the users changes.
    pub fn follow_users(&self, users: Rc<RefCell<Users>>, stopping: CancellationToken) {
        let (sender, mut known) = (self.0.clone(), users.borrow().clone());
        spawn_background(async move {
            while stopping.run_until_cancelled(sleep(CHECK_INTERVAL)).await.is_some() {
                if known != *users.borrow() {
                    known = users.borrow().clone();
                    sender.send_modify(|_| ());
                }
            }
        });
    }

    /// Cancels the token in `closing` while the member turns clients away, and then replaces it with
    /// a new child of `stopping`.
    pub fn close_while_away(
        &self,
        closing: Rc<RefCell<CancellationToken>>,
        stopping: CancellationToken,
    ) {
        let mut conditions = self.0.subscribe();
        conditions.mark_changed();
        spawn_background(async move {
            while conditions.changed().await.is_ok() {
                if conditions.borrow().as_ref().is_none_or(|it| it.is_away) {
                    closing.borrow().cancel();
                } else if closing.borrow().is_cancelled() {
                    closing.replace(stopping.child_token());
                }
            }
        });
    }

    pub fn is_stopping(&self) -> bool {
        self.0.borrow().is_none()
    }

    /// Delays a new watch until there is a leader, or until open watches would end for lack of one.
    /// A leader that stops hands over its leadership just when its clients reopen their watches on
    /// other members.
    pub async fn outlast_election(&self, method: &Method, hears_leader: impl Fn() -> bool) {
        let may_wait = || self.0.borrow().as_ref().is_some_and(|it| !it.is_leaderless);
        let mut pause = FIRST_PAUSE;
        while method.shape != Shape::Unary && awaits_events(method) && may_wait() && !hears_leader()
        {
            sleep(pause).await;
            pause = CHECK_INTERVAL.min(2 * pause);
        }
    }

    /// Registers a long call. The future resolves to the error that ends it.
    pub fn register(
        &self,
        call: Call,
        method: &Method,
        requires_leader: bool,
    ) -> Result<LocalBoxFuture<'static, Error>, Error> {
        let (awaits_events, node) = (awaits_events(method), call.context().clone());
        // Streams such as lease renewals have their own limit, so they work when memory is full.
        let limit = if awaits_events { &node.waiters } else { &node.streams };
        let (mut conditions, mut grant) = (self.0.subscribe(), limit.nothing());
        if !grant.claim(&node.clients, "streams") {
            return Err(Error::TooManyRequests);
        }
        let check = move |conditions: &Option<Conditions>| {
            let Conditions { is_leaderless, is_behind, is_left_behind, .. } =
                *conditions.as_ref().filter(|it| !it.is_away).ok_or(Error::Stopped)?;
            // A leader may have appeared since the last check.
            if requires_leader && is_leaderless && !call.v3().replica().hears_leader() {
                return Err(Error::NoLeader);
            }
            if awaits_events && (is_behind || is_left_behind) {
                // etcd's Go client reports `NoLeader` to its caller, but reconnects after a plain
                // `Unavailable`.
                return Err(match requires_leader && !is_left_behind {
                    true => Error::NoLeader,
                    false => Error::new(Code::Unavailable, BEHIND),
                });
            }
            call.check_user()
        };
        Ok(Box::pin(async move {
            let _grant = grant;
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

/// Whether a call needs entries that this member applies, as a read, a watch, a lock or an
/// election does. A lease renewal does not, because the leader applies it.
pub(super) fn awaits_events(method: &Method) -> bool {
    method.shape == Shape::Waiting || method.access == Access::Keys(Role::Read)
}

async fn monitor(v3: &V3, quorum: &QuorumMonitor, sender: &watch::Sender<Option<Conditions>>) {
    let replica = v3.replica();
    let grace = MIN_GRACE.max(GRACE_ELECTIONS * replica.election_timeout());
    let (mut led_at, mut confirmed_at) = (Instant::now(), Instant::now());
    loop {
        let (hears_leader, outage) = (replica.hears_leader(), quorum.outage());
        if hears_leader {
            led_at = Instant::now();
        }
        // In an `outage`, the periodic probes of whether this member is up to date keep failing.
        // With `Lag::Behind`, it does not apply committed entries, so it is behind immediately.
        // Any other outage must last for `MAX_UNCONFIRMED` while a leader is heard, because time
        // without a leader counts toward `is_leaderless` instead.
        if !hears_leader || outage.is_none() {
            confirmed_at = Instant::now();
        }
        let is_leaderless = led_at.elapsed() > grace;
        let is_behind =
            matches!(outage, Some(Lag::Behind(_))) || confirmed_at.elapsed() > MAX_UNCONFIRMED;
        // A stale member sends no periodic progress notifications, which would suggest health.
        v3.watches().set_stale(is_leaderless || is_behind);
        let auth = v3.auth();
        let auth = (auth.is_enabled(), auth.revision());
        let (is_left_behind, is_away) = (replica.is_left_behind(), replica.turns_clients_away());
        let conditions =
            Some(Conditions { is_leaderless, is_behind, is_left_behind, is_away, auth });
        // Repeat the broadcast while there is no leader. A call survives one broadcast if it finds
        // a leader just then, and must check again if that leader is gone by the next round.
        if is_leaderless || *sender.borrow() != conditions {
            sender.send_replace(conditions);
        }
        sleep(CHECK_INTERVAL).await;
    }
}
