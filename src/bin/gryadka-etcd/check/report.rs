//! The findings of `--check`, `--rehearse` and `--check-return`.

use std::collections::BTreeMap;
use std::sync::Arc;

use os::address::HttpUrl;
use service::node::context::Context;

/// The most keys that are listed for one kind of problem.
pub const MAX_LISTED_KEYS: usize = 20;

/// A problem would stop the switch. A note describes a difference.
#[derive(Default)]
pub struct Report {
    pub problems: Vec<String>,
    pub notes: Vec<String>,
    /// What a rehearsal has measured.
    pub results: Vec<String>,
    /// `None` unless etcd is running on the data directory.
    pub data: Option<LiveData>,
    /// `None` unless the other members were asked.
    pub peers: Option<Peers>,
}

/// What a comparison of the members' data needs.
pub struct Peers {
    pub context: Arc<Context>,
    pub own: u64,
    /// The members that have responded, each with a peer URL that works.
    pub urls: BTreeMap<u64, HttpUrl>,
    pub revision: i64,
}

impl Report {
    /// Returns the text to print, and whether there is no problem. `ready` ends that verdict.
    pub fn render(self, ready: &str) -> (String, bool) {
        let Report { problems, notes, results, .. } = self;
        let verdict = match problems.len() {
            0 => format!("This member is {ready}."),
            1 => "This member is not ready: 1 problem.".into(),
            count => format!("This member is not ready: {count} problems."),
        };
        let mut text = String::new();
        for (kind, lines) in [("note", &notes), ("rehearsal", &results), ("problem", &problems)] {
            for line in lines {
                text += &format!("{kind}: {}\n", line.replace(char::is_control, "\u{fffd}"));
            }
        }
        (text + &verdict, problems.is_empty())
    }
}

/// The data of a running etcd member, and upper bounds on what its conversion needs.
#[derive(Clone, Copy)]
pub struct LiveData {
    pub member: u64,
    pub is_learner: bool,
    /// The number of records in the history.
    pub versions: u64,
    pub store_bytes: u64,
    pub memory_bytes: u64,
}
