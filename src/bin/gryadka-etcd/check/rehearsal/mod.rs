//! `--rehearse`: converts a snapshot of the running etcd in a scratch directory, compares the result
//! with what etcd serves, and predicts the downtime of the switch. Start at `run`.
//!
//! The *switch* replaces etcd with `gryadka-etcd`, whose first start *converts* etcd's data into
//! this server's store. A rehearsal follows a `--check` that found no problems, and adds to its
//! `Report`.

mod connection;
mod forecast;
mod scratch;

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::time::Instant;

use backup::etcd::{DataDirectory, History, verify_hash};
use client::v3::{prefix_range, read_snapshot};
use comparison::{Saved, Server, Side, Summary};
use config::etcd::raw_settings::RawSettings;
use etcd_proto::StatusRequest;
use futures::TryStreamExt;
use identity::Nonce;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use mvcc::Reader;
use raft::OfflineState;
use service::memory::machine;
use storage::Disk;

use self::connection::Connection;
use self::scratch::Scratch;
use super::behaviour::{self, Observed};
use super::peers::compare_hashes;
use super::report::{LiveData, MAX_LISTED_KEYS, Report};
use crate::data_directory::conversion::{Source, unreadable};
use crate::data_directory::identity::STORE;
use crate::data_directory::layout::{create_private, failed, free_bytes};
use crate::plan::Plan;

pub fn rehearse(report: &mut Report, plan: &Plan, given: &RawSettings) {
    let result = actix::System::new().block_on(async {
        let data =
            report.data.ok_or("--rehearse needs etcd to be running on this data directory")?;
        let connection = Connection::new(plan, given);
        if data.is_learner {
            if let Ok(connection) = connection {
                compare_hashes(report, connection.leader_of_learner().await).await;
            }
            report
                .notes
                .push("a learner serves no snapshot, so this member was only checked".into());
            return Ok(());
        }
        let (connection, scratch) = (connection?, Scratch::create(&plan.member.layout)?);
        scratch.until_interrupted(run(report, plan, &connection, data, &scratch)).await
    });
    report.problems.extend(result.err());
}

async fn run(
    report: &mut Report,
    plan: &Plan,
    connection: &Connection,
    data: LiveData,
    scratch: &Scratch,
) -> Result<(), String> {
    let mut server = connection.open(data.member).await?;
    let status = server.read(async |client| client.call(StatusRequest {}).await).await;
    let status = status.map_err(|status| connection.failure(&status))?;
    let free = [free_bytes(&scratch.path), available_memory_bytes()];
    forecast::check_room(data, status.db_size.unsigned_abs(), free)?;
    compare_hashes(report, Some(status.leader)).await;
    if !report.problems.is_empty() {
        return Ok(());
    }
    // If memory runs out nevertheless, the kernel should end this process and not etcd.
    let _ = fs::write("/proc/self/oom_score_adj", "1000");

    let source = download(&mut server, connection, &scratch.path).await?;
    let (store, bar) = (scratch.path.join(STORE), progress_bar("converting", data.versions));
    let progress = || {
        bar.inc(1);
        scratch.check_interruption()
    };
    let began = Instant::now();
    let converted =
        source.convert(&store, plan.node.api.bcrypt_cost, plan.skips_v2_keys, &progress);
    let conversion = began.elapsed();
    drop(bar);
    scratch.check_interruption().and(converted)?;
    let reader = load(&store)?;
    let loading = began.elapsed() - conversion;

    let requires_logins = reader.auth().is_enabled();
    let open_calls = match requires_logins {
        true => behaviour::open_calls(&connection.url, &connection.security).await,
        false => Ok(Vec::new()),
    };
    let open_calls = open_calls.map_err(|status| connection.failure(&status))?;
    let reported = plan.node.api.reported_version.unwrap_or_default().to_string();
    let observed = Observed { version: status.version, requires_logins, open_calls };
    report.notes.extend(behaviour::changes(&observed, &reported));

    verify(report, &reader, server, data.versions).await?;
    let ttls = Vec::from_iter(reader.each_lease().map(|lease| lease.ttl));
    report.results.extend(forecast::describe(conversion, loading, &ttls));
    Ok(())
}

fn available_memory_bytes() -> Option<u64> {
    let root = Path::new("/");
    let groups = machine::groups(root, &machine::membership(root).unwrap_or_default());
    machine::available_bytes(root, &groups, 0)
}

/// Saves a snapshot as the database of a data directory, which has no WAL.
async fn download(
    server: &mut Server,
    connection: &Connection,
    directory: &Path,
) -> Result<Source, String> {
    let (snap, bar) = (directory.join("member/snap"), progress_bar("copying a snapshot", 1));
    let path = snap.join("db");
    create_private(&snap)?;
    let mut file = File::create_new(&path).map_err(failed(&path))?;
    let parts = server.read(async |client| read_snapshot(client).await).await;
    let mut parts = parts.map_err(|status| connection.failure(&status))?;
    while let Some(part) = parts.try_next().await.map_err(|status| connection.failure(&status))? {
        file.write_all(&part.blob).map_err(failed(&path))?;
        bar.inc(part.blob.len() as u64);
        bar.set_length(bar.position() + part.remaining_bytes);
    }
    // Sync now, so that writing the snapshot back does not slow the conversion that is timed.
    file.sync_all().and_then(|()| verify_hash(&file)).map_err(failed(&path))?;
    let directory = DataDirectory::open(directory, None).map_err(unreadable)?;
    Ok(Source {
        directory: directory.ok_or("the scratch directory is gone")?,
        history: History::default(),
    })
}

/// Opens the store as a member does at its start.
fn load(store: &Path) -> Result<Reader, String> {
    let disk = Disk::open(store).map_err(|error| error.to_string())?;
    OfflineState::open(disk, Nonce(rand::random()))?.load_v3().map_err(|error| error.to_string())
}

/// Compares the converted data with what etcd serves at the same revision.
async fn verify(
    report: &mut Report,
    reader: &Reader,
    server: Server,
    most_keys: u64,
) -> Result<(), String> {
    let export = reader.export().map_err(|error| error.to_string())?;
    let (revision, bar) = (export.revision, progress_bar("verifying", most_keys));
    let leases = export.leases.iter().map(|lease| (lease.id, lease.ttl)).collect();
    let keys = export.flat_map(|part| match part {
        Ok(pairs) => pairs.into_iter().map(Ok).collect(),
        Err(error) => vec![Err(io::Error::other(error))],
    });
    let auth = reader.export_auth().map_err(|error| error.to_string())?;
    let converted = Saved {
        name: "the converted store".into(),
        keys: Box::new(bar.wrap_iter(keys)),
        leases,
        auth,
    };
    let mut listed = Vec::new();
    let mut list = |line| listed.extend((listed.len() < MAX_LISTED_KEYS).then_some(line));
    let summary = async {
        let etcd = Side::live(server, prefix_range(""), revision).await?;
        // `false`: both sides have all keys, so all leases, users and roles are compared too.
        comparison::compare([etcd, Side::saved(converted, revision, revision)], false, &mut list)
            .await
    };
    let summary = summary.await.map_err(|error| format!("{error}; run the rehearsal again"))?;
    let Summary { keys, differences, uncertain } = summary;
    if differences > 0 {
        report.problems.append(&mut listed);
        return Err(format!("etcd (A) and the converted data (B) have {differences} differences"));
    }
    let apart = match uncertain.len() {
        0 => String::new(),
        count => format!(", except for {count} that may have changed since the snapshot"),
    };
    report.results.push(format!(
        "all {keys} converted keys are the same as etcd's at revision {revision}, and so are the \
         leases, users and roles{apart}"
    ));
    Ok(())
}

/// A bar that is drawn only on a terminal, and disappears when it is dropped.
fn progress_bar(step: &'static str, length: u64) -> ProgressBar {
    let style = ProgressStyle::with_template("{msg:18} {bar:30} {percent}%").expect("a constant");
    ProgressBar::new(length)
        .with_style(style)
        .with_message(step)
        .with_finish(ProgressFinish::AndClear)
}
