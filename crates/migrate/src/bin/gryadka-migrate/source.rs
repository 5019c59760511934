//! Reads a store of the first release (commit 900dea8), for its migration. That store is a database
//! of fjall, an LSM-tree engine with named *keyspaces* and write-ahead *journals*. fjall truncates
//! journals and compacts tables when it opens a database, so it only ever gets a copy.

use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use fjall::{Database, Keyspace, KeyspaceCreateOptions, Slice};

use crate::error::{Context, Result};

/// The bytes that end every batch in a journal.
const BATCH_TRAILER: &[u8] = b"FJL\x03";

pub struct Source(Database);

impl Source {
    /// Copies the store at `original` to `copy` and opens the copy.
    pub fn open(original: &Path, copy: &Path) -> Result<Source> {
        let journals = files_with_extension(original, "jnl")?;
        // Check for both files here, because fjall would silently create a missing one.
        if journals.is_empty() || !original.join("version").try_exists()? {
            return Err("the journal (*.jnl) or the version file is missing".into());
        }
        copy_tree(original, copy)?;
        // Open the journals first, to measure them later even if fjall flushes and deletes one.
        let mut copies = Vec::new();
        for journal in &journals {
            copies.push(File::open(copy.join(journal.strip_prefix(original)?))?);
        }
        let database =
            Database::builder(copy).worker_threads(2).open().context("cannot open it")?;
        for (journal, recovered) in journals.iter().zip(copies) {
            check_discarded(journal, recovered.metadata()?.len())?;
        }
        Ok(Source(database))
    }

    fn keyspace(&self, name: &str) -> Result<Option<Keyspace>> {
        let open = || self.0.keyspace(name, KeyspaceCreateOptions::default);
        self.0.keyspace_exists(name).then(open).transpose().context(name)
    }

    pub fn has_keyspace(&self, name: &str) -> bool {
        self.0.keyspace_exists(name)
    }

    pub fn get(&self, name: &str, key: &str) -> Result<Option<Slice>> {
        self.keyspace(name)?.map_or(Ok(None), |keyspace| keyspace.get(key).context(name))
    }

    /// Visits every key and value of a keyspace in key order.
    pub fn scan(
        &self,
        name: &str,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<()>,
    ) -> Result<()> {
        let keyspace = self.keyspace(name)?.ok_or_else(|| format!("keyspace {name} is missing"))?;
        for pair in keyspace.iter() {
            let (key, value) = pair.into_inner().context(name)?;
            visit(&key, &value).context(format_args!("{name}, key {}", key.escape_ascii()))?;
        }
        Ok(())
    }

    /// The cluster name and the member ID that the keyspace `name` records for a role, which is
    /// `acceptor` or `replica`.
    pub fn owner(&self, name: &str, role: &str) -> Result<(String, String)> {
        let text = |key: &str| -> Result<String> {
            let value = self.get(name, key)?.ok_or_else(|| format!("{name}: {key} is missing"))?;
            Ok(String::from_utf8(value.to_vec())?)
        };
        match text("format")?.as_str() {
            "1" => Ok((text("cluster")?, text(role)?)),
            other => {
                Err(format!("it is in format {other}; the first release (900dea8) wrote format 1")
                    .into())
            }
        }
    }
}

/// Fails if fjall has discarded complete batches. It treats any unreadable entry as the end of the
/// journal, which is right for a torn final write but otherwise loses acknowledged writes.
fn check_discarded(journal: &Path, kept_bytes: u64) -> Result<()> {
    const ZEROS: [u8; 4096] = [0; 4096];
    let mut file = File::open(journal)?;
    file.seek(SeekFrom::Start(kept_bytes))?;
    let mut rest = Vec::new();
    file.read_to_end(&mut rest)?;
    // Trailing zeros are unused space, and not a write.
    let last = rest.chunks(ZEROS.len()).rposition(|block| *block != ZEROS[..block.len()]);
    let Some(last) = last else { return Ok(()) };
    rest.truncate((last + 1) * ZEROS.len());
    let journal = journal.display();
    if rest.windows(BATCH_TRAILER.len()).any(|bytes| bytes == BATCH_TRAILER) {
        return Err(format!(
            "{journal} is corrupt at byte {kept_bytes}; migrate the other members, then replace \
             this one (docs/gryadka/disasters.md)"
        )
        .into());
    }
    eprintln!("warning: {journal}: ignored an incomplete final write at byte {kept_bytes}");
    Ok(())
}

fn files_with_extension(directory: &Path, extension: &str) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).context(directory.display())? {
        let path = entry?.path();
        if path.extension().is_some_and(|found| found == extension) {
            files.push(path);
        }
    }
    Ok(files)
}

fn copy_tree(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir(to).context(to.display())?;
    for entry in fs::read_dir(from).context(from.display())? {
        let entry = entry?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() {
            copy_tree(&from, &to)?;
        } else {
            fs::copy(&from, &to).context(format_args!("cannot copy {}", from.display()))?;
        }
    }
    Ok(())
}
