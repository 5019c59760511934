//! The process's cache of host names, and the threads that look them up in DNS. Start at `resolve`.
//!
//! The system's resolver blocks, so each lookup has a thread, which may outlive its caller's wait.
//! A `Name` keeps its addresses until a later lookup succeeds, so known servers stay reachable in a
//! DNS outage. Callers `report` which server responded at an address. An address without the
//! expected server becomes *doubtful*, and is tried last.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::pin::pin;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::dns::name::{Candidates, NO_RESPONSE, Name, Responder};

/// Beyond this many names, the least recently used one is forgotten.
const MAX_NAMES: usize = 1024;
/// How many lookups may run at a time.
const MAX_THREADS: usize = 96;
/// With this many lookups running, a name whose lookup is slow gets no second one alongside it.
const MAX_THREADS_TO_OVERLAP: usize = 32;
/// How long a caller waits for a running lookup before it uses the addresses that are already
/// known. That is ample for a healthy name server.
const GRACE: Duration = Duration::from_millis(20);
/// How often a waiting caller checks whether another lookup is due.
const RECHECK: Duration = Duration::from_millis(250);
const IDLE_INTERVAL: Duration = Duration::from_secs(5);

static TABLE: Mutex<Table> = Mutex::new(Table { names: BTreeMap::new(), threads: 0 });
/// Wakes async callers (`Notify`) and blocking callers (`Condvar`) when a lookup ends.
static ENDED: (Notify, Condvar) = (Notify::const_new(), Condvar::new());

/// A name has no known address.
#[derive(Debug, thiserror::Error)]
#[error("cannot resolve {host}: {}", failure.as_deref().unwrap_or(NO_RESPONSE))]
pub struct Unresolved {
    host: String,
    failure: Option<String>,
}

impl Unresolved {
    /// Whether no lookup has ended yet, so that the name may well exist.
    pub fn is_pending(&self) -> bool {
        self.failure.is_none()
    }
}

struct Table {
    /// Each name, with the time of its last use.
    names: BTreeMap<String, (Name, Instant)>,
    threads: usize,
}

fn table() -> MutexGuard<'static, Table> {
    TABLE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Strips the brackets that URLs put around an IPv6 address.
fn bare(host: &str) -> &str {
    host.trim_matches(['[', ']'])
}

impl Table {
    fn name(&mut self, host: &str, now: Instant) -> &mut Name {
        if !self.names.contains_key(host) && self.names.len() >= MAX_NAMES {
            let idle = self.names.iter().filter(|(_, (name, _))| !name.has_lookups());
            let oldest = idle.min_by_key(|(_, (_, used))| *used).map(|(host, _)| host.clone());
            self.names.remove(&oldest.unwrap_or_default());
        }
        let new = || (host.parse().map_or_else(|_| Name::default(), Name::literal), now);
        let (name, used) = self.names.entry(host.to_owned()).or_insert_with(new);
        *used = now;
        name
    }

    /// Starts a lookup if one is due and a thread is free. A name with a lookup in flight has the
    /// lower limit, so that overlapping lookups of slow names cannot take every thread.
    fn refresh(&mut self, host: &str, now: Instant) -> &Name {
        let threads = self.threads;
        let name = self.name(host, now);
        let limit = if name.has_lookups() { MAX_THREADS_TO_OVERLAP } else { MAX_THREADS };
        if name.is_lookup_due(now) && threads < limit {
            let (builder, host) = (thread::Builder::new().name("resolver".into()), host.to_owned());
            if builder.spawn(move || look_up(&host, now)).is_ok() {
                name.begin_lookup(now);
                self.threads += 1;
            }
        }
        self.name(host, now)
    }

    /// Returns `Ok` with the caller's final result, or `Err` with how long to wait before polling
    /// again. With known addresses it waits only for a running lookup, at most `GRACE`. Without
    /// any, it waits until `deadline`, unless the last lookup has failed and no other is running.
    fn poll(
        &mut self,
        (host, port): (&str, u16),
        deadline: Instant,
    ) -> Result<Result<Candidates, Unresolved>, Duration> {
        let now = Instant::now();
        let name = self.refresh(host, now);
        let candidates = name.candidates(port);
        let until = match (name.newest_lookup(), name.failure()) {
            (Some(began), _) if !candidates.is_empty() => deadline.min(began + GRACE),
            (None, failure) if failure.is_some() || !candidates.is_empty() => now,
            _ => deadline,
        };
        if now < until {
            return Err((until - now).min(RECHECK));
        }
        let failure = name.failure().map(str::to_owned);
        Ok(if candidates.is_empty() {
            Err(Unresolved { host: host.into(), failure })
        } else {
            Ok(candidates)
        })
    }
}

fn look_up(host: &str, began: Instant) {
    let result = match (host, 0).to_socket_addrs() {
        Ok(found) => Ok(found.map(|address| address.ip()).collect::<Vec<_>>()),
        Err(error) => Err(error.to_string().replace("failed to lookup address information: ", "")),
    };
    let result =
        result.and_then(|it| if it.is_empty() { Err("it has no address".into()) } else { Ok(it) });
    let (mut table, now) = (table(), Instant::now());
    table.threads -= 1;
    let name = table.name(host, now);
    let (had_failed, had_addresses) = (name.failure().is_some(), name.has_addresses());
    name.end_lookup(began, result, now);
    let failure = name.failure().map(str::to_owned);
    drop(table);
    ENDED.0.notify_waiters();
    ENDED.1.notify_all();
    // Log only if addresses are known. Otherwise the connection fails, and its owner reports why.
    match failure {
        Some(why) if had_addresses && !had_failed => {
            log::warn!("cannot resolve {host}: {why}; using its last known addresses");
        }
        None if had_addresses && had_failed => log::info!("{host} resolves again"),
        _ => {}
    }
}

/// Calls `check` until it returns `Ok`. After `Err(pause)`, waits that long or until a lookup ends.
async fn wait_for<T>(mut check: impl FnMut(&mut Table) -> Result<T, Duration>) -> T {
    loop {
        let mut ended = pin!(ENDED.0.notified());
        ended.as_mut().enable();
        let checked = check(&mut table());
        match checked {
            Ok(outcome) => return outcome,
            Err(pause) => drop(timeout(pause, ended).await),
        }
    }
}

/// The addresses to try for a server. Waits up to `limit` only if none is known.
pub async fn resolve(host: &str, port: u16, limit: Duration) -> Result<Candidates, Unresolved> {
    let deadline = Instant::now() + limit;
    wait_for(|table| table.poll((bare(host), port), deadline)).await
}

/// Like [`resolve`], for a thread that may block.
pub fn resolve_blocking(
    host: &str,
    port: u16,
    limit: Duration,
) -> Result<Vec<SocketAddr>, Unresolved> {
    let (mut table, deadline) = (table(), Instant::now() + limit);
    loop {
        match table.poll((bare(host), port), deadline) {
            Ok(outcome) => return outcome.map(|it| [it.preferred, it.doubtful].concat()),
            Err(pause) => {
                let waited = ENDED.1.wait_timeout(table, pause);
                table = waited.unwrap_or_else(PoisonError::into_inner).0;
            }
        }
    }
}

/// Whether one of the hosts has this address. The first match ends the search, and a known address
/// needs no name server. The caller sets a timeout.
pub async fn resolves_to(hosts: &[&str], address: IpAddr) -> bool {
    let mut undecided = hosts.to_vec();
    wait_for(|table| {
        let now = Instant::now();
        if let Some(host) = hosts.iter().find(|host| table.name(host, now).has_address(address)) {
            table.refresh(host, now);
            return Ok(true);
        }
        // A host is ruled out once it has a fresh result without the address, and it stays out even
        // when that result ages. A lookup that is still due here is waiting for a thread.
        undecided.retain(|host| {
            let name = table.refresh(host, now);
            name.newest_lookup().is_some() || name.is_lookup_due(now)
        });
        if undecided.is_empty() { Ok(false) } else { Err(RECHECK) }
    })
    .await
}

/// Looks a name up periodically. An idle node would otherwise miss a new address, and could not get
/// it later if DNS is down by then.
pub async fn keep_fresh(host: String) {
    while bare(&host).parse::<IpAddr>().is_err() {
        table().refresh(&host, Instant::now());
        sleep(IDLE_INTERVAL).await;
    }
}

/// Records which server responded at an address of `host`.
pub fn report(host: &str, address: SocketAddr, responder: Responder) {
    let now = Instant::now();
    table().name(bare(host), now).report(address, responder, now);
}

/// The names that do not resolve, and those that lead to the wrong server.
pub fn problems() -> Vec<String> {
    let now = Instant::now();
    table().names.iter().flat_map(|(host, (name, _))| name.problems(host, now)).collect()
}
