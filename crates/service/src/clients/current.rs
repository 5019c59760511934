//! The client and the keys of the request that the current task is serving.
//!
//! Every API runs its requests in a [`scope`], which sets a task-local variable. So limits, usage
//! statistics and the audit log find the client without a parameter. Outside a scope there is no
//! client, as in background work, so nothing is recorded.
//!
//! A *client* (`account`) is an IP address and a user name, if any. A `Session` is one connection.

use std::cell::RefCell;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use os::lock;
use smallvec::SmallVec;

use super::audit;
use super::eviction::ConnectionAttributes;
use super::growth::Allowance;
use super::registry::{ClientEntry, Session};
use super::scheduler::Holder;
use super::warnings::warn;

/// Keys are truncated to this length for the accounting and the log.
const MAX_KEY_BYTES: usize = 200;

tokio::task_local! {
    static CURRENT: Option<RefCell<Current>>;
}

struct Current {
    session: Arc<Session>,
    account: Arc<ClientEntry>,
    /// The start of the request's first key.
    key: SmallVec<u8, 48>,
    /// The bytes of the request and its response that are not counted yet.
    bytes: usize,
    audit: Option<Box<audit::Entry>>,
    /// The known user whose password the request claims to have.
    login_user: Option<String>,
}

impl Current {
    fn new(account: Arc<ClientEntry>, session: Arc<Session>) -> RefCell<Current> {
        RefCell::new(Current {
            session,
            account,
            key: SmallVec::new(),
            bytes: 0,
            audit: None,
            login_user: None,
        })
    }
}

fn with<T>(action: impl FnOnce(&mut Current) -> T) -> Option<T> {
    CURRENT.try_with(|current| current.as_ref().map(|it| action(&mut it.borrow_mut()))).ok()?
}

/// Runs work for the client of a connection.
pub fn scope<F: Future>(session: Option<Arc<Session>>, work: F) -> impl Future<Output = F::Output> {
    CURRENT.scope(session.map(|it| Current::new(it.anonymous.clone(), it)), work)
}

/// The client and connection of a request, for work that another task does on its behalf.
#[derive(Clone, Default)]
pub struct Requester(Option<(Arc<ClientEntry>, Arc<Session>)>);

impl Requester {
    pub fn current() -> Requester {
        Requester(with(|it| (it.account.clone(), it.session.clone())))
    }

    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self.0.map(|(account, session)| Current::new(account, session)), work)
    }
}

/// Wraps work for a new task, so that it is still charged to the current client and connection.
pub fn fork<F: Future>(work: F) -> impl Future<Output = F::Output> {
    Requester::current().scope(work)
}

/// Closes the current connection without a response. Most of etcd's HTTP clients try another member
/// only then, and not after an error response.
pub async fn hang_up() {
    if with(|it| it.session.end()).is_some() {
        std::future::pending().await
    }
}

pub fn current_session() -> Option<Arc<Session>> {
    with(|it| it.session.clone())
}

/// The current client and connection, to which shared limits charge what the request takes. An
/// anonymous request uses the connection's latest user.
pub fn holder() -> Holder {
    let holder = with(|Current { session, account, .. }| {
        let client = account.user.as_ref().map_or(session.client(), |_| account.id);
        Holder { client, connection: session.id }
    });
    holder.unwrap_or_default()
}

/// Associates the connection with the current request's key, and returns the connection's
/// `ConnectionAttributes`: the hashes that identify similar connections when some must be closed.
pub fn current_traits() -> ConnectionAttributes {
    let traits = with(|Current { session, account, key, .. }| {
        if !key.is_empty() {
            session.set_key(key);
        }
        // An anonymous request without a key is compared only by its address and client.
        match key.is_empty() && account.user.is_none() {
            true => session.traits().without_key(),
            false => session.traits(),
        }
    });
    traits.unwrap_or_default()
}

/// Clears the key, the user and the audit entry left by this task's previous request.
pub fn begin_request() {
    with(|it| {
        if it.account.user.is_some() {
            it.account = it.session.anonymous.clone();
        }
        it.key.clear();
        it.audit = None;
        it.login_user = None;
    });
}

/// Records whether the request comes from the cluster dashboard, whose usage is reported
/// separately.
pub fn note_dashboard(is_dashboard: bool) {
    with(|it| it.session.is_dashboard.store(is_dashboard, Relaxed));
}

/// Records that the client has proved to be this user.
pub fn identify(user: &str) {
    with(|it| {
        if it.account.user.as_deref() != Some(user) {
            it.account = it.session.log_in(user);
        }
    });
}

/// Records the user name of a login attempt for the audit log. Pass only existing users: any other
/// name may be a password that was typed into the wrong field.
pub fn note_login_attempt(user: &str) {
    if audit::is_on() {
        with(|it| it.login_user = Some(user.into()));
    }
}

/// Records the key, or the start of the range, that the request is about.
pub fn note_key(key: &[u8]) {
    with(|it| {
        it.key = SmallVec::from(&key[..key.len().min(MAX_KEY_BYTES)]);
        if !key.is_empty() && !it.session.has_key() {
            it.session.set_key(&it.key);
        }
    });
}

/// Adds to the size of the request and its response.
pub fn note_bytes(bytes: usize) {
    with(|it| it.bytes += bytes);
}

/// Counts a stream's messages immediately, because the stream may stay open for long.
pub fn note_stream_bytes(requests: u64, bytes: usize) {
    with(|it| {
        let key = if requests > 0 { &it.key[..] } else { &[] };
        it.account.usage_by(&it.session).add(Instant::now(), requests, bytes, key);
    });
}

/// Records the remaining seconds of the client's leases, by ID. Zero means that a lease has ended.
pub fn note_leases(leases: impl IntoIterator<Item = (i64, i64)>) {
    with(|it| {
        let (mut usage, now) = (lock(&it.account.usage), Instant::now());
        leases.into_iter().for_each(|(id, seconds)| usage.note_lease(now, id, seconds));
    });
}

/// Counts data that the client adds, or tries to add.
pub fn note_growth(bytes: u64) {
    with(|it| it.account.growth.add(&it.session.added, bytes));
}

/// Undoes `note_growth` for a key that turned out to exist already.
pub fn forget_growth(bytes: u64) {
    with(|it| it.account.growth.subtract(&it.session.added, bytes));
}

/// Whether the client may add data while memory is tight.
pub fn may_grow(allowance: Allowance, bytes: u64) -> bool {
    let is_admitted = with(|Current { session, account, .. }| {
        account.growth.admits(allowance, &session.added, session.opened_at.elapsed(), bytes)
    });
    is_admitted.unwrap_or(true)
}

/// Counts and logs that the request was rejected for lack of the resource `lacking`.
pub fn note_rejection(lacking: &str) {
    if with(|it| lock(&it.account.usage).rejections += 1).is_some() {
        warn(format_args!("the limit on {lacking} is reached; rejected a request{LogSuffix}"));
    }
}

/// Creates or updates the current request's audit log entry. It does nothing if auditing is off.
pub fn update_audit(update: impl FnOnce(&mut audit::Entry)) {
    if audit::is_on() {
        with(|it| update(it.audit.get_or_insert_default()));
    }
}

/// Adds to the request's line in the audit log, if it has one.
pub fn amend_audit(amend: impl FnOnce(&mut audit::Entry)) {
    if audit::is_on() {
        with(|it| it.audit.as_deref_mut().map(amend));
    }
}

/// The summary of a finished request, for the usage statistics and the audit log.
pub struct RequestSummary<'a> {
    pub api: &'static str,
    pub operation: &'a str,
    /// The outcome, as the metrics label it.
    pub outcome: &'static str,
    /// The request's latency, or zero if the client decides how long the request lasts.
    pub took: Duration,
}

/// Counts the request, and writes its line if it has one in the audit log.
pub fn end_request(ended: RequestSummary<'_>) {
    let audited = with(|it| {
        let mut usage = it.account.usage_by(&it.session);
        usage.add(Instant::now(), 1, std::mem::take(&mut it.bytes), &it.key);
        usage.add_time(ended.took);
        it.key.clear();
        let login_user = it.login_user.take();
        let mut entry = it.audit.take()?;
        entry.login_user = login_user.filter(|_| entry.login_failed);
        Some((entry, it.account.clone()))
    });
    if let Some((mut entry, account)) = audited.flatten() {
        entry.write(&account, ended.api, ended.operation, ended.outcome);
    }
}

/// Names the current client and key at the end of a log line, if there is a client.
pub struct LogSuffix;

impl fmt::Display for LogSuffix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let described = with(|it| match &it.key[..] {
            [] => write!(f, " from {}", it.account),
            key => write!(f, " from {}, for key \"{}\"", it.account, key.escape_ascii()),
        });
        described.unwrap_or(Ok(()))
    }
}
