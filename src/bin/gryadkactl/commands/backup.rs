//! `gryadkactl backup`, `export-etcd` and `restore`.
//!
//! This file only parses the arguments; `cli::boxed` does the work. A command's `Effect` is the
//! harm that it could do to the wrong cluster, and decides how strictly the cluster must be named.
//! A backup counts as `Writes`, because it may replace a saved copy.

use std::path::{Path, PathBuf};

use cli::{
    ClusterHandle, ControlError, FileKind, Merge, RestoreOptions, When, boxed, how_to_go_on,
    is_stream, say, verify_archive, verify_backup,
};
use os::terminal::warn;
use structopt::StructOpt;

use super::bump::BumpOptions;
use super::follow;
use crate::connection::address::Address;
use crate::connection::nodes::Nodes;
use crate::connection::settings::{Chosen, Settings, admin_urls};
use crate::connection::variables::Effect;
use crate::runtime;

/// Back up all keys of a running cluster to a file
///
/// On Raft the backup is a point-in-time snapshot. On CASPaxos each key has a value it held at
/// some time during the backup. The file is zstd-compressed, with one JSON line per key.
/// An existing FILE that the new backup does not supersede is kept as FILE.kept-N.
///
/// With --follow, it keeps running and maintains an archive of full backups and Raft's changes.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl backup --cluster cluster.json monday.backup
    gryadkactl backup --endpoints 127.0.0.1:2379 - | ssh vault 'cat >monday'
    gryadkactl backup --verify monday.backup
        checks the file for corruption
    gryadkactl backup --follow archive --keep 48h
    gryadkactl backup --verify archive
        lists the periods that can be restored
    gryadkactl backup --etcd 127.0.0.1:2379 old.backup

EXIT CODES:
    0  the backup is complete and intact
    1  no node could list its keys, or the file could not be written
    2  invalid arguments, a corrupt file, or FILE exists and is not a backup
    3  the nodes belong to different clusters, or the user's role would omit keys;
       with --follow, also rejected credentials, or another process that writes
       the archive")]
pub struct Backup {
    #[structopt(flatten)]
    nodes: Nodes,
    /// Back up this gryadka or raftkvd node, or the v2 keys of this etcd server, instead
    #[structopt(long, value_name = "HOST:PORT", conflicts_with_all = &["verify", "endpoints"])]
    etcd: Option<Address>,
    /// Verify an existing backup or archive instead of creating one
    #[structopt(long)]
    verify: bool,
    /// Keep an archive in the directory FILE up to date, until stopped
    #[structopt(long, conflicts_with = "verify")]
    follow: bool,
    #[structopt(flatten)]
    following: follow::Options,
    /// The backup file or the archive's directory; - is standard output, or standard input with
    /// --verify
    #[structopt(name = "FILE", parse(from_os_str))]
    file: PathBuf,
}

/// Save the v3 data of a running Raft cluster as an etcd snapshot
///
/// `etcdutl snapshot restore` turns the file into a data directory for etcd. It has the v3 keys
/// with their history and revisions, the leases, and the Auth service's users and roles. Stop
/// the writers first: later writes are not in it.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl export-etcd --endpoints 127.0.0.1:2379 snapshot.db

EXIT CODES:
    0  the snapshot is complete; warnings say what it leaves out
    1  no node could provide it, or the file could not be written
    2  invalid arguments
    3  the nodes run a release before 0.10.0, or belong to different clusters")]
pub struct ExportEtcd {
    #[structopt(flatten)]
    nodes: Nodes,
    /// The snapshot file; - is standard output
    #[structopt(name = "FILE", parse(from_os_str))]
    file: PathBuf,
}

/// Restore a backup, an archive or an etcd snapshot into a running cluster
///
/// The target cluster may have different nodes and use either protocol. TTLs restart with the
/// time they had left (from a restarted CASPaxos node: up to the full TTL).
/// Directories that the target cannot store are reported before any write. An empty cluster
/// rejects clients until the restore has finished; if it is interrupted, run it again.
/// Users and roles are restored too, except with --merge or --lines.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl restore --cluster new.json monday.backup
    gryadkactl restore --cluster new.json archive --at '2026-12-30 14:05'
    gryadkactl restore --cluster cluster.json monday.backup --merge keep
        restores only keys that are missing from the cluster
    gryadkactl restore monday.backup --merge replace --prefix shop/ --dry-run
        shows what restoring only the keys under shop/ would change

EXIT CODES:
    0  all keys were restored
    1  incomplete: the message names the missing keys or says how to resume
    2  invalid arguments, or a corrupt file; nothing was written
    3  the cluster is not empty (see --merge), its indices cannot be raised
       (see --bump-index), it cannot store or serve the keys, they do not fit,
       it requires no logins although the source did (see --allow-open),
       this host's clock differs from the members', another restore is
       unfinished, or the nodes belong to different clusters")]
pub struct Restore {
    #[structopt(flatten)]
    nodes: Nodes,
    /// Restore to this etcd server or gryadka node instead
    #[structopt(long, value_name = "HOST:PORT", conflicts_with = "endpoints")]
    etcd: Option<Address>,
    /// Allow a non-empty cluster, and keep or replace the keys that already exist
    #[structopt(long, value_name = "keep|replace")]
    merge: Option<Merge>,
    /// Merge only the keys that start with PREFIX, in every keyspace; may be repeated
    #[structopt(long, value_name = "PREFIX", number_of_values = 1, requires = "merge")]
    prefix: Vec<String>,
    /// Let --merge replace overwrite keys that have a TTL or a lease now, although they may be
    /// locks
    #[structopt(long, requires = "merge")]
    replace_expiring: bool,
    /// Write even if the keys seem not to fit the quota, the memory or the disk
    #[structopt(long)]
    ignore_limits: bool,
    /// Write keys from a store that requires logins into a cluster that does not
    #[structopt(long)]
    allow_open: bool,
    /// Show what would change, and write nothing
    #[structopt(long)]
    dry_run: bool,
    /// Read plain JSON lines without checksums: lines from a backup, or lines such as {"v3Key":
    /// "color", "value": "green", "createRevision": 1, "modRevision": 1, "version": 1} or, for a v2
    /// key, {"key": "color", "value": "green"}
    #[structopt(long)]
    lines: bool,
    #[structopt(flatten)]
    bump: BumpOptions,
    /// Restore an archive as of this revision or time (default: its end)
    #[structopt(long, value_name = "WHEN", conflicts_with = "lines")]
    at: Option<When>,
    /// The backup file, a pipe, or the archive's directory; - is standard input
    #[structopt(name = "FILE", parse(from_os_str))]
    file: PathBuf,
}

/// Give up an unfinished restore and let clients in
///
/// It also ends an interrupted merge or import, and the wait of --await-restore. The keys that
/// were written stay. To complete the restore instead, run it again.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl abort-restore --cluster new.json

EXIT CODES:
    0  no restore is unfinished any more
    1  the cluster did not respond, or rejected the user
    2  invalid arguments
    3  the cluster is at feature level 1, or the nodes belong to different clusters")]
pub struct AbortRestore {
    #[structopt(flatten)]
    nodes: Nodes,
    /// Use this node instead
    #[structopt(long, value_name = "HOST:PORT", conflicts_with = "endpoints")]
    etcd: Option<Address>,
}

/// Saves or verifies a backup, and exits.
pub fn run(Backup { nodes, etcd, verify, follow, following, file }: Backup) -> ! {
    let is_one_server = etcd.is_some();
    let nodes = nodes.or_only("--etcd", etcd);
    if follow {
        follow::run(&nodes.settings(Effect::Writes), &file, following);
    }
    if verify && file.is_dir() {
        let verified = runtime::in_background(move || verify_archive(&file));
        runtime::run(verified, ControlError::exit_status, "interrupted");
    }
    let settings = (!verify).then(|| nodes.settings(Effect::Writes));
    let done = async {
        let Some(settings) = &settings else {
            say(&format!("{} keys", verify_backup(&file)?));
            return Ok(());
        };
        // The server of `--etcd` may be a real etcd, whose keys must be listed through the v2 API.
        let save = async |path: &Path| match is_one_server {
            true => {
                boxed::back_up_listed(&settings.endpoints(settings.timeouts.request).await[0], path)
                    .await
            }
            false => boxed::back_up(&sources(settings).await?, path).await,
        };
        report(&file, &format!("{} keys", FileKind::Backup.save(&file, save).await?));
        Ok(())
    };
    runtime::run(done, ControlError::exit_status, "interrupted; nothing was saved")
}

/// Connects to the listeners that may provide a backup. A cluster file's admin listeners go first.
async fn sources(settings: &Settings) -> Result<ClusterHandle, ControlError> {
    match &settings.nodes {
        Chosen::Addresses(_) => settings.open().await,
        Chosen::Cluster(cluster) => {
            settings.open_at([admin_urls(cluster), settings.nodes.urls()].concat()).await
        }
    }
}

/// Prints a line about a saved file, on standard error if the file went to standard output.
pub fn report(file: &Path, line: &str) {
    if is_stream(file) { warn(line) } else { say(line) }
}

/// Saves an etcd snapshot, and exits.
pub fn run_export(ExportEtcd { nodes, file }: ExportEtcd) -> ! {
    let settings = nodes.settings(Effect::Writes);
    let done = async {
        let save = async |path: &Path| boxed::export_etcd(&settings.open().await?, path).await;
        let revision = FileKind::EtcdSnapshot.save(&file, save).await?;
        report(&file, &format!("saved revision {revision}"));
        Ok(())
    };
    runtime::run(done, ControlError::exit_status, "interrupted; nothing was saved")
}

/// Restores a backup, and exits.
pub fn run_restore(restore: Restore) -> ! {
    let Restore { nodes, etcd, merge, lines, at, file, dry_run, .. } = restore;
    let options = RestoreOptions {
        merge,
        bump: restore.bump.given(),
        prefixes: restore.prefix,
        replaces_expiring: restore.replace_expiring,
        ignores_limits: restore.ignore_limits,
        is_dry_run: dry_run,
        allows_open: restore.allow_open,
    };
    let nodes = nodes.or_only("--etcd", etcd);
    let settings = nodes.settings(Effect::Destroys);
    let done = async {
        if options.replaces_expiring && merge != Some(Merge::Replace) {
            return Err(ControlError::Arguments("--replace-expiring needs --merge replace".into()));
        }
        let cluster =
            if dry_run { settings.handle().await } else { settings.open_destructive().await? };
        let written = boxed::restore(&file, lines, at, &cluster, options).await?;
        if !dry_run {
            say(&format!("{written} keys written"));
        }
        Ok(())
    };
    let state = if dry_run { "nothing was written" } else { how_to_go_on(merge) };
    let interrupted = format!("interrupted; {state}");
    runtime::run(done, ControlError::exit_status, &interrupted)
}

/// Ends an unfinished restore, and exits.
pub fn run_abort(AbortRestore { nodes, etcd }: AbortRestore) -> ! {
    let nodes = nodes.or_only("--etcd", etcd);
    let settings = nodes.settings(Effect::Destroys);
    let done = async { boxed::abort_restore(&settings.open_destructive().await?).await };
    runtime::run(done, ControlError::exit_status, "interrupted; run it again")
}
