//! The checksum lines of a backup.

use std::io::{self, Write};

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

/// A checksum line. It covers everything before it.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Check {
    pub keys: u64,
    pub checksum: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub complete: bool,
    /// The applied Raft log index, if the backup is a point-in-time snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_index: Option<u64>,
}

impl Check {
    pub const START: &[u8] = b"{\"keys\":";
    const MAX_BYTES: usize = 256;

    /// Parses a checksum line. Returns `None` if it is invalid or does not match `checksum`.
    pub fn verify(line: &[u8], checksum: &Xxh3) -> Option<Check> {
        let check: Check = serde_json::from_slice(line).ok()?;
        (check.checksum == format!("{:016x}", checksum.digest())).then_some(check)
    }
}

/// A sink that verifies a backup against its last checksum line, without parsing other lines.
#[derive(Default)]
pub struct Trailer {
    /// The checksum of everything before `tail`.
    checksum: Xxh3,
    tail: Vec<u8>,
}

impl Trailer {
    /// The number of keys, if the backup is complete and intact.
    pub fn keys(mut self) -> Option<u64> {
        let start = memchr::memrchr(b'\n', self.tail.strip_suffix(b"\n")?)? + 1;
        self.checksum.update(&self.tail[..start]);
        let check = Check::verify(&self.tail[start..], &self.checksum)?;
        check.complete.then_some(check.keys)
    }
}

impl Write for Trailer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.tail.extend_from_slice(bytes);
        let excess = self.tail.len().saturating_sub(Check::MAX_BYTES);
        self.checksum.update(self.tail.drain(..excess).as_slice());
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
