//! Writes the v2, raw and Redis keys of a batch from a backup, and names them in the audit log.
//! The handler in `restore_batch.rs` calls it. `run` identifies the restore that the batch belongs
//! to, and `loaded` collects the counts and messages for the response.

use std::collections::HashSet;

use backup::Loaded;
use futures::{StreamExt, TryStreamExt, stream};
use identity::RestoreMark;
use kv::v2::{Error, ErrorCode, Failure, Operation, Write};
use kv::{Compare, Consistency};
use service::clients::amend_audit;

use crate::frontend::body;
use crate::http::api::v2::response;
use crate::http::{ApiResult, ClientState};

const CONCURRENT_KEYS: usize = 128;
/// The most attempts at a key that clients keep changing between its read and its write.
const MAX_ATTEMPTS: usize = 32;

/// Tries each write once. If a write only creates its key and the key exists, the key is left alone
/// and not reported.
pub async fn write(
    state: &ClientState,
    run: RestoreMark,
    writes: Vec<Write>,
    loaded: &mut Loaded,
) -> ApiResult<()> {
    for error in attempt(state, run, &writes).await? {
        match error {
            None => loaded.written += 1,
            Some(error) if is_conflict(&error) => {}
            Some(error) => loaded.skipped.push(describe(&error)),
        }
    }
    Ok(())
}

/// Writes the keys that are absent or have no TTL. Each write is conditional on the state that was
/// read, so it never overwrites a lock that a client has taken since the read.
pub async fn replace_permanent(
    state: &ClientState,
    run: RestoreMark,
    mut writes: Vec<Write>,
    loaded: &mut Loaded,
) -> ApiResult<()> {
    loaded.written += remove_superseded(&mut writes);
    // The first reads may be local, because the caller has just made a linearizable read.
    let mut consistency = Consistency::Stale;
    for _ in 0..MAX_ATTEMPTS {
        let reads = stream::iter(std::mem::take(&mut writes))
            .map(|it| with_condition(state, it, consistency));
        let due: Vec<_> = reads.buffered(CONCURRENT_KEYS).try_collect().await?;
        let due = Vec::from_iter(due.into_iter().flatten());
        if due.is_empty() {
            break;
        }
        let errors = attempt(state, run, &due).await?;
        for (write, error) in due.into_iter().zip(errors) {
            match error {
                None => loaded.written += 1,
                Some(error) if is_conflict(&error) => writes.push(write),
                Some(error) => loaded.skipped.push(describe(&error)),
            }
        }
        consistency = Consistency::Linearizable;
    }
    loaded
        .skipped
        .extend(writes.iter().map(|it| format!("{:?}: clients keep changing it", it.name)));
    Ok(())
}

/// Keeps the last write of each key, and returns the number of the others.
fn remove_superseded(writes: &mut Vec<Write>) -> u64 {
    let count = writes.len();
    let mut names = HashSet::new();
    writes.reverse();
    writes.retain(|write| names.insert(write.name.clone()));
    writes.reverse();
    (count - writes.len()) as u64
}

/// Makes a write conditional on the key's current state. Returns `None` if the key has a TTL.
async fn with_condition(
    state: &ClientState,
    mut write: Write,
    consistency: Consistency,
) -> ApiResult<Option<Write>> {
    let found = match state.service.get_node(body::key(&write.name)?, consistency).await {
        Err(Failure::Rejected(_)) => None,
        found => found?.value.filter(|node| !node.dir),
    };
    write.operation = match found {
        None => Operation::Create,
        Some(node) if node.ttl.is_some() => return Ok(None),
        Some(node) => {
            Operation::CompareAndSwap(Compare { value: None, index: Some(node.modified_index) })
        }
    };
    Ok(Some(write))
}

/// Tries each write once, and returns its error, or `None` if it succeeded.
async fn attempt(
    state: &ClientState,
    run: RestoreMark,
    writes: &[Write],
) -> Result<Vec<Option<Error>>, Failure> {
    amend_audit(|entry| entry.plan_writes(writes.iter().map(path)));
    let errors = state.service.load(run, writes.to_vec()).await?;
    amend_audit(|entry| {
        let done = writes.iter().zip(&errors).filter(|(_, error)| error.is_none());
        entry.confirm_writes(done.map(|(write, _)| path(write)));
    });
    Ok(errors)
}

fn path(write: &Write) -> String {
    format!("/{}", write.name)
}

/// Whether only the condition of a write has failed.
fn is_conflict(error: &Error) -> bool {
    match error.code {
        // Without `found_index`, the name is taken by a directory, not by a key.
        ErrorCode::NodeExists => error.found_index.is_some(),
        code => matches!(code, ErrorCode::CompareFailed | ErrorCode::KeyNotFound),
    }
}

fn describe(error: &Error) -> String {
    let why = match error.code {
        ErrorCode::NodeExists | ErrorCode::NotAFile => "a directory has its name",
        code => response::message(code as u16),
    };
    format!("{:?}: {why}", error.cause.trim_start_matches('/'))
}
