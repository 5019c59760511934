//! Backups may be compressed with Zstandard.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek};

/// The first bytes of a compressed file.
pub const ZSTD_MAGIC: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];
const BUFFER_BYTES: usize = 128 << 10;

/// Reads a file from its beginning, and decompresses it if it is compressed.
pub fn decompressed(file: &File) -> io::Result<Box<dyn BufRead + '_>> {
    let mut file = BufReader::with_capacity(BUFFER_BYTES, file);
    file.rewind()?;
    Ok(match file.fill_buf()?.starts_with(ZSTD_MAGIC) {
        true => Box::new(BufReader::new(zstd::Decoder::with_buffer(file)?)),
        false => Box::new(file),
    })
}
