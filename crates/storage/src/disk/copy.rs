//! Copies an open store into a new one.

use std::ops::Bound;

use super::writes::{STATES, Space};
use super::{Disk, SEGMENT_BYTES, behind, broken, lock_directory};
use crate::engine::{Change, Directory, Error, Loader, Log, RESERVE_BYTES, RealDirectory};
use crate::error::StoreError;

/// The bytes copied per commit. A commit must fit in a segment, even in a simulation's small ones.
const PAGE_BYTES: usize = 4 << 10;

impl Disk {
    /// Creates a store in an empty directory, with the present contents of this one. Fails early if
    /// the copy would use up this store's reserved disk space.
    pub fn copy_to_directory(
        &self,
        directory: &RealDirectory,
    ) -> Result<(), Box<dyn std::error::Error>> {
        let copy_bytes = self.size_bytes().next_multiple_of(SEGMENT_BYTES.into());
        let needed_bytes = copy_bytes + self.cleaning_bytes() + RESERVE_BYTES;
        let free_bytes = directory.free_bytes()?;
        if free_bytes < needed_bytes {
            let (needed, free) = (needed_bytes >> 20, free_bytes >> 20);
            return Err(
                format!("the copy needs up to {needed} MiB, and {free} MiB are free").into()
            );
        }
        let (target, _) = Log::open(lock_directory(directory)?, SEGMENT_BYTES, rand::random())?;
        Ok(self.copy_to_log(target)?)
    }

    /// Durably writes the present contents into an empty store, which must be reopened before any
    /// other use.
    pub fn copy_to(&self, target: &Disk) -> Result<(), StoreError> {
        self.copy_to_log(target.log().clone()).map_err(broken)
    }

    fn copy_to_log(&self, target: Log) -> Result<(), Error> {
        let target = Loader::new(target);
        let view = self.log().view();
        let states = view.keys(STATES, (Bound::Unbounded, Bound::Unbounded), usize::MAX);
        let states = states.into_iter().filter_map(|key| key.try_into().ok());
        let states = states.map(|key| Space::State(u32::from_be_bytes(key)));
        for space in Space::NAMED.into_iter().chain(states).map(Space::number).chain([STATES]) {
            let mut from = Vec::new();
            loop {
                let page =
                    view.scan(space, (Bound::Included(&from), Bound::Unbounded), PAGE_BYTES)?;
                let Some((last, _)) = page.last() else { break };
                from = behind(last);
                let puts = page.iter().map(|(key, value)| Change::Put { space, key, value });
                target.append(&Vec::from_iter(puts))?;
            }
        }
        target.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Durability, SimulatedDirectory, Writes};

    #[test]
    fn a_copy_of_many_segments_has_every_space_after_a_power_cut() {
        let open = |directory: &SimulatedDirectory| Disk::simulated(directory, 16 << 10);
        let source = open(&SimulatedDirectory::default());
        source.create_state(3).unwrap();
        let spaces = Vec::from_iter(Space::NAMED.into_iter().chain([Space::State(3)]));
        for number in 0..100_u8 {
            let mut writes = Writes::default();
            spaces.iter().for_each(|space| writes.put(*space, [number], vec![number; 200]));
            source.commit(writes, Durability::Later).unwrap();
        }
        let directory = SimulatedDirectory::default();
        let target = open(&directory);
        source.copy_to(&target).unwrap();
        assert_eq!(target.key_count(Space::Registers), 0, "the copy has an index in memory");
        let copy = open(&directory.cut_power(&mut |_| 1));
        for space in spaces {
            let pairs = |disk: &Disk| disk.view().scan(space, b"", None, usize::MAX).unwrap();
            assert_eq!(pairs(&copy).len(), 100);
            assert_eq!(pairs(&copy), pairs(&source));
        }
    }
}
