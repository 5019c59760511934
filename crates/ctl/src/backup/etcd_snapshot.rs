//! Reads etcd's snapshots, by turning them into backups.

use std::fs::File;
use std::io::{self, Write};

use etcd_files::{Database, verify_hash};

use super::output::COMPRESSION;
use crate::output::warn;
use ::backup::{Entry, Format, Writer};

const PART_BYTES: usize = 128 << 10;

/// A temporary backup of the snapshot's live keys, leases, users and roles.
pub fn to_backup(snapshot: &File) -> io::Result<File> {
    if !verify_hash(snapshot)? {
        warn("warning: this is etcd's database without a hash; corrupt values cannot be detected");
    }
    let database = Database::open(snapshot)?;
    let (auth, leases) = (database.auth()?, database.leases()?);
    let format = if auth.is_empty() { Format::Extended } else { Format::WithAuth };
    let (mut writer, heading) = Writer::begin_at("etcd", "etcd".into(), "etcd", None, format);
    let spooled =
        |error: io::Error| io::Error::other(format!("writing to $TMPDIR failed: {error}"));
    let mut file = zstd::Encoder::new(tempfile::tempfile().map_err(spooled)?, COMPRESSION)?;
    file.write_all(&heading).map_err(spooled)?;
    let mut write = |part: Vec<Entry>| file.write_all(&writer.entries(part)).map_err(spooled);
    let lease = |(&id, &ttl_seconds)| Entry::Lease { id, ttl_seconds };
    write(leases.iter().map(lease).chain(Entry::of_auth(auth)).collect())?;
    let (mut part, mut part_bytes) = (Vec::new(), 0);
    let revision = database.live_keys(|mut pair| {
        // etcd keeps a key forever if its lease is missing.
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
