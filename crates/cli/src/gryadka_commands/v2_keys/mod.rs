//! The v2 key commands of `gryadkactl`; start at `Keys`. They fail over between nodes, retry until
//! the outcome is known or time runs out, and report an unknown outcome as such.

pub(crate) mod directory;
pub(crate) mod listing;
pub(crate) mod watch;

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use client::{Connection, Entry, Expected, KeyNode, Retries, Watcher, Written};
use tokio::time::Instant;

use crate::cluster::ClusterHandle;
use crate::error::{AttemptError, KeyError};
use crate::output::format::KeyFormat;
use crate::output::{print, print_value, save, say};

pub(crate) fn needs_v3<T>(command: &str) -> Result<T, KeyError> {
    Err(KeyError::Arguments(format!(
        "--prefix is only for v3 keys, and `{command}` uses this cluster's v2 keys; use \
         --recursive, or `gryadkactl v3 {command}`"
    )))
}

/// A key command that names no keyspace, such as `gryadkactl get`, unlike `gryadkactl v3 get`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum KeyCommand {
    /// Prints the value of a key.
    Get(String),
    /// Writes the value of a key to a file.
    Save(String, PathBuf),
    /// Sets the key to the value, whether or not it exists.
    Put(String, Bytes),
    /// Sets a key to the second value if it has the first.
    Swap(String, Bytes, Bytes),
    /// Deletes the key, and fails if it does not exist.
    Delete(String),
    /// Deletes the keys in a directory, recursively.
    DeleteAll {
        /// The directory's name.
        directory: String,
        /// Skips the confirmation prompt.
        is_confirmed: bool,
    },
    /// Deletes the v3 keys with a prefix.
    DeletePrefix {
        /// The prefix.
        prefix: String,
        /// Skips the confirmation prompt.
        is_confirmed: bool,
    },
    /// Lists the keys in a directory, recursively.
    List {
        /// The directory's name; empty for all keys.
        directory: String,
        /// Includes hidden keys.
        all: bool,
        /// The maximum number of keys to list.
        limit: Option<u64>,
    },
    /// Increments an integer value. An absent key is set to 1.
    Increment(String),
}

/// Opens a connection that fails over and retries until `deadline`.
fn connect(cluster: &ClusterHandle, deadline: Instant) -> Connection {
    let timeout = cluster.timeouts().request;
    let connection = cluster.connect(0, timeout.min(Keys::NODE_TIMEOUT));
    connection
        .with_retries(Some(Retries { tries: u32::MAX, within: timeout }))
        .with_deadline(deadline)
}

/// Runs key commands against a cluster.
pub struct Keys {
    connection: Connection,
    cluster: ClusterHandle,
    deadline: Instant,
    format: KeyFormat,
    ttl: Option<Duration>,
}

impl Keys {
    const RETRY_AFTER: Duration = Duration::from_millis(100);
    /// How long one node may take to respond before another is tried.
    const NODE_TIMEOUT: Duration = Duration::from_secs(4);

    /// Creates a client that uses the nodes and the request timeout of `cluster`.
    pub fn of(cluster: &ClusterHandle, format: KeyFormat) -> Keys {
        let deadline = Instant::now() + cluster.timeouts().request;
        let connection = connect(cluster, deadline);
        Keys { connection, cluster: cluster.clone(), deadline, format, ttl: None }
    }

    /// Makes the value of a [`KeyCommand::Put`] expire after `ttl`.
    pub fn with_ttl(self, ttl: Option<Duration>) -> Keys {
        Keys { ttl, ..self }
    }

    /// The connection, after checking that the nodes belong to one cluster.
    pub async fn into_connection(mut self) -> Result<Connection, KeyError> {
        self.check_cluster().await?;
        Ok(self.connection)
    }

    /// Starts to watch a key that is not a directory.
    pub(crate) async fn watch(self, key: &str) -> Result<Watcher, KeyError> {
        let mut connection = self.into_connection().await?;
        if connection.entry(key).await?.is_some_and(|entry| entry.is_directory) {
            let why = format!("{key:?} is a directory; use watch --recursive");
            return Err(KeyError::Arguments(why));
        }
        Ok(connection.watch(key).await?)
    }

    async fn check_cluster(&mut self) -> Result<(), KeyError> {
        if !self.cluster.is_checked() {
            self.cluster.check().await.map_err(KeyError::Failed)?;
            // Reconnect, so that the connection starts at a node that responds.
            self.connection = connect(&self.cluster, self.deadline);
        }
        Ok(())
    }

    fn time_left(&self) -> Duration {
        let left = self.deadline.saturating_duration_since(Instant::now());
        // Round to milliseconds, because the value appears in messages.
        Duration::from_millis(left.as_millis() as u64)
    }

    /// Runs a command and prints its result.
    pub async fn perform(&mut self, command: KeyCommand) -> Result<(), KeyError> {
        self.check_cluster().await?;
        match command {
            KeyCommand::DeleteAll { directory, is_confirmed } => {
                self.delete_all(&directory, is_confirmed).await
            }
            KeyCommand::List { directory, all, limit } => self.list(&directory, all, limit).await,
            KeyCommand::DeletePrefix { .. } => needs_v3("del"),
            command => self.until_done(async |keys| keys.try_to(&command).await).await,
        }
    }

    /// Retries attempts that failed without effect, until the deadline.
    async fn until_done<T>(
        &mut self,
        attempt: impl AsyncFn(&mut Keys) -> Result<T, AttemptError>,
    ) -> Result<T, KeyError> {
        loop {
            match attempt(self).await {
                Err(AttemptError::Again(why)) => {
                    tokio::time::sleep(Self::RETRY_AFTER.min(self.time_left())).await;
                    // Do not start an attempt that cannot finish: its timeout would hide `why`.
                    if self.time_left() < Self::RETRY_AFTER {
                        return Err(KeyError::Failed(why));
                    }
                }
                Err(AttemptError::Over(error)) => return Err(error),
                Ok(done) => return Ok(done),
            }
        }
    }

    async fn try_to(&mut self, command: &KeyCommand) -> Result<(), AttemptError> {
        let connection = &mut self.connection;
        match command {
            KeyCommand::Get(key) if matches!(self.format, KeyFormat::Simple | KeyFormat::Raw) => {
                let value = connection.get_value(key).await?;
                self.show_value(&value.ok_or_else(|| KeyError::Absent(key.clone()))?);
            }
            KeyCommand::Get(key) => match connection.entry(key).await? {
                Some(entry) if entry.is_directory => {
                    Err(KeyError::Arguments("the key is a directory".into()))?
                }
                Some(mut entry) => {
                    entry.key.clone_from(key);
                    listing::show(&[entry], self.format);
                }
                None => Err(KeyError::Absent(key.clone()))?,
            },
            KeyCommand::Save(key, path) => {
                let value = connection.get_value(key).await?;
                save(path, &value.ok_or_else(|| KeyError::Absent(key.clone()))?)?;
            }
            KeyCommand::Put(key, value) => {
                let written = match self.ttl {
                    Some(ttl) => connection.set_with_ttl(key, value, ttl).await?,
                    None => connection.set(key, value).await?,
                };
                let node = done(key, written)?;
                self.show(key, &node, false);
            }
            KeyCommand::Swap(key, old, new) => {
                let written = connection.compare_and_swap(key, Expected::Value(old), new).await?;
                let node = done(key, written)?;
                self.show(key, &node, false);
            }
            KeyCommand::Delete(key) => {
                let node = done(key, connection.delete(key).await?)?;
                self.show(key, &node, false);
            }
            KeyCommand::Increment(key) => self.increment(key).await?,
            KeyCommand::DeleteAll { .. }
            | KeyCommand::DeletePrefix { .. }
            | KeyCommand::List { .. } => {
                unreachable!("it is many of these")
            }
        }
        Ok(())
    }

    async fn increment(&mut self, key: &str) -> Result<(), AttemptError> {
        loop {
            let written = match self.connection.get(key).await? {
                None => self.connection.create(key, "1").await?,
                Some(node) => {
                    let next = node.value.parse::<i64>().ok().and_then(|now| now.checked_add(1));
                    let next = next.ok_or_else(|| {
                        KeyError::Unexpected(format!(
                            "{:?} is not an integer that can be incremented",
                            node.value
                        ))
                    })?;
                    let read = Expected::Index(node.modified_index);
                    self.connection.compare_and_swap(key, read, &next.to_string()).await?
                }
            };
            // If the write failed, another client changed the key first, and the loop retries.
            if let Written::Done { after: node, .. } = written {
                self.show(key, &node, true);
                return Ok(());
            }
        }
    }

    fn show_value(&self, value: &[u8]) {
        if self.format == KeyFormat::Simple { print_value(value) } else { print(value) }
    }

    /// Prints a write's result. With `asks_for_value`, plain formats show the value instead of OK.
    fn show(&self, key: &str, node: &KeyNode, asks_for_value: bool) {
        match self.format {
            KeyFormat::Simple | KeyFormat::Raw if asks_for_value => say(&node.value),
            KeyFormat::Simple | KeyFormat::Raw => say("OK"),
            KeyFormat::Json | KeyFormat::Table => {
                let mut entry = Entry::default();
                (entry.key, entry.value, entry.ttl) = (key.into(), node.value.clone(), self.ttl);
                entry.created_index = node.created_index;
                entry.modified_index = node.modified_index;
                listing::show(&[entry], self.format);
            }
        }
    }
}

fn done(key: &str, written: Written) -> Result<KeyNode, KeyError> {
    match written {
        Written::Done { after, .. } => Ok(after),
        Written::NotFound { .. } => Err(KeyError::Absent(key.to_owned())),
        Written::Conflict(conflict) => Err(KeyError::Unexpected(conflict.cause)),
    }
}
