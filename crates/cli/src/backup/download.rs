//! Saves the backup that a node streams.

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use client::{Operator, OperatorError};

use super::pending_file::PendingFile;
use crate::cluster::routes::BACKUP_ROUTE;
use crate::cluster::{ClusterHandle, Node, STALL_TIMEOUT};
use crate::error::ControlError;
use crate::output::spinner;

/// Saves all keys to a file, from the first of the cluster's listeners that provides
/// them. Returns the number of keys.
pub async fn back_up(cluster: &ClusterHandle, path: &Path) -> Result<u64, ControlError> {
    if cluster.nodes().is_empty() {
        let why = "the cluster file has no admin or client listener";
        return Err(ControlError::Arguments(why.into()));
    }
    let save = async |node: &Node| node_error_first(save(node, path).await);
    match cluster.ask_any(Duration::ZERO, |_| true, save).await {
        Ok(saved) => saved,
        Err(error @ OperatorError::Refused { status: 404, .. }) => {
            Err(ControlError::NotNow(format!(
                "{error}; this listener serves no backups. For etcd, use `etcdctl snapshot save` or \
             `gryadkactl backup --follow`"
            )))
        }
        Err(error) => Err(error.into()),
    }
}

/// Saves one node's backup. The outer error is local, so trying another node would not help.
async fn save(node: &Operator, path: &Path) -> Result<Result<u64, OperatorError>, ControlError> {
    let mut backup = PendingFile::new(path)?;
    if let Err(error) = download(node, &mut backup).await? {
        return Ok(Err(error));
    }
    // A truncated response may look complete, so the file is verified.
    match backup.finish_in_background().await {
        Err(full @ ControlError::DiskFull(_)) => Err(full),
        saved => Ok(saved.map_err(|it| node.silent(it))),
    }
}

/// Swaps the two error layers, so that only a node's error causes failover to the next node.
pub fn node_error_first<T, E>(
    result: Result<Result<T, OperatorError>, E>,
) -> Result<Result<T, E>, OperatorError> {
    result.map_or_else(|local| Ok(Err(local)), |sent| sent.map(Ok))
}

/// Downloads a backup. The outer error is local, so trying another node would not help.
pub async fn download(
    node: &Operator,
    backup: &mut PendingFile,
) -> Result<Result<(), OperatorError>, ControlError> {
    let progress = spinner("{spinner} {bytes} {elapsed}");
    let mut written = Ok(());
    let take = |bytes: &[u8]| {
        progress.inc(bytes.len() as u64);
        written = backup.write(bytes);
        written.clone().map_err(|_| ErrorKind::Other.into())
    };
    let sent = node.download(BACKUP_ROUTE, STALL_TIMEOUT, take).await;
    written.map(|()| sent)
}
