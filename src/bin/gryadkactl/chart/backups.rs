//! The steps of the Helm chart's backup and restore jobs that call the cluster. `transfer.sh`
//! uploads and downloads the backup. These steps and that script run one after another in the same
//! pod, and communicate through the scratch files named below.
//!
//! A backup runs `Save` and the upload. A restore runs `Check`, the download, and `Restore`.

use std::fs;
use std::time::Duration;

use cli::helm_rollout::GRACE_PERIOD;
use cli::{say, verify_backup};
use serde_json::Value;
use structopt::StructOpt;

use super::attempts::{Result, within};
use super::members;
use super::release::{REQUEST_TIMEOUT, Release, failed};

const BACKUP: &str = "backup";
const CLUSTER_ID: &str = "cluster-id";
/// A marker file that exists if the backup has no keys.
const EMPTY: &str = "empty";
/// A marker file that exists if the cluster has responded to `Check`.
const STATUS: &str = "status";
/// A marker file that exists if the cluster waits for a restore, or has an unfinished one.
const WANTED: &str = "wanted";
/// A marker file that exists if the cluster has been restored before.
const RESTORED: &str = "restored";
const DOWNLOAD_LOG: &str = "download.log";

/// Back up or restore
#[derive(StructOpt)]
pub enum Command {
    /// Save and verify a backup
    Save,
    /// Find out whether the cluster waits for a restore
    Check { seconds: u64 },
    /// Restore the downloaded backup, if it is wanted
    Restore { bump: String },
}

pub async fn run(release: &Release, command: Command) -> Result {
    let path = |name| release.scratch.join(name);
    let write = |name, text: String| fs::write(path(name), text).map_err(failed(&path(name)));
    let (all, backup) = (0..release.replicas, path(BACKUP).display().to_string());
    match command {
        Command::Save => {
            release.run(all, &["backup", &backup]).await?;
            if verify_backup(&path(BACKUP)).map_err(|error| error.to_string())? == 0 {
                write(EMPTY, String::new())?;
            }
            let view = within(GRACE_PERIOD, async || members::confirmed(release).await);
            write(CLUSTER_ID, view.await?.cluster.to_string())
        }
        Command::Check { seconds } => {
            // Succeed even without a response: the next hook may be what brings the pods back.
            let found =
                within(Duration::from_secs(seconds), async || restore_status(release).await);
            let Ok((status, cluster)) = found.await.inspect_err(|why| say(why)) else {
                return Ok(());
            };
            write(CLUSTER_ID, cluster)?;
            write(STATUS, String::new())?;
            let is_wanted = status["awaited"] == true || !status["unfinished"].is_null();
            // The restore mark is a number that each restore raises, so 0 means that none has run.
            match (is_wanted, status["mark"] == 0) {
                (true, _) => write(WANTED, String::new()),
                (false, false) => write(RESTORED, String::new()),
                (false, true) => Ok(()),
            }
        }
        Command::Restore { bump } if path(WANTED).exists() => {
            say(fs::read_to_string(path(DOWNLOAD_LOG)).unwrap_or_default().trim_end());
            if !path(BACKUP).exists() {
                return Err(
                    "the backup was not downloaded; check restore.from and the values in backup"
                        .into(),
                );
            }
            release.run(all, &["restore", "--bump-index", &bump, &backup]).await
        }
        Command::Restore { .. } => {
            say(match (path(STATUS).exists(), path(RESTORED).exists()) {
                (false, _) => "the cluster has not responded, so nothing was restored",
                (true, true) => {
                    "the cluster does not wait for a restore, so restore.from has no effect"
                }
                (true, false) => {
                    return Err("the cluster already has data, so the backup was not restored; unset \
                                restore.from, or uninstall the release, delete its volume claims and \
                                install it again"
                        .into());
                }
            });
            Ok(())
        }
    }
}

/// Returns the restore status and the cluster ID. It asks the pods directly, because a cluster that
/// awaits a restore is not behind the Service.
async fn restore_status(release: &Release) -> Result<(Value, String)> {
    let ask = async |n| {
        let node = release.as_root(&release.url(n)).await?;
        let get =
            async |path| node.get(path, REQUEST_TIMEOUT).await.map_err(|error| error.to_string());
        let (status, version) = (get("/v2/admin/restore").await?, get("/version").await?);
        let cluster = version["clusterId"].as_str().ok_or("it has no cluster yet")?;
        Result::Ok((status, cluster.to_owned()))
    };
    Ok(futures::future::select_ok((0..release.replicas).map(|n| Box::pin(ask(n)))).await?.0)
}
