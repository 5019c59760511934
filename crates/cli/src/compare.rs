//! `compare`: opens two clusters or files, chooses their revisions, and prints what differs.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use backup::Entry;
use backup::etcd::{Database, verify_hash};
use bytes::Bytes;
use client::Security;
use client::v3::prefix_range;
use comparison::{Error, Saved, Server, Side, Summary};
use mvcc::AuthData;
use os::terminal::warn;

use crate::backup::input::{Input, open_file, reading_progress};
use crate::cluster::ClusterHandle;
use crate::cluster::login_errors::explain_call;
use crate::output::say;
use crate::v3_data::selection::Selection;
use crate::v3_data::sorter::Sorter;
use crate::v3_data::spool::explain;

/// A side of a comparison, as the user has named it.
pub enum Operand {
    File(PathBuf),
    /// The URL of a cluster's member, the credentials for it, and the timeout of a request.
    Member(String, Security, Duration),
}

impl Operand {
    /// The default timeout of a request.
    pub const TIMEOUT: Duration = Server::TIMEOUT;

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
pub async fn compare(
    operands: [Operand; 2],
    prefix: Bytes,
    revision: Option<i64>,
) -> Result<bool, String> {
    let sides = open_both(&operands, &prefix, revision).await.map_err(describe)?;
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
    let summary = comparison::compare(sides, !prefix.is_empty(), &mut report).await;
    let Summary { keys, differences, uncertain } = summary.map_err(describe)?;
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
    say(&format!("{verdict} in {keys} keys at {at}, and {others}{apart}."));
    Ok(differences == 0)
}

async fn open_both(
    [a, b]: &[Operand; 2],
    prefix: &Bytes,
    revision: Option<i64>,
) -> Result<[Side<'static>; 2], Error> {
    let past = revision.filter(|it| *it > 0);
    let open = async |operand: &Operand, other: Option<&Side<'static>>| match operand {
        Operand::File(path) => read_file(path, prefix, past),
        Operand::Member(url, security, timeout) => {
            let at = past.or(other.filter(|_| revision.is_none()).map(|it| it.revision));
            let server = Server::connect(url, security, *timeout).await?;
            Side::live(server, prefix_range(prefix), at.unwrap_or(i64::MAX)).await
        }
    };
    if let (Operand::Member(..), Operand::File(_)) = (a, b) {
        let file = open(b, None).await?;
        return Ok([open(a, Some(&file)).await?, file]);
    }
    let mut first = open(a, None).await?;
    let second = open(b, matches!(a, Operand::File(_)).then_some(&first)).await?;
    // Reads are linearizable, so if A and B are one cluster, A has now reached B's revision. A side
    // that stays behind lacks writes. The cluster ID would not show that, because copies share it.
    if revision.is_none() && matches!(a, Operand::Member(..)) && first.revision < second.revision {
        first = open(a, Some(&second)).await?;
    }
    Ok([first, second])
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

fn read_file(path: &Path, prefix: &Bytes, past: Option<i64>) -> Result<Side<'static>, Error> {
    let (name, mut sorter) = (path.display().to_string(), Sorter::default());
    let (file, is_snapshot) = open_file(path).map_err(|error| Error::unreadable(&name, error))?;
    let Parts { compacted, latest, leases, auth } = match is_snapshot {
        true => read_snapshot(&file, prefix, past, &mut sorter)
            .map_err(|error| Error::unreadable(&name, error))?,
        false => {
            read_backup(Input { name: path.into(), file, are_lines: false }, prefix, &mut sorter)?
        }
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
fn read_backup(mut input: Input, prefix: &Bytes, sorter: &mut Sorter) -> Result<Parts, Error> {
    let (mut parts, mut v2_keys) = (Parts::default(), 0);
    let selection = Selection { prefixes: vec![prefix.clone()], patterns: Vec::new() };
    let revision = input.sort_keys(&selection, sorter, &mut |entry| {
        match entry {
            Entry::Lease { id, ttl_seconds } => drop(parts.leases.insert(id, ttl_seconds)),
            Entry::User(user) => parts.auth.users.push(user),
            Entry::Role(role) => parts.auth.roles.push(role),
            Entry::Auth { enabled, revision } => {
                (parts.auth.enabled, parts.auth.revision) = (enabled, revision)
            }
            Entry::Node(_) => v2_keys += 1,
            Entry::Revision(_) | Entry::KeyValue(_) => {}
        }
        Ok(())
    });
    let latest = revision.map_err(|error| Error::Unreadable(error.to_string()))?.max(1);
    if v2_keys > 0 {
        warn(format!(
            "warning: the {v2_keys} v2 keys in {} are not compared",
            input.name.display()
        ));
    }
    Ok(Parts { compacted: latest, latest, ..parts })
}
