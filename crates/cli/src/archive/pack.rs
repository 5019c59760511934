//! A pack: one file that holds many of an archive's small files, unchanged and with their names. A
//! file that is not in a pack is *loose*. No other module sees a difference.
//!
//! A pack starts with the length of its table in eight big-endian bytes. The table is a Zstandard
//! frame with a checksum, and has a line `NAME LENGTH` for each file. The files' bytes follow.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fs::{self, File};
use std::io::{self, BufWriter, Read, Seek, SeekFrom, Take, Write};
use std::path::Path;
use std::sync::Arc;

use super::name::FileName;

/// The most files in a pack. It bounds the disk space that packing an old archive needs.
const MAX_FILES: usize = 4096;

/// Where a pack holds a file.
pub struct Place {
    pack: Arc<Path>,
    start: u64,
    length: u64,
}

impl Place {
    pub fn open(&self) -> io::Result<Take<File>> {
        let mut file = File::open(&self.pack)?;
        file.seek(SeekFrom::Start(self.start))?;
        Ok(file.take(self.length))
    }
}

/// The contents of all packs in a directory.
#[derive(Default)]
pub struct Packs {
    pub places: BTreeMap<FileName, Place>,
    /// What is wrong with each pack that cannot be read. Its files count as missing.
    pub faults: Vec<String>,
}

impl Packs {
    /// Adds the contents of a pack, unless it has just been deleted.
    pub fn read(&mut self, pack: &Path) {
        match read_table(&pack.into()) {
            Ok(places) => self.places.extend(places),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => self.faults.push(format!(
                "{}: it is damaged: {error}; delete it once you no longer need its period",
                pack.display()
            )),
        }
    }

    /// The packs that hold nothing but these files.
    pub fn holding_only(&self, names: &[FileName]) -> BTreeSet<&Path> {
        let names: HashSet<_> = names.iter().collect();
        let packs = |is_named: bool| {
            let places = self.places.iter().filter(|(name, _)| names.contains(name) == is_named);
            BTreeSet::from_iter(places.map(|(_, place)| &*place.pack))
        };
        &packs(true) - &packs(false)
    }
}

/// One round of packing. Loose files are deleted only in the round after the one that packs them,
/// so that a program that has listed the directory in between can still copy them.
pub struct Round {
    /// The loose files that are also in a pack.
    pub redundant: Vec<FileName>,
    /// The files of each new pack: one timeline's oldest, in the order in which they were written.
    pub packs: Vec<Vec<FileName>>,
}

impl Round {
    /// Plans a round for the sorted `loose` files. Full backups stay loose.
    pub fn plan(loose: &[FileName], is_packed: impl Fn(&FileName) -> bool) -> Round {
        let small = loose.iter().copied().filter(|file| !file.is_full());
        let (redundant, new): (Vec<_>, Vec<_>) = small.partition(is_packed);
        let mut timelines = BTreeMap::<_, Vec<_>>::new();
        for file in new {
            timelines.entry((file.link().history, file.timeline)).or_default().push(file);
        }
        timelines.values_mut().for_each(|files| files.truncate(MAX_FILES));
        Round { redundant, packs: timelines.into_values().collect() }
    }
}

/// Writes these loose files of `directory` into `pack`, and syncs it.
pub fn write_pack(directory: &Path, files: &[FileName], pack: &File) -> io::Result<()> {
    let path = |name: &FileName| directory.join(name.to_string());
    let mut table = zstd::Encoder::new(Vec::new(), 0)?;
    table.include_checksum(true)?;
    for name in files {
        writeln!(table, "{name} {}", fs::metadata(path(name))?.len())?;
    }
    let (table, mut output) = (table.finish()?, BufWriter::new(pack));
    output.write_all(&(table.len() as u64).to_be_bytes())?;
    output.write_all(&table)?;
    for name in files {
        io::copy(&mut File::open(path(name))?, &mut output)?;
    }
    output.flush().and_then(|()| pack.sync_all())
}

fn read_table(pack: &Arc<Path>) -> io::Result<Vec<(FileName, Place)>> {
    let (mut file, mut length) = (File::open(pack)?, [0; size_of::<u64>()]);
    file.read_exact(&mut length)?;
    let table = zstd::decode_all((&file).take(u64::from_be_bytes(length)))?;
    let mut end = file.stream_position()?;
    let place = |line: &str| {
        let (name, length) = line.split_once(' ')?;
        let place = Place { pack: pack.clone(), start: end, length: length.parse().ok()? };
        end = end.checked_add(place.length)?;
        Some((FileName::parse(name)?, place))
    };
    match String::from_utf8_lossy(&table).lines().map(place).collect() {
        Some(places) if end == file.metadata()?.len() => Ok(places),
        Some(_) | None => Err(io::Error::other("its table does not match its contents")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::archive::name::{Kind, Link};
    use crate::keyspace::v3::when::Time;

    #[test]
    fn a_pack_is_deleted_only_with_its_last_file() {
        let names = [1, 2, 3].map(|last| {
            let link = Some(Link::start(1, 1));
            FileName { timeline: 1, after: last, last, time: Time(0), kind: Kind::Idle, link }
        });
        let place = |pack| Place { pack: Path::new(pack).into(), start: 0, length: 0 };
        let places = names.into_iter().zip(["a", "b", "b"].map(place)).collect();
        let packs = Packs { places, faults: Vec::new() };
        let deleted = |count| Vec::from_iter(packs.holding_only(&names[..count]));
        assert!(deleted(0).is_empty());
        assert_eq!(deleted(2), [Path::new("a")]);
        assert_eq!(deleted(3), [Path::new("a"), Path::new("b")]);
    }
}
