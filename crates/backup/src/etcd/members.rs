//! The members of an etcd cluster, and the log entries that change them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use bytes::Bytes;
use prost::Message;
use serde::Deserialize;

use crate::etcd::source::corrupt;

const ADD: i32 = 0;
const REMOVE: i32 = 1;
const UPDATE: i32 = 2;
const ADD_LEARNER: i32 = 3;

/// The member attributes that Raft needs.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
pub struct Member {
    /// The URLs at which other members reach this one. Never empty.
    #[serde(rename = "peerURLs")]
    pub peer_urls: Vec<String>,
    /// Whether the member is a learner, which has no vote.
    #[serde(default, rename = "isLearner")]
    pub is_learner: bool,
}

/// The current and the removed members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// The current members, by ID.
    pub current: BTreeMap<u64, Member>,
    /// IDs that may not be used again.
    pub removed: BTreeSet<u64>,
}

/// etcd's `raftpb.ConfChange`. `kind` is one of the constants above, and `context` is the member as
/// JSON.
#[derive(Message)]
pub struct ConfChange {
    #[prost(int32, tag = "2")]
    kind: i32,
    #[prost(uint64, tag = "3")]
    id: u64,
    #[prost(bytes = "bytes", tag = "4")]
    context: Bytes,
}

#[derive(Deserialize)]
struct Addition {
    #[serde(default, rename = "isPromote")]
    is_promotion: bool,
}

pub fn parse_id(text: &[u8]) -> io::Result<u64> {
    let id = str::from_utf8(text).ok().and_then(|text| u64::from_str_radix(text, 16).ok());
    id.filter(|id| *id != 0).ok_or_else(|| corrupt("invalid member ID"))
}

pub fn parse_member(json: &[u8]) -> io::Result<Member> {
    let member = serde_json::from_slice(json).ok();
    member.filter(|it: &Member| !it.peer_urls.is_empty()).ok_or_else(|| corrupt("invalid member"))
}

impl Members {
    /// Applies a membership change, unless etcd would have rejected it. etcd's limit on learners is
    /// not stored, so a second learner is added only if `recorded`, the database's list, has it.
    pub(crate) fn apply(&mut self, change: &ConfChange, recorded: &Members) -> io::Result<()> {
        let ConfChange { kind, id, ref context } = *change;
        let is_promotion =
            serde_json::from_slice(context).is_ok_and(|it: Addition| it.is_promotion);
        let exists = self.current.contains_key(&id);
        match kind {
            _ if self.removed.contains(&id) => {}
            REMOVE => self.removed.extend(self.current.remove(&id).map(|_| id)),
            ADD | ADD_LEARNER if is_promotion => {
                self.current.entry(id).and_modify(|member| member.is_learner = false);
            }
            ADD | ADD_LEARNER | UPDATE => {
                let mut member = parse_member(context)?;
                member.is_learner =
                    self.current.get(&id).map_or(member.is_learner, |it| it.is_learner);
                let others =
                    || self.current.iter().filter(|(other, _)| **other != id).map(|it| it.1);
                let is_taken =
                    others().flat_map(|it| &it.peer_urls).any(|url| member.peer_urls.contains(url));
                let is_recorded =
                    recorded.current.contains_key(&id) || recorded.removed.contains(&id);
                let is_excess =
                    member.is_learner && others().any(|it| it.is_learner) && !is_recorded;
                // An update needs an existing member, and an addition a new one. Neither may use
                // another member's peer URL, or exceed the limit on learners.
                if exists == (kind == UPDATE) && !is_taken && !is_excess {
                    self.current.insert(id, member);
                }
            }
            _ => return Err(corrupt(format_args!("unknown membership change {kind}"))),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_that_etcd_rejected_have_no_effect() {
        let (voter, learner) = (r#"{"peerURLs":["@"]}"#, r#"{"peerURLs":["@"],"isLearner":true}"#);
        let promotion = r#"{"peerURLs":null,"isPromote":true}"#;
        let mut members = Members::default();
        for (kind, id, context, url, expected) in [
            (ADD, 1, voter, "a", "1a"),
            (ADD, 1, voter, "b", "1a"),
            (ADD, 2, voter, "a", "1a"),
            (ADD_LEARNER, 2, learner, "b", "1a 2b?"),
            (ADD_LEARNER, 3, learner, "c", "1a 2b?"),
            (UPDATE, 2, voter, "a", "1a 2b?"),
            (UPDATE, 2, voter, "c", "1a 2c?"),
            (UPDATE, 3, voter, "d", "1a 2c?"),
            (ADD, 3, promotion, "", "1a 2c?"),
            (ADD, 2, promotion, "", "1a 2c"),
            (REMOVE, 1, "", "", "2c"),
            (ADD, 1, voter, "a", "2c"),
            (REMOVE, 3, "", "", "2c"),
            (ADD, 3, voter, "a", "2c 3a"),
        ] {
            let change = ConfChange { kind, id, context: context.replace('@', url).into() };
            members.apply(&change, &Members::default()).unwrap();
            let shown = members.current.iter().map(|(id, it)| {
                format!("{id}{}{}", it.peer_urls[0], if it.is_learner { "?" } else { "" })
            });
            assert_eq!(Vec::from_iter(shown).join(" "), expected, "{change:?}");
        }
    }
}
