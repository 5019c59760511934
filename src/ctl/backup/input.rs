//! Opens backup files for reading.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;

use crate::backup::{BackupError, Reader};
use crate::ctl::ControlError;

/// Opens a backup, or lines of keys, compressed or not: a node gives them as they are.
pub fn open(path: &Path, are_lines: bool) -> Result<Reader<Box<dyn BufRead>>, ControlError> {
    const ZSTD: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];
    let opened = || -> io::Result<Box<dyn BufRead>> {
        let mut file = BufReader::new(File::open(path)?);
        Ok(match file.fill_buf()?.starts_with(ZSTD) {
            true => Box::new(BufReader::new(zstd::Decoder::with_buffer(file)?)),
            false => Box::new(file),
        })
    };
    let begun = opened().map_err(BackupError::from).and_then(|file| match are_lines {
        true => Ok(Reader::of_lines(file)),
        false => Reader::begin(file),
    });
    begun.map_err(bad(path))
}

pub fn bad(path: &Path) -> impl Fn(BackupError) -> ControlError {
    move |error| ControlError::Arguments(format!("{}: {error}", path.display()))
}
