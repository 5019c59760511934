use std::assert_matches;
use std::io;

use bytes::Bytes;
use kv::{Key, Record};

use super::*;

fn backup() -> Vec<u8> {
    let node = |name: &str, value: Option<&'static [u8]>| {
        let record =
            Record { value: value.map(Bytes::from_static), created_index: 1, modified_index: 2 };
        kv::v2::Node::from_record(Key::try_from(name).unwrap(), record)
    };
    let (mut writer, mut bytes) =
        Writer::begin("demo", "1f".into(), "raft", None, Format::Plain, false);
    bytes.extend(writer.nodes(vec![node("a", Some(b"1\n2")), node("b", Some(b"\xff\0"))]).unwrap());
    bytes.extend(writer.nodes(vec![node("_hidden/d", Some(b""))]).unwrap());
    bytes.extend(writer.end(Some(7)));
    bytes
}

fn next_key(reader: &mut Reader<&[u8]>) -> Result<Option<(Key, Bytes)>, BackupError> {
    Ok(reader.next_entry()?.map(|entry| match entry {
        Entry::Node(item) => (item.key, item.value.unwrap()),
        other => panic!("{other} is not a v2 key"),
    }))
}

fn read(bytes: &[u8]) -> Result<Vec<(String, Bytes)>, BackupError> {
    let mut reader = Reader::begin(bytes)?;
    let mut all = Vec::new();
    while let Some((key, value)) = next_key(&mut reader)? {
        all.push((key.as_str().to_owned(), value));
    }
    Ok(all)
}

#[test]
fn what_is_written_is_read() {
    let all = read(&backup()).unwrap();
    let all: Vec<(&str, &[u8])> = all.iter().map(|(key, value)| (&**key, &**value)).collect();
    assert_eq!(all, [("a", &b"1\n2"[..]), ("b", b"\xff\0"), ("_hidden/d", b"")]);
}

#[test]
fn lines_of_keys_need_no_checksums() {
    let read = |text: &str| {
        let mut reader = Reader::of_lines(text.as_bytes());
        std::iter::from_fn(|| next_key(&mut reader).transpose()).collect::<Result<Vec<_>, _>>()
    };
    let all = read("{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":\"b\",\"base64\":\"/w==\"}").unwrap();
    assert_eq!(all.iter().map(|(_, value)| &value[..]).collect::<Vec<_>>(), [&b"1"[..], b"\xff"]);
    let twice = "{\"key\":\"a\",\"value\":\"2\"}";
    let nameless = "{\"key\":\"\",\"value\":\"\"}";
    for bad in ["x", "{\"key\":\"b\"}", nameless, "{\"keys\":2}", twice] {
        let why = read(&format!("{{\"key\":\"a\",\"value\":\"1\"}}\n{bad}\n")).unwrap_err();
        assert!(why.to_string().starts_with("line 2: "), "{why}");
    }
}

#[test]
fn blank_lines_are_skipped_but_counted() {
    assert_eq!(read(&[backup(), b"\n \r\n".into()].concat()).unwrap().len(), 3);
    let mut reader = Reader::of_lines(&b"\n{\"key\":\"a\",\"value\":\"\"}\r\n \n{\n"[..]);
    assert!(next_key(&mut reader).unwrap().is_some());
    let why = next_key(&mut reader).unwrap_err().to_string();
    assert_eq!(why, "line 4: EOF while parsing an object at column 1");
}

#[test]
fn the_trailer_accepts_only_a_whole_backup_however_it_is_chunked() {
    let whole = backup();
    let keys = |bytes: &[u8], size: usize| {
        let mut trailer = Trailer::default();
        bytes.chunks(size).for_each(|chunk| io::Write::write_all(&mut trailer, chunk).unwrap());
        trailer.keys()
    };
    for size in 1..whole.len() {
        assert_eq!(keys(&whole, size), Some(3));
        assert_eq!(keys(&whole[..size], 7), None);
        assert_eq!(keys(&whole[size..], 7), None);
    }
}

#[test]
fn one_after_the_other_is_not_taken_for_the_first_alone() {
    let both = [backup(), backup()].concat();
    assert_matches!(read(&both), Err(BackupError::TooLong(_)));
}

#[test]
fn every_change_of_a_byte_and_every_end_before_the_last_is_noticed() {
    let whole = backup();
    let keys = read(&whole).unwrap();
    for at in 0..whole.len() {
        for bit in 0..8 {
            let mut damaged = whole.clone();
            damaged[at] ^= 1 << bit;
            // No checksum covers the last line, so a harmless change there may pass.
            let found = read(&damaged);
            assert!(found.is_err() || found.unwrap() == keys, "bit {bit} of byte {at}");
        }
        assert!(read(&whole[..at]).is_err(), "cut off at {at}");
    }
    assert_matches!(read(b"{\"keys\": 1}\n"), Err(BackupError::Foreign));
}
