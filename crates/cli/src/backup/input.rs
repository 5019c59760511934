//! Reads backups from files and pipes.

use std::fs::File;
use std::io::{self, BufRead, Read, Seek};
use std::path::{Path, PathBuf};

use backup::etcd::is_snapshot;
use backup::{BackupError, Entry, Origin, Reader, ZSTD_MAGIC, decompressed};
use indicatif::ProgressBar;

use super::etcd_snapshot::to_backup;
use super::output::TEMPORARY_COMPRESSION;
use crate::error::ControlError;
use crate::keyspace::v3::selection::Selection;
use crate::keyspace::v3::sorter::Sorter;
use crate::keyspace::v3::spool::explain;
use crate::output::spinner;

/// The highest v2 index and v3 revision that a backup's source is known to have reached, even
/// after the backup was taken.
#[derive(Clone, Copy, Default)]
pub struct HighWaterMark {
    pub index: u64,
    pub revision: i64,
}

/// A backup, an etcd snapshot or plain lines, compressed or not, that can be read repeatedly.
pub struct Input {
    pub name: PathBuf,
    pub file: File,
    /// Whether the file has only key lines (`restore --lines`), without a header or checksums.
    pub are_lines: bool,
}

impl Input {
    /// Opens `path`, where `-` is standard input. A pipe is first copied to a temporary file, so
    /// that all of it can be checked before anything is written to the cluster.
    pub fn open(path: &Path, are_lines: bool) -> Result<Input, ControlError> {
        let convert = |(file, is_snapshot)| match is_snapshot && !are_lines {
            true => to_backup(&file, "etcd", TEMPORARY_COMPRESSION),
            false => Ok(file),
        };
        let file = open_file(path).and_then(convert).map_err(|error| bad(path, error.into()))?;
        Ok(Input { name: path.into(), file, are_lines })
    }

    /// Iterates over the entries from the beginning.
    pub(crate) fn entries(&mut self) -> Result<Entries<'_>, ControlError> {
        let begin = || {
            let lines = decompressed(&self.file)?;
            match self.are_lines {
                true => Ok(Reader::of_lines(Box::new(os::text::reader(lines)) as _)),
                false => Reader::begin(lines),
            }
        };
        Ok(Entries { name: &self.name, reader: begin().map_err(|error| bad(&self.name, error))? })
    }

    /// Adds the selected v3 keys to a sorter, and passes all other entries to `take`. Returns the
    /// v3 revision, or 0 if there is none.
    pub(crate) fn sort_keys(
        &mut self,
        selection: &Selection,
        sorter: &mut Sorter,
        take: &mut dyn FnMut(Entry) -> io::Result<()>,
    ) -> Result<i64, ControlError> {
        let (mut revision, progress) = (0, reading_progress());
        for entry in progress.wrap_iter(self.entries()?) {
            match entry? {
                Entry::KeyValue(pair) if selection.contains(&pair.key) => sorter.push(pair),
                Entry::KeyValue(_) => Ok(()),
                Entry::Revision(found) => {
                    revision = found;
                    Ok(())
                }
                other => take(other),
            }
            .map_err(unspooled)?;
        }
        Ok(revision)
    }
}

/// Opens `path`, or a copy of it if it is a stream. Also returns whether it is an etcd snapshot.
pub(crate) fn open_file(path: &Path) -> io::Result<(File, bool)> {
    let mut file = match path == Path::new("-") {
        true => spool(io::stdin())?,
        false => match File::open(path)? {
            file if file.metadata()?.is_file() => file,
            pipe => spool(pipe)?,
        },
    };
    file.rewind()?;
    let is_snapshot = is_snapshot(&start_of(&file)?);
    Ok((file, is_snapshot))
}

pub(crate) fn reading_progress() -> ProgressBar {
    spinner("{spinner} reading, {elapsed}")
}

/// The error for a temporary file that cannot be written or read.
pub(crate) fn unspooled(error: io::Error) -> ControlError {
    ControlError::NotNow(explain(error))
}

/// One pass over an [`Input`].
pub(crate) struct Entries<'a> {
    name: &'a Path,
    reader: Reader<Box<dyn BufRead + 'a>>,
}

impl Entries<'_> {
    pub(crate) fn into_origin(self) -> Origin {
        self.reader.into_origin()
    }
}

impl Iterator for Entries<'_> {
    type Item = Result<Entry, ControlError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.reader.next_entry().map_err(|error| bad(self.name, error)).transpose()
    }
}

/// Reads a backup to its end. Returns the number of keys.
pub fn verify(path: &Path) -> Result<u64, ControlError> {
    Input::open(path, false)?.entries()?.map(|entry| Ok(u64::from(entry?.is_key()))).sum()
}

/// Reads enough bytes to detect the format.
fn start_of(input: impl Read) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    input.take(20).read_to_end(&mut start).map(|_| start)
}

fn spool(mut pipe: impl Read) -> io::Result<File> {
    let start = start_of(&mut pipe)?;
    // Check the first bytes before copying, so that input like /dev/zero cannot fill the disk.
    let is_start = |it: char| it.is_ascii_whitespace() || ['{', ZSTD_MAGIC[0].into()].contains(&it);
    if !os::text::decode_lossy(&start).chars().next().is_none_or(is_start) && !is_snapshot(&start) {
        return Err(io::Error::other("it is neither JSON nor Zstandard, nor an etcd snapshot"));
    }
    let mut pipe = start.chain(pipe);
    let copy = |mut file| io::copy(&mut pipe, &mut file).map(|_| file);
    let copied = tempfile::tempfile().and_then(copy);
    copied.map_err(|error| io::Error::other(format!("copying it to $TMPDIR failed: {error}")))
}

fn bad(path: &Path, error: BackupError) -> ControlError {
    ControlError::Arguments(format!("{}: {error}", path.display()))
}
