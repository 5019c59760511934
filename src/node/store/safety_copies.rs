//! Saves [safety copies](caspaxos::repair::safety_copy): backups of an acceptor's data, taken
//! before a repair or a recovery from copies changes it, so that the operator can roll back. An
//! embedded store is copied as a data directory, and a Redis server as a file of commands.
//!
//! A *resumption* is such a recovery: the cluster restarts from old copies of its acceptors'
//! stores. `SafetyCopyStore`, which wraps an acceptor's store, calls `save` when a copy is due.

use std::error::Error;
use std::fs;
use std::io::BufWriter;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant, SystemTime};

use acceptor_store::{EmbeddedStore, RedisStore, SaveCopy};
use caspaxos::AcceptorId;
use caspaxos::repair::safety_copy::Cause;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use service::node::context::Context;
use storage::{DataDirectory, Directory, RealDirectory};

use super::data_directory::read_facts;

const DIRECTORY: &str = "safety-copies";
/// The prefix of a copy's name until the copy is complete.
const INCOMPLETE: &str = ".incomplete-";
/// The pause before a failed copy is retried, since proposers ask several times a second.
const RETRY_AFTER: Duration = Duration::from_secs(5);
const MANUAL: &str = "docs/gryadka/disasters.md";

/// Deletes the copies that a crash has left incomplete, and reminds the operator of the others.
pub fn review(data_dir: &Path) {
    for entry in fs::read_dir(data_dir.join(DIRECTORY)).into_iter().flatten().flatten() {
        let path = entry.path();
        if !entry.file_name().to_string_lossy().starts_with(INCOMPLETE) {
            log::info!("{} is a safety copy; delete it if you do not need it", path.display());
        } else if let Err(error) = fs::remove_dir_all(&path) {
            log::warn!("{} cannot be deleted: {error}", path.display());
        }
    }
}

/// Reports to the node's health, every second, whether the data directory holds a complete copy of
/// an acceptor's or a replica's store.
pub async fn watch(context: Arc<Context>) {
    loop {
        let data_dir = context.config.deployment.data_dir.clone();
        let has_copy = context.blocking((), move || has_copy(&data_dir)).await;
        context.keeps_safety_copy.store(has_copy == Ok(true), Relaxed);
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

fn has_copy(data_dir: &Path) -> bool {
    let mut entries = fs::read_dir(data_dir.join(DIRECTORY)).into_iter().flatten().flatten();
    entries.any(|entry| !entry.file_name().to_string_lossy().starts_with(INCOMPLETE))
        || read_facts(data_dir).kept().next().is_some()
}

/// Saves the copies of one acceptor.
pub struct SafetyCopies {
    acceptor: AcceptorId,
    data: DataDirectory,
    failure: Option<(Instant, String)>,
}

impl SafetyCopies {
    pub fn new(acceptor: AcceptorId, data: &DataDirectory) -> Self {
        SafetyCopies { acceptor, data: data.clone(), failure: None }
    }

    /// Saves a copy, which `fill` writes into a directory. `way_back` is logged as rollback advice.
    fn save_with(
        &mut self,
        cause: Cause,
        way_back: &str,
        fill: impl FnOnce(&RealDirectory) -> Result<(), Box<dyn Error>>,
    ) -> Result<(), String> {
        if let Some((_, why)) = self.failure.as_ref().filter(|(at, _)| at.elapsed() < RETRY_AFTER) {
            return Err(why.clone());
        }
        let event = match cause {
            Cause::Resumption => "the resumption from copies",
            Cause::Repair => "its repair",
        };
        let path = self.create(fill).map_err(|error| {
            let directory = self.data.path().join(DIRECTORY).display().to_string();
            let why = format!(
                "{event} waits until a safety copy can be saved in {directory} ({MANUAL}): {error}"
            );
            self.failure.insert((Instant::now(), why)).1.clone()
        })?;
        log::warn!(
            "acceptor {}: its data from before {event} is kept in {}. To go back, stop all nodes \
             and {way_back} ({MANUAL}). Otherwise, delete that copy",
            self.acceptor,
            path.display()
        );
        Ok(())
    }

    fn create(
        &self,
        fill: impl FnOnce(&RealDirectory) -> Result<(), Box<dyn Error>>,
    ) -> Result<PathBuf, Box<dyn Error>> {
        let copies = self.data.root()?.create_subdirectory(DIRECTORY)?;
        let incomplete = format!("{INCOMPLETE}{:016x}", rand::random::<u64>());
        let copy = copies.create_subdirectory(&incomplete)?;
        let saved = fill(&copy).and_then(|()| {
            copy.sync()?;
            let acceptor = utf8_percent_encode(&self.acceptor.0, NON_ALPHANUMERIC);
            let time = humantime::format_rfc3339_millis(SystemTime::now()).to_string();
            let name = format!("{acceptor}-{}", time.replace([':', '-'], ""));
            // This fails rather than replace a directory that has files.
            copies.rename(&incomplete, &name)?;
            copies.sync()?;
            Ok(copies.path(&name))
        });
        // If the partial copy cannot be removed now, the next start removes it.
        saved.inspect_err(|_| drop(copies.remove_tree(&incomplete)))
    }
}

impl SaveCopy<EmbeddedStore> for SafetyCopies {
    fn save(&mut self, store: &mut EmbeddedStore, cause: Cause) -> Result<(), String> {
        let way_back = "start each on its safety copy or on its right data directory";
        self.save_with(cause, way_back, |copy| {
            store.disk().copy_to_directory(&copy.create_subdirectory("store")?)
        })
    }
}

impl SaveCopy<RedisStore> for SafetyCopies {
    fn save(&mut self, store: &mut RedisStore, cause: Cause) -> Result<(), String> {
        let way_back = "load each acceptor's copy into an empty server with `redis-cli --pipe`";
        self.save_with(cause, way_back, |copy| {
            let mut file = BufWriter::new(copy.create_file("commands.resp")?);
            store.export(&mut file)?;
            Ok(file.into_inner()?.sync_all()?)
        })
    }
}
