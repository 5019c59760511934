//! Prints the store of a stopped node, one line per key.

use std::path::Path;

use caspaxos::acceptor::Register;
use kv::Record;
use storage::{OpenError, Space, StoppedStore, decode};

use crate::output::say;

/// How much of a value is shown when all keys are listed.
const SHOWN_CHARS: usize = 40;

/// Prints all records, or only those of the client key `wanted`. False if there is no store.
pub fn show_store(directory: &Path, wanted: Option<&str>) -> Result<bool, OpenError> {
    StoppedStore::open(directory)?.dump(|space, key, value| {
        if wanted.is_none_or(|wanted| holds_keys(space) && wanted.as_bytes() == key) {
            let shown = describe(space, value, wanted.is_some());
            say(&format!("{}\t{}\t{shown}", name(space), shown_key(space, key)));
        }
    })
}

/// Whether a space holds client keys.
fn holds_keys(space: Space) -> bool {
    matches!(space, Space::Registers | Space::Dead | Space::State(_))
}

fn name(space: Space) -> String {
    match space {
        Space::Owner => "owner".into(),
        Space::Acceptor => "acceptor".into(),
        Space::Registers => "register".into(),
        Space::Dead => "deleted".into(),
        Space::Meta => "replica".into(),
        Space::Log => "entry".into(),
        Space::State(number) => format!("state {number}"),
    }
}

fn shown_key(space: Space, key: &[u8]) -> String {
    match (space, key.try_into()) {
        (Space::Log, Ok(index)) => u64::from_be_bytes(index).to_string(),
        _ => String::from_utf8_lossy(key).escape_debug().to_string(),
    }
}

fn describe(space: Space, value: &[u8], is_whole: bool) -> String {
    let record = |record: &Record| {
        let Some(value) = &record.value else { return "no value".into() };
        let text = String::from_utf8_lossy(value);
        let shown = if is_whole { text.len() } else { SHOWN_CHARS };
        let more = if text.chars().count() > shown { "..." } else { "" };
        let text: String = text.chars().take(shown).collect();
        format!("#{} {:?}{more}", record.modified_index, text)
    };
    let known = match space {
        Space::Registers => decode(value).map(|register: Register| {
            let Register { promise, accepted, value } = &register;
            let ttl = value.lineage.lease().map(|lease| format!(" with TTL {:?}", lease.ttl()));
            let shown = record(&value.record) + &ttl.unwrap_or_default();
            format!("{promise} promised, {shown} accepted under {accepted}")
        }),
        Space::Log => raft::decode_entry(value).map(|entry| entry.to_string()),
        Space::State(_) => decode(value).map(|found: Record| record(&found)),
        Space::Owner | Space::Acceptor | Space::Dead | Space::Meta => Err(String::new()),
    };
    known.unwrap_or_else(|_| format!("{} bytes", value.len()))
}
