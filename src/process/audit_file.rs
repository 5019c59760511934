//! The audit log's destination. It leaves disk space free for the store, and writes whole lines.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::FileExt;
use std::path::Path;

use service::clients::audit;

use crate::log_output::RotatedFile;

/// The bounds on the disk space kept free for the store's growth, normally a tenth of the disk.
const MIN_GROWTH_BYTES: u64 = 32 << 20;
const MAX_GROWTH_BYTES: u64 = 1 << 30;

pub enum AuditFile {
    Stdout,
    Named(RotatedFile),
}

impl AuditFile {
    pub fn open(path: &Path) -> io::Result<AuditFile> {
        let mut file = RotatedFile::open(path)?;
        // End a partial last line, as a power cut may leave, so that the next line starts cleanly.
        let mut last = [0];
        if let Some(offset) = file.current().metadata()?.len().checked_sub(1)
            && File::open(path).and_then(|it| it.read_exact_at(&mut last, offset)).is_ok()
            && last != *b"\n"
        {
            // Ignore a failure: a full disk must not keep the node from starting.
            let _ = file.write_all(b"\n");
        }
        Ok(AuditFile::Named(file))
    }
}

impl Write for AuditFile {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        let AuditFile::Named(file) = self else {
            require_space(io::stdout(), lines.len())?;
            return io::stdout().write(lines);
        };
        let mut file = file.current();
        require_space(file, lines.len())?;
        let written = file.write(lines)?;
        Ok(remove_torn_line(file, &lines[..written]).unwrap_or(written))
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            AuditFile::Stdout => io::stdout().flush(),
            AuditFile::Named(file) => file.flush(),
        }
    }
}

fn require_space(file: impl AsFd, bytes: usize) -> io::Result<()> {
    if let Some(reserve_bytes) = audit::store_reserve_bytes()
        && let Ok(disk) = rustix::fs::fstatvfs(file)
    {
        let size_bytes = disk.f_blocks.saturating_mul(disk.f_frsize);
        let free_bytes = disk.f_bavail.saturating_mul(disk.f_frsize);
        if room_bytes(size_bytes, free_bytes, reserve_bytes) < bytes as u64 {
            return Err(io::ErrorKind::StorageFull.into());
        }
    }
    Ok(())
}

/// The bytes that the log may add to a disk shared with a store. Unlimited if no size is reported.
fn room_bytes(size_bytes: u64, free_bytes: u64, reserve_bytes: u64) -> u64 {
    let growth_bytes = (size_bytes / 10).clamp(MIN_GROWTH_BYTES, MAX_GROWTH_BYTES);
    if size_bytes == 0 { u64::MAX } else { free_bytes.saturating_sub(reserve_bytes + growth_bytes) }
}

/// Truncates a partly written line, and returns how many written bytes remain. Fails on a pipe.
fn remove_torn_line(file: &File, written: &[u8]) -> io::Result<usize> {
    let torn = written.iter().rev().take_while(|byte| **byte != b'\n').count();
    if torn > 0 {
        file.set_len(file.metadata()?.len().saturating_sub(torn as u64))?;
    }
    Ok(written.len() - torn)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_stops_before_the_store_does() {
        for (size, free, room) in [(100, 72, 0), (100, 80, 8), (1000, 150, 10), (99_000, 1065, 1)] {
            assert_eq!(room_bytes(size << 20, free << 20, 40 << 20), room << 20);
        }
    }

    #[test]
    fn half_a_line_spoils_no_other_line() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("audit.log");
        std::fs::write(&path, "earli").unwrap();
        assert_eq!(AuditFile::open(&path).unwrap().write(b"one\ntw").unwrap(), 4);
        assert_eq!(std::fs::read_to_string(path).unwrap(), "earli\none\n");
    }
}
