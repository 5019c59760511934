//! Checks that the members can store a set of writes, before the first one is sent. `Growth`
//! estimates the space that the writes need, and `Members` compares it with each member's metrics.

mod growth;
pub mod history;
mod member;

use std::collections::BTreeSet;
use std::time::Duration;

use client::Operator;
use futures::future::join_all;
use os::terminal::warn;

pub use self::growth::Growth;
use self::member::Member;
use crate::cluster::{ClusterHandle, Node, may_pass};
use crate::status::metrics::Metrics;

const TIMEOUT: Duration = Duration::from_secs(5);

/// The members that have reported their free space, with their URLs.
pub struct Members(Vec<(String, Member)>);

impl Members {
    pub async fn read(cluster: &ClusterHandle) -> Members {
        let given = cluster.ask_all(async |node| Metrics::read(node, TIMEOUT).await).await;
        let others = other_members(cluster).await;
        let reads = join_all(others.iter().map(|node| Metrics::read(node, TIMEOUT))).await;
        let urls = cluster.urls().into_iter().chain(others.iter().map(Operator::url));
        let mut members = Vec::new();
        for (url, metrics) in urls.zip(given.into_iter().chain(reads)) {
            match metrics {
                Ok(metrics) => members.push((url.to_owned(), Member(metrics))),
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

/// Finds the members that are not in `cluster`, if their advertised URLs lead to the same cluster.
async fn other_members(cluster: &ClusterHandle) -> Vec<Operator> {
    let get = async |node: &Node| node.get("/v2/members", TIMEOUT).await;
    let list = cluster.ask_any(Duration::ZERO, may_pass, get).await.unwrap_or_default();
    let given = BTreeSet::from_iter(cluster.urls());
    let Some(members) = list["members"].as_array().filter(|all| all.len() > given.len()) else {
        return Vec::new();
    };
    let Some(id) = cluster.id().await else { return Vec::new() };
    let advertised = members.iter().filter_map(|member| member["clientURLs"][0].as_str());
    let checked = advertised.filter(|url| !given.contains(url)).map(async |url| {
        let node = Operator::new(url);
        (node.cluster_id(cluster.timeouts().dial).await.ok()?? == id).then_some(node)
    });
    join_all(checked).await.into_iter().flatten().collect()
}
