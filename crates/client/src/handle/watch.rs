//! A `Watcher` that runs on the client's thread.

use std::collections::BTreeMap;

use tokio::sync::mpsc;

use super::{HAS_PANICKED, Handle};
#[cfg(doc)]
use crate::Connection;
use crate::{Change, ClientError, Entry, Watcher};

/// A [`Watcher`] that can move between threads. Dropping it ends the watch.
#[derive(Debug)]
pub struct WatchHandle {
    keys: BTreeMap<String, Entry>,
    changes: mpsc::Receiver<Result<Change, ClientError>>,
}

impl Handle {
    /// Reads a key, which need not exist, and follows it. See [`Connection::watch`].
    pub async fn watch(&self, key: &str) -> Result<WatchHandle, ClientError> {
        let key = key.to_owned();
        self.request(async move |it| it.watch(&key).await.map(WatchHandle::of)).await
    }

    /// Reads the keys inside a directory, and follows them. See [`Connection::watch_directory`].
    pub async fn watch_directory(&self, directory: &str) -> Result<WatchHandle, ClientError> {
        let directory = directory.to_owned();
        self.request(async move |it| it.watch_directory(&directory).await.map(WatchHandle::of))
            .await
    }
}

impl WatchHandle {
    /// Starts the task that runs `watcher`, one change ahead of the caller.
    fn of(mut watcher: Watcher) -> WatchHandle {
        let keys = watcher.entries().map(|entry| (entry.key.clone(), entry.clone())).collect();
        let (sender, changes) = mpsc::channel(1);
        tokio::task::spawn_local(async move {
            while let Ok(room) = sender.reserve().await {
                tokio::select! {
                    () = sender.closed() => {}
                    change = watcher.next() => room.send(change),
                }
            }
        });
        WatchHandle { keys, changes }
    }

    /// The watched keys that exist, in order, as of the last change returned.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.keys.values()
    }

    /// Waits for the next change. It is safe to cancel. See [`Watcher::next`].
    pub async fn next(&mut self) -> Result<Change, ClientError> {
        let change = self.changes.recv().await.expect(HAS_PANICKED)?;
        change.apply_to(&mut self.keys);
        Ok(change)
    }
}
