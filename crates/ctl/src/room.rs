//! Checks that the members can store a set of writes, before the first one is sent.

mod growth;
pub mod history;
mod member;

use std::collections::BTreeSet;
use std::time::Duration;

use client::{Endpoint, Operator};
use futures::future::join_all;

pub use self::growth::Growth;
use self::member::Member;
use crate::metrics;
use crate::output::warn;

const TIMEOUT: Duration = Duration::from_secs(5);

/// The members that have reported their room, with their URLs.
pub struct Members(Vec<(String, Member)>);

impl Members {
    pub async fn read(endpoints: &[Endpoint]) -> Members {
        let urls = member_urls(endpoints).await;
        let reads = urls.iter().map(async |url| metrics::read(&Operator::new(url), TIMEOUT).await);
        let mut members = Vec::new();
        for (url, metrics) in urls.iter().zip(join_all(reads).await) {
            match metrics {
                Ok(text) => members.push((url.clone(), Member(text))),
                Err(error) => warn(format!("note: a node's free space was not checked: {error}")),
            }
        }
        Members(members)
    }

    /// Says which member lacks what, if any does. See [`Member::shortage`].
    pub fn shortage(&self, growth: Growth, frees_history: bool) -> Option<String> {
        self.find(|member| member.shortage(growth, frees_history))
    }

    /// Whether the writes make `fit` discard any history.
    pub fn discard(&self, growth: Growth) -> bool {
        self.0.iter().any(|(_, member)| member.discards(growth))
    }

    /// Says which member would discard a revision, given the changes `since` that revision.
    pub fn push_out(&self, growth: Growth, since: Growth) -> Option<String> {
        self.find(|member| member.pushes_out(growth, since))
    }

    fn find(&self, problem: impl Fn(&Member) -> Option<String>) -> Option<String> {
        self.0.iter().find_map(|(url, member)| Some(format!("{url} {}", problem(member)?)))
    }
}

/// The endpoints, and the other members as far as their advertised URLs lead to the same cluster.
async fn member_urls(endpoints: &[Endpoint]) -> BTreeSet<String> {
    let mut urls = BTreeSet::from_iter(endpoints.iter().map(|it| it.url().to_owned()));
    let id_at = async |url: &str| Operator::new(url).cluster_id(TIMEOUT).await.ok().flatten();
    let lists = urls.iter().map(async |url| {
        let list = Operator::new(url).get("/v2/members", TIMEOUT).await.ok()?;
        Some((id_at(url).await?, list["members"].as_array()?.clone()))
    });
    let list = join_all(lists).await.into_iter().flatten().next();
    if let Some((id, members)) = list.filter(|(_, members)| members.len() > urls.len()) {
        let advertised = members.iter().filter_map(|member| member["clientURLs"][0].as_str());
        let checked = advertised.map(async |url| (id_at(url).await? == id).then(|| url.to_owned()));
        urls.extend(join_all(checked).await.into_iter().flatten());
    }
    urls
}
