//! How listed keys and directories are shown.

use client::Entry;
use os::terminal::{escaped, warn};
use serde_json::{Value, json};

use crate::output::format::KeyFormat;
use crate::output::table::{aligned, row};
use crate::output::{print, say};

/// Prints one line per entry. Names of directories end with a slash, except in JSON.
pub fn show(entries: &[Entry], format: KeyFormat) {
    let lines: Vec<String> = match format {
        KeyFormat::Simple => entries.iter().map(|entry| escaped(&name(entry)).into()).collect(),
        KeyFormat::Raw => entries.iter().map(name).collect(),
        KeyFormat::Json => entries.iter().map(|entry| to_json(entry).to_string()).collect(),
        KeyFormat::Table => aligned(&table(entries)),
    };
    match format {
        _ if lines.is_empty() => {}
        KeyFormat::Raw => print((lines.join("\n") + "\n").as_bytes()),
        KeyFormat::Simple | KeyFormat::Json | KeyFormat::Table => say(&lines.join("\n")),
    }
    for entry in entries.iter().filter(|entry| format == KeyFormat::Json && is_lossy(entry)) {
        warn(format!(
            "warning: the value of {:?} may be inexact: JSON shows invalid UTF-8 as U+FFFD. Use \
             `get -w raw` or `backup`",
            entry.key
        ));
    }
}

fn is_lossy(entry: &Entry) -> bool {
    entry.value.contains(char::REPLACEMENT_CHARACTER)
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
    if is_lossy(entry) {
        shown["lossy"] = true.into();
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
