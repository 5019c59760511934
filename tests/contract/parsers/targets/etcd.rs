//! etcd's files. A database that is accepted loads, and yields a snapshot that is accepted too.
//!
//! After a first byte of 0, the input is the first 512 bytes of each page of a database. Otherwise
//! it is the records of a WAL: type, length and data. Type 0 stands for the `.snap` file.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use backup::etcd::{DataDirectory, Database, Snapshot, verify_hash};
use bytes::Bytes;
use etcd_proto::{Error, KeyValue};
use mvcc::{Machine, Reader, Record, RowWrite, Rows, Seed};
use prost::encoding::{bytes as field, uint32};

use super::Target;

const PAGE_BYTES: usize = 4096;
const KEPT_BYTES: usize = 512;

pub fn target() -> Target {
    let (mut seed, mut rows) = (Seed::new(3), Vec::new());
    for (revision, key, version) in [(2, "a", 1), (3, "b", 0), (4, "a", 2), (5, "a", 0)] {
        let mut kv = KeyValue { key: key.into(), ..KeyValue::default() };
        if version > 0 {
            // Its zeros fill the page, so that the tree has a branch.
            let value = vec![0; 4000].into();
            kv = KeyValue { create_revision: 2, mod_revision: revision, version, value, ..kv };
        }
        seed.add(Record { revision, sub: 0, kv }, &mut rows).unwrap();
    }
    seed.finish(&[(7, 60)].into(), &mut rows).unwrap();
    let database = export(rows);
    let pages = database.as_chunks::<PAGE_BYTES>().0.iter().flat_map(|page| &page[..KEPT_BYTES]);
    let seeds = vec![[0].iter().chain(pages).copied().collect(), log_seed()];
    let directory = tempfile::tempdir().unwrap();
    for name in ["snap", "wal"] {
        fs::create_dir_all(directory.path().join("member").join(name)).unwrap();
    }
    fs::write(directory.path().join("member/snap/db"), database).unwrap();
    let run = move |input: &[u8]| match input {
        [0, pages @ ..] => check_database(pages),
        [_, records @ ..] => read_log(records, directory.path()).is_ok(),
        [] => false,
    };
    Target { seeds, run: Box::new(run) }
}

struct Map(BTreeMap<Vec<u8>, Option<Bytes>>);

impl Rows for Map {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, Error> {
        Ok(self.0.get(row).cloned().flatten())
    }

    fn keys(&self, from: &[u8], to: &[u8], limit: usize) -> Vec<Vec<u8>> {
        let rows = self.0.range(from.to_vec()..).map(|(row, _)| row.clone());
        rows.take_while(|row| row.as_slice() < to).take(limit).collect()
    }
}

fn export(rows: Vec<RowWrite>) -> Bytes {
    let (mut machine, rows, mut file) =
        (Machine::default(), Map(rows.into_iter().collect()), Vec::new());
    machine.load(&rows).unwrap();
    Snapshot::new(&Reader::new(machine.moment(), rows), None).unwrap().write(&mut file).unwrap();
    file.into()
}

fn convert(file: &Bytes) -> io::Result<(Vec<RowWrite>, Vec<KeyValue>)> {
    let database = Database::open(file)?;
    let (mut seed, mut rows, mut live) = (Seed::new(database.compacted()?), Vec::new(), Vec::new());
    database.records(|record| seed.add(record, &mut rows).map_err(io::Error::other))?;
    rows.extend(database.auth()?.rows().map_err(io::Error::other)?);
    seed.finish(&database.leases()?, &mut rows).map_err(io::Error::other)?;
    database.live_keys(|pair| {
        live.push(pair);
        Ok(())
    })?;
    Ok((rows, live))
}

fn check_database(pages: &[u8]) -> bool {
    let mut file = Vec::new();
    for page in pages.chunks(KEPT_BYTES) {
        file.extend(page);
        file.resize(file.len().next_multiple_of(PAGE_BYTES), 0);
    }
    let Ok((rows, live)) = convert(&file.into()) else { return false };
    let snapshot = export(rows);
    assert!(verify_hash(&snapshot).unwrap());
    assert_eq!(convert(&snapshot).unwrap().1, live);
    true
}

fn with_field(start: &[u8], tag: u32, value: &[u8]) -> Vec<u8> {
    let mut message = start.to_vec();
    field::encode(tag, &value.to_vec(), &mut message);
    message
}

fn log_seed() -> Vec<u8> {
    let tree = br#"{"Root":{"Path":"/","Value":"","Children":{"1":{"Path":"/1","Value":"v"}}}}"#;
    let change = with_field(b"\x10\x00\x18\x01", 4, br#"{"peerURLs":["http://a:1"]}"#);
    let records = [
        (0, with_field(b"\x12\x00", 1, tree)),
        (1, b"\x08\x01\x10\x09".into()),
        (2, with_field(b"\x08\x01\x10\x01\x18\x01", 4, &change)),
        (2, with_field(b"\x10\x01\x18\x02", 4, b"\x12\x03PUT\x1a\x04/1/a")),
        (2, with_field(b"\x10\x01\x18\x03", 4, b"\x22\x03\x0a\x01k")),
        (3, b"\x18\x02".into()),
        (5, b"\x08\x02".into()),
    ];
    let framed = records.map(|(kind, data)| [vec![kind, data.len() as u8], data].concat());
    [vec![1], framed.concat()].concat()
}

fn read_log(mut records: &[u8], directory: &Path) -> io::Result<()> {
    let (mut log, mut snap, mut checksum) = (Vec::new(), Vec::new(), 0);
    while let [kind, length, rest @ ..] = records {
        let (data, mut record) = (rest.split_at(rest.len().min((*length).into())), Vec::new());
        records = data.1;
        if *kind == 0 {
            uint32::encode(1, &crc32c::crc32c(data.0), &mut record);
            snap = with_field(&record, 2, data.0);
            continue;
        }
        checksum = crc32c::crc32c_append(checksum, data.0);
        uint32::encode(1, &u32::from(*kind), &mut record);
        uint32::encode(2, &checksum, &mut record);
        let record = with_field(&record, 3, data.0);
        log.extend((record.len() as u64).to_le_bytes());
        log.extend(record);
    }
    fs::write(directory.join("member/wal/0-0.wal"), log).unwrap();
    fs::write(directory.join("member/snap/0-0.snap"), snap).unwrap();
    let state = DataDirectory::open(directory, None)?.unwrap().raft_state()?;
    assert!(state.undecided.values().all(|it| *it > state.commit_index && *it <= state.last_index));
    Ok(())
}
