//! `gryadkactl watch` and `elect --observe`: prints changes as they happen.

use client::{Change, ChangeKind, ClientError, Entry, Leader, Watcher};
use os::terminal::warn;
use serde_json::json;

use super::listing::to_json;
use crate::error::KeyError;
use crate::output::format::KeyFormat;
use crate::output::{is_output_closed, say};

/// Prints `count` changes, or all until the output closes. With `initial`, the existing keys
/// come first, as if they had just been set.
pub async fn show_changes(
    mut watcher: Watcher,
    initial: bool,
    count: Option<usize>,
    format: KeyFormat,
) -> Result<(), KeyError> {
    let mut left = count.unwrap_or(usize::MAX);
    for entry in watcher.entries().take(if initial { left } else { 0 }) {
        show(ChangeKind::Set, entry, format);
        left -= 1;
    }
    while left > 0 && !is_output_closed() {
        let change = next(&mut watcher).await?;
        show(change.kind, &change.entry, format);
        left -= 1;
    }
    Ok(())
}

/// The token and value of the holder of the watched lock.
pub(crate) fn leader(watcher: &Watcher) -> Option<String> {
    let leader = Leader::from(watcher.entries().next()?);
    Some(format!("{}\t{}", leader.token, escaped(&leader.value)))
}

pub(crate) async fn next(watcher: &mut Watcher) -> Result<Change, KeyError> {
    loop {
        match watcher.next().await {
            Ok(change) => return Ok(change),
            Err(error) => tolerate_outage(error)?,
        }
    }
}

/// Warns of a temporary error and returns a permanent one.
pub(crate) fn tolerate_outage(error: ClientError) -> Result<(), KeyError> {
    if !error.may_pass() {
        return Err(error.into());
    }
    warn(format!("warning: {error}; retrying"));
    Ok(())
}

fn show(kind: ChangeKind, entry: &Entry, format: KeyFormat) {
    let is_set = kind == ChangeKind::Set;
    if format == KeyFormat::Json {
        let mut shown = if is_set { to_json(entry) } else { json!({ "key": entry.key }) };
        shown["action"] = kind.to_string().into();
        return say(&shown.to_string());
    }
    let value = if is_set { format!("\t{}", escaped(&entry.value)) } else { String::new() };
    say(&format!("{kind}\t{}{value}", escaped(&entry.key)));
}

/// Escapes control characters and backslashes, so that a text prints safely on one line.
fn escaped(text: &str) -> String {
    let mut line = String::new();
    for character in text.chars() {
        match character.is_control() || character == '\\' {
            true => line.extend(character.escape_default()),
            false => line.push(character),
        }
    }
    line
}
