//! Takes a backup through a client listener, by listing the v2 keys if no backup is streamed.

use std::path::Path;

use backup::{Format, Item, Writer};
use client::v3::{Client, prefix_range};
use client::{Connection, Endpoint, Operator, OperatorError};
use etcd_proto::RangeRequest;
use os::terminal::warn;

use super::download::download;
use super::pending_file::PendingFile;
use crate::cluster::routes::V2_AUTH_ROUTE;
use crate::cluster::{STALL_TIMEOUT, check_release};
use crate::error::ControlError;
use crate::error::login::{explain, is_denied_call};
use crate::keyspace::v2::index::reached_index;
use crate::keyspace::v2::scan::Scan;

/// Saves the keys of a server through its client listener, and returns their number.
///
/// gryadka nodes stream a complete backup to administrators. Otherwise the keys are listed through
/// the v2 API, with a warning on standard error about what that misses. It is an error if a
/// missing role would omit v3 keys. A real etcd replaces invalid UTF-8 with U+FFFD; each key that
/// may be affected is also marked in the backup.
pub async fn back_up_listed(endpoint: &Endpoint, path: &Path) -> Result<u64, ControlError> {
    let mut backup = PendingFile::new(path)?;
    let server = Operator::new(endpoint.url());
    let version = server.get("/version", STALL_TIMEOUT).await?;
    check_release(server.url(), &version).map_err(ControlError::Refused)?;
    let is_gryadka = version["gryadka"].is_string();
    let is_protected = if is_gryadka {
        match download(&server, &mut backup).await? {
            Err(OperatorError::Refused { status: 403, .. }) => {
                if version["protocol"] == "raft" {
                    require_no_v3_keys(endpoint).await?;
                }
                warn("warning: without the admin role, a backup is not a snapshot of one moment");
                true
            }
            sent => return sent.map_err(|it| explain(it).into()).and_then(|()| backup.finish()),
        }
    } else {
        warn("warning: etcd does not list hidden keys (_name) or v3 keys; they are not saved");
        match server.get(V2_AUTH_ROUTE, STALL_TIMEOUT).await {
            Err(OperatorError::Refused { status, .. }) => matches!(status, 401 | 403),
            shown => shown?["enabled"] == true,
        }
    };
    let mut listing = Scan::new(Connection::new(endpoint.url(), STALL_TIMEOUT), "", is_gryadka);
    let first = listing.next().await?.unwrap_or_default();
    // The header is written before later pages are read, so its format must allow for any key.
    let least = if listing.is_finished() { Format::Plain } else { Format::Extended };
    let format = first.iter().map(Item::format).fold(least, Format::max);
    let cluster_id = server.cluster_id(STALL_TIMEOUT).await?.unwrap_or_default();
    let index = reached_index(&server).await?;
    let (mut writer, first_line) =
        Writer::begin(endpoint.name(), cluster_id, "etcd", index, format, is_protected);
    backup.write(&[first_line, writer.items(first)].concat())?;
    while let Some(items) = listing.next().await? {
        backup.write(&writer.items(items))?;
    }
    backup.write(&writer.end(None))?;
    backup.finish()
}

/// Fails unless this user can see that the node has no v3 keys.
async fn require_no_v3_keys(endpoint: &Endpoint) -> Result<(), ControlError> {
    let (key, range_end) = prefix_range("");
    let count = RangeRequest { key, range_end, count_only: true, ..RangeRequest::default() };
    let counted = async { Client::connect(endpoint.url()).await?.call(count).await };
    let found = match counted.await {
        Ok(response) if response.count == 0 => return Ok(()),
        Ok(response) => format!("{} v3 keys", response.count),
        Err(status) if is_denied_call(&status) => "any v3 keys".into(),
        Err(status) => {
            return Err(ControlError::NotNow(format!("{}: {}", endpoint.name(), status.message())));
        }
    };
    Err(ControlError::Refused(format!(
        "without the admin role, the backup would omit {found}; nothing was saved. Log in as a \
         user with that role"
    )))
}
