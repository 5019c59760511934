//! `gryadkactl compare`: opens two clusters or files (backups or etcd snapshots), chooses their
//! revisions, and prints what differs. The `comparison` crate finds the differences, between two
//! `Side`s that are called A and B in messages.
//!
//! The v2 keys are a separate keyspace, and are compared first. Keys that do not arrive in order
//! pass through a `Sorter`, an external sort.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use backup::etcd::{Database, verify_hash};
use backup::{Entry, Item};
use bytes::Bytes;
use client::v3::{Code, prefix_range};
use client::{Connection, Operator, Security};
use comparison::{Error, Saved, Server, Side, Summary, compare_v2};
use etcd_proto::KeyValue;
use etcd_proto::usage::UsageRequest;
use mvcc::AuthData;
use os::terminal::warn;
use serde_json::Value;

use crate::backup::input::{Input, open_file, reading_progress};
use crate::cluster::ClusterHandle;
use crate::error::login::explain_call;
use crate::keyspace::v2::scan::{path_of, rooted, scan_prefix};
use crate::keyspace::v3::selection::Selection;
use crate::keyspace::v3::sorter::Sorter;
use crate::keyspace::v3::spool::explain;
use crate::output::say;

/// A side of a comparison, as the user has named it.
pub enum Operand {
    File(PathBuf),
    /// The URL of a cluster's member, the credentials for it, and the timeout of a request.
    Member(String, Security, Duration),
}

impl Operand {
    /// The default timeout of a request.
    pub const REQUEST_TIMEOUT: Duration = Server::REQUEST_TIMEOUT;

    /// Chooses a member that has responded to [`ClusterHandle::check`].
    pub fn member_of(cluster: &ClusterHandle, security: Security) -> Operand {
        let url = cluster.urls()[cluster.current()].into();
        Operand::Member(url, security, cluster.timeouts().request)
    }
}

/// Prints the differences below `prefix`, and returns whether there are none.
///
/// Both sides are read at `revision`, where 0 means the latest of each. Without it, a cluster is
/// read at a file's revision, and two clusters are read at the higher of theirs if both reach it.
/// v2 keys have no revisions, so they are always the latest.
pub async fn compare(
    operands: [Operand; 2],
    prefix: Bytes,
    revision: Option<i64>,
    is_v3_only: bool,
) -> Result<bool, String> {
    let mut v2 = [Sorter::default(), Sorter::default()];
    let sides = open_both(&operands, &prefix, revision, &mut v2).await.map_err(describe)?;
    let mut notes = Vec::new();
    for (name, Side { revision: read, latest, .. }) in ["A", "B"].iter().zip(&sides) {
        if revision > Some(*latest) {
            return Err(format!("{name} has reached only revision {latest}"));
        }
        let later =
            format!("{name} has reached revision {latest}; --rev 0 compares its latest keys");
        notes.extend((latest > read).then_some(later));
    }
    let at = match sides.each_ref().map(|side| side.revision) {
        [a, b] if a == b => format!("revision {a}"),
        [a, b] => format!("revision {a} of A and {b} of B"),
    };

    let mut report = |line: String| say(&line);
    let of_v2 = match is_v3_only {
        true => Summary::default(),
        false => compare_v2_keys(&operands, v2, &prefix, &mut report).await?,
    };
    let summary = comparison::compare(sides, !prefix.is_empty(), &mut report).await;
    let Summary { keys, differences, uncertain } = summary.map_err(describe)?;
    let differences = differences + of_v2.differences;
    if !uncertain.is_empty() {
        say("These have no history, and may have changed meanwhile:");
        uncertain.iter().for_each(|line| say(&format!("  {line}")));
    }
    notes.iter().for_each(|note| warn(format!("note: {note}")));
    let others = if prefix.is_empty() { "the leases, users and roles" } else { "their leases" };
    let verdict = match differences {
        0 => "No differences".into(),
        1 => "1 difference".into(),
        count => format!("{count} differences"),
    };
    let apart = match uncertain.len() {
        0 => String::new(),
        count => format!(", except for {count} that may have changed"),
    };
    let keys = match of_v2.keys {
        0 => format!("{keys} keys"),
        count => format!("{count} v2 keys, {keys} v3 keys"),
    };
    say(&format!("{verdict} in {keys} at {at}, and {others}{apart}."));
    Ok(differences == 0)
}

/// Compares the v2 keys. The sorters already have those of files.
async fn compare_v2_keys(
    operands: &[Operand; 2],
    mut sorters: [Sorter; 2],
    prefix: &[u8],
    report: &mut dyn FnMut(String),
) -> Result<Summary, String> {
    for (operand, sorter) in operands.iter().zip(&mut sorters) {
        let Operand::Member(url, security, timeout) = operand else { continue };
        let has_keys = has_v2_keys(url, security, *timeout, prefix).await.map_err(describe)?;
        let is_gryadka =
            has_keys.is_some() || version(url, security, *timeout).await["gryadka"].is_string();
        let connection = Connection::new(url, *timeout).with_security(security);
        let mut take =
            |item| sorter.push(v2_pair(item)).map_err(|error| io::Error::other(explain(error)));
        scan_prefix(connection, is_gryadka, has_keys, prefix, &mut take).await?;
    }
    let [a, b] = sorters.map(|sorter| sorter.finish().map_err(explain));
    compare_v2([a?, b?], report).map_err(explain)
}

/// Whether a member may store v2 keys with a prefix, if that is known. Raft members report it.
async fn has_v2_keys(
    url: &str,
    security: &Security,
    timeout: Duration,
    prefix: &[u8],
) -> Result<Option<bool>, Error> {
    // The usage response has the flag. A longer prefix needs no further permission, and leaves the
    // member few keys to count.
    let request = UsageRequest { prefix: [prefix, b"\0"].concat().into() };
    let mut server = Server::connect(url, security, timeout).await?;
    match server.read(async |client| client.call(request.clone()).await).await {
        Ok(usage) => Ok(usage.has_v2_keys),
        Err(status) if status.code() == Code::Unimplemented => {
            Ok((version(url, security, timeout).await["protocol"] == "caspaxos").then_some(true))
        }
        Err(status) => Err(Error::Call { url: url.into(), status }),
    }
}

/// The server's `/version`, or null if it cannot be read.
async fn version(url: &str, security: &Security, timeout: Duration) -> Value {
    Operator::new(url).with_security(security).get("/version", timeout).await.unwrap_or_default()
}

/// A v2 key or directory in the form that [`compare_v2`] takes.
fn v2_pair(item: Item) -> KeyValue {
    let (key, lease) = (path_of(&item).into(), item.ttl.is_some().into());
    KeyValue { key, value: item.value.unwrap_or_default(), lease, version: 1, ..<_>::default() }
}

/// Opens the v3 keyspaces, and adds the v2 keys of files to the sorters.
///
/// Without a `revision`, a cluster is opened at the revision of the side `other`, or at its latest
/// if that is lower or no `other` is passed. So a file, whose revision is fixed, is opened first.
/// Two clusters are each opened at their latest, and A is then reopened if it was behind B.
async fn open_both(
    [a, b]: &[Operand; 2],
    prefix: &Bytes,
    revision: Option<i64>,
    [v2_a, v2_b]: &mut [Sorter; 2],
) -> Result<[Side<'static>; 2], Error> {
    let past = revision.filter(|it| *it > 0);
    let open =
        async |operand: &Operand, v2: &mut Sorter, other: Option<&Side<'static>>| match operand {
            Operand::File(path) => read_file(path, prefix, past, v2),
            Operand::Member(url, security, timeout) => {
                let at = past.or(other.filter(|_| revision.is_none()).map(|it| it.revision));
                open_member(url, security, *timeout, prefix, at.unwrap_or(i64::MAX)).await
            }
        };
    if let (Operand::Member(..), Operand::File(_)) = (a, b) {
        let file = open(b, v2_b, None).await?;
        return Ok([open(a, v2_a, Some(&file)).await?, file]);
    }
    let mut first = open(a, v2_a, None).await?;
    let second = open(b, v2_b, matches!(a, Operand::File(_)).then_some(&first)).await?;
    // Reads are linearizable, so if A and B are one cluster, A has now reached B's revision. A side
    // that stays behind lacks writes. The cluster ID would not show that, because copies share it.
    if revision.is_none() && matches!(a, Operand::Member(..)) && first.revision < second.revision {
        first = open(a, v2_a, Some(&second)).await?;
    }
    Ok([first, second])
}

async fn open_member(
    url: &str,
    security: &Security,
    timeout: Duration,
    prefix: &[u8],
    revision: i64,
) -> Result<Side<'static>, Error> {
    let server = Server::connect(url, security, timeout).await?;
    let side = Side::live(server, prefix_range(prefix), revision).await;
    let lacks_v3 =
        matches!(&side, Err(Error::Call { status, .. }) if status.code() == Code::Unimplemented);
    // CASPaxos has no v3 keyspace, so it counts as an empty one, which is at revision 1.
    if lacks_v3 && version(url, security, timeout).await["protocol"] == "caspaxos" {
        let (Parts { leases, auth, .. }, keys) = (Parts::default(), Box::new(std::iter::empty()));
        return Ok(Side::saved(Saved { name: url.into(), keys, leases, auth }, 1, 1));
    }
    side
}

fn describe(error: Error) -> String {
    match error {
        Error::Compacted { .. } => {
            format!("{error}; take a newer snapshot, or compare the latest keys with --rev 0")
        }
        Error::Call { url, status } => format!("{url}: {}", explain_call(&url, &status)),
        Error::Unreadable(why) => why,
    }
}

/// The parts of a file, apart from its keys.
#[derive(Default)]
struct Parts {
    /// The oldest revision that the file has.
    compacted: i64,
    latest: i64,
    leases: BTreeMap<i64, i64>,
    auth: AuthData,
}

fn read_file(
    path: &Path,
    prefix: &Bytes,
    past: Option<i64>,
    v2: &mut Sorter,
) -> Result<Side<'static>, Error> {
    let (name, mut sorter) = (path.display().to_string(), Sorter::default());
    if path.is_dir() {
        let why = "a side must be a file or a cluster, not a directory. For an archive, name one \
                   of its .backup files, or a cluster into which you have restored it";
        return Err(Error::unreadable(&name, why));
    }
    let (file, is_snapshot) = open_file(path).map_err(|error| Error::unreadable(&name, error))?;
    let Parts { compacted, latest, leases, auth } = match is_snapshot {
        true => read_snapshot(&file, prefix, past, &mut sorter)
            .map_err(|error| Error::unreadable(&name, error))?,
        false => read_backup(
            Input { name: path.into(), file, are_lines: false },
            prefix,
            &mut sorter,
            v2,
        )?,
    };
    let revision = past.unwrap_or(latest);
    if revision < compacted {
        return Err(Error::Compacted { side: name, revision });
    }
    let keys = sorter.finish().map_err(|error| Error::unreadable(&name, explain(error)))?;
    Ok(Side::saved(Saved { name, keys, leases, auth }, revision, latest))
}

fn read_snapshot(
    file: &File,
    prefix: &[u8],
    past: Option<i64>,
    sorter: &mut Sorter,
) -> io::Result<Parts> {
    verify_hash(file)?;
    let (database, progress) = (Database::open(file)?, reading_progress());
    let (compacted, leases, auth) = (database.compacted()?, database.leases()?, database.auth()?);
    let mut latest = compacted.max(1);
    database.records(|record| {
        progress.inc(1);
        latest = latest.max(record.revision);
        match past.is_none_or(|past| record.revision <= past) && record.kv.key.starts_with(prefix) {
            true => sorter.push(record.kv).map_err(|error| io::Error::other(explain(error))),
            false => Ok(()),
        }
    })?;
    Ok(Parts { compacted, latest, leases, auth })
}

/// Reads a backup of `gryadkactl backup`, which has no history.
fn read_backup(
    mut input: Input,
    prefix: &Bytes,
    sorter: &mut Sorter,
    v2: &mut Sorter,
) -> Result<Parts, Error> {
    let (mut parts, v2_prefix) = (Parts::default(), rooted(prefix));
    let selection = Selection { prefixes: vec![prefix.clone()], patterns: Vec::new() };
    let revision = input.sort_keys(&selection, sorter, &mut |entry| {
        match entry {
            Entry::Lease { id, ttl_seconds } => drop(parts.leases.insert(id, ttl_seconds)),
            Entry::User(user) => parts.auth.users.push(user),
            Entry::Role(role) => parts.auth.roles.push(role),
            Entry::Auth { enabled, revision } => {
                (parts.auth.enabled, parts.auth.revision) = (enabled, revision)
            }
            Entry::Node(item) if path_of(&item).starts_with(&v2_prefix) => {
                v2.push(v2_pair(item))?
            }
            Entry::Node(_) | Entry::Revision(_) | Entry::KeyValue(_) => {}
        }
        Ok(())
    });
    let latest = revision.map_err(|error| Error::Unreadable(error.to_string()))?.max(1);
    Ok(Parts { compacted: latest, latest, ..parts })
}
