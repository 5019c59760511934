//! Downloads a full backup for an archive, from a gryadka cluster or as a snapshot from etcd.

use std::path::Path;

use client::v3::Client;

use super::recording::{Full, Recording};
use super::summary::Summary;
use super::users::Saved;
use crate::ControlError;
use crate::backup::download::back_up;
use crate::backup::etcd_snapshot;
use crate::cluster::ClusterHandle;

pub struct Source<'a> {
    pub url: &'a str,
    /// Set if the source is etcd, which provides full backups as snapshots.
    pub etcd: Option<Client>,
}

impl Source<'_> {
    /// Saves a full backup to `path`.
    pub(crate) async fn save(
        &self,
        recording: &Recording<'_>,
        path: &Path,
    ) -> Result<Full, ControlError> {
        let archived = recording.revision();
        let reported = recording.users.read_version().await.map_err(|status| {
            ControlError::NotNow(format!("{}: {}", self.url, status.message()))
        })?;
        match &self.etcd {
            Some(client) => etcd_snapshot::save(client, recording.cluster_id(), path).await?,
            None => drop(back_up(&ClusterHandle::at([self.url]).checked().await?, path).await?),
        }
        let time = recording.now();
        let Summary { cluster_id, revision, users, .. } = Summary::read(path.into(), false).await?;
        if cluster_id != recording.cluster_id() || revision < archived {
            return Err(ControlError::NotNow("the node's cluster has changed".into()));
        }
        Ok(Full { revision, time, users: Saved { reported, in_file: users } })
    }
}
