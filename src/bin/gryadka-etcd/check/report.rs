//! The findings of `--check`.

/// A problem would stop the switch from etcd. A note describes a difference.
#[derive(Default)]
pub struct Report {
    pub problems: Vec<String>,
    pub notes: Vec<String>,
}
