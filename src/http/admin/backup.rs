//! `GET /backup` of the admin listener: all keys, as lines of a [backup](crate::backup).
//!
//! On Raft they are of one moment. On CASPaxos each is read by itself, and shows what was
//! acknowledged before the backup began.

use std::io;

use actix_web::{HttpResponse, web};
use bytes::Bytes;
use futures::channel::mpsc;
use futures::executor::block_on;
use futures::future::join;
use futures::{SinkExt, StreamExt};
use tokio::sync::Semaphore;

use crate::actors::AcceptorAdmin;
use crate::backup::{Format, Writer};
use crate::http::{ApiError, ClientState, Configurations, Protocol};
use crate::identity::FeatureLevel;

/// How many parts wait at most for a client that reads slowly.
const MAX_PARTS: usize = 2;

type Lines = mpsc::Sender<io::Result<Bytes>>;

/// How many are made at once: each reads all that there is.
static BACKUPS: Semaphore = Semaphore::const_new(2);

/// Responds once a quorum has. When not all can be read, the answer breaks off.
pub async fn all(state: web::Data<ClientState>) -> Result<HttpResponse, ApiError> {
    let Ok(turn) = BACKUPS.try_acquire() else {
        let why = "two backups are being made here already: wait, or ask another node";
        return Err(ApiError::Conflict(why.into()));
    };
    let Some(cluster_id) = state.cluster_id.get() else {
        return Err(ApiError::NotFound("this node knows no cluster yet".into()));
    };
    let protocol = match state.protocol {
        Protocol::Caspaxos => "caspaxos",
        Protocol::Raft => "raft",
    };
    let index = state.upgrader().index().await?;
    let is_raised = state.upgrader().known_level() > FeatureLevel::BASE;
    let format = if is_raised { Format::Extended } else { Format::Plain };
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
            log::warn!("a backup is broken off: {why}");
            let _ = lines.send(Err(io::Error::other(why))).await;
        }
    });
    Ok(HttpResponse::Ok().content_type("application/x-ndjson").streaming(body))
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

async fn of_replica(
    state: &ClientState,
    mut writer: Writer,
    mut lines: Lines,
) -> Result<(), String> {
    let (mut parts, exported) = mpsc::channel(MAX_PARTS);
    let export = state.service.export_nodes(move |nodes| block_on(parts.send(nodes)).is_ok());
    let write = async {
        // Owned, so that returning early ends the export.
        let mut exported = exported;
        while let Some(nodes) = exported.next().await {
            if lines.send(Ok(writer.nodes(nodes)?.into())).await.is_err() {
                // That ends the export.
                exported.close();
            }
        }
        Ok::<(), String>(())
    };
    let (log_index, written) = join(export, write).await;
    written?;
    let log_index = log_index.expect("it has a replica").map_err(|why| why.to_string())?;
    let _ = lines.send(Ok(writer.end(Some(log_index)).into())).await;
    Ok(())
}
