//! Helpers that all methods of `gryadkactl restore` share: the `Merge` mode for existing keys,
//! connections and retries, and the count of written and skipped keys.

use std::cell::Cell;
use std::str::FromStr;
use std::time::{Duration, Instant};

use client::{ClientError, Connection, Retries};
use indicatif::ProgressBar;

use crate::cluster::ClusterHandle;
use crate::error::ControlError;
use crate::error::login::explain_v2;
use crate::keyspace::v3::nodes::Nodes;
use crate::output::{key_bar, say};

/// The pause before a rejected write is retried.
pub const RETRY_AFTER: Duration = Duration::from_millis(50);

/// How long a restore retries one request.
pub const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a cluster that was just started may take to serve.
pub const START_TIMEOUT: Duration = Duration::from_secs(5);

/// How a restore treats a key that already exists in the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Merge {
    /// The existing key is kept.
    Keep,
    /// The key gets the backup's value, unless it has a TTL or a lease.
    Replace,
}

/// Returns advice on resuming an interrupted restore.
pub fn how_to_go_on(merge: Option<Merge>) -> &'static str {
    match merge {
        Some(Merge::Replace) => "restored keys are kept: rerun the command to resume",
        Some(Merge::Keep) | None => "restored keys are kept: resume with --merge keep",
    }
}

impl FromStr for Merge {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "keep" => Ok(Merge::Keep),
            "replace" => Ok(Merge::Replace),
            _ => Err(format!("\"{text}\" is not a merge mode; choose keep or replace")),
        }
    }
}

/// Repeats a request that failed from overload or a brief loss of quorum.
pub async fn retrying<T>(
    mut request: impl AsyncFnMut() -> Result<T, ClientError>,
) -> Result<T, ClientError> {
    let began = Instant::now();
    loop {
        match request().await {
            Err(error)
                if !error.is_unknown() && error.may_pass() && began.elapsed() < RETRY_TIMEOUT =>
            {
                tokio::time::sleep(RETRY_AFTER).await;
            }
            done => return done.map_err(explain_v2),
        }
    }
}

pub fn stopped(key: &str, error: &ClientError, merge: Option<Merge>) -> ControlError {
    ControlError::NotNow(format!("{key:?}: {error}; {}", how_to_go_on(merge)))
}

/// The error if the cluster's ID is needed and cannot be read.
pub fn unread_id() -> ControlError {
    ControlError::NotNow(
        "the cluster's ID could not be read, so no key was written; try again".into(),
    )
}

/// Connects to the target cluster's v3 API.
pub async fn connect_v3(target: &ClusterHandle) -> Result<Nodes, ControlError> {
    Nodes::new(target, RETRY_TIMEOUT).await.map_err(|it| ControlError::NotNow(it.to_string()))
}

/// Opens a v2 connection. `number` picks the first node to try, which spreads the connections.
pub fn connect(target: &ClusterHandle, number: usize) -> Connection {
    let connection = target.connect(number, Duration::from_secs(5)).with_pin(target.pin());
    connection.with_retries(Some(Retries { tries: u32::MAX, within: RETRY_TIMEOUT }))
}

/// Counts written and skipped keys, and shows a progress bar.
pub struct Progress {
    bar: ProgressBar,
    written: Cell<u64>,
    skipped: Cell<u64>,
}

impl Progress {
    pub fn new(keys: u64) -> Progress {
        Progress { bar: key_bar(keys), written: 0.into(), skipped: 0.into() }
    }

    pub(crate) fn advance(&self, keys: u64, written: u64) {
        self.bar.inc(keys);
        self.written.update(|before| before + written);
    }

    pub(crate) fn skip(&self, key_and_reason: &str) {
        self.bar.suspend(|| say(&format!("skipped {key_and_reason}")));
        self.skipped.update(|before| before + 1);
    }

    /// Returns the number of written keys, or an error if any were skipped.
    pub fn finish(self) -> Result<u64, ControlError> {
        match self.skipped.get() {
            0 => Ok(self.written.get()),
            skipped => {
                let why = format!("{skipped} keys were not restored: the cluster rejected them");
                Err(ControlError::NotNow(why))
            }
        }
    }
}
