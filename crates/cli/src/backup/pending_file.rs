//! Writes a backup file, and puts it in place once it is complete.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use backup::Trailer;
use backup::replace::commit_backup;
use os::files::Replacement;

use super::output::{COMPRESSION, unwritten};
use crate::error::ControlError;

/// A compressed file that gets its name only once it is complete and was read back.
pub struct PendingFile {
    path: PathBuf,
    file: zstd::Encoder<'static, Replacement>,
}

impl PendingFile {
    pub fn new(path: &Path) -> Result<Self, ControlError> {
        if path.exists() && !path.is_file() {
            return Err(ControlError::Arguments(format!("{}: not a regular file", path.display())));
        }
        let file =
            Replacement::begin(path, 0o600).and_then(|it| zstd::Encoder::new(it, COMPRESSION));
        Ok(PendingFile { path: path.into(), file: file.map_err(unwritten(path))? })
    }

    pub fn write(&mut self, lines: &[u8]) -> Result<(), ControlError> {
        self.file.write_all(lines).map_err(unwritten(&self.path))
    }

    /// Runs [`PendingFile::finish`] on another thread, because reading the file back blocks.
    pub(crate) async fn finish_in_background(self) -> Result<u64, ControlError> {
        tokio::task::spawn_blocking(|| self.finish()).await.expect("finishing does not panic")
    }

    /// Checks that the backup is complete, moves it into place, and returns its number of keys.
    pub fn finish(self) -> Result<u64, ControlError> {
        let finish = || {
            let (file, mut trailer) = (self.file.finish()?, Trailer::default());
            zstd::stream::copy_decode(File::open(file.staged_path())?, &mut trailer)?;
            let incomplete = || io::Error::other("the backup is incomplete; nothing was saved");
            let keys = trailer.keys().ok_or_else(incomplete)?;
            commit_backup(file).map(|()| keys)
        };
        finish().map_err(unwritten(&self.path))
    }
}
