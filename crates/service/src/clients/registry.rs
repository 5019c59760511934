//! The clients and the open connections of a node. A `ClientEntry`, also called an *account*, is a
//! client, and a `Session` is one connection. The `Registry` holds both, and remembers a client for
//! a while after it has left. It serves the operator's reports, and the limits that close
//! connections to make room.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, Weak};
use std::time::{Duration, Instant, SystemTime};

use os::lock;
use tokio_util::sync::CancellationToken;

use super::eviction::{ConnectionAttributes, hash_key};
use super::growth::{DecayingCount, Growth};
use super::usage::{TransferProgress, Usage};

/// How long a disconnected client is remembered, and the maximum number of such clients.
const KEPT_FOR: Duration = Duration::from_secs(60);
const MAX_GONE: usize = 1024;

#[derive(Default)]
pub struct Registry {
    accounts: Mutex<ClientEntries>,
    sessions: Mutex<BTreeMap<u64, Weak<Session>>>,
}

/// A client: a user, if it has one, at an address.
pub struct ClientEntry {
    pub id: u64,
    pub user: Option<String>,
    pub address: IpAddr,
    pub(super) usage: Mutex<Usage>,
    /// The requests of the cluster dashboard. They are reported separately, but share the client's
    /// limits.
    pub(super) dashboard_usage: Mutex<Usage>,
    /// How much data the client has recently added.
    pub(crate) growth: Growth,
}

impl ClientEntry {
    /// Where the current request of a connection is counted.
    pub(super) fn usage_by(&self, session: &Session) -> MutexGuard<'_, Usage> {
        lock(if session.is_dashboard.load(Relaxed) { &self.dashboard_usage } else { &self.usage })
    }

    fn active_at(&self) -> Instant {
        let own = lock(&self.usage).active_at;
        own.max(lock(&self.dashboard_usage).active_at)
    }
}

impl fmt::Display for ClientEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.user {
            Some(user) => write!(f, "user {user:?} at {}", self.address),
            None => self.address.fmt(f),
        }
    }
}

#[derive(Default)]
struct ClientEntries {
    all: HashMap<(Option<String>, IpAddr), Arc<ClientEntry>>,
    /// The table size at which disconnected clients are next removed.
    sweep_at: usize,
    /// The last ID given out. Clients and connections share one sequence, and 0 is the node.
    last_id: u64,
}

impl ClientEntries {
    fn find(&mut self, now: Instant, user: Option<&str>, address: IpAddr) -> Arc<ClientEntry> {
        if self.all.len() >= self.sweep_at {
            self.sweep(now);
        }
        let account = self.all.entry((user.map(str::to_owned), address)).or_insert_with(|| {
            self.last_id += 1;
            let user = user.map(str::to_owned);
            Arc::new(ClientEntry {
                id: self.last_id,
                user,
                address,
                usage: Usage::new(now).into(),
                dashboard_usage: Usage::new(now).into(),
                growth: Growth::default(),
            })
        });
        account.clone()
    }

    /// Forgets the clients that left over `KEPT_FOR` ago, and the oldest beyond `MAX_GONE`. A
    /// client has left if only this table refers to it.
    fn sweep(&mut self, now: Instant) {
        let left_at = |it: &Arc<ClientEntry>| (Arc::strong_count(it) == 1).then(|| it.active_at());
        let mut times = Vec::from_iter(self.all.values().filter_map(left_at));
        times.sort_unstable();
        let too_early = times.iter().nth_back(MAX_GONE).copied();
        let is_kept = |at| now.saturating_duration_since(at) < KEPT_FOR && Some(at) > too_early;
        self.all.retain(|_, account| left_at(account).is_none_or(is_kept));
        self.all.shrink_to_fit();
        self.sweep_at = self.all.len() + MAX_GONE;
    }
}

/// An open connection.
pub struct Session {
    pub id: u64,
    pub peer: SocketAddr,
    pub opened_at: Instant,
    /// The client to which requests are charged until they name a user.
    pub(super) anonymous: Arc<ClientEntry>,
    /// The client of the latest request that named a user.
    latest: Mutex<Arc<ClientEntry>>,
    /// The ID of the client in `latest`, copied here so that frequent reads need no lock.
    latest_id: AtomicU64,
    /// The prefix and key hashes of the connection's first or watched key; 0 until it has one.
    key: [AtomicU64; 2],
    /// The state that `CLIENT LIST` shows. It is set only for Redis connections.
    pub redis: OnceLock<Mutex<RedisState>>,
    /// The certificate that the client presented when it connected, if any.
    pub certificate: OnceLock<Certificate>,
    /// Whether the latest request was a dashboard's.
    pub(super) is_dashboard: AtomicBool,
    /// The speed of the connection's large transfers.
    pub(super) pace: Mutex<TransferProgress>,
    ended: CancellationToken,
    /// The bytes of data that the connection has recently added.
    pub(super) added: DecayingCount,
    registry: Arc<Registry>,
}

/// What the operator sees of a client's certificate.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Certificate {
    pub expires: SystemTime,
    /// When it should have been renewed.
    pub renewal_deadline: SystemTime,
    pub subject: String,
    pub issuer: String,
    /// The ID of the issuer's key, which tells two CAs of the same name apart.
    pub issuer_key: Option<String>,
}

/// What `CLIENT LIST` shows of a connection.
#[derive(Clone)]
pub struct RedisState {
    pub name: String,
    pub last_command: &'static str,
    pub active_at: Instant,
}

impl Session {
    pub fn open(registry: &Arc<Registry>, peer: SocketAddr) -> Arc<Session> {
        let (peer, now) = (SocketAddr::new(peer.ip().to_canonical(), peer.port()), Instant::now());
        let mut accounts = lock(&registry.accounts);
        let anonymous = accounts.find(now, None, peer.ip());
        accounts.last_id += 1;
        let session = Arc::new(Session {
            id: accounts.last_id,
            peer,
            opened_at: now,
            latest: anonymous.clone().into(),
            latest_id: anonymous.id.into(),
            anonymous,
            key: Default::default(),
            redis: OnceLock::new(),
            certificate: OnceLock::new(),
            is_dashboard: false.into(),
            pace: TransferProgress::new(now).into(),
            ended: CancellationToken::new(),
            added: DecayingCount::default(),
            registry: registry.clone(),
        });
        lock(&registry.sessions).insert(session.id, Arc::downgrade(&session));
        session
    }

    /// The client that last used the connection.
    pub fn account(&self) -> Arc<ClientEntry> {
        lock(&self.latest).clone()
    }

    /// The ID of the client that last used the connection.
    pub fn client(&self) -> u64 {
        self.latest_id.load(Relaxed)
    }

    /// The attributes by which `eviction.rs` finds similar connections when some must be closed.
    pub fn traits(&self) -> ConnectionAttributes {
        ConnectionAttributes::new(
            self.peer.ip(),
            self.client(),
            self.key.each_ref().map(|it| it.load(Relaxed)),
        )
    }

    pub(super) fn has_key(&self) -> bool {
        self.key[1].load(Relaxed) != 0
    }

    pub(super) fn set_key(&self, key: &[u8]) {
        self.key.iter().zip(hash_key(key)).for_each(|(it, hash)| it.store(hash, Relaxed));
    }

    pub(super) fn log_in(&self, user: &str) -> Arc<ClientEntry> {
        let mut latest = lock(&self.latest);
        if latest.user.as_deref() != Some(user) {
            *latest =
                lock(&self.registry.accounts).find(Instant::now(), Some(user), self.peer.ip());
            self.latest_id.store(latest.id, Relaxed);
        }
        latest.clone()
    }

    /// Whether the connection's large transfers are slow, and at least half of its `held_bytes` can
    /// be freed only by closing it.
    pub(super) fn is_slow(&self, held_bytes: usize) -> bool {
        let pace = lock(&self.pace);
        pace.is_slow(Instant::now()) && 2 * pace.pinned_bytes >= held_bytes as u64
    }

    /// Whether this connection may be a retry: it opened soon after another connection of the same
    /// client was closed to make room.
    pub(super) fn follows_eviction(&self) -> bool {
        let evicted_at = lock(&self.account().usage).evicted_at;
        evicted_at.is_some_and(|at| (at..at + KEPT_FOR).contains(&self.opened_at))
    }

    /// Closes the connection. Returns false if it was already closed.
    pub fn end(&self) -> bool {
        let is_new = !self.has_ended();
        self.ended.cancel();
        is_new
    }

    pub fn has_ended(&self) -> bool {
        self.ended.is_cancelled()
    }

    /// Resolves when the connection must close.
    pub fn ended(&self) -> impl Future<Output = ()> {
        self.ended.cancelled()
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        lock(&self.registry.sessions).remove(&self.id);
    }
}

impl Registry {
    /// All open connections, oldest first.
    pub fn sessions(&self) -> Vec<Arc<Session>> {
        lock(&self.sessions).values().filter_map(Weak::upgrade).collect()
    }

    pub(crate) fn connection_count(&self) -> usize {
        lock(&self.sessions).len()
    }

    pub(super) fn session(&self, id: u64) -> Option<Arc<Session>> {
        lock(&self.sessions).get(&id)?.upgrade()
    }

    /// Closes a connection to free its resources for other requests, and logs the reason `why`.
    pub fn end_connection(&self, connection: u64, why: &str) {
        if let Some(session) = self.session(connection).filter(|session| session.end()) {
            let account = session.account();
            lock(&account.usage).note_eviction(Instant::now());
            super::warnings::warn(format_args!("closing a connection of {account}, because {why}"));
        }
    }

    /// The client that has recently added the most data.
    pub(crate) fn top_adder(&self) -> Option<Arc<ClientEntry>> {
        lock(&self.accounts).all.values().max_by_key(|it| it.growth.total.bytes()).cloned()
    }

    pub(crate) fn decay_growth(&self) {
        lock(&self.accounts).all.values().for_each(|account| account.growth.decay());
        self.sessions().iter().for_each(|session| session.added.decay());
    }

    /// The clients that are connected, or have been lately.
    pub(super) fn accounts(&self, now: Instant) -> Vec<Arc<ClientEntry>> {
        let mut accounts = lock(&self.accounts);
        accounts.sweep(now);
        accounts.all.values().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_that_come_and_go_leave_a_bounded_table_and_no_connected_one_is_forgotten() {
        let (mut accounts, start) = (ClientEntries::default(), Instant::now());
        let resident = accounts.find(start, Some("ann"), [10, 0, 0, 1].into());
        for visit in 0..20_000_u32 {
            let now = start + Duration::from_micros(visit.into());
            accounts.find(now, Some(&format!("u{visit}")), visit.to_be_bytes().into());
            assert!(accounts.all.len() <= 2 * MAX_GONE + 2);
        }
        accounts.sweep(start + 2 * KEPT_FOR);
        assert_eq!(Vec::from_iter(accounts.all.values().map(|it| it.id)), [resident.id]);
    }
}
