//! Simulated files. A power cut loses unsynced data sector by sector, and tests can make the files
//! fail or run out of space.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

use crate::engine::file_system::{Directory, File};
use crate::engine::format::frame::{PHYSICAL_SECTOR, SECTOR};

/// The simulation's source of randomness. It returns a number below its argument.
pub type RandomSource<'a> = &'a mut dyn FnMut(usize) -> usize;

/// A directory in memory. Clones share it.
#[derive(Clone, Default)]
pub struct SimulatedDirectory {
    disk: Arc<Mutex<Disk>>,
    /// Which simulated process owns this handle. After a crash, handles with an older ID fail.
    run_id: u64,
}

#[derive(Default)]
struct Disk {
    /// The files by number, open or not.
    files: Vec<Content>,
    /// Maps each name to its index in `files`, as the running system sees the directory.
    names: BTreeMap<String, usize>,
    /// The same map as of the last directory sync.
    durable_names: BTreeMap<String, usize>,
    run_id: u64,
    /// How many writes and syncs succeed before one fails.
    healthy_calls: Option<u64>,
    /// Whether a failed sync drops the data that it should have written, as on Linux.
    is_forgotten: bool,
    /// The limit on the total size of all files.
    capacity_bytes: Option<usize>,
    written_bytes: usize,
}

#[derive(Clone, Default)]
struct Content {
    /// The contents as the running system sees them.
    bytes: Vec<u8>,
    /// The contents as of the last sync.
    durable: Vec<u8>,
    /// The sectors written since the last sync, in order, each with its number and content.
    written: Vec<(usize, Vec<u8>)>,
    /// Whether a sync failed and forgot what it should have written.
    has_forgotten: bool,
}

impl SimulatedDirectory {
    /// A directory with these files.
    pub fn new(files: BTreeMap<String, Vec<u8>>) -> SimulatedDirectory {
        let names = files.keys().cloned().zip(0..).collect::<BTreeMap<_, _>>();
        let files = files.into_values().map(|bytes| Content {
            durable: bytes.clone(),
            bytes,
            ..Content::default()
        });
        let files = files.collect();
        let disk = Disk { files, durable_names: names.clone(), names, ..Disk::default() };
        SimulatedDirectory { disk: Arc::new(Mutex::new(disk)), run_id: 0 }
    }

    /// Cuts the power. Each unsynced sector and name is lost or kept independently. All existing
    /// handles fail from now on. Returns the handle for the next process.
    pub fn cut_power(&self, random_source: RandomSource<'_>) -> SimulatedDirectory {
        let mut disk = self.lock();
        disk.run_id += 1;
        (disk.healthy_calls, disk.capacity_bytes) = (None, None);
        disk.files.iter_mut().for_each(|file| file.cut_power(random_source));
        let Disk { names, durable_names, .. } = &mut *disk;
        let all: BTreeSet<String> = names.keys().chain(durable_names.keys()).cloned().collect();
        for name in all {
            let (now, before) = (names.get(&name).copied(), durable_names.get(&name).copied());
            if now != before {
                match if random_source(2) == 0 { now } else { before } {
                    Some(number) => names.insert(name, number),
                    None => names.remove(&name),
                };
            }
        }
        *durable_names = names.clone();
        SimulatedDirectory { disk: self.disk.clone(), run_id: disk.run_id }
    }

    /// Like [`SimulatedDirectory::cut_power`], but also fills a 4 KiB physical sector that was
    /// being written with random bytes, destroying even its durable data. This hits one sector of
    /// each file that has unsynced writes and whose name satisfies `is_affected`.
    pub fn cut_power_tearing(
        &self,
        is_affected: impl Fn(&str) -> bool,
        random_source: RandomSource<'_>,
    ) -> SimulatedDirectory {
        let disk = self.lock();
        let mut torn = Vec::new();
        for (_, number) in disk.names.iter().filter(|(name, _)| is_affected(name)) {
            let written = &disk.files[*number].written;
            if !written.is_empty() {
                torn.push((
                    *number,
                    written[random_source(written.len())].0 * SECTOR / PHYSICAL_SECTOR,
                ));
            }
        }
        drop(disk);
        let next = self.cut_power(random_source);
        for (number, sector) in torn {
            let file = &mut self.lock().files[number];
            if let Some(sector) = file.durable.chunks_mut(PHYSICAL_SECTOR).nth(sector) {
                sector.fill_with(|| random_source(256) as u8);
            }
            file.bytes = file.durable.clone();
        }
        next
    }

    /// Ends the process without a power cut: all that was written stays.
    pub fn kill(&self) -> SimulatedDirectory {
        let mut disk = self.lock();
        disk.run_id += 1;
        (disk.healthy_calls, disk.capacity_bytes) = (None, None);
        SimulatedDirectory { disk: self.disk.clone(), run_id: disk.run_id }
    }

    /// Makes all writes and syncs fail after `calls` more have succeeded. With `is_forgotten`, a
    /// failed sync drops its data as Linux does: readers still see it, but it is never written.
    /// Otherwise some of the data may survive, as when the power is about to fail.
    pub fn fail_after(&self, calls: u64, is_forgotten: bool) {
        let mut disk = self.lock();
        (disk.healthy_calls, disk.is_forgotten) = (Some(calls), is_forgotten);
    }

    /// Whether the failure that `fail_after` scheduled has begun.
    pub fn has_failed(&self) -> bool {
        self.lock().healthy_calls == Some(0)
    }

    /// Limits the total size of all files.
    pub fn set_capacity(&self, bytes: Option<usize>) {
        self.lock().capacity_bytes = bytes;
    }

    /// The total size of all files.
    pub fn size_bytes(&self) -> usize {
        self.lock().size_bytes()
    }

    /// The total bytes written to all files so far. Ranges that were cleared do not count.
    pub fn written_bytes(&self) -> usize {
        self.lock().written_bytes
    }

    /// The contents of all files, by name.
    pub fn files(&self) -> BTreeMap<String, Vec<u8>> {
        let disk = self.lock();
        let file =
            |(name, number): (&String, &usize)| (name.clone(), disk.files[*number].bytes.clone());
        disk.names.iter().map(file).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Disk> {
        self.disk.lock().expect("nothing panics in the middle of a change")
    }

    fn lock_alive(&self) -> io::Result<MutexGuard<'_, Disk>> {
        let disk = self.lock();
        match disk.run_id == self.run_id {
            true => Ok(disk),
            false => Err(io::Error::other("the power was cut")),
        }
    }
}

impl Disk {
    fn size_bytes(&self) -> usize {
        self.names.values().map(|number| self.files[*number].bytes.len()).sum()
    }

    /// Counts a write or sync against `healthy_calls`, and fails once they are used up.
    fn call(&mut self) -> io::Result<()> {
        match &mut self.healthy_calls {
            Some(0) => Err(io::Error::other("the disk is broken")),
            Some(calls) => {
                *calls -= 1;
                Ok(())
            }
            None => Ok(()),
        }
    }
}

impl Content {
    fn write(&mut self, bytes: &[u8], offset: usize) {
        let end = offset + bytes.len();
        self.bytes.resize(self.bytes.len().max(end), 0);
        self.bytes[offset..end].copy_from_slice(bytes);
        for sector in offset / SECTOR..end.div_ceil(SECTOR) {
            let content = &self.bytes[sector * SECTOR..self.bytes.len().min((sector + 1) * SECTOR)];
            self.written.push((sector, content.to_vec()));
        }
    }

    fn cut_power(&mut self, random_source: RandomSource<'_>) {
        if self.written.is_empty() && !self.has_forgotten {
            return;
        }
        // Apply the writes in random order, as a disk may, so an older version of a sector can win.
        while !self.written.is_empty() {
            let sector = self.written.swap_remove(random_source(self.written.len()));
            if random_source(2) == 0 {
                self.keep(&sector);
            }
        }
        self.bytes = self.durable.clone();
        self.has_forgotten = false;
    }

    fn forget(&mut self) {
        self.written.clear();
        self.has_forgotten = true;
    }

    fn sync(&mut self) {
        std::mem::take(&mut self.written).iter().for_each(|sector| self.keep(sector));
    }

    fn keep(&mut self, (sector, content): &(usize, Vec<u8>)) {
        let begin = sector * SECTOR;
        let end = begin + content.len();
        self.durable.resize(self.durable.len().max(end), 0);
        self.durable[begin..end].copy_from_slice(content);
    }
}

struct SimulatedFile {
    directory: SimulatedDirectory,
    number: usize,
}

impl Directory for SimulatedDirectory {
    fn names(&self) -> io::Result<Vec<String>> {
        Ok(self.lock_alive()?.names.keys().cloned().collect())
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn File>> {
        let mut disk = self.lock_alive()?;
        disk.call()?;
        let number = disk.files.len();
        disk.files.push(Content::default());
        disk.names.insert(name.into(), number);
        Ok(Arc::new(SimulatedFile { directory: self.clone(), number }))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn File>> {
        let number = self.lock_alive()?.names.get(name).copied();
        let number = number.ok_or(io::Error::from(io::ErrorKind::NotFound))?;
        Ok(Arc::new(SimulatedFile { directory: self.clone(), number }))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut disk = self.lock_alive()?;
        disk.call()?;
        disk.names.remove(name).map(drop).ok_or(io::ErrorKind::NotFound.into())
    }

    fn rename(&self, name: &str, to: &str) -> io::Result<()> {
        let mut disk = self.lock_alive()?;
        disk.call()?;
        let number = disk.names.remove(name).ok_or(io::Error::from(io::ErrorKind::NotFound))?;
        disk.names.insert(to.into(), number);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut disk = self.lock_alive()?;
        disk.call()?;
        disk.durable_names = disk.names.clone();
        Ok(())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let (taken, capacity) = (self.size_bytes(), self.lock_alive()?.capacity_bytes);
        Ok(capacity.map_or(u64::MAX, |capacity| capacity.saturating_sub(taken) as u64))
    }

    fn capacity_bytes(&self) -> Option<u64> {
        self.lock_alive().ok()?.capacity_bytes.map(|bytes| bytes as u64)
    }

    fn path(&self, name: &str) -> PathBuf {
        PathBuf::from("simulated").join(name)
    }
}

impl File for SimulatedFile {
    fn size_bytes(&self) -> io::Result<u64> {
        Ok(self.directory.lock_alive()?.files[self.number].bytes.len() as u64)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let disk = self.directory.lock_alive()?;
        let bytes = disk.files[self.number].bytes.get(offset as usize..).unwrap_or_default();
        let bytes = bytes.get(..buffer.len()).ok_or(io::ErrorKind::UnexpectedEof)?;
        buffer.copy_from_slice(bytes);
        Ok(())
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut disk = self.directory.lock_alive()?;
        disk.call()?;
        let end = offset as usize + bytes.len();
        let more = end.saturating_sub(disk.files[self.number].bytes.len());
        if disk.capacity_bytes.is_some_and(|it| more > 0 && disk.size_bytes() + more > it) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        disk.files[self.number].write(bytes, offset as usize);
        disk.written_bytes += bytes.len();
        Ok(())
    }

    fn clear(&self, offset: u64, bytes: u64) -> io::Result<()> {
        self.write_at(&vec![0; bytes as usize], offset)?;
        self.directory.lock().written_bytes -= bytes as usize;
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut disk = self.directory.lock_alive()?;
        if let Err(error) = disk.call() {
            if disk.is_forgotten {
                disk.files[self.number].forget();
            }
            return Err(error);
        }
        disk.files[self.number].sync();
        Ok(())
    }
}
