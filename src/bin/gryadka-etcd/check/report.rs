//! The findings of `--check`.

/// The most keys that are listed for one kind of problem.
pub const MAX_LISTED_KEYS: usize = 20;

/// A problem would stop the switch from etcd. A note describes a difference.
#[derive(Default)]
pub struct Report {
    pub problems: Vec<String>,
    pub notes: Vec<String>,
    /// What a rehearsal has measured.
    pub results: Vec<String>,
    /// `None` unless etcd is running on the data directory.
    pub data: Option<LiveData>,
}

/// The data of a running etcd member, and upper bounds on what its conversion needs.
#[derive(Clone, Copy)]
pub struct LiveData {
    pub member: u64,
    /// The number of records in the history.
    pub versions: u64,
    pub store_bytes: u64,
    pub memory_bytes: u64,
}
