//! How listed keys and directories are shown.

use serde_json::{Value, json};

use super::dump::{aligned, row};
use super::output::say;
use crate::client::Entry;

/// How an answer is printed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyFormat {
    /// The value, and the end of the line if it is a text.
    Simple,
    /// The value, and nothing else.
    Raw,
    /// An object of JSON.
    Json,
    /// A table with its indices.
    Table,
}

impl std::str::FromStr for KeyFormat {
    type Err = String;

    fn from_str(text: &str) -> Result<KeyFormat, String> {
        match text {
            "simple" => Ok(KeyFormat::Simple),
            "raw" => Ok(KeyFormat::Raw),
            "json" => Ok(KeyFormat::Json),
            "table" => Ok(KeyFormat::Table),
            unknown => {
                Err(format!("there is no format \"{unknown}\"; choose simple, raw, json or table"))
            }
        }
    }
}

/// Keeps the keys, and the directories that are empty or expire. Each directory must be
/// followed by its contents.
pub fn without_implied_directories(entries: Vec<Entry>) -> Vec<Entry> {
    let mut kept: Vec<Entry> = Vec::new();
    for entry in entries {
        kept.pop_if(|last| last.is_directory && last.ttl.is_none() && entry.is_inside(&last.key));
        kept.push(entry);
    }
    kept
}

/// Prints one line per entry. Names of directories end with a slash, except in JSON.
pub fn show(entries: &[Entry], format: KeyFormat) {
    match format {
        KeyFormat::Simple | KeyFormat::Raw => entries.iter().for_each(|entry| say(&name(entry))),
        KeyFormat::Json => entries.iter().for_each(|entry| say(&to_json(entry).to_string())),
        KeyFormat::Table => aligned(&table(entries)).iter().for_each(|line| say(line)),
    }
}

pub fn to_json(entry: &Entry) -> Value {
    let mut shown = json!({ "key": entry.key });
    match entry.is_directory {
        true => shown["dir"] = true.into(),
        false => shown["value"] = entry.value.as_str().into(),
    }
    shown["createdIndex"] = entry.created_index.into();
    shown["modifiedIndex"] = entry.modified_index.into();
    if let Some(ttl) = entry.ttl {
        shown["ttl"] = ttl.as_secs().into();
    }
    shown
}

fn name(entry: &Entry) -> String {
    format!("{}{}", entry.key, if entry.is_directory { "/" } else { "" })
}

fn table(entries: &[Entry]) -> Vec<Vec<String>> {
    const TTL_COLUMN: usize = 3;
    let mut table = vec![row(["key", "created", "modified", "ttl", "value"])];
    table.extend(entries.iter().map(|entry| {
        let [created, modified] =
            [entry.created_index, entry.modified_index].map(|it| it.to_string());
        let ttl = entry.ttl.map_or("-".to_owned(), |ttl| format!("{}s", ttl.as_secs()));
        vec![name(entry), created, modified, ttl, entry.value.clone()]
    }));
    if entries.iter().all(|entry| entry.ttl.is_none()) {
        table.iter_mut().for_each(|row| drop(row.remove(TTL_COLUMN)));
    }
    table
}
