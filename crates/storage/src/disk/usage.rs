//! A store's disk and memory usage, and whether either is full.

use health::capacity::{ResourceAccount, Shortage};

use super::Disk;
use super::writes::Space;
use crate::engine::{IndexMemory, RESERVE_BYTES};

impl Disk {
    /// The node's memory and disk usage, updated with whether the disk is full now.
    pub fn account(&self) -> ResourceAccount {
        ResourceAccount { is_disk_full: self.is_full(), ..self.shared_account().account() }
    }

    /// Whether the disk or the memory is full.
    pub fn rejects_growth(&self) -> bool {
        self.account().shortage().is_some()
    }

    /// Names what is full, disk or memory, if the store [rejects growth](Disk::rejects_growth).
    pub fn why_full(&self) -> &'static str {
        match self.account().shortage() {
            Some(Shortage::Disk) => "no space is left on its disk",
            _ => "its memory is full",
        }
    }

    /// For a disk that was just found full: whether compaction will free enough space.
    pub fn frees_enough(&self) -> bool {
        self.log().frees_enough()
    }

    /// The free space below which the disk counts as full.
    pub fn reserve_bytes(&self) -> u64 {
        RESERVE_BYTES + self.cleaning_bytes() + self.deletion_bytes()
    }

    /// The bytes that can be added until the disk counts as full, if the file system has a size.
    pub fn room_bytes(&self) -> Option<u64> {
        let free_bytes = Some(self.log().free_bytes()).filter(|bytes| *bytes < u64::MAX)?;
        Some(free_bytes.saturating_sub(self.reserve_bytes()))
    }

    /// The disk usage for the node's account, given the size of the keyspaces and of their history.
    /// All other records, such as the Raft log, count as `others_bytes`, like other programs'
    /// files.
    pub fn occupancy(&self, data_bytes: u64, history_bytes: u64) -> health::capacity::Usage {
        let log = self.log();
        let capacity_bytes = log.capacity_bytes();
        let own_bytes = log.free_bytes().saturating_add(log.allocated_bytes());
        let foreign_bytes = capacity_bytes.unwrap_or(0).saturating_sub(own_bytes);
        health::capacity::Usage {
            limit_bytes: capacity_bytes.map(|bytes| bytes.saturating_sub(self.reserve_bytes())),
            others_bytes: foreign_bytes + self.size_bytes().saturating_sub(data_bytes),
            live_bytes: data_bytes.saturating_sub(history_bytes),
            history_bytes,
        }
    }

    /// The memory that the store's index has allocated, with the details of one space.
    pub fn index_memory(&self, space: Space) -> IndexMemory {
        self.log().index_memory(space.number())
    }
}
