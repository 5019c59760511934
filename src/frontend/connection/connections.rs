//! Limits the number of connections on a listener.
//!
//! Each listener has a pool of ordinary (`served`) connections, with a limit called its *cap*. A
//! connection that serves a watch moves to a separate pool, which all listeners share, so that
//! watchers cannot crowd out other clients. It stays there between watches, and moves back with its
//! next ordinary request. Other connections may borrow the slots that watchers do not use.
//!
//! A listener's `borrowed` is the number of its ordinary connections beyond its cap, and the
//! watcher pool's `lent` is the sum of those over all listeners. Borrowers and watchers share one
//! limit, so both are admitted only while `watching.len() + lent` stays within `watch_cap`.
//!
//! A full pool may evict (*dismiss*) a connection to admit a new one. If it cannot, the new one
//! gets no slot, and its requests are rejected.
//!
//! All threads share the pools. An ordinary request takes none of their locks.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Poll;
use std::time::Duration;

use actix_web::HttpRequest;
use actix_web::dev::Extensions;
use actix_web::http::Method;
use kv::RequestError;
use prometheus::IntGauge;
use service::memory::connections::CONNECTION_BYTES;
use service::node::context::Context;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::activity::{INACTIVITY_TIMEOUT, Stage, Streaming};
use super::pool::Pool;
use crate::frontend::{Activity, ApiError};

thread_local! {
    /// The watching connections of all listeners, which share the process's descriptors. A node
    /// creates all of its listeners on one thread.
    static WATCHING: Arc<Pool> = Arc::default();
}

/// The connections of a listener.
#[derive(Clone)]
pub struct Connections(Arc<Listed>);

/// One listener's pools and limits.
struct Listed {
    context: Arc<Context>,
    cap: usize,
    served: Pool,
    watch_cap: usize,
    watching: Arc<Pool>,
    /// How many of the watching connections belong to this listener.
    own_watching: AtomicUsize,
    /// Whether this listener may borrow watcher slots, and how many it has borrowed.
    may_borrow: bool,
    borrowed: AtomicUsize,
    gauge: Option<IntGauge>,
    /// Notified when a new socket has to wait for others to close.
    lacks_sockets: Notify,
}

/// The pool of a connection, and its number there.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Slot {
    Served(u64),
    Watching(u64),
}

/// A connection's entry in the pools, which lives as long as the connection.
pub(crate) struct Connection {
    listed: Arc<Listed>,
    activity: Rc<Activity>,
    /// `None` if the connection is beyond the cap.
    slot: Cell<Option<Slot>>,
}

impl Connection {
    /// Fails if the connection is beyond the cap.
    pub fn check(&self) -> Result<(), ApiError> {
        self.slot.get().map(drop).ok_or(ApiError::TooManyConnections(self.listed.cap))
    }

    /// Moves the connection to the watcher pool, unless it is there already.
    pub fn join_watchers(&self) -> Result<(), RequestError> {
        if !self.is_watching() {
            let Listed { context, watching, .. } = &*self.listed;
            let number = watching.join(&context.clients, &self.activity.idleness, self.watch_cap());
            self.move_to(Some(Slot::Watching(number.ok_or(RequestError::Overloaded)?)));
        }
        Ok(())
    }

    /// Moves the connection to the watcher pool, but only if that evicts no other connection.
    pub fn join_watchers_if_free(&self) {
        if !self.is_watching() && self.listed.watching.len() < self.watch_cap() {
            let _ = self.join_watchers();
        }
    }

    /// How many watchers there may be once this connection has moved to them: `watch_cap - lent`.
    /// If the listener has borrowed any slot, the move returns one, so the limit is one higher.
    fn watch_cap(&self) -> usize {
        let Listed { watching, watch_cap, borrowed, .. } = &*self.listed;
        (watch_cap + borrowed.load(Relaxed).min(1)).saturating_sub(watching.lent.load(Relaxed))
    }

    /// Marks the connection as busy or idle. A busy connection is never evicted as idle.
    pub fn set_busy(&self, is_busy: bool) {
        match is_busy {
            _ if self.activity.is_dismissed() => {}
            true => self.activity.enter(Stage::Answering),
            // `end(false)` keeps the connection open for another request.
            false => self.activity.end(false),
        }
    }

    /// Resolves when the connection is evicted to make room for another. For a connection beyond
    /// the cap, that is as soon as its socket is needed.
    pub async fn dismissed(&self) {
        if self.slot.get().is_none() {
            return Box::pin(self.socket_needed()).await;
        }
        std::future::poll_fn(|context| {
            self.activity.wakes_when_dismissed(context.waker());
            if self.activity.is_dismissed() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    /// Resolves when a new socket has to wait for evicted and rejected connections to close.
    pub fn socket_needed(&self) -> impl Future<Output = ()> {
        self.listed.lacks_sockets.notified()
    }

    fn is_watching(&self) -> bool {
        matches!(self.slot.get(), Some(Slot::Watching(_)))
    }

    /// Moves the connection to the ordinary pool, whose cap grows by the watcher slots that it may
    /// borrow. The connection gets no slot if there is no room.
    fn join_served(&self) {
        let Listed { context, served, cap, watching, watch_cap, may_borrow, borrowed, .. } =
            &*self.listed;
        // `extra` is how many watcher slots this listener may hold in all: `watch_cap`, minus the
        // other watchers and the slots lent to other listeners (`lent - borrowed`). It is also
        // limited by the number of connections that fit in the memory budget.
        let borrowable = (context.memory().total_bytes() / CONNECTION_BYTES) as usize;
        let others = watching.len().saturating_sub(self.is_watching().into());
        let taken = others + watching.lent.load(Relaxed);
        let extra = (watch_cap + borrowed.load(Relaxed)).saturating_sub(taken).min(borrowable);
        let extra = if *may_borrow { extra } else { 0 };
        self.move_to(
            served.join(&context.clients, &self.activity.idleness, cap + extra).map(Slot::Served),
        );
    }

    fn move_to(&self, slot: Option<Slot>) {
        let Listed { served, watching, own_watching, gauge, cap, borrowed, .. } = &*self.listed;
        if matches!(slot, Some(Slot::Watching(_))) {
            own_watching.fetch_add(1, Relaxed);
        }
        match self.slot.replace(slot) {
            Some(Slot::Served(number)) => served.leave(number),
            Some(Slot::Watching(number)) => {
                watching.leave(number);
                own_watching.fetch_sub(1, Relaxed);
            }
            None => {}
        }
        // Connections beyond the cap use borrowed watcher slots. Update `lent`, `borrowed` and the
        // gauge under the pool's lock, so that the last thread to set them has seen every change.
        // `lent` changes by as much as `borrowed`, and the wrapping arithmetic lets it decrease.
        served.with_len(|len| {
            let excess = len.saturating_sub(*cap);
            watching.lent.fetch_add(excess.wrapping_sub(borrowed.swap(excess, Relaxed)), Relaxed);
            gauge.iter().for_each(|gauge| gauge.set((len + own_watching.load(Relaxed)) as i64));
        });
    }
}

impl Connections {
    /// The maximum number of connections per listener, whatever the system allows.
    pub const MOST: usize = 2048;

    /// Creates a limit of `cap` ordinary connections, which `may_borrow` idle watcher slots if
    /// memory allows. Watchers are admitted while all listeners have fewer than `watch_cap`.
    pub(crate) fn new(
        context: Arc<Context>,
        cap: usize,
        watch_cap: usize,
        may_borrow: bool,
        gauge: Option<IntGauge>,
    ) -> Self {
        let (watching, (served, own_watching, borrowed)) =
            (WATCHING.with(Arc::clone), Default::default());
        Connections(Arc::new(Listed {
            context,
            cap,
            served,
            watch_cap,
            watching,
            own_watching,
            may_borrow,
            borrowed,
            gauge,
            lacks_sockets: Notify::new(),
        }))
    }

    /// The maximum number of connections that are served.
    pub(crate) fn cap(&self) -> usize {
        self.0.cap
    }

    /// Makes the evicted and the rejected connections close without waiting for their clients.
    pub(crate) fn reclaim_sockets(&self) {
        self.0.lacks_sockets.notify_waiters();
    }

    /// The watching connections of this listener.
    pub(crate) fn watching_here(&self) -> usize {
        self.0.own_watching.load(Relaxed)
    }

    /// The connections of this listener that watch, or have borrowed a watcher's slot.
    pub(crate) fn beyond_cap_here(&self) -> usize {
        self.watching_here() + self.0.borrowed.load(Relaxed)
    }

    /// The connections of all listeners that watch, or have borrowed a watcher's slot.
    pub(crate) fn beyond_cap_anywhere(&self) -> usize {
        self.0.watching.len() + self.0.watching.lent.load(Relaxed)
    }

    /// How many of the served connections have been idle for at least this long.
    pub(crate) fn idle_for(&self, duration: Duration) -> usize {
        self.0.served.timing_out_before(Instant::now() + INACTIVITY_TIMEOUT - duration)
    }

    /// Admits a new connection and records it in its extensions. If all slots are in use, a
    /// connection that is idle is evicted to make room.
    pub(crate) fn note(&self, extensions: &mut Extensions, activity: Rc<Activity>) {
        extensions.insert(self.admit(activity));
    }

    /// Counts a connection that the HTTP/1 server does not handle, until the result is dropped.
    pub(crate) fn track(&self) -> Connection {
        self.admit(Activity::new())
    }

    fn admit(&self, activity: Rc<Activity>) -> Connection {
        let connection = Connection { listed: self.0.clone(), activity, slot: Cell::new(None) };
        connection.join_served();
        connection
    }

    /// Fails if the request's connection is beyond the cap.
    pub fn check(request: &HttpRequest) -> Result<(), ApiError> {
        let Some(connection) = request.conn_data::<Connection>() else { return Ok(()) };
        if connection.activity.is_dismissed() {
            // Another thread evicted this connection just before the request began.
            return Err(ApiError::TooManyConnections(connection.listed.cap));
        }
        // A v2 watch is a GET with `wait=true`.
        let may_watch =
            || request.method() == Method::GET && request.query_string().contains("wait=");
        if connection.is_watching() && !may_watch() {
            connection.join_served();
        }
        connection.check()
    }

    /// Identifies the request's connection; 0 if it is unknown, or if it comes from a proxy, which
    /// may use it for several clients.
    pub(crate) fn id(request: &HttpRequest) -> u64 {
        let has = |name| request.headers().contains_key(name);
        let is_proxied = ["forwarded", "via", "x-forwarded-for", "x-real-ip"].into_iter().any(has);
        request.conn_data::<Connection>().filter(|_| !is_proxied).map_or(0, |it| it.activity.id())
    }

    /// Moves the request's connection to the watchers. `None` if no listener tracks it.
    pub(crate) fn begin_watch(request: &HttpRequest) -> Result<Option<Streaming>, RequestError> {
        let Some(connection) = request.conn_data::<Connection>() else { return Ok(None) };
        connection.join_watchers()?;
        Ok(Some(Streaming::begin(connection.activity.clone())))
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.move_to(None);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use actix_web::test::TestRequest;

    use super::*;

    fn noted(connections: &Connections, activity: &Rc<Activity>) -> Extensions {
        let mut extensions = Extensions::new();
        connections.note(&mut extensions, activity.clone());
        extensions
    }

    fn is_served(extensions: &Extensions) -> bool {
        extensions.get::<Connection>().is_some_and(|connection| connection.slot.get().is_some())
    }

    #[actix::test]
    async fn the_one_that_waited_longest_ends_in_favour_of_a_new_one() {
        tokio::time::pause();
        let connections = Connections::new(Arc::default(), 3, 3, false, None);
        let activities: Vec<Rc<Activity>> = (0..5).map(|_| Activity::new()).collect();
        let mut request = TestRequest::default().to_srv_request();
        activities[0].begin(&mut request);
        let mut open = Vec::new();
        for activity in &activities[..3] {
            tokio::time::sleep(Duration::from_secs(1)).await;
            open.push(noted(&connections, activity));
        }
        // A connection that has been used again is no longer the longest idle.
        tokio::time::sleep(Duration::from_secs(1)).await;
        activities[1].begin(&mut request);
        activities[1].end(false);
        open.push(noted(&connections, &activities[3]));
        let dismissed: Vec<bool> = activities.iter().map(|it| it.is_dismissed()).collect();
        assert_eq!(dismissed, [false, false, true, false, false]);
        assert!(open.iter().all(is_served));
        // All connections are busy, so the new one is rejected.
        activities.iter().for_each(|it| it.begin(&mut request));
        let beyond = noted(&connections, &activities[4]);
        assert!(!is_served(&beyond));
        drop((open.remove(0), beyond));
        assert!(is_served(&noted(&connections, &activities[4])));
    }
}
