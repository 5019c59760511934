//! `gryadkactl export-etcd`: saves the v3 data of a Raft cluster as a snapshot for etcd.
//!
//! A member builds the snapshot, and sends one line of JSON (`SnapshotMetadata`) before it. The
//! file replaces `path` only once its size and hash have been verified.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::Path;
use std::time::Duration;

use backup::SnapshotMetadata;
use backup::etcd::verify_hash;
use backup::replace::commit_backup;
use client::{Operator, OperatorError};
use os::files::Replacement;
use os::terminal::warn;

use crate::backup::download::node_error_first;
use crate::backup::output::unwritten;
use crate::cluster::routes::BACKUP_ROUTE;
use crate::cluster::{ClusterHandle, Node, STALL_TIMEOUT};
use crate::error::ControlError;

const MAX_HEADING_BYTES: usize = 4096;

/// Writes an etcd snapshot, warns of what it lacks, and returns its revision. A member without a
/// quorum is used only if no other responds.
pub async fn export_etcd(cluster: &ClusterHandle, path: &Path) -> Result<i64, ControlError> {
    if path.exists() && !path.is_file() {
        return Err(ControlError::Arguments(format!("{}: not a regular file", path.display())));
    }
    let export = async |accepts_stale| {
        let save = async |node: &Node| node_error_first(save(node, accepts_stale, path).await);
        cluster.ask_any(Duration::ZERO, |_| true, save).await
    };
    let saved = match export(false).await {
        Ok(saved) => saved,
        Err(_) => export(true).await?,
    };
    saved.map_err(unwritten(path))
}

async fn save(
    node: &Operator,
    accepts_stale: bool,
    path: &Path,
) -> io::Result<Result<i64, OperatorError>> {
    let mut file = Replacement::begin(path, 0o600)?;
    let first_line = download(node, accepts_stale, &mut file).await?;
    if let Ok(first_line) = &first_line {
        commit_backup(file)?;
        report(first_line, node.url());
    }
    Ok(first_line.map(|it| it.revision))
}

/// Downloads a snapshot. The outer error is local, so trying another node would not help.
async fn download(
    node: &Operator,
    accepts_stale: bool,
    file: &mut Replacement,
) -> io::Result<Result<SnapshotMetadata, OperatorError>> {
    let (mut line, mut first_line, mut written) = (Vec::new(), None, Ok(()));
    // Set if the response does not start with the line of metadata.
    let mut is_foreign = false;
    let take = |mut bytes: &[u8]| {
        if first_line.is_none() {
            let end = bytes.iter().position(|byte| *byte == b'\n').map(|at| at + 1);
            let (start, rest) = bytes.split_at(end.unwrap_or(bytes.len()));
            line.extend_from_slice(start);
            first_line = end.and_then(|_| serde_json::from_slice::<SnapshotMetadata>(&line).ok());
            is_foreign = first_line.is_none() && (end.is_some() || line.len() > MAX_HEADING_BYTES);
            bytes = rest;
        }
        written = file.write_all(bytes);
        if is_foreign || written.is_err() { Err(ErrorKind::Other.into()) } else { Ok(()) }
    };
    let route =
        format!("{BACKUP_ROUTE}?format={}", if accepts_stale { "etcd-stale" } else { "etcd" });
    let sent = node.download(&route, STALL_TIMEOUT, take).await;
    written.and_then(|()| file.flush())?;
    let url = node.url();
    if is_foreign {
        let message = format!("{url} did not send a snapshot in etcd's format");
        let code = "BadRequest".into();
        return Ok(Err(OperatorError::Refused { url: url.into(), status: 400, code, message }));
    }
    let saved = File::open(file.staged_path())?;
    let size_bytes = saved.metadata()?.len();
    Ok(match (sent, first_line) {
        (Err(error), _) => Err(error),
        (_, Some(it)) if it.size_bytes == size_bytes && matches!(verify_hash(&saved), Ok(true)) => {
            Ok(it)
        }
        _ => Err(node.silent("the snapshot is incomplete; nothing was saved")),
    })
}

fn report(first_line: &SnapshotMetadata, url: &str) {
    if !first_line.is_current {
        warn(format!("warning: {url} has no quorum, so the snapshot may lack writes"));
    }
    if first_line.has_v2_keys {
        warn(
            "warning: the keys of the raw and v2 APIs are left out; `gryadkactl backup` saves them",
        );
    }
    warn(
        "note: the snapshot has v3 keys, their history, leases at their full TTL, and the Auth \
         service's users and roles. It leaves out members, alarms and any users file",
    );
}
