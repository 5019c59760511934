//! Saves the deleted v3 keys before a restore discards the history that has their only copy.
//!
//! A mistaken delete looks like an intended one, so every deleted key is saved with its last value.
//! A watch replays the history in *fragments*, which may end inside a revision (`is_split`). The
//! events go into a `Sorter`, which keeps each key's last state and drops version 0. The result is
//! a local backup file (`saved_keys.rs`).

use std::io;
use std::path::Path;

use client::v3::Status;
use etcd_proto::event::EventType;
use etcd_proto::{Event, KeyValue};
use os::terminal::warn;
use tokio::time::timeout;

use super::saved_keys::{self, Draft};
use super::writes::{connect_v3, unread_id};
use crate::archive::parse_id;
use crate::cluster::ClusterHandle;
use crate::error::ControlError;
use crate::keyspace::v3::changes::{EVENT_TIMEOUT, WatchEnd};
use crate::keyspace::v3::fragments::{Fragment, Fragments};
use crate::keyspace::v3::nodes::Nodes;
use crate::keyspace::v3::sorter::Sorter;
use crate::keyspace::v3::spool::explain;
use crate::keyspace::v3::when::Time;

pub struct DeletedKeys {
    target: ClusterHandle,
    nodes: Nodes,
    cluster_id: String,
    /// The name prefix of this restore's files.
    name: String,
    /// The watch that reads the history.
    watch: Option<Fragments>,
    /// The changes up to this revision have been read.
    revision: i64,
}

impl DeletedKeys {
    /// Saves the keys deleted after revision `first`, up to `last`. `digest` identifies the backup.
    pub(crate) async fn save(
        target: &ClusterHandle,
        digest: u64,
        first: i64,
        last: i64,
    ) -> Result<Self, ControlError> {
        let cluster_id = target.id().await.ok_or_else(unread_id)?;
        let nodes = connect_v3(target).await?;
        let name = name(&cluster_id, digest);
        let target = target.clone();
        let mut deleted =
            DeletedKeys { target, nodes, cluster_id, name, watch: None, revision: first };
        deleted.save_up_to(last).await.map(|()| deleted)
    }

    /// Saves the keys that were deleted since the last call in a new file, and prints its path.
    pub(crate) async fn save_up_to(&mut self, last: i64) -> Result<(), ControlError> {
        let mut keys = self.read(last).await?.finish().map_err(unspooled)?.peekable();
        if keys.peek().is_none() {
            return Ok(());
        }
        let draft = Draft::new(self.cluster_id.clone(), self.revision, self.revision);
        let mut draft = draft.map_err(unspooled)?;
        keys.try_for_each(|pair| draft.push(pair?)).map_err(unspooled)?;
        // Never overwrite an earlier run's file: it may have keys that the history has lost.
        let name = format!("{}{}-{}", self.name, Time::now().0, self.revision);
        let remedy = "Set XDG_STATE_HOME to a directory with room";
        announce(&self.target, &draft.save(&name).map_err(|why| unsaved(&why, remedy))?);
        Ok(())
    }

    async fn read(&mut self, last: i64) -> Result<Sorter, ControlError> {
        let (mut sorter, mut is_split) = (Sorter::default(), false);
        while self.revision < last || is_split {
            let next = timeout(EVENT_TIMEOUT, self.next()).await;
            match next.unwrap_or(Err(WatchEnd::stalled())) {
                Ok(fragment) => {
                    is_split = fragment.is_split;
                    for event in fragment.events() {
                        let pair = to_save(event.map_err(|it| unread(&self.nodes, &it))?);
                        self.revision = pair.mod_revision;
                        sorter.push(pair).map_err(unspooled)?;
                    }
                }
                // Some changes were compacted away. Continue, to save the later deletions.
                Err(WatchEnd::Compacted(oldest)) => {
                    (self.watch, self.revision, is_split) = (None, oldest, false);
                }
                Err(WatchEnd::Failed(status)) => return Err(unread(&self.nodes, &status)),
            }
        }
        Ok(sorter)
    }

    async fn next(&mut self) -> Result<Fragment, WatchEnd> {
        if let Some(watch) = &mut self.watch {
            return watch.next().await;
        }
        let start = self.revision + 1;
        let open = self.nodes.attempt(async |client| Fragments::with_previous(client, start).await);
        self.watch.insert(open.await?).next().await
    }
}

/// Converts an event for the `Sorter`. A delete yields the key's last value with the deletion's
/// revision, so that an operator can select by it. A put yields version 0: the key is not saved.
fn to_save(event: Event) -> KeyValue {
    let is_deletion = event.r#type() == EventType::Delete;
    let KeyValue { key, mod_revision, .. } = event.kv.unwrap_or_default();
    KeyValue { key, mod_revision, ..event.prev_kv.filter(|_| is_deletion).unwrap_or_default() }
}

/// Prints the files that earlier runs have saved, for a resumed restore.
pub async fn announce_earlier(target: &ClusterHandle, digest: u64) {
    if let Some(cluster_id) = target.id().await {
        let files = saved_keys::list(&name(&cluster_id, digest));
        files.values().for_each(|path| announce(target, path));
    }
}

fn name(cluster_id: &str, digest: u64) -> String {
    format!("deleted-{:x}-{digest:016x}-", parse_id(Some(cluster_id.into())))
}

/// Prints a restore command. It lists the nodes, because the environment may name another cluster.
fn announce(target: &ClusterHandle, path: &Path) {
    let quote = |word: &str| format!("'{}'", word.replace('\'', r"'\''"));
    warn(format!(
        "note: the last values of the deleted v3 keys are saved in a file, including keys that \
         were deleted on purpose. Copy the file if it is in a container or a temporary directory. \
         To write these values over the backup's, run this after the restore, and add your login \
         and TLS options:\n  gryadkactl restore {} --merge replace --endpoints {}",
        quote(&path.to_string_lossy()),
        quote(&target.urls().join(","))
    ));
}

fn unread(nodes: &Nodes, status: &Status) -> ControlError {
    unsaved(&nodes.describe(status), "Run the command again")
}

fn unspooled(error: io::Error) -> ControlError {
    unsaved(&explain(error), "Set TMPDIR to a directory with room")
}

fn unsaved(why: &str, remedy: &str) -> ControlError {
    ControlError::NotNow(format!(
        "the history may have the only copy of the deleted v3 keys, and they could not be saved: \
         {why}. No key was written. {remedy}, or give those keys up with `gryadkactl v3 compact \
         current`"
    ))
}
