//! Streams all keys, as lines of a [backup] or as a snapshot in etcd's format.
//!
//! On Raft the keys are a consistent snapshot. On CASPaxos each key is read separately, and
//! reflects all writes that were acknowledged before the backup began.
//!
//! The HTTP backup route and gRPC's `Maintenance.Snapshot` call `stream` or `stream_etcd`. A
//! background task then sends the file in chunks, called *parts*, through a bounded channel. The
//! `nodes` of an export are the keys and directories of the v2 API. `has_users_file` says that the
//! server has users from a file, which the backup lacks, so the backup is marked as protected.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use backup::etcd::{Listed, Provenance, Snapshot};
use backup::{Entry, Format, SnapshotMetadata, Writer};
use bytes::Bytes;
use futures::SinkExt;
use futures::channel::mpsc;
use futures::executor::block_on;
use identity::{ClusterId, FeatureLevel};
use kv::RequestError;
use os::spawn_background;
use raft::{LogId, Member, Members, Replica, State, V3Reader};
use service::RaftBackend;
use service::clients::Grant;
use service::node::context::Context;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::frontend::{ApiError, ClientState, Configurations, Protocol};
use crate::operations::AcceptorAdmin;

/// The maximum number of chunks buffered for a slow client.
const MAX_PARTS: usize = 2;
const LEASES_PER_PART: usize = 2048;
const ETCD_PART_BYTES: usize = 128 << 10;
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

type Lines = mpsc::Sender<io::Result<Bytes>>;
type Parts = mpsc::Receiver<io::Result<Bytes>>;

/// This node's replica as the source of a backup, once it is known to hold a cluster's data.
pub(crate) struct Local {
    context: Arc<Context>,
    replica: Replica,
    cluster: Option<ClusterId>,
    /// Whether the replica has all writes that were acknowledged before the request.
    is_current: bool,
}

impl Local {
    /// Catches up with the leader. With `accepts_stale`, a failure is ignored: the survivor of a
    /// lost quorum may have the only copy.
    pub(crate) async fn of(state: &ClientState, accepts_stale: bool) -> Result<Local, ApiError> {
        let Some(v3) = state.service.v3() else {
            return Err(ApiError::NotFound("only a Raft cluster has v3 data".into()));
        };
        let replica = v3.replica().clone();
        let caught_up = match accepts_stale && !replica.hears_leader() {
            // With no known leader, wait long enough for an election, but less than a client does.
            true => timeout(state.context().timeout() / 4, v3.catch_up())
                .await
                .unwrap_or(Err(etcd_proto::Error::NoLeader)),
            false => v3.catch_up().await,
        };
        let has_data = state.cluster_id.get().is_some()
            && replica.state().members().url(replica.metrics().id).is_some();
        match &caught_up {
            _ if state.is_restoring() => {
                return Err(RequestError::Blocked("a restore is unfinished".into()).into());
            }
            _ if !has_data => return Err(failed("this member has no data of a cluster yet").into()),
            Err(error) if !accepts_stale => return Err(failed(error).into()),
            Err(error) => log::warn!("saving a snapshot that may lack the latest writes: {error}"),
            Ok(()) => {}
        }
        Ok(Local {
            context: state.context().clone(),
            replica,
            cluster: state.cluster_id.get(),
            is_current: caught_up.is_ok(),
        })
    }

    /// Returns what a snapshot in etcd's format holds, and whether there are v2 keys besides.
    pub(crate) fn for_etcd(&self) -> io::Result<(V3Reader, Option<Provenance>, bool)> {
        let (state, mut has_v2_keys) = (self.replica.state(), false);
        // Returning false stops the export after its first chunk of v2 nodes.
        let look = &mut |nodes: Vec<_>| {
            has_v2_keys |= !nodes.is_empty();
            false
        };
        let summary = state.summary();
        let origin = self.cluster.map(|it| provenance(it, summary.applied.last, &summary.members));
        drop(summary);
        let (_, reader) = state.export_with_v3(look).map_err(io::Error::other)?;
        Ok((reader, origin, has_v2_keys))
    }
}

/// Takes one of the node's permits for concurrent backups, or fails if none is free.
pub(crate) fn take_turn(context: &Context) -> Result<Grant, ApiError> {
    let why = "this node is already streaming two backups; wait, or use another node";
    context.backups.try_take(1).ok_or_else(|| ApiError::Conflict(why.into()))
}

/// Starts a snapshot in etcd's format, which stops when the parts are dropped.
pub(crate) async fn stream_etcd(
    local: Local,
    has_users_file: bool,
) -> Result<(SnapshotMetadata, Parts), ApiError> {
    let (turn, is_current) = (take_turn(&local.context)?, local.is_current);
    let ((mut lines, parts), (announce, first_line)) =
        (mpsc::channel(MAX_PARTS), oneshot::channel());
    let mut out = Sending { lines: lines.clone(), part: Vec::new() };
    let write = move || {
        let _turn = turn;
        let (reader, provenance, has_v2_keys) = local.for_etcd()?;
        let provenance = provenance.map(|it| Provenance { protected: has_users_file, ..it });
        let snapshot = Snapshot::new(&reader, provenance)?;
        let (size_bytes, revision) = (snapshot.size_bytes(), snapshot.revision());
        let _ = announce.send(SnapshotMetadata { size_bytes, revision, is_current, has_v2_keys });
        snapshot.write(&mut out).and_then(|()| out.flush())
    };
    spawn_background(async move {
        if let Err(why) = spawn_blocking(write).await.unwrap_or_else(|error| Err(error.into())) {
            log::warn!("snapshot aborted: {why}");
            let _ = lines.send(Err(why)).await;
        }
    });
    let first_line = first_line.await.map_err(|_| failed("this member cannot read its data"))?;
    Ok((first_line, parts))
}

/// Describes the state of a cluster up to the entry `last`, for a snapshot in etcd's format.
pub fn provenance(cluster: ClusterId, last: Option<LogId>, members: &Members) -> Provenance {
    let position =
        |id: Option<LogId>| id.map_or((0, 0), |it| (**it.committed_leader_id(), it.index));
    let listed = |(&id, member): (&u64, &Member)| {
        let profile = members.profiles.get(&id).cloned().unwrap_or_default();
        Listed {
            id,
            peer_urls: vec![member.peer_url.clone()],
            is_learner: !members.membership.voter_ids().any(|voter| voter == id),
            client_urls: profile.client_urls().map(str::to_owned).collect(),
            name: profile.name,
        }
    };
    Provenance {
        cluster: cluster.to_string(),
        position: position(last),
        members_position: position(*members.membership.log_id()),
        members: members.membership.nodes().map(listed).collect(),
        protected: false,
    }
}

/// Collects bytes into parts, and sends each part once it is full.
struct Sending {
    lines: Lines,
    part: Vec<u8>,
}

impl Write for Sending {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.part.len() == ETCD_PART_BYTES {
            self.flush()?;
        }
        let room_bytes = ETCD_PART_BYTES - self.part.len();
        self.part.reserve_exact(room_bytes);
        self.part.write(&bytes[..bytes.len().min(room_bytes)])
    }

    fn flush(&mut self) -> io::Result<()> {
        send(&mut self.lines, std::mem::take(&mut self.part)).map_err(io::Error::other)
    }
}

/// Starts a backup, which stops when the result is dropped. Without `local`, it needs a quorum.
pub(crate) async fn stream(
    state: ClientState,
    local: Option<Local>,
    has_users_file: bool,
) -> Result<Parts, ApiError> {
    let turn = take_turn(state.context())?;
    let Some(cluster_id) = state.cluster_id.get() else {
        return Err(ApiError::NotFound(
            "this node has not bootstrapped or joined a cluster yet".into(),
        ));
    };
    let protocol = match state.protocol {
        Protocol::Caspaxos => "caspaxos",
        Protocol::Raft => "raft",
    };
    let index = match &local {
        Some(local) => local.replica.state().summary().applied.changes,
        None => {
            let index = state.upgrader().index().await?;
            state.check_not_restoring().await.map(|()| index)?
        }
    };
    // The format depends on what the cluster can hold. At the base feature level, it has no TTLs
    // and no v3 keys.
    let is_raised = state.upgrader().known_level() > FeatureLevel::BASE;
    let format = match state.service.v3() {
        Some(v3) if !v3.auth().is_empty() => Format::WithAuth,
        _ if is_raised => Format::Extended,
        _ => Format::Plain,
    };
    let (writer, first_line) = Writer::begin(
        &state.cluster,
        cluster_id.to_string(),
        protocol,
        Some(index),
        format,
        has_users_file,
    );
    let (mut lines, body) = mpsc::channel(MAX_PARTS);
    spawn_background(async move {
        let written = match (lines.send(Ok(first_line.into())).await, local) {
            (Ok(()), None) => write(&state, writer, lines.clone()).await,
            (Ok(()), Some(local)) => of_local(local.replica, writer, lines.clone()).await,
            (Err(_), _) => Ok(()),
        };
        drop(turn);
        // A disconnect is not an error: `gryadkactl backup --follow` disconnects once it has the v2
        // keys and the users.
        if let Err(why) = written
            && !lines.is_closed()
        {
            log::warn!("backup aborted: {why}");
            let _ = lines.send(Err(io::Error::other(why))).await;
        }
    });
    Ok(body)
}

/// Sends all keys and the closing line. A client that has disconnected is sent no error.
async fn write(state: &ClientState, writer: Writer, lines: Lines) -> Result<(), String> {
    match &state.configuration {
        Configurations::Acceptors { acceptors, .. } => of_acceptors(acceptors, writer, lines).await,
        Configurations::Fixed(_) => {
            of_replica(state.service.raft().ok_or("this node has no replica")?, writer, lines).await
        }
    }
}

async fn of_acceptors(
    acceptors: &AcceptorAdmin,
    mut writer: Writer,
    mut lines: Lines,
) -> Result<(), String> {
    let mut after = None;
    loop {
        let page = acceptors.nodes(after).await;
        let (nodes, next) = page.map_err(|error| error.to_string())?;
        if lines.send(Ok(writer.nodes(nodes)?.into())).await.is_err() {
            return Ok(());
        }
        after = next;
        if after.is_none() {
            let _ = lines.send(Ok(writer.end(None).into())).await;
            return Ok(());
        }
    }
}

async fn of_replica(raft: &RaftBackend, writer: Writer, lines: Lines) -> Result<(), String> {
    let exported = async {
        raft.catch_up().await?;
        raft.scan(|state| Export { writer, lines }.run(&state)).await
    };
    exported.await.map_err(|why| why.to_string())
}

async fn of_local(replica: Replica, writer: Writer, lines: Lines) -> Result<(), String> {
    let export = move || Export { writer, lines }.run(replica.state());
    let exported = spawn_blocking(export).await.map_err(|why| why.to_string())?;
    exported.map_err(|why| why.to_string())
}

/// Writes a replica's backup lines, on a thread that may block.
struct Export {
    writer: Writer,
    lines: Lines,
}

impl Export {
    fn run(mut self, state: &State) -> Result<(), RequestError> {
        let is_extended = self.writer.format() >= Format::Extended;
        let mut sent = Ok(());
        let mut take = |nodes| {
            sent =
                self.writer.nodes(nodes).map_err(failed).and_then(|it| send(&mut self.lines, it));
            sent.is_ok()
        };
        let (log_index, reader) = state.export_with_v3(&mut take)?;
        sent?;
        // The plain format omits v3 data, of which there was none when this backup began.
        if is_extended {
            self.v3(&reader)?;
        }
        send(&mut self.lines, self.writer.end(Some(log_index)))
    }

    fn v3(&mut self, reader: &V3Reader) -> Result<(), RequestError> {
        let export = reader.export().map_err(failed)?;
        self.entries([Entry::Revision(export.revision)])?;
        let auth = reader.export_auth().map_err(failed)?;
        if !auth.is_empty() {
            if self.writer.format() < Format::WithAuth {
                return Err(failed(
                    "the first user or role was added during the backup; take it again",
                ));
            }
            self.entries(Entry::of_auth(auth))?;
        }
        for leases in export.leases.chunks(LEASES_PER_PART) {
            self.entries(leases.iter().map(|it| Entry::Lease { id: it.id, ttl_seconds: it.ttl }))?;
        }
        for part in export {
            self.entries(part.map_err(failed)?.into_iter().map(Entry::KeyValue))?;
        }
        Ok(())
    }

    fn entries(&mut self, entries: impl IntoIterator<Item = Entry>) -> Result<(), RequestError> {
        send(&mut self.lines, self.writer.entries(entries))
    }
}

/// Sends one chunk, with a timeout so that a stalled client cannot pin a store snapshot forever.
fn send(lines: &mut Lines, part: Vec<u8>) -> Result<(), RequestError> {
    let sent = tokio::time::timeout(STALL_TIMEOUT, lines.send(Ok(part.into())));
    block_on(sent).ok().and_then(Result::ok).ok_or_else(|| failed("its client stopped reading"))
}

fn failed(why: impl ToString) -> RequestError {
    RequestError::Failed(why.to_string())
}
