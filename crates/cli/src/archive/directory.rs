//! The files of an archive. Each is created atomically, and never changes.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use backup::{ARCHIVE_FORMAT, Segment};
use serde_json::{Value, json};

use super::name::FileName;
use crate::ControlError;
use crate::backup::output::unwritten;

/// The file that identifies a directory as an archive, and contains its format version.
const MARKER: &str = "archive.json";
/// The name prefix of files that are still being written.
const TEMPORARY: &str = ".tmp";
/// The size limit of a format 1 segment, which holds a revision of at most one gRPC message.
const MAX_SEGMENT_BYTES: u64 = 2 << 30;

#[derive(Clone)]
pub struct Directory(PathBuf);

type Parts = Box<dyn Iterator<Item = io::Result<Segment>>>;

impl Directory {
    pub fn open(path: &Path) -> Result<Directory, ControlError> {
        let directory = Directory(path.into());
        let mut marker = Vec::new();
        let read =
            File::open(path.join(MARKER)).and_then(|it| it.take(4096).read_to_end(&mut marker));
        read.map_err(|error| match error.kind() {
            ErrorKind::NotFound => {
                directory.invalid(&format!("not an archive: it has no {MARKER}"))
            }
            _ => directory.invalid(&error.to_string()),
        })?;
        match serde_json::from_slice::<Value>(&marker).unwrap_or_default()["archive"].as_u64() {
            Some(format) if (1..=u64::from(ARCHIVE_FORMAT)).contains(&format) => Ok(directory),
            Some(format) => Err(directory.invalid(&format!(
                "it is in archive format {format}, and this program reads only 1 to {ARCHIVE_FORMAT}"
            ))),
            None => Err(directory.invalid(&format!("{MARKER} is damaged"))),
        }
    }

    /// Creates the archive if necessary, and locks out other writers until the `File` is dropped.
    pub(crate) fn open_for_writing(path: &Path) -> Result<(Directory, File), ControlError> {
        let invalid = |error: io::Error| Directory(path.into()).invalid(&error.to_string());
        DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(invalid)?;
        let lock = File::open(path).map_err(invalid)?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => {
                ControlError::Refused(format!("another process is writing {}", path.display()))
            }
            TryLockError::Error(error) => invalid(error),
        })?;
        if path.join(MARKER).exists() {
            Directory::open(path)?;
        }
        // Update the marker, or a format 1 reader would miss new files and restore an old state.
        let marker = format!("{}\n", json!({ "archive": ARCHIVE_FORMAT }));
        if !fs::read(path.join(MARKER)).is_ok_and(|it| it == marker.as_bytes()) {
            os::files::replace(&path.join(MARKER), marker.as_bytes(), 0o600).map_err(invalid)?;
        }
        Ok((Directory::open(path)?, lock))
    }

    pub(crate) fn root(&self) -> &Path {
        &self.0
    }

    pub(crate) fn path(&self, name: &FileName) -> PathBuf {
        self.0.join(name.to_string())
    }

    pub fn invalid(&self, why: &str) -> ControlError {
        ControlError::Arguments(format!("{}: {why}", self.0.display()))
    }

    /// Lists the archive's files, sorted.
    pub(crate) fn list(&self) -> Result<Vec<FileName>, ControlError> {
        let mut files = Vec::from_iter(self.names()?.iter().filter_map(|it| FileName::parse(it)));
        files.sort_unstable();
        Ok(files)
    }

    fn names(&self) -> Result<Vec<String>, ControlError> {
        let name =
            |entry: io::Result<fs::DirEntry>| Ok(entry?.file_name().to_string_lossy().into_owned());
        let names = fs::read_dir(&self.0).and_then(|entries| entries.map(name).collect());
        names.map_err(|error| self.invalid(&error.to_string()))
    }

    /// Reads the parts of a segment. The segment is intact only if none of them is an error.
    pub(crate) fn read_segment(
        &self,
        name: &FileName,
    ) -> impl Iterator<Item = Result<Segment, ControlError>> + use<> {
        let name = *name;
        let path = self.path(&name);
        let parts = self.parts(&name).unwrap_or_else(|error| Box::new(std::iter::once(Err(error))));
        parts.map(move |part| {
            let why = match part {
                Ok(part) if part.id != name.link.map_or(0, |link| link.id) => {
                    "it is damaged: it has another ID than its name".into()
                }
                Ok(part)
                    if part.after == name.after && (part.has_more || part.last() == name.last) =>
                {
                    return Ok(part);
                }
                Ok(_) => "it is damaged: it has other revisions than its name".into(),
                Err(error) if error.raw_os_error().is_none() => format!("it is damaged: {error}"),
                Err(error) => format!("it cannot be read: {error}"),
            };
            Err(ControlError::Arguments(format!("{}: {why}", path.display())))
        })
    }

    fn parts(&self, name: &FileName) -> io::Result<Parts> {
        let file = zstd::Decoder::new(File::open(self.path(name))?)?;
        if name.link.is_some() {
            return Ok(Box::new(Segment::read_parts(file)));
        }
        let mut bytes = Vec::new();
        file.take(MAX_SEGMENT_BYTES).read_to_end(&mut bytes)?;
        Ok(Box::new(std::iter::once(Segment::parse(bytes.into()).map_err(io::Error::other))))
    }

    /// Creates an empty temporary file, which is deleted unless it is [added](Directory::add).
    pub(crate) fn stage(&self) -> Result<tempfile::TempPath, ControlError> {
        let file = tempfile::Builder::new().prefix(TEMPORARY).tempfile_in(&self.0);
        Ok(file.map_err(unwritten(&self.0))?.into_temp_path())
    }

    /// Durably renames a complete, synced temporary file to `name`, which adds it to the archive.
    pub fn add(&self, staged: tempfile::TempPath, name: &FileName) -> Result<(), ControlError> {
        let renamed = staged.persist(self.path(name)).map_err(io::Error::from);
        renamed.and_then(|()| File::open(&self.0)?.sync_all()).map_err(unwritten(&self.0))
    }

    pub(crate) fn remove(&self, names: &[FileName]) -> Result<(), ControlError> {
        let removed = names.iter().try_for_each(|name| fs::remove_file(self.path(name)));
        removed.map_err(unwritten(&self.0))
    }

    /// The path of the empty file which records that `full` is a lost cluster's last full backup.
    pub(crate) fn lost_marker(&self, full: &FileName) -> PathBuf {
        self.path(full).with_extension("lost")
    }

    /// Removes the partial files that a crash has left behind.
    pub(crate) fn remove_temporary_files(&self) -> Result<(), ControlError> {
        // The `tempfile` crate appends six random characters.
        let is_ours =
            |name: &String| name.starts_with(TEMPORARY) && name.len() == TEMPORARY.len() + 6;
        let mut names = self.names()?.into_iter().filter(is_ours);
        names.try_for_each(|name| fs::remove_file(self.0.join(name))).map_err(unwritten(&self.0))
    }
}
