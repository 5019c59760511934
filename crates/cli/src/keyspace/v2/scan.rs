//! Reads all v2 keys with their exact values, a page at a time, for `gryadkactl compare`, `du` and
//! backups from a listing. Redis keys are stored as v2 keys, so they are included. A listing is
//! JSON, which has U+FFFD in place of invalid UTF-8; an `Item` with that character is *lossy*.

use std::io;

use backup::Item;
use client::{ClientError, Connection, Entry, ErrorKind, Pages};
use kv::Key;
use os::terminal::warn;

use super::is_misfit;
use crate::error::ControlError;
use crate::error::login::explain_v2;

/// A listing of a directory, without the subdirectories that their contents imply.
pub(crate) struct Scan {
    connection: Connection,
    pages: Pages,
    implied: ImpliedDirectories,
    is_gryadka: bool,
}

impl Scan {
    pub(crate) fn new(connection: Connection, directory: &str, is_gryadka: bool) -> Scan {
        let pages = Pages::of(directory).with_hidden(true);
        Scan { connection, pages, implied: ImpliedDirectories::default(), is_gryadka }
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.pages.is_finished()
    }

    pub(crate) async fn next(&mut self) -> Result<Option<Vec<Item>>, ControlError> {
        let page = self.connection.next_page(&mut self.pages).await.map_err(failed)?;
        let Some(entries) = page else { return Ok(None) };
        self.items(entries).await.map(Some)
    }

    async fn items(&mut self, entries: Vec<Entry>) -> Result<Vec<Item>, ControlError> {
        let mut items = Vec::new();
        for entry in self.implied.remove(entries, self.pages.is_finished()) {
            let mut item = item_of(entry)?;
            let name = item.key.as_str();
            if item.is_lossy && !self.is_gryadka {
                warn(format!(
                    "warning: {name:?} may not be read exactly: it contains U+FFFD, which etcd \
                     returns in place of invalid UTF-8"
                ));
            } else if std::mem::take(&mut item.is_lossy) && item.value.is_some() {
                // gryadka also lists invalid UTF-8 as U+FFFD, so get the key for its real bytes.
                item.value = self.connection.get_value(name).await.map_err(failed)?;
                if item.value.is_none() {
                    continue;
                }
            }
            items.push(item);
        }
        Ok(items)
    }
}

/// Passes each v2 key and directory with a prefix to `take`. `has_keys` says whether the server
/// stores any, if that is known. Otherwise, etcd counts as empty without its v2 API, and a member
/// of gryadka 0.10.0 gets a warning if it does not show its v2 keys.
pub(crate) async fn scan_prefix(
    connection: Connection,
    is_gryadka: bool,
    has_keys: Option<bool>,
    prefix: &[u8],
    take: &mut dyn FnMut(Item) -> io::Result<()>,
) -> Result<(), String> {
    let prefix = rooted(prefix);
    // Only directories can be listed, so list the prefix's directory, and filter its keys below.
    let end = prefix.iter().rposition(|byte| *byte == b'/').unwrap_or(0);
    let directory = str::from_utf8(&prefix[..end]).ok();
    let directory = directory.filter(|it| it.is_empty() || Key::try_from(&it[1..]).is_ok());
    let Some(directory) = directory.filter(|_| has_keys != Some(false)) else { return Ok(()) };
    let unread = |why| format!("the v2 keys cannot be read: {why}; --v3-only leaves them out");
    let mut scan = Scan::new(connection, directory, is_gryadka);
    loop {
        let entries = match scan.connection.next_page(&mut scan.pages).await {
            Ok(Some(entries)) => entries,
            Err(error) if is_v2_off(&error) && has_keys == Some(true) => {
                return Err(unread(format!(
                    "{} stores some, but lacks --enable-v2",
                    error.endpoint
                )));
            }
            Err(error) if is_gryadka && has_keys.is_none() && is_withheld(&error) => {
                let url = error.endpoint;
                warn(format!("warning: if {url} stores v2 keys, they are left out"));
                return Ok(());
            }
            Err(error) if !is_v2_off(&error) && !is_misfit(&error) => {
                return Err(unread(failed(error).to_string()));
            }
            // The remaining errors mean that nothing matches: the v2 API is off, or the path cannot
            // exist (a *misfit*), such as one below a key.
            Ok(None) | Err(_) => return Ok(()),
        };
        let items = scan.items(entries).await.map_err(|error| unread(error.to_string()))?;
        for item in items.into_iter().filter(|item| path_of(item).starts_with(&prefix)) {
            take(item).map_err(|error| error.to_string())?;
        }
    }
}

/// A prefix of v2 keys with its leading slash, which a user may leave out.
pub(crate) fn rooted(prefix: &[u8]) -> Vec<u8> {
    [b"/", prefix.strip_prefix(b"/").unwrap_or(prefix)].concat()
}

/// The name with a leading slash. A directory's also ends with one.
pub(crate) fn path_of(item: &Item) -> Vec<u8> {
    format!("/{}{}", item.key.as_str(), if item.value.is_none() { "/" } else { "" }).into()
}

fn is_v2_off(error: &ClientError) -> bool {
    matches!(error.kind, ErrorKind::Status { status: 404, error_code: None, .. })
}

fn is_withheld(error: &ClientError) -> bool {
    is_v2_off(error) || matches!(error.kind, ErrorKind::Status { status: 403, .. })
}

fn failed(error: ClientError) -> ControlError {
    ControlError::NotNow(explain_v2(error).to_string())
}

fn item_of(entry: Entry) -> Result<Item, ControlError> {
    let Entry { key, value, is_directory, created_index, modified_index, ttl, .. } = entry;
    let is_lossy = [&key, &value].iter().any(|text| text.contains(char::REPLACEMENT_CHARACTER));
    let invalid = |error| ControlError::Refused(format!("{key:?}: {error}"));
    let key = Key::try_from(key.as_str()).map_err(invalid)?;
    let value = (!is_directory).then(|| value.into());
    let mut item = Item::new(key, value, ttl);
    item.is_lossy = is_lossy;
    item.created_index = created_index;
    item.modified_index = modified_index;
    Ok(item)
}

/// Drops from a listing the directories that their contents imply: non-empty ones without a TTL.
#[derive(Default)]
pub struct ImpliedDirectories {
    /// A directory whose contents may follow on the next page.
    undecided: Option<Entry>,
}

impl ImpliedDirectories {
    /// Filters the next page. Each directory must be followed by its contents.
    pub fn remove(&mut self, entries: Vec<Entry>, is_last: bool) -> Vec<Entry> {
        let mut kept = Vec::with_capacity(entries.len());
        for entry in entries {
            kept.extend(self.undecided.take().filter(|last| !entry.is_inside(&last.key)));
            match entry.is_directory && entry.ttl.is_none() {
                true => self.undecided = Some(entry),
                false => kept.push(entry),
            }
        }
        kept.extend(self.undecided.take_if(|_| is_last));
        kept
    }
}
