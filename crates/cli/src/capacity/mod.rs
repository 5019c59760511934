//! Checks that the members can store a set of writes, before the first one is sent. `Growth`
//! estimates the space that the writes need, and `Members` compares it with each member's status.

mod growth;
pub mod history;
mod member;

use std::time::Duration;

use os::terminal::warn;

pub use self::growth::Growth;
use self::member::Member;
use crate::cluster::members::Skipped;
use crate::cluster::{ClusterHandle, read_status};

/// How long a member may take to send its status.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// The members that have reported their free space, with their URLs.
pub struct Members(Vec<(String, Member)>);

impl Members {
    pub async fn read(cluster: &ClusterHandle) -> Members {
        let (cluster, Skipped(skipped)) = cluster.with_all_members().await;
        for (name, why) in skipped {
            warn(format!("note: the free space of {name} was not checked: {why}"));
        }
        let reads = cluster.ask_all(async |node| read_status(node, STATUS_TIMEOUT).await).await;
        let mut members = Vec::new();
        for (url, status) in cluster.urls().into_iter().zip(reads) {
            match status {
                Ok(status) => members.push((url.to_owned(), Member(status))),
                Err(error) => warn(format!("note: a node's free space was not checked: {error}")),
            }
        }
        Members(members)
    }

    /// Describes the first member that lacks space for `growth`, if any. `frees_history` means that
    /// the writes also discard the history, whose space then counts as free.
    pub(crate) fn shortage(&self, growth: Growth, frees_history: bool) -> Option<String> {
        self.find(|member| member.shortage(growth, frees_history))
    }

    /// Whether the writes make a member in retention mode `fit` (keep what fits) discard history.
    pub(crate) fn discard(&self, growth: Growth) -> bool {
        self.0.iter().any(|(_, member)| member.discards(growth))
    }

    /// Describes a member at which the writes would push a revision out of the history, if any.
    /// `since` is the size of the changes after that revision.
    pub(crate) fn push_out(&self, growth: Growth, since: Growth) -> Option<String> {
        self.find(|member| member.pushes_out(growth, since))
    }

    fn find(&self, problem: impl Fn(&Member) -> Option<String>) -> Option<String> {
        self.0.iter().find_map(|(url, member)| Some(format!("{url} {}", problem(member)?)))
    }
}
