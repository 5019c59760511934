//! The audit log: a JSON line per write, failed login, and change of users, members or history.
//!
//! A request's handler fills in an [`Entry`] through `current.rs`, which writes the line when the
//! request ends. An entry has no place for a value, a password or a token. Frequent rejections of
//! one kind are not listed individually, but counted and reported every few seconds.

use std::io;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;

use super::audit_sampling::{Kind, RejectionSampler};
use super::registry::ClientEntry;

/// Operators select these lines by this name in `RUST_LOG`.
const LOG_TARGET: &str = "gryadka::clients::audit";
/// A line lists at most `MAX_KEYS` keys, each truncated to `MAX_KEY_BYTES`.
pub const MAX_KEYS: usize = 1024;
const MAX_KEY_BYTES: usize = 4096;
const MAX_TARGET_BYTES: usize = 512;
const COUNT_PERIOD: Duration = Duration::from_secs(5);

type Output = Box<dyn Fn(&[u8]) + Send + Sync>;

struct Log {
    output: Output,
    path: PathBuf,
    repeats: Mutex<RejectionSampler>,
    shares_disk: OnceLock<bool>,
    store_reserve_bytes: AtomicU64,
}

impl Log {
    /// Ignores lock poisoning, because the counts are also written after a panic.
    fn repeats(&self) -> MutexGuard<'_, RejectionSampler> {
        self.repeats.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The audit log. Like the ordinary log, it is shared by all nodes of the process.
static LOG: OnceLock<Log> = OnceLock::new();

/// Starts the audit log. `output` writes lines to `path`, and must not block. Later calls do not
/// replace the output.
pub fn start(path: PathBuf, output: Output) -> io::Result<()> {
    LOG.get_or_init(|| Log {
        output,
        path,
        repeats: Mutex::default(),
        shares_disk: OnceLock::new(),
        store_reserve_bytes: 0.into(),
    });
    let count = || loop {
        std::thread::sleep(COUNT_PERIOD);
        write_counts();
    };
    std::thread::Builder::new().name("audit-counts".into()).spawn(count).map(drop)
}

/// Writes a line with the count of each kind of rejection that was too frequent to log singly.
pub fn write_counts() {
    let counts = LOG.get().map(|log| log.repeats().end_period());
    for (kind, repeated) in counts.into_iter().flatten() {
        write_line(&Count { time: now().to_string(), kind, keys: [], revision: None, repeated });
    }
}

/// Records how much free space the store needs, if it is on the same disk as the log.
pub fn note_store(disk: &storage::Disk) {
    if let Some(log) = LOG.get()
        && *log.shares_disk.get_or_init(|| disk.log().shares_disk_with(&log.path))
    {
        log.store_reserve_bytes.store(disk.reserve_bytes(), Relaxed);
    }
}

/// The free space below which a store on the log's disk rejects writes. The writer of the audit
/// file checks it before it takes more space.
pub fn store_reserve_bytes() -> Option<u64> {
    Some(LOG.get()?.store_reserve_bytes.load(Relaxed)).filter(|bytes| *bytes > 0)
}

/// Writes the line for a change that the node has made without a request.
pub fn record_own(operation: &str, target: String, outcome: &str) {
    if is_on() {
        let mut entry = Entry::default();
        entry.set_target(target);
        let time = now().to_string();
        write_line(&Line {
            time,
            user: None,
            address: None,
            api: "node",
            operation,
            entry: &entry,
            outcome,
        });
    }
}

fn write_line(line: &impl Serialize) {
    let line = serde_json::to_string(line).expect("it has only text and numbers");
    match LOG.get() {
        Some(log) => (log.output)((line + "\n").as_bytes()),
        None => log::debug!(target: LOG_TARGET, "{line}"),
    }
}

/// Whether auditing is on. Without an audit file, lines go to the ordinary log at debug level.
pub fn is_on() -> bool {
    LOG.get().is_some() || log::log_enabled!(target: LOG_TARGET, log::Level::Debug)
}

fn now() -> humantime::Rfc3339Timestamp {
    humantime::format_rfc3339_millis(SystemTime::now())
}

/// What a request does to a key.
#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    Write,
    Delete,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Change {
    action: Action,
    key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    range_end: Option<String>,
    /// Whether `key` and `range_end` are in base64, because one of them is not UTF-8.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    base64: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    unchanged: bool,
    #[serde(skip)]
    is_planned: bool,
}

/// The effect of a request on a key, as far as it is known.
#[derive(Clone, Copy, PartialEq)]
pub enum Effect {
    /// The key has changed if the line's outcome shows success.
    AsRequested,
    /// The request may change the key. Its actual results replace this entry, if they arrive.
    Planned,
    Unchanged,
}

/// The details of a request for its line in the audit log.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Entry {
    /// The user, role, member or lease that the request is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    target: Option<String>,
    /// A login name that becomes `target` only on success, which proves that it is a user's name.
    #[serde(skip)]
    pub target_if_done: Option<String>,
    keys: Vec<Change>,
    /// Whether keys were left out or cut short.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    truncated: bool,
    pub revision: Option<i64>,
    /// How many keys a v3 delete or transaction has removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deleted: Option<i64>,
    /// Whether the request was rejected because its credentials are wrong.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub login_failed: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) login_user: Option<String>,
    /// Whether a key has changed, for requests that can succeed without a change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed: Option<bool>,
}

/// A line that reports the number of rejections that were not logged individually.
#[derive(Serialize)]
struct Count {
    time: String,
    #[serde(flatten)]
    kind: Kind,
    /// Always empty, and `revision` is always null. Every line has these two fields.
    keys: [Change; 0],
    revision: Option<i64>,
    repeated: u64,
}

#[derive(Serialize)]
struct Line<'a> {
    time: String,
    user: Option<&'a str>,
    address: Option<IpAddr>,
    api: &'a str,
    operation: &'a str,
    #[serde(flatten)]
    entry: &'a Entry,
    outcome: &'a str,
}

impl Entry {
    pub fn set_target(&mut self, mut target: String) {
        target.truncate(target.floor_char_boundary(MAX_TARGET_BYTES));
        self.target = Some(target);
    }

    /// Adds a key, or a range if `end` is not empty.
    pub fn add(&mut self, action: Action, key: &[u8], end: &[u8]) {
        self.add_with(Effect::AsRequested, action, key, end);
    }

    pub fn add_with(&mut self, effect: Effect, action: Action, key: &[u8], end: &[u8]) {
        self.truncated |= self.keys.len() == MAX_KEYS || key.len().max(end.len()) > MAX_KEY_BYTES;
        if self.keys.len() == MAX_KEYS {
            return;
        }
        let [key, end] = [key, end].map(|bytes| &bytes[..bytes.len().min(MAX_KEY_BYTES)]);
        let base64 = str::from_utf8(key).is_err() || str::from_utf8(end).is_err();
        let text = |bytes| {
            if base64 { STANDARD.encode(bytes) } else { String::from_utf8_lossy(bytes).into() }
        };
        let range_end = (!end.is_empty()).then(|| text(end));
        self.keys.push(Change {
            action,
            key: text(key),
            range_end,
            base64,
            unchanged: effect == Effect::Unchanged,
            is_planned: effect == Effect::Planned,
        });
    }

    pub fn has_plan(&self) -> bool {
        self.keys.iter().any(|change| change.is_planned)
    }

    /// Removes the planned keys, so that the results can take their place.
    pub fn drop_plan(&mut self) {
        self.keys.retain(|change| !change.is_planned);
        self.truncated &= !self.keys.is_empty();
    }

    /// Lists the keys that a restore is about to write.
    pub fn plan_writes(&mut self, keys: impl Iterator<Item = impl AsRef<[u8]>>) {
        keys.for_each(|key| self.add_with(Effect::Planned, Action::Write, key.as_ref(), &[]));
    }

    /// Replaces the planned keys with the keys that the restore has written.
    pub fn confirm_writes(&mut self, keys: impl Iterator<Item = impl AsRef<[u8]>>) {
        self.drop_plan();
        keys.for_each(|key| self.add(Action::Write, key.as_ref(), &[]));
    }

    pub(super) fn write(
        &mut self,
        client: &ClientEntry,
        api: &str,
        operation: &str,
        outcome: &str,
    ) {
        if let Some(target) = self.target_if_done.take().filter(|_| outcome == "done") {
            self.set_target(target);
        }
        let user = client.user.as_deref();
        let address = Some(client.address);
        let is_rejection = matches!(outcome, "refused" | "failed") && self.changed != Some(true);
        if let Some(log) = LOG.get().filter(|_| is_rejection) {
            let kind = Kind {
                user: user.map(Into::into),
                address,
                api: api.into(),
                operation: operation.into(),
                login_failed: self.login_failed,
                login_user: self.login_user.clone(),
                outcome: outcome.into(),
            };
            if !log.repeats().add(kind) {
                return;
            }
        }
        let time = now().to_string();
        write_line(&Line { time, user, address, api, operation, entry: self, outcome });
    }
}
