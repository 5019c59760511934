//! The audit log: a JSON line for each write, failed login, and change of users, members or history.
//!
//! An [`Entry`] has no place for a value, a password or a token.

use std::sync::OnceLock;
use std::time::SystemTime;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;

use super::registry::Account;

/// Operators select these lines by this name in `RUST_LOG`.
const LOG_TARGET: &str = "gryadka::clients::audit";
/// A line lists this many keys at most, each with this many bytes at most.
const MAX_KEYS: usize = 1024;
const MAX_KEY_BYTES: usize = 4096;
const MAX_TARGET_BYTES: usize = 512;

type Output = Box<dyn Fn(&[u8]) + Send + Sync>;

/// Like the ordinary log, it belongs to the process.
static OUTPUT: OnceLock<Output> = OnceLock::new();

/// Sets where the lines go, which must not block. Only the first call counts.
pub fn start(output: Output) {
    OUTPUT.get_or_init(|| output);
}

/// Without a file of its own, the lines go to the ordinary log at the debug level.
pub fn is_on() -> bool {
    OUTPUT.get().is_some() || log::log_enabled!(target: LOG_TARGET, log::Level::Debug)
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
    /// Whether both are in base64, because one of them is not UTF-8.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    base64: bool,
    /// The outcome of a transaction's comparisons under which it happens.
    #[serde(skip)]
    branch: Option<bool>,
}

/// What is known about a request that gets a line.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Entry {
    /// The user, role, member or lease that it is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    target: Option<String>,
    keys: Vec<Change>,
    /// Whether keys were left out or cut short.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    truncated: bool,
    pub revision: Option<i64>,
    /// How many keys a v3 delete has removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deleted: Option<i64>,
    /// Whether it was refused because its credentials are wrong.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub login_failed: bool,
}

#[derive(Serialize)]
struct Line<'a> {
    time: String,
    user: Option<&'a str>,
    address: std::net::IpAddr,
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
        self.add_in_branch(None, action, key, end);
    }

    /// The same for a branch of a transaction.
    pub fn add_in_branch(&mut self, branch: Option<bool>, action: Action, key: &[u8], end: &[u8]) {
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
        self.keys.push(Change { action, key: text(key), range_end, base64, branch });
    }

    /// Keeps the keys of the branch that a transaction has taken.
    pub fn take_branch(&mut self, has_succeeded: bool) {
        self.keys.retain(|change| change.branch != Some(!has_succeeded));
    }

    pub(super) fn write(&self, client: &Account, api: &str, operation: &str, outcome: &str) {
        let (time, user, address) = (now().to_string(), client.user.as_deref(), client.address);
        let line = Line { time, user, address, api, operation, entry: self, outcome };
        let mut line = serde_json::to_string(&line).expect("it has only text and numbers");
        match OUTPUT.get() {
            Some(output) => {
                line.push('\n');
                output(line.as_bytes());
            }
            None => log::debug!(target: LOG_TARGET, "{line}"),
        }
    }
}
