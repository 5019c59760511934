//! Backups through etcd's v2 API.

use std::io::Write;
use std::path::Path;

use super::{TIMEOUT, Unfinished, unwritten};
use crate::backup::{Format, Item, Writer};
use crate::client::{Connection, Endpoint, Entry, Operator};
use crate::ctl::output::warn;
use crate::ctl::{ControlError, listing};
use crate::kv::Key;

/// Saves what a server lists over etcd's v2 API, and returns the number of keys.
///
/// A real etcd leaves out hidden keys and replaces invalid UTF-8 with U+FFFD. Each key that
/// may be affected by the latter is named on standard error and marked in the backup.
pub async fn back_up_listed(endpoint: &Endpoint, path: &Path) -> Result<u64, ControlError> {
    let mut backup = Unfinished::new(path)?;
    let server = Operator::new(endpoint.url());
    let listed = server.get("/v2/keys/?recursive=true&hidden=true&quorum=true", TIMEOUT).await?;
    let entries = Entry::from_listing(&listed["node"]).map_err(ControlError::Refused)?;
    let version = server.get("/version", TIMEOUT).await;
    let is_gryadka = version.is_ok_and(|version| version["gryadka"].is_string());
    let mut connection = Connection::new(endpoint.url(), TIMEOUT);
    let mut items = Vec::new();
    for entry in listing::ImpliedDirectories::default().remove(entries, true) {
        let mut item = item_of(entry)?;
        let name = item.key.as_str();
        if item.is_lossy && !is_gryadka {
            warn(format!(
                "warning: {name:?} may not be saved exactly: it contains U+FFFD, which etcd \
                 returns in place of invalid UTF-8"
            ));
        } else if std::mem::take(&mut item.is_lossy) && item.value.is_some() {
            // Our nodes list U+FFFD too, but return the bytes of a single value.
            let read = connection.get_value(name).await;
            item.value = read.map_err(|error| ControlError::NotNow(error.to_string()))?;
            if item.value.is_none() {
                continue;
            }
        }
        items.push(item);
    }
    let format = items.iter().map(Item::format).max().unwrap_or(Format::Plain);
    let cluster_id = server.cluster_id(TIMEOUT).await?.unwrap_or_default();
    let index = crate::ctl::upgrade::reached_index(&server).await?;
    let (mut writer, heading) =
        Writer::begin_at(endpoint.name(), cluster_id, "etcd", index, format);
    let lines = [heading, writer.items(items), writer.end(None)].concat();
    backup.file.write_all(&lines).map_err(unwritten(path))?;
    backup.finish()
}

fn item_of(entry: Entry) -> Result<Item, ControlError> {
    let Entry { key, value, is_directory, created_index, modified_index, ttl, .. } = entry;
    let is_lossy = [&key, &value].iter().any(|text| text.contains(char::REPLACEMENT_CHARACTER));
    let invalid = |error| ControlError::Refused(format!("{key:?}: {error}"));
    let key = Key::try_from(key.as_str()).map_err(invalid)?;
    let value = (!is_directory).then(|| value.into());
    Ok(Item { key, value, ttl, is_lossy, created_index, modified_index })
}
