//! Reads etcd's snapshots, by turning them into backups.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::path::Path;

use backup::etcd::{Database, verify_hash};
use backup::{Entry, Format, Writer};
use client::v3::{Client, Status, read_snapshot};
use futures::TryStreamExt;
use os::terminal::warn;

use super::output::{COMPRESSION, unwritten};
use crate::error::ControlError;
use crate::keyspace::v3::spool::explain;

const PART_BYTES: usize = 128 << 10;

/// A temporary backup of the snapshot's live keys, leases, users and roles, compressed at `level`.
pub fn to_backup(snapshot: &File, cluster_id: &str, level: i32) -> io::Result<File> {
    if !verify_hash(snapshot)? {
        warn("warning: this is etcd's database without a hash; corrupt values cannot be detected");
    }
    let database = Database::open(snapshot)?;
    let (auth, leases) = (database.auth()?, database.leases()?);
    let format = if auth.is_empty() { Format::Extended } else { Format::WithAuth };
    let is_protected = database.provenance()?.is_some_and(|it| it.protected);
    let (mut writer, first_line) =
        Writer::begin("etcd", cluster_id.into(), "etcd", None, format, is_protected);
    let spooled = |error: io::Error| {
        io::Error::new(error.kind(), format!("writing to $TMPDIR failed: {error}"))
    };
    let mut file = zstd::Encoder::new(tempfile::tempfile().map_err(spooled)?, level)?;
    file.write_all(&first_line).map_err(spooled)?;
    let mut write = |part: Vec<Entry>| file.write_all(&writer.entries(part)).map_err(spooled);
    let lease = |(&id, &ttl_seconds)| Entry::Lease { id, ttl_seconds };
    write(Entry::of_auth(auth).chain(leases.iter().map(lease)).collect())?;
    let (mut part, mut part_bytes) = (Vec::new(), 0);
    let revision = database.live_keys(|mut pair| {
        // Detach a key whose lease is missing, because etcd keeps such a key forever.
        if !leases.contains_key(&pair.lease) {
            pair.lease = 0;
        }
        part_bytes += size_of::<Entry>() + pair.key.len() + pair.value.len();
        part.push(Entry::KeyValue(pair));
        if part_bytes >= PART_BYTES {
            part_bytes = 0;
            write(std::mem::take(&mut part))?;
        }
        Ok(())
    })?;
    part.push(Entry::Revision(revision));
    write(part)?;
    file.write_all(&writer.end(None)).and_then(|()| file.finish()).map_err(spooled)
}

/// Saves a running etcd's snapshot as a backup. Unlike paged reads, this survives a compaction.
pub async fn save(client: &Client, cluster_id: u64, path: &Path) -> Result<(), ControlError> {
    let failed =
        |status: Status| ControlError::NotNow(format!("its snapshot: {}", status.message()));
    let unspooled = |error| ControlError::of_write(error, explain);
    let mut parts = read_snapshot(client).await.map_err(failed)?;
    let mut snapshot = tempfile::tempfile().map_err(unspooled)?;
    while let Some(part) = parts.try_next().await.map_err(failed)? {
        snapshot.write_all(&part.blob).map_err(unspooled)?;
    }
    let mut output = File::options().write(true).open(path).map_err(unwritten(path))?;
    let convert = move || {
        let mut backup = to_backup(&snapshot, &format!("{cluster_id:x}"), COMPRESSION)?;
        backup.rewind()?;
        io::copy(&mut backup, &mut output).and_then(|_| output.sync_all())
    };
    let converted = tokio::task::spawn_blocking(convert).await.expect("converting does not panic");
    converted.map_err(unwritten(path))
}
