//! Files that are read by position, and their errors.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::Path;

use bytes::Bytes;
use prost::Message;

/// A file, or its contents in memory.
pub trait Source {
    /// The length in bytes.
    fn size_bytes(&self) -> io::Result<u64>;

    /// Reads exactly `length` bytes, which the caller has bounded.
    fn read(&self, offset: u64, length: usize) -> io::Result<Bytes>;
}

impl Source for File {
    fn size_bytes(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read(&self, offset: u64, length: usize) -> io::Result<Bytes> {
        let mut bytes = vec![0; length];
        match self.read_exact_at(&mut bytes, offset) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Err(truncated()),
            result => result.map(|()| bytes.into()),
        }
    }
}

impl Source for Bytes {
    fn size_bytes(&self) -> io::Result<u64> {
        Ok(self.len() as u64)
    }

    fn read(&self, offset: u64, length: usize) -> io::Result<Bytes> {
        let rest = usize::try_from(offset).ok().and_then(|offset| self.get(offset..));
        Ok(self.slice_ref(rest.and_then(|rest| rest.get(..length)).ok_or_else(truncated)?))
    }
}

pub fn corrupt(why: impl Display) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("it is corrupt: {why}"))
}

pub fn truncated() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "it is truncated")
}

/// Adds the name of a file to its errors.
pub fn in_file(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

pub fn decode<T: Message + Default>(bytes: Bytes, what: &str) -> io::Result<T> {
    T::decode(bytes).map_err(|error| corrupt(format_args!("invalid {what}: {error}")))
}
