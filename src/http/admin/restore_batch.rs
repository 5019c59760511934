//! `POST /v2/admin/restore/keys`: writes a batch of lines from a backup.
//!
//! The cluster's *restore mark* says whether a restore is blocking clients. The mark that a restore
//! sets is also its ID (`run`). A *merge* is a restore into a cluster that already has keys. It
//! does not block clients, so `mark.admits(None)`, which asks whether clients may write, is true.

use actix_web::{HttpRequest, HttpResponse, web};
use backup::{Batch, Entry, Item, Loaded};
use identity::RestoreMark;
use kv::v2::{Failure, MAX_TTL_SECONDS, Operation, Write};
use kv::{Consistency, RequestError};
use mvcc::{AuthChange, AuthData, Import, Lease, Proposal};
use raft::{AUTH_LEVEL, MachineOutput, OVERSIZE_LEVEL, RestoreBatch};
use serde::Deserialize;
use service::service::ImportMode;

use super::restore_keys;
use crate::frontend::body;
use crate::http::api::v2;
use crate::http::request::authorization::Authorization;
use crate::http::{ApiError, ApiResult, ClientState, Protocol, State};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    /// Whether existing keys are left alone.
    keep: bool,
    /// The restore mark that this restore set when it began. The batch fails if the mark differs.
    run: RestoreMark,
    preserve: Option<Preserve>,
}

/// What the batch must leave intact: in a merge, the keys that expire; in a restore that blocks
/// clients, the v3 history, which importing keys with their old revisions would compact.
#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Preserve {
    Expiring,
    History,
}

/// The entries of one batch, sorted by how they are written.
#[derive(Default)]
struct Work {
    directories: Vec<Write>,
    /// The keys of the v2, raw and Redis APIs.
    keys: Vec<Write>,
    v3: Option<Import>,
    auth: Option<AuthData>,
    /// A message for each entry that cannot be written.
    skipped: Vec<String>,
}

/// Writes one batch. A batch is not atomic, but is safe to repeat.
pub async fn batch(request: HttpRequest, payload: web::Payload, state: State) -> ApiResult {
    let lines = body::read(state.context(), payload, Entry::MAX_LINE_BYTES).await?;
    let options = web::Query::<Options>::from_query(request.query_string());
    let options = options.map_err(|error| ApiError::Malformed(error.to_string()))?;
    // v3 entries may exceed etcd's size limit only once the cluster's feature level (its format
    // version) allows that. Reading the level needs a quorum, so small batches skip it.
    let max_v3_bytes = match lines.len() > mvcc::MAX_REQUEST_BYTES
        && state.upgrader().level().await? >= OVERSIZE_LEVEL
    {
        true => Entry::MAX_V3_BYTES,
        false => mvcc::MAX_REQUEST_BYTES,
    };
    let mut work = Work::default();
    for entry in Batch::parse(&lines).map_err(ApiError::Malformed)?.into_entries() {
        work.add(entry, !options.keep, max_v3_bytes);
    }
    state.require_keyspace().await?;
    if state.protocol == Protocol::Caspaxos && (work.v3.is_some() || !work.directories.is_empty()) {
        return Err(ApiError::Conflict("v3 data and explicit directories need Raft".into()));
    }
    // Reject a batch whose restore is no longer the current one. This check only gives a clear
    // error: the protocol repeats it where it orders the writes.
    let mark = state.restore_mark().await?;
    if options.run != mark {
        return Err(ApiError::Conflict(RestoreMark::ENDED.into()));
    }
    // A merge writes v3 keys as ordinary puts, which an alarm can block, so fail before any write.
    // A restore that blocks clients normally uses an import command, which alarms do not block.
    let has_alarm = state.service.v3().is_some_and(|v3| !v3.alarms().is_empty());
    if has_alarm && work.v3.is_some() && mark.admits(None) {
        return Err(ApiError::Conflict(
            "an alarm blocks v3 writes; see `etcdctl alarm list`".into(),
        ));
    }
    if let Some(auth) = work.auth.take() {
        // Connections have an `Authorization` only if the node has a users file.
        if request.conn_data::<Authorization>().is_some() {
            return Err(ApiError::Conflict(
                "a cluster with a users file cannot take etcd's".into(),
            ));
        }
        stage_users(&state, mark, auth).await?;
    }
    // `keeps_expiring` replaces only keys without a TTL or a lease, because the others may be locks
    // that clients hold. With `keep`, nothing is replaced, so that check is not needed.
    let mode = ImportMode {
        keeps_expiring: !options.keep && options.preserve == Some(Preserve::Expiring),
        keeps_history: options.preserve == Some(Preserve::History),
    };
    let loaded = work.write(&state, mark, mode).await;
    Ok(HttpResponse::Ok().json(loaded.map_err(|error| RequestError::Unknown(error.to_string()))?))
}

impl Work {
    fn add(&mut self, entry: Entry, replace: bool, max_v3_bytes: usize) {
        let new = || Import { replace, ..Import::default() };
        match entry {
            Entry::Node(item) => match to_write(&item, replace) {
                Ok(write) if write.dir => self.directories.push(write),
                Ok(write) => self.keys.push(write),
                Err(why) => self.skipped.push(format!("{:?}: {why}", item.key)),
            },
            Entry::User(user) => self.auth.get_or_insert_default().users.push(user),
            Entry::Role(role) => self.auth.get_or_insert_default().roles.push(role),
            Entry::Auth { enabled, revision } => {
                let auth = self.auth.get_or_insert_default();
                (auth.enabled, auth.revision) = (enabled, revision);
            }
            Entry::Revision(floor) => self.v3.get_or_insert_with(new).revision_floor = floor,
            Entry::Lease { id, ttl_seconds: ttl } => {
                let lease = Lease { id, ttl, stamp: 0, remaining_ms: 0 };
                self.v3.get_or_insert_with(new).leases.push(lease);
            }
            Entry::KeyValue(_) if entry.size_bytes() > max_v3_bytes => {
                self.skipped.push(format!("{entry}: it exceeds {max_v3_bytes} bytes"));
            }
            Entry::KeyValue(pair) => self.v3.get_or_insert_with(new).kvs.push(pair),
        }
    }

    async fn write(
        self,
        state: &ClientState,
        run: RestoreMark,
        mode: ImportMode,
    ) -> ApiResult<Loaded> {
        let mut loaded = Loaded { written: 0, skipped: self.skipped };
        if !self.directories.is_empty() {
            write_directories(state, run, self.directories).await?;
        }
        if mode.keeps_expiring {
            restore_keys::replace_permanent(state, run, self.keys, &mut loaded).await?;
        } else if !self.keys.is_empty() {
            restore_keys::write(state, run, self.keys, &mut loaded).await?;
        }
        if let Some(import) = self.v3 {
            loaded.written += state.service.import(run, import, mode).await?;
        }
        Ok(loaded)
    }
}

/// Stages users and roles, which take effect when the restore admits clients.
async fn stage_users(state: &ClientState, run: RestoreMark, auth: AuthData) -> ApiResult<()> {
    let Some(v3) = state.service.v3().filter(|_| !run.admits(None)) else {
        return Err(ApiError::Conflict("users and roles need an empty Raft cluster".into()));
    };
    state.upgrader().require(AUTH_LEVEL).await?;
    let invalid = |error| ApiError::Malformed(format!("invalid users or roles: {error}"));
    let batch = RestoreBatch::V3(Proposal::new(&AuthChange::Stage(auth).into()).map_err(invalid)?);
    match v3.raft().restore(run, batch, state.service.admitter.admit(0).await?).await?.value {
        MachineOutput::V3(Err(error)) => Err(invalid(error)),
        _ => Ok(()),
    }
}

/// Creates directories. One that exists without a TTL gets the TTL from the backup.
async fn write_directories(
    state: &ClientState,
    run: RestoreMark,
    mut writes: Vec<Write>,
) -> ApiResult<()> {
    for write in writes.iter_mut().filter(|write| write.ttl_seconds.is_some()) {
        // A local read is enough: `batch` has just made a linearizable read on this node.
        let found = match state.service.get_node(body::key(&write.name)?, Consistency::Stale).await
        {
            Err(Failure::Rejected(_)) => None,
            found => found?.value,
        };
        if found.is_some_and(|node| node.dir && node.ttl.is_none()) {
            write.operation = Operation::Update;
        }
    }
    Ok(state.service.load(run, writes).await.map(drop)?)
}

fn to_write(Item { key, value, ttl, .. }: &Item, replace: bool) -> ApiResult<Write> {
    let operation = if replace && value.is_some() { Operation::Set } else { Operation::Create };
    let mut write =
        Write::new(v2::clean(key.as_str()), operation, value.clone().unwrap_or_default());
    body::key(&write.name)?;
    body::check_value(&write.value)?;
    write.dir = value.is_none();
    write.ttl_seconds = ttl.map(|ttl| ttl.as_secs().min(MAX_TTL_SECONDS.into()) as u32);
    Ok(write)
}
