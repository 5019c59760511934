//! `GET /v2/admin/backup` and `/backup`: all keys, as lines of a [backup](crate::backup).
//!
//! On Raft they are of one moment. On CASPaxos each is read by itself, and shows what was
//! acknowledged before the backup began.

use std::io;
use std::time::Duration;

use actix_web::{HttpResponse, web};
use bytes::Bytes;
use futures::SinkExt;
use futures::channel::mpsc;
use futures::executor::block_on;
use tokio::sync::Semaphore;

use crate::actors::{AcceptorAdmin, LocalView};
use crate::backup::{Entry, Format, Writer};
use crate::http::{ApiError, ClientState, Configurations, Protocol};
use crate::identity::FeatureLevel;
use crate::kv::Refusal;
use crate::raft::{State, V3Reader};

/// How many parts wait at most for a client that reads slowly.
const MAX_PARTS: usize = 2;
const LEASES_PER_PART: usize = 2048;
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

type Lines = mpsc::Sender<io::Result<Bytes>>;

/// How many are made at once: each reads all that there is.
static BACKUPS: Semaphore = Semaphore::const_new(2);

/// Responds once a quorum has. When not all can be read, the answer breaks off.
pub async fn all(state: web::Data<ClientState>) -> Result<HttpResponse, ApiError> {
    let lines = stream(ClientState::clone(&state)).await?;
    Ok(HttpResponse::Ok().content_type("application/x-ndjson").streaming(lines))
}

/// Starts a backup, which stops when the result is dropped.
pub(crate) async fn stream(
    state: ClientState,
) -> Result<mpsc::Receiver<io::Result<Bytes>>, ApiError> {
    let Ok(turn) = BACKUPS.try_acquire() else {
        let why = "this node is already streaming two backups; wait, or use another node";
        return Err(ApiError::Conflict(why.into()));
    };
    let Some(cluster_id) = state.cluster_id.get() else {
        return Err(ApiError::NotFound(
            "this node has not bootstrapped or joined a cluster yet".into(),
        ));
    };
    let protocol = match state.protocol {
        Protocol::Caspaxos => "caspaxos",
        Protocol::Raft => "raft",
    };
    let index = state.upgrader().index().await?;
    state.check_not_restoring().await?;
    let is_raised = state.upgrader().known_level() > FeatureLevel::BASE;
    let format = match state.service.v3() {
        Some(v3) if !v3.auth().is_empty() => Format::WithAuth,
        _ if is_raised => Format::Extended,
        _ => Format::Plain,
    };
    let (writer, heading) =
        Writer::begin_at(&state.cluster, cluster_id.to_string(), protocol, Some(index), format);
    let (mut lines, body) = mpsc::channel(MAX_PARTS);
    actix_web::rt::spawn(async move {
        let written = match lines.send(Ok(heading.into())).await {
            Ok(()) => write(&state, writer, lines.clone()).await,
            Err(_) => Ok(()),
        };
        drop(turn);
        if let Err(why) = written {
            log::warn!("backup aborted: {why}");
            let _ = lines.send(Err(io::Error::other(why))).await;
        }
    });
    Ok(body)
}

/// Sends all keys, and the last line. Nobody hears why it ended who has hung up.
async fn write(state: &ClientState, writer: Writer, lines: Lines) -> Result<(), String> {
    match &state.configuration {
        Configurations::Acceptors { acceptors, .. } => of_acceptors(acceptors, writer, lines).await,
        Configurations::Fixed(_) => of_replica(state, writer, lines).await,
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

async fn of_replica(state: &ClientState, writer: Writer, lines: Lines) -> Result<(), String> {
    let stored = state.service.v3().map(|v3| v3.replica().state().clone());
    let export = move |view: &dyn LocalView| Export { writer, lines }.run(view, stored);
    let exported = state.service.export_with(export).await.expect("it has a replica");
    exported.map(drop).map_err(|why| why.to_string())
}

/// Writes the lines of a replica on a thread that may block.
struct Export {
    writer: Writer,
    lines: Lines,
}

impl Export {
    /// Returns the log index. Without `stored` there is no v3 keyspace.
    fn run(mut self, view: &dyn LocalView, stored: Option<State>) -> Result<u64, Refusal> {
        let is_extended = self.writer.format() >= Format::Extended;
        let mut sent = Ok(());
        let mut take = |nodes| {
            sent =
                self.writer.nodes(nodes).map_err(failed).and_then(|it| send(&mut self.lines, it));
            sent.is_ok()
        };
        let (log_index, v3) = match stored {
            Some(state) => state.export_with_v3(&mut take).map(|(index, v3)| (index, Some(v3)))?,
            None => (view.export_nodes(&mut take)?, None),
        };
        sent?;
        // In the plain format, any v3 write is later than the start of the backup.
        if let Some(reader) = v3.filter(|_| is_extended) {
            self.v3(&reader)?;
        }
        send(&mut self.lines, self.writer.end(Some(log_index))).map(|()| log_index)
    }

    fn v3(&mut self, reader: &V3Reader) -> Result<(), Refusal> {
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

    fn entries(&mut self, entries: impl IntoIterator<Item = Entry>) -> Result<(), Refusal> {
        send(&mut self.lines, self.writer.entries(entries))
    }
}

/// A client that stops reading must not hold a view of the store forever.
fn send(lines: &mut Lines, part: Vec<u8>) -> Result<(), Refusal> {
    let sent = tokio::time::timeout(STALL_TIMEOUT, lines.send(Ok(part.into())));
    block_on(sent).ok().and_then(Result::ok).ok_or_else(|| failed("its client stopped reading"))
}

fn failed(why: impl ToString) -> Refusal {
    Refusal::Failed(why.to_string())
}
