//! Reads values from a segment file and verifies their checksums.

use crate::error::{Damage, Error};
use crate::files::{Directory, File};
use crate::index::Place;
use crate::planted::Bug;
use crate::record::{self, Stored};
use crate::reference::Reference;
use crate::segment;

/// How much of a record is read before its stored length is known.
const FIRST_READ_BYTES: u32 = 16 << 10;

/// A put in a segment file.
pub struct StoredPut<'a> {
    pub directory: &'a dyn Directory,
    pub file: &'a dyn File,
    pub place: Place,
}

impl StoredPut<'_> {
    /// Its value.
    pub fn value(&self) -> Result<Vec<u8>, Error> {
        let Place { segment, offset, bytes: max_bytes } = self.place;
        let mismatch = || self.damaged(offset, "record checksum mismatch".into());
        // This stays within the file: a reference is only written where its value would fit.
        let first_bytes = max_bytes.min(FIRST_READ_BYTES);
        let mut bytes = vec![0; first_bytes as usize];
        self.read(&mut bytes, offset)?;
        let length = record::length(&bytes).filter(|length| *length <= max_bytes as usize);
        bytes.resize(length.ok_or_else(mismatch)?, 0);
        if bytes.len() > first_bytes as usize {
            self.read(&mut bytes[first_bytes as usize..], offset + first_bytes)?;
        }
        match Stored::read(&bytes).filter(|_| record::is_intact(&bytes, segment, offset)) {
            Some(Stored::Inline(value)) => Ok(value.to_vec()),
            Some(Stored::Referring(reference)) => self.resolve(&reference),
            None => Err(mismatch()),
        }
    }

    /// Its value, given the reference that it holds.
    pub fn resolve(&self, reference: &Reference) -> Result<Vec<u8>, Error> {
        if reference.target.end > self.place.offset {
            return Err(self.damaged(self.place.offset, "invalid reference".into()));
        }
        let mut target = vec![0; reference.target.len()];
        self.read(&mut target, reference.target.start)?;
        if crc32c::crc32c(&target) != reference.sum
            && self.directory.bug() != Some(Bug::ReferenceNotChecked)
        {
            return Err(self.damaged(reference.target.start, "value checksum mismatch".into()));
        }
        Ok(reference.resolve(&target))
    }

    fn read(&self, buffer: &mut [u8], offset: u32) -> Result<(), Error> {
        let read = self.file.read_at(buffer, offset.into());
        read.map_err(|error| self.damaged(offset, format!("reading a record failed: {error}")))
    }

    fn damaged(&self, offset: u32, why: String) -> Error {
        let path = self.directory.path(&segment::name(self.place.segment));
        Error::Damaged(Damage { path, offset: offset.into(), sequence: None, why })
    }
}
