//! Downloads a full backup for an archive, from a gryadka cluster or as a snapshot from etcd.

use std::path::Path;

use super::recording::Recording;
use super::summary::Summary;
use crate::ControlError;
use crate::backup::download::back_up;
use crate::backup::etcd_snapshot;
use crate::v3_data::when::Time;
use client::v3::Client;

pub struct Source<'a> {
    pub url: &'a str,
    /// Set if the source is etcd, which provides full backups as snapshots.
    pub etcd: Option<Client>,
}

impl Source<'_> {
    /// Saves a full backup to `path`. Returns its revision, and the time when the download ended.
    pub async fn save(
        &self,
        recording: &Recording<'_>,
        path: &Path,
    ) -> Result<(i64, Time), ControlError> {
        let archived = recording.revision();
        match &self.etcd {
            Some(client) => etcd_snapshot::save(client, recording.cluster_id(), path).await?,
            None => drop(back_up(&[self.url.into()], path).await?),
        }
        let time = recording.now();
        let Summary { cluster_id, revision, .. } = Summary::read(path.into(), false).await?;
        if cluster_id != recording.cluster_id() || revision < archived {
            return Err(ControlError::NotNow("the node's cluster has changed".into()));
        }
        Ok((revision, time))
    }
}
