//! Saves the backup that a node streams.

use std::io::ErrorKind;
use std::path::Path;

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

use super::output::Unfinished;
use super::writes::TIMEOUT;
use crate::{ControlError, require_one_cluster};
use client::{Operator, OperatorError};

/// On client and admin listeners.
pub const ROUTE: &str = "/v2/admin/backup";
/// The only route of earlier releases, on the admin listener.
const ADMIN_ROUTE: &str = "/backup";

/// Saves all keys to a file, from the first of these admin or client listeners that provides
/// them. Returns the number of keys.
pub async fn back_up(admins: &[String], path: &Path) -> Result<u64, ControlError> {
    let mut last =
        ControlError::Arguments("the cluster file has no admin or client listener".into());
    let pin = require_one_cluster(admins).await?;
    for url in admins {
        let mut backup = Unfinished::new(path)?;
        let node = Operator::new(url).with_pin(&pin);
        if let Err(error) = node.cluster_id(TIMEOUT).await {
            last = error.into();
            continue;
        }
        let sent = match download(&node, ROUTE, &mut backup).await? {
            // On a client listener, the other route would be a key.
            Err(OperatorError::Refused { status: 404, .. }) if is_admin(&node).await => {
                download(&node, ADMIN_ROUTE, &mut backup).await?
            }
            sent => sent,
        };
        // A response that broke off may seem to have ended.
        let saved = match sent {
            Ok(()) => backup.finish_in_background().await,
            Err(error @ OperatorError::Refused { status: 404, .. }) => {
                Err(ControlError::NotNow(format!(
                    "{error}; this listener serves no backups. For etcd, use `etcdctl snapshot save` or \
                 `gryadkactl backup --follow`"
                )))
            }
            Err(error) => Err(error.into()),
        };
        match saved {
            Ok(keys) => return Ok(keys),
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// Only the admin listener serves the dashboard.
async fn is_admin(node: &Operator) -> bool {
    node.download("/", TIMEOUT, |_| Ok(())).await.is_ok()
}

/// The outer error is a local one, where another node would not help.
pub async fn download(
    node: &Operator,
    route: &str,
    backup: &mut Unfinished,
) -> Result<Result<(), OperatorError>, ControlError> {
    let style = ProgressStyle::with_template("{spinner} {bytes} {elapsed}").expect("a constant");
    let progress =
        ProgressBar::new_spinner().with_style(style).with_finish(ProgressFinish::AndClear);
    let mut written = Ok(());
    let take = |bytes: &[u8]| {
        progress.inc(bytes.len() as u64);
        written = backup.write(bytes);
        written.clone().map_err(|_| ErrorKind::Other.into())
    };
    let sent = node.download(route, TIMEOUT, take).await;
    written.map(|()| sent)
}
