//! Downloads a full backup for an archive, from a gryadka cluster or as a snapshot from etcd.

use std::path::Path;

use client::v3::Client;

use super::summary::Summary;
use crate::backup::download::back_up;
use crate::backup::etcd_snapshot;
use crate::cluster::ClusterHandle;
use crate::error::ControlError;

pub struct Source<'a> {
    pub url: &'a str,
    /// Set if the source is etcd, which provides full backups as snapshots.
    pub etcd: Option<Client>,
}

impl Source<'_> {
    /// Saves a full backup to `path`, and returns its revision. Fails unless it comes from the
    /// cluster `id`, and is not older than the revision `archived`.
    pub(crate) async fn save(
        &self,
        id: u64,
        archived: i64,
        path: &Path,
    ) -> Result<i64, ControlError> {
        match &self.etcd {
            Some(client) => etcd_snapshot::save(client, id, path).await?,
            None => drop(back_up(&ClusterHandle::at([self.url]).checked().await?, path).await?),
        }
        let Summary { cluster_id, revision, .. } = Summary::read(path.into(), false).await?;
        if cluster_id != id || revision < archived {
            return Err(ControlError::NotNow("the node's cluster has changed".into()));
        }
        Ok(revision)
    }
}
