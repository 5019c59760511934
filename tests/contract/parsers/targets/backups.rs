//! Backups: what is accepted survives being written again, and is rejected when truncated.

use backup::{BackupError, Entry, Format, Item, Reader, Writer};
use kv::v2::Node;
use kv::{Key, Record};
use xxhash_rust::xxh3::xxh3_64;

use super::Target;

const SEED: &str = r#"{"backup":2,"cluster":"demo","clusterId":"1f","protocol":"raft","index":9}
{"key":"a","value":"one\r\n\u00e9","createdIndex":3,"modifiedIndex":7}
{"key":"b","base64":"/9j/4A==","ttl":5,"lossy":true}
{"keys":2,"checksum":""}
{"key":"c","dir":true}
{"v3Revision":12}
{"v3Lease":"694d7f2a1c0b3e05","ttl":60}
{"v3Key":"/a","value":"1","createRevision":4,"modRevision":9,"version":2}
{"keys":3,"checksum":"","complete":true,"logIndex":41}
"#;

pub fn target() -> Target {
    Target { seeds: vec![SEED.into()], run: Box::new(run) }
}

fn run(input: &[u8]) -> bool {
    // Without its header a backup starts like the input of `restore --lines`.
    let lines = input.splitn(2, |byte| *byte == b'\n').last().unwrap_or_default();
    if let Ok(items) = read(Reader::of_lines(lines)) {
        check_round_trip(items);
    }
    let backup = seal(input);
    let Ok(items) = Reader::begin(&backup[..]).and_then(read) else { return false };
    check_round_trip(items);
    let truncated = &backup[..xxh3_64(input) as usize % backup.trim_ascii_end().len()];
    assert!(Reader::begin(truncated).and_then(read).is_err());
    true
}

fn read(mut reader: Reader<&[u8]>) -> Result<Vec<Item>, BackupError> {
    let mut items = Vec::new();
    while let Some(entry) = reader.next_entry()? {
        if let Entry::Node(item) = entry {
            items.push(item);
        }
    }
    Ok(items)
}

fn records(items: Vec<Item>) -> Vec<(Key, Record)> {
    let keys = items.into_iter().filter(|item| item.value.is_some());
    let record = |Item { key, value, created_index, modified_index, .. }| {
        (key, Record { value, created_index, modified_index })
    };
    keys.map(record).collect()
}

fn check_round_trip(items: Vec<Item>) {
    let expected = records(items);
    let (mut writer, header) =
        Writer::begin("demo", "1f".into(), "raft", None, Format::Plain, false);
    let nodes = expected.iter().cloned().map(|(key, record)| Node::from_record(key, record));
    let backup = [header, writer.nodes(nodes.collect()).unwrap(), writer.end(None)].concat();
    assert_eq!(records(Reader::begin(&backup[..]).and_then(read).unwrap()), expected);
}

/// Inserts into each checksum field the hash of all earlier lines.
fn seal(input: &[u8]) -> Vec<u8> {
    const FIELD: &[u8] = br#""checksum":""#;
    let mut sealed = Vec::new();
    for line in input.split_inclusive(|byte| *byte == b'\n') {
        match memchr::memmem::find(line, FIELD).map(|at| line.split_at(at + FIELD.len())) {
            Some((before, after)) => {
                let checksum = format!("{:016x}", xxh3_64(&sealed));
                sealed.extend([before, checksum.as_bytes(), after].concat());
            }
            None => sealed.extend(line),
        }
    }
    sealed
}
