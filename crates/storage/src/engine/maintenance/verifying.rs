//! The steps of a [scrub](crate::engine::maintenance::scrub) that check the deletes files and the
//! manifest.

use super::Maintenance;
use crate::engine::error::{Corruption, Error};
use crate::engine::format::manifest::Manifest;
use crate::engine::format::{deletes, manifest};

impl Maintenance {
    /// Verifies the next deletes file whose segment number is at least `from`. Returns that number
    /// and the file's size, or `None` if there is no such file.
    pub fn verify_deletes(&self, from: u32) -> Result<Option<(u32, u64)>, Error> {
        let Some((&number, &bytes)) = self.deletes.range(from..).next() else { return Ok(None) };
        let directory = &*self.shared.directory;
        let read = deletes::read(directory, self.shared.log_id, number);
        read.map(|_| Some((number, bytes))).ok_or_else(|| {
            let why = "the file is unreadable or its checksum does not match".into();
            let path = directory.path(&deletes::name(number));
            Error::Damaged(Corruption { path, offset: 0, sequence: None, why })
        })
    }

    /// Rewrites both copies of the manifest, and checks that the file can be read back.
    pub fn renew_manifest(&mut self) -> Result<(), Error> {
        self.write_manifest()?;
        self.write_manifest()?;
        let directory = &*self.shared.directory;
        let file =
            directory.open(manifest::FILE).map_err(|error| (0, format!("open failed: {error}")));
        file.and_then(|file| Manifest::read(&*file)).map(drop).map_err(|(offset, why)| {
            let path = directory.path(manifest::FILE);
            Error::Damaged(Corruption { path, offset, sequence: None, why })
        })
    }
}
