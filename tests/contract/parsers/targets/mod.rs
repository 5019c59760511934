//! Fuzz targets. Those of checksummed formats repair the checksums of their input, so that
//! mutations reach the code behind them.

mod archives;
mod backups;
mod batches;
mod etcd;
mod forms;
#[path = "../../../it/support/plain_proposers.rs"]
mod plain_proposers;
mod portions;
mod recovery;
mod redis;
mod snapshots;

/// Panics if a property is violated. Returns whether the parser accepted the input.
type Run = Box<dyn FnMut(&[u8]) -> bool>;

pub struct Target {
    /// Valid inputs to mutate.
    pub seeds: Vec<Vec<u8>>,
    pub run: Run,
}

pub fn by_name(name: &str) -> Option<Target> {
    Some(match name {
        "archives" => archives::target(),
        "backups" => backups::target(),
        "batches" => batches::target(),
        "etcd" => etcd::target(),
        "forms" => forms::target(),
        "portions" => portions::target(),
        "recovery" => recovery::target(),
        "redis" => redis::target(),
        "snapshots" => snapshots::target(),
        _ => return None,
    })
}
