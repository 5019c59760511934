//! How close a store is to a full disk.

/// What a store can take until its disk counts as full, if the file system has a size.
pub fn disk_room_bytes(disk: &disk::Disk) -> Option<u64> {
    let free_bytes = Some(disk.log().free_bytes()).filter(|bytes| *bytes < u64::MAX)?;
    Some(free_bytes.saturating_sub(disk_reserve_bytes(disk)))
}

/// The free space below which a store's disk counts as full.
pub(crate) fn disk_reserve_bytes(disk: &disk::Disk) -> u64 {
    disk::RESERVE_BYTES + disk.cleaning_bytes() + disk.deletion_bytes()
}
