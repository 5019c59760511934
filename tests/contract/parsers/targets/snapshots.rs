//! Snapshots: the receiver accepts the same streams whatever the chunk size, and their rows survive
//! being sent again.

use storage::{
    Disk, Durability, Pair, Pairs, SimulatedDirectory, SnapshotError, SnapshotSink, SnapshotSource,
    Space, Writes,
};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::Target;

/// A snapshot's header and rows.
type Content = (Vec<u8>, Vec<Pair>);

pub fn target() -> Target {
    let pairs = [("a", "first value"), ("b", ""), ("directory/c", "last value")];
    let content = ("header".into(), pairs.map(|(key, value)| (key.into(), value.into())).into());
    Target { seeds: vec![send_and_check(&content)], run: Box::new(run) }
}

fn run(input: &[u8]) -> bool {
    let mut stream = input.to_vec();
    seal(&mut stream);
    let content = receive(&stream, usize::MAX).ok();
    let chunk_bytes = 1 + xxh3_64(&stream) as usize % stream.len().max(1);
    assert_eq!(receive(&stream, chunk_bytes).ok(), content);
    content.as_ref().map(send_and_check).is_some()
}

fn empty_disk() -> Disk {
    Disk::simulated(&SimulatedDirectory::default(), 1 << 20)
}

fn receive(stream: &[u8], chunk_bytes: usize) -> Result<Content, SnapshotError> {
    let disk = empty_disk();
    let mut sink = SnapshotSink::new(&disk, stream.len() as u64)?;
    stream.chunks(chunk_bytes).try_for_each(|chunk| sink.write(chunk))?;
    let (staged, view) = (sink.finish()?, disk.view());
    let rows = Pairs::new(&view, Space::State(staged.number()), Vec::new(), None);
    Ok((staged.header().into(), rows.map(Result::unwrap).collect()))
}

fn send_and_check(content @ (header, pairs): &Content) -> Vec<u8> {
    let (disk, mut writes) = (empty_disk(), Writes::default());
    disk.create_state(0).unwrap();
    pairs.iter().cloned().for_each(|(key, value)| writes.put(Space::State(0), key, value));
    disk.commit(writes, Durability::Later).unwrap();
    let stream = SnapshotSource::new(disk.view(), Space::State(0), header).read_at(0, usize::MAX);
    let stream = stream.unwrap();
    assert_eq!(&receive(&stream, usize::MAX).unwrap(), content);
    stream.into()
}

/// Repairs the checksum of each frame, up to the first incomplete one.
fn seal(stream: &mut [u8]) {
    let (mut rest, mut checksum) = (stream.get_mut(8..).unwrap_or_default(), 0);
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
