//! How v3 keys and events are printed.

use etcd_proto::event::EventType;
use etcd_proto::{Event, KeyValue};
use os::terminal::escaped;
use serde::Serialize;

use crate::output::format::KeyFormat;
use crate::output::table::{aligned, row};
use crate::output::{print, say};

pub(super) fn show_keys(keys: &[KeyValue], format: KeyFormat) {
    match format {
        KeyFormat::Simple => keys.iter().for_each(|kv| say(&text(&kv.key))),
        KeyFormat::Raw => keys.iter().for_each(|kv| print(&[&kv.key[..], b"\n"].concat())),
        KeyFormat::Json => keys.iter().for_each(show_json),
        KeyFormat::Table => {
            let mut table = vec![row(["key", "created", "modified", "lease", "value"])];
            table.extend(keys.iter().map(|kv| {
                let lease = if kv.lease == 0 { "-".into() } else { format!("{:x}", kv.lease) };
                let [created, modified] =
                    [kv.create_revision, kv.mod_revision].map(|it| it.to_string());
                vec![text(&kv.key), created, modified, lease, text(&kv.value)]
            }));
            aligned(&table).iter().for_each(|line| say(line));
        }
    }
}

pub(super) fn show_event(event: &Event, format: KeyFormat) {
    let KeyValue { key, value, .. } = event.kv.clone().unwrap_or_default();
    match event.r#type() {
        _ if format == KeyFormat::Json => show_json(event),
        EventType::Put => say(&format!("set\t{}\t{}", text(&key), text(&value))),
        EventType::Delete => say(&format!("delete\t{}", text(&key))),
    }
}

/// Prints a message as the JSON gateway would.
pub(super) fn show_json(message: &impl Serialize) {
    say(&serde_json::to_string(message).expect("messages have a JSON form"));
}

/// One unambiguous line: backslashes, control characters and invalid UTF-8 are escaped.
pub(crate) fn text(bytes: &[u8]) -> String {
    let mut line = String::new();
    for chunk in bytes.utf8_chunks() {
        line += &escaped(&chunk.valid().replace('\\', r"\\"));
        line.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    line
}
