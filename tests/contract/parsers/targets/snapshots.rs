//! Snapshot files: the receiver publishes exactly the files that the reader accepts, whatever
//! the chunk size, and their records survive being written again.

use std::fs;
use std::path::Path;

use bytes::Bytes;
use disk::{
    Pair, RealDirectory, Received, SnapshotError, SnapshotReader, SnapshotReceiver, SnapshotWriter,
};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::Target;

type Content = (Bytes, Vec<Pair>);

pub fn target() -> Target {
    let directory = tempfile::tempdir().unwrap();
    let pairs = [("a", "first value"), ("b", ""), ("directory/c", "last value")];
    let content = ("header".into(), pairs.map(|(key, value)| (key.into(), value.into())).into());
    let seeds = vec![write_and_check(directory.path(), &content)];
    Target { seeds, run: Box::new(move |input| run(directory.path(), input)) }
}

fn run(directory: &Path, input: &[u8]) -> bool {
    let (mut file, path) = (input.to_vec(), directory.join("input"));
    seal(&mut file);
    fs::write(&path, &file).unwrap();
    let content = read(&path).ok();
    assert_eq!(receive(directory, &file), content);
    content.map(|content| write_and_check(directory, &content)).is_some()
}

fn read(path: &Path) -> Result<Content, SnapshotError> {
    let (mut reader, mut pairs) = (SnapshotReader::open(path)?, Vec::new());
    while let Some(block) = reader.next_block()? {
        pairs.extend(block);
    }
    Ok((reader.header().clone(), pairs))
}

fn receive(directory: &Path, file: &[u8]) -> Option<Content> {
    let directory = RealDirectory::at(directory).unwrap();
    let (mut receiver, mut offset) = (SnapshotReceiver::new(&directory), 0);
    for chunk in file.chunks(1 + xxh3_64(file) as usize % file.len().max(1)) {
        match receiver.take("received", offset, chunk, file.len() as u64).ok()? {
            Received::Next(next) => offset = next,
            Received::Whole(file) => return Some(read(&file.path).unwrap()),
        }
    }
    None
}

fn write_and_check(directory: &Path, content @ (header, pairs): &Content) -> Vec<u8> {
    let directory = RealDirectory::at(directory).unwrap();
    let mut writer = SnapshotWriter::create(&directory, "written", header).unwrap();
    pairs.iter().cloned().for_each(|(key, value)| writer.push(key, value).unwrap());
    let path = writer.finish().unwrap().path;
    assert_eq!(&read(&path).unwrap(), content);
    fs::read(path).unwrap()
}

/// Repairs the checksum of each frame, up to the first incomplete one.
fn seal(file: &mut [u8]) {
    let (mut rest, mut checksum) = (file.get_mut(8..).unwrap_or_default(), 0);
    while let Some((length, tail)) = rest.split_first_chunk_mut()
        && let Some((stored, tail)) = tail.split_first_chunk_mut()
        && let Some((content, tail)) =
            tail.split_at_mut_checked(u32::from_le_bytes(*length) as usize)
    {
        checksum = xxh3_64_with_seed(content, checksum);
        *stored = checksum.to_le_bytes();
        rest = tail;
    }
}
