//! Reads and writes the files of an *archive*, the directory that `gryadkactl backup --follow`
//! fills with full backups, *segments* (v3 changes, in chunks called *parts*) and *increments*
//! (changes of v2 keys and users).
//!
//! Each file is created atomically, and never changes. Small files later move into *packs*, which
//! hold many of them; until then they are *loose*. A packed file is still listed and read under its
//! own name.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, ErrorKind, Read, Take, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use backup::{ARCHIVE_FORMAT, Increment, Segment};
use serde_json::{Value, json};

use super::name::FileName;
use super::pack::{Packs, Round, write_pack};
use crate::backup::output::{COMPRESSION, unwritten};
use crate::error::ControlError;

/// The file that identifies a directory as an archive, and contains its format version.
const MARKER: &str = "archive.json";
/// The name prefix of files that are still being written.
const TEMPORARY: &str = ".tmp";
const PACK: &str = "pack";
/// The size limit of a format 1 segment, which holds a revision of at most one gRPC message.
const MAX_SEGMENT_BYTES: u64 = 2 << 30;

#[derive(Clone)]
pub struct Directory {
    root: PathBuf,
    /// The packs as of the last listing.
    packs: Arc<Mutex<Arc<Packs>>>,
}

type Parts = Box<dyn Iterator<Item = io::Result<Segment>>>;

impl Directory {
    fn at(path: &Path) -> Directory {
        Directory { root: path.into(), packs: Arc::default() }
    }

    pub fn open(path: &Path) -> Result<Directory, ControlError> {
        let directory = Directory::at(path);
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
        let invalid = |error: io::Error| Directory::at(path).invalid(&error.to_string());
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
        // Update the marker, or an older reader would miss new files and restore an old state.
        let marker = format!("{}\n", json!({ "archive": ARCHIVE_FORMAT }));
        if !fs::read(path.join(MARKER)).is_ok_and(|it| it == marker.as_bytes()) {
            os::files::replace(&path.join(MARKER), marker.as_bytes(), 0o600).map_err(invalid)?;
        }
        Ok((Directory::open(path)?, lock))
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    pub(crate) fn path(&self, name: &FileName) -> PathBuf {
        self.root.join(name.to_string())
    }

    pub fn invalid(&self, why: &str) -> ControlError {
        ControlError::Arguments(format!("{}: {why}", self.root.display()))
    }

    /// Lists the archive's files, sorted.
    pub(crate) fn list(&self) -> Result<Vec<FileName>, ControlError> {
        let (mut files, packs) = self.scan()?;
        files.extend(packs.places.keys());
        files.sort();
        files.dedup();
        Ok(files)
    }

    /// Lists the loose files, sorted, and reads the packs' tables.
    fn scan(&self) -> Result<(Vec<FileName>, Arc<Packs>), ControlError> {
        let (names, mut packs) = (self.names()?, Packs::default());
        for name in &names {
            let Some((first, PACK)) = name.rsplit_once('.') else { continue };
            if FileName::parse(first).is_some() {
                packs.read(&self.root.join(name));
            }
        }
        let mut loose = Vec::from_iter(names.iter().filter_map(|it| FileName::parse(it)));
        loose.sort_unstable();
        let packs = Arc::new(packs);
        *os::lock(&self.packs) = packs.clone();
        Ok((loose, packs))
    }

    pub(super) fn packs(&self) -> Arc<Packs> {
        os::lock(&self.packs).clone()
    }

    /// Opens a loose or packed file. It may have been packed since the last listing.
    pub(crate) fn open_file(&self, name: &FileName) -> io::Result<Take<File>> {
        match File::open(self.path(name)) {
            Ok(file) => file.metadata().map(|it| file.take(it.len())),
            Err(error) if error.kind() == ErrorKind::NotFound => {
                if !self.packs().places.contains_key(name) {
                    self.scan().map_err(|error| io::Error::other(error.to_string()))?;
                }
                self.packs().places.get(name).ok_or(error)?.open()
            }
            Err(error) => Err(error),
        }
    }

    /// Whether a file has been deleted since it was listed.
    pub(crate) fn lacks(&self, name: &FileName) -> bool {
        self.open_file(name).is_err_and(|error| error.kind() == ErrorKind::NotFound)
    }

    fn names(&self) -> Result<Vec<String>, ControlError> {
        let name =
            |entry: io::Result<fs::DirEntry>| Ok(entry?.file_name().to_string_lossy().into_owned());
        let names = fs::read_dir(&self.root).and_then(|entries| entries.map(name).collect());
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
                Err(error) => unreadable(&error),
            };
            Err(ControlError::Arguments(format!("{}: {why}", path.display())))
        })
    }

    pub(crate) fn read_increment(&self, name: &FileName) -> Result<Increment, ControlError> {
        let bytes = self.open_file(name).and_then(zstd::decode_all);
        let why = match bytes.and_then(|it| Increment::parse(&it)) {
            Ok(increment) if increment.id == name.link().full => return Ok(increment),
            Ok(_) => "it is damaged: it has another ID than its name".into(),
            Err(error) => unreadable(&error),
        };
        Err(ControlError::Arguments(format!("{}: {why}", self.path(name).display())))
    }

    fn parts(&self, name: &FileName) -> io::Result<Parts> {
        let file = zstd::Decoder::new(self.open_file(name)?)?;
        // A name without a link (the IDs of its predecessors) is in format 1, which has no parts.
        if name.link.is_some() {
            return Ok(Box::new(Segment::read_parts(file)));
        }
        let mut bytes = Vec::new();
        file.take(MAX_SEGMENT_BYTES).read_to_end(&mut bytes)?;
        Ok(Box::new(std::iter::once(Segment::parse(bytes.into()).map_err(io::Error::other))))
    }

    /// Creates an empty temporary file, which is deleted unless it is [added](Directory::add).
    pub(crate) fn stage(&self) -> Result<tempfile::TempPath, ControlError> {
        let file = tempfile::Builder::new().prefix(TEMPORARY).tempfile_in(&self.root);
        Ok(file.map_err(unwritten(&self.root))?.into_temp_path())
    }

    /// Durably renames a complete, synced temporary file to `name`, which adds it to the archive.
    pub fn add(&self, staged: tempfile::TempPath, name: &FileName) -> Result<(), ControlError> {
        self.persist(staged, &self.path(name))
    }

    fn persist(&self, staged: tempfile::TempPath, path: &Path) -> Result<(), ControlError> {
        let renamed = staged.persist(path).map_err(io::Error::from);
        renamed.and_then(|()| File::open(&self.root)?.sync_all()).map_err(unwritten(&self.root))
    }

    /// Writes an increment to a synced temporary file.
    pub(crate) fn stage_increment(
        &self,
        increment: Increment,
    ) -> Result<tempfile::TempPath, ControlError> {
        let staged = self.stage()?;
        let write = |mut file: File| {
            file.write_all(&zstd::encode_all(&increment.into_bytes()[..], COMPRESSION)?)?;
            file.sync_all()
        };
        File::create(&staged).and_then(write).map_err(unwritten(&self.root))?;
        Ok(staged)
    }

    /// Packs the loose files, and deletes the loose copies that an earlier [`Round`] has packed.
    pub(crate) fn pack(&self) -> Result<(), ControlError> {
        let (loose, packs) = self.scan()?;
        let round = Round::plan(&loose, |name| packs.places.contains_key(name));
        self.remove_paths(round.redundant.iter().map(|name| self.path(name)))?;
        for files in round.packs {
            let staged = self.stage()?;
            let written = File::create(&staged).and_then(|it| write_pack(&self.root, &files, &it));
            match written {
                // A file has just expired. The next round packs the others.
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                written => written.map_err(unwritten(&self.root))?,
            }
            self.persist(staged, &self.path(&files[0]).with_added_extension(PACK))?;
        }
        Ok(())
    }

    /// Removes these files. A pack is removed only if `names` has all of its files.
    pub(crate) fn remove(&self, names: &[FileName]) -> Result<(), ControlError> {
        self.remove_paths(names.iter().map(|name| self.path(name)))?;
        self.remove_paths(self.packs().holding_only(names).into_iter().map(PathBuf::from))
    }

    fn remove_paths(&self, mut paths: impl Iterator<Item = PathBuf>) -> Result<(), ControlError> {
        paths.try_for_each(|path| match fs::remove_file(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(unwritten(&self.root)),
        })
    }

    /// The path of the empty file that protects `full` from expiry, because it is the last full
    /// backup of a cluster that was replaced or rolled back.
    pub(crate) fn lost_marker(&self, full: &FileName) -> PathBuf {
        self.path(full).with_extension("lost")
    }

    /// Removes the partial files that a crash has left behind.
    pub(crate) fn remove_temporary_files(&self) -> Result<(), ControlError> {
        // The `tempfile` crate appends six random characters.
        let is_ours =
            |name: &String| name.starts_with(TEMPORARY) && name.len() == TEMPORARY.len() + 6;
        let mut names = self.names()?.into_iter().filter(is_ours);
        names
            .try_for_each(|name| fs::remove_file(self.root.join(name)))
            .map_err(unwritten(&self.root))
    }
}

fn unreadable(error: &io::Error) -> String {
    match error.raw_os_error() {
        None => format!("it is damaged: {error}"),
        Some(_) => format!("it cannot be read: {error}"),
    }
}
