//! Parses the replies of the Lua scripts that run an acceptor inside Redis. Each is a list: a word
//! that names the kind of `Reply`, and then its fields in a fixed order.
//!
//! The replies use these terms:
//!
//! - The *fence* is the lowest *epoch* (configuration number) and *age* (garbage collection number)
//!   that the acceptor serves. It keeps out proposers that have missed either change.
//! - The *floor* bounds the ballot counters and indices of all garbage-collected registers. An
//!   absent register starts from it, so that these numbers never decrease.
//! - A *store version* is the epoch in which a store was admitted, and its *generation*: a count
//!   and a random *tag*. The other acceptors record it, to detect a stale copy of the store.
//! - A *claim* is the version that a store reports for them to record. It also lists the tags
//!   *tried* in earlier attempts to begin that generation, as they may have recorded one of those.
//! - A *hint* tells readers of the change feed that a key has accepted a value, which may never be
//!   chosen.
//! - A value's *lineage* lists its latest changes. Listings use only its *annotation*: the kind of
//!   the last change, and the TTL.

use std::collections::BTreeMap;

use caspaxos::{
    AcceptorId, AcceptorStatus, Age, Annotation, Ballot, CollectedKeys, Epoch, FeedPosition, Fence,
    Hint, ListEntry, ListPage, Observed, RegisterValue, Reply, StoreClaim, StoreVersion,
    TombstoneFloor,
};
use identity::generation::{Claim, Generation};
use identity::{BadClusterId, FeatureLevel, Nonce};
use kv::Key;
use redis::Value as RedisValue;
use storage::encoding::decode;

pub struct ScriptReply {
    pub reply: Reply,
    /// Whether two different values arrived under one ballot, which violates the protocol.
    pub is_alarm: bool,
}

/// Parses a script's reply. The error describes what is wrong with it.
pub fn parse(answer: RedisValue) -> Result<ScriptReply, String> {
    let RedisValue::Array(fields) = answer else {
        return Err(format!("a Lua script returned {answer:?} instead of a list"));
    };
    let mut fields = Fields(fields.into_iter());
    let kind = fields.text()?;
    let mut is_alarm = false;
    let reply = match kind.as_str() {
        "prepared" => Reply::Prepared { accepted: fields.ballot()?, value: fields.value()? },
        "accepted" => Reply::Accepted,
        "conflict" => {
            let seen = fields.ballot()?;
            is_alarm = fields.text()? == "alarm";
            Reply::Conflict { seen }
        }
        "was_read" => Reply::was_read(fields.ballot()?, &fields.value()?),
        "listed" => Reply::Listed(fields.page()?.0),
        "scanned" => {
            let (page, annotations) = fields.page()?;
            Reply::Observed(Observed::Scanned(page, annotations))
        }
        "gap" => Reply::Observed(Observed::Gap(fields.position()?)),
        "hints" => Reply::Observed(fields.hints()?),
        "full" => Reply::Full,
        "fenced" => Reply::Fenced(fields.fence()?),
        "raised" => {
            let is_aged = fields.text()? == "aged";
            Reply::FenceRaised { is_aged, fence: fields.fence()? }
        }
        "not_a_member" => Reply::NotAMember,
        "other_cluster" => Reply::OtherCluster {
            held: fields.text()?.parse().map_err(|bad: BadClusterId| bad.to_string())?,
        },
        "other_acceptor" => {
            let held = fields.text()?;
            let (held, level) = held.split_once(" at feature level ").unwrap_or((&held, "1"));
            if !level.parse().is_ok_and(|level| FeatureLevel::new(level).is_supported()) {
                return Err(format!("its data is at feature level {level}; upgrade this node"));
            }
            return Err(format!(
                "it keeps the registers of acceptor {held}; give each acceptor a server of its own"
            ));
        }
        "unconfirmed" => Reply::Unconfirmed(fields.claim()?),
        // The acceptor returns the newest version that it has recorded for another acceptor.
        "noted" => Reply::Noted(fields.store_version()?),
        // The store is known not to be a stale copy, and now serves.
        "confirmed" => Reply::Confirmed(fields.store_version()?),
        // The store has begun a new generation, so that earlier copies can be detected as stale.
        "marked" => Reply::Marked(fields.store_version()?),
        "behind" => Reply::Behind,
        "too_high" => Reply::TooHigh,
        "not_empty" => Reply::NotEmpty,
        "removed" => Reply::Removed { is_gone: fields.text()? == "gone" },
        "wiped" => Reply::Wiped,
        "status" => Reply::Status(fields.status()?),
        kind => return Err(format!("a Lua script returned the unknown reply {kind:?}")),
    };
    Ok(ScriptReply { reply, is_alarm })
}

/// Whether the reply is from a wipe that has more to remove, and must be run again.
pub fn is_wiping(answer: &RedisValue) -> bool {
    let RedisValue::Array(fields) = answer else { return false };
    fields.first() == Some(&RedisValue::BulkString(b"wiping".to_vec()))
}

struct Fields(std::vec::IntoIter<RedisValue>);

impl Fields {
    fn status(&mut self) -> Result<AcceptorStatus, String> {
        Ok(AcceptorStatus {
            fence: self.fence()?,
            cluster: match self.text()?.as_str() {
                "" => None,
                id => Some(id.parse().map_err(|bad: BadClusterId| bad.to_string())?),
            },
            nonce: Nonce(self.digits()?),
            claim: self.claim()?,
            is_confirmed: self.text()? == "yes",
            known: self.known()?,
            registers: self.integer()?,
            dead: self.integer()?,
        })
    }

    /// Takes the next field. `None` stands for Lua's `false`, which means that a field is missing.
    fn bytes(&mut self) -> Result<Option<Vec<u8>>, String> {
        match self.0.next() {
            Some(RedisValue::BulkString(bytes)) => Ok(Some(bytes)),
            Some(RedisValue::Nil) => Ok(None),
            Some(other) => Err(format!("a Lua script returned {other:?} instead of a string")),
            None => Err("a Lua script returned a truncated reply".into()),
        }
    }

    fn text(&mut self) -> Result<String, String> {
        let bytes = self.bytes()?.unwrap_or_default();
        String::from_utf8(bytes).map_err(|error| format!("{error}"))
    }

    fn digits(&mut self) -> Result<u64, String> {
        let digits = self.text()?;
        digits.parse().map_err(|_| format!("the number {digits:?} is damaged"))
    }

    fn integer(&mut self) -> Result<u64, String> {
        match self.0.next() {
            Some(RedisValue::Int(number)) => u64::try_from(number).map_err(|e| e.to_string()),
            other => Err(format!("a Lua script returned {other:?} instead of a number")),
        }
    }

    /// Parses the other acceptors' names and their recorded store versions.
    fn known(&mut self) -> Result<BTreeMap<AcceptorId, StoreVersion>, String> {
        let Some(RedisValue::Array(fields)) = self.0.next() else {
            return Err("a Lua script returned no list of acceptors".into());
        };
        let (mut fields, mut known) = (Fields(fields.into_iter()), BTreeMap::new());
        while fields.0.len() > 0 {
            let (id, text) = (AcceptorId::from(fields.text()?.as_str()), fields.text()?);
            // A version is three zero-padded 20-digit numbers in a row: epoch, count and tag.
            let part = |at: usize| {
                let digits = text.get(20 * at..20 * at + 20).and_then(|it| it.parse().ok());
                digits.ok_or_else(|| format!("the store version {text:?} is damaged"))
            };
            let generation = Generation { count: part(1)?, tag: part(2)? };
            known.insert(id, StoreVersion { epoch: Epoch(part(0)?), generation });
        }
        Ok(known)
    }

    fn claim(&mut self) -> Result<StoreClaim, String> {
        let StoreVersion { epoch, generation } = self.store_version()?;
        let tried = self.text()?;
        let tag = |text: &str| text.parse().map_err(|_| format!("the tag {text:?} is damaged"));
        let tried = tried.split_whitespace().map(tag).collect::<Result<_, String>>()?;
        Ok(StoreClaim { epoch, claim: Claim { generation, tried } })
    }

    fn store_version(&mut self) -> Result<StoreVersion, String> {
        let epoch = Epoch(self.digits()?);
        let generation = Generation { count: self.digits()?, tag: self.digits()? };
        Ok(StoreVersion { epoch, generation })
    }

    fn fence(&mut self) -> Result<Fence, String> {
        let (epoch, age) = (Epoch(self.digits()?), Age(self.digits()?));
        let floor = TombstoneFloor { counter: self.digits()?, index: self.digits()? };
        let collected = match self.bytes()?.unwrap_or_default().as_slice() {
            [] => CollectedKeys::default(),
            bytes => decode(bytes).map_err(|why| format!("a batch is damaged: {why}"))?,
        };
        let configuration = match self.bytes()? {
            None => None,
            Some(text) => {
                let parsed = serde_json::from_slice(&text);
                Some(parsed.map_err(|error| {
                    format!(
                        "the configuration is damaged, or was written by another release: {error}"
                    )
                })?)
            }
        };
        Ok(Fence { epoch, configuration, age, floor, collected })
    }

    fn ballot(&mut self) -> Result<Ballot, String> {
        let text = self.text()?;
        Ballot::from_sortable(&text).ok_or_else(|| format!("the ballot {text:?} is damaged"))
    }

    fn value(&mut self) -> Result<RegisterValue, String> {
        match self.bytes()? {
            None => Ok(RegisterValue::default()),
            Some(bytes) => decode(&bytes).map_err(|why| format!("a value is damaged: {why}")),
        }
    }

    fn position(&mut self) -> Result<FeedPosition, String> {
        let feed = u64::from_str_radix(&self.text()?, 16).map_err(|error| error.to_string())?;
        Ok(FeedPosition::new(feed, self.integer()?))
    }

    fn hints(&mut self) -> Result<Observed, String> {
        let next = self.position()?;
        let hints = (0..self.0.len()).map(|_| decode(&self.bytes()?.unwrap_or_default()));
        // Treat a corrupt hint as a gap in the change feed, which only costs a scan.
        let hints: Result<Vec<Hint>, String> = hints.collect();
        Ok(hints.map_or(Observed::Gap(next), |hints| Observed::Hints(hints, next)))
    }

    fn page(&mut self) -> Result<(ListPage, Vec<Option<Annotation>>), String> {
        let mut annotations = Vec::new();
        let is_cut = self.text()? == "more";
        let mut entries = Vec::with_capacity(self.0.len() / 3);
        while self.0.len() > 0 {
            let text = self.text()?;
            let key = Key::try_from(text.as_str()).map_err(|error| error.to_string())?;
            let accepted = self.ballot()?;
            let RegisterValue { record, lineage, .. } = self.value()?;
            entries.push(ListEntry { key, accepted, record });
            annotations.push(lineage.annotation());
        }
        let last = entries.last().map(|entry| entry.key.clone());
        Ok((ListPage { entries, more_after: last.filter(|_| is_cut) }, annotations))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_that_no_script_gives_are_errors() {
        let text = |text: &str| RedisValue::BulkString(text.into());
        let zero = text(&Ballot::ZERO.to_sortable());
        let bad = [
            RedisValue::Nil,
            RedisValue::Array(vec![]),
            RedisValue::Array(vec![text("promised")]),
            RedisValue::Array(vec![text("prepared"), text("7")]),
            RedisValue::Array(vec![text("prepared"), zero.clone()]),
            RedisValue::Array(vec![text("prepared"), zero.clone(), text("\u{9}")]),
            RedisValue::Array(vec![text("fenced"), text("seven")]),
            RedisValue::Array(vec![text("listed"), text(""), text(""), zero]),
        ];
        for answer in bad {
            assert!(parse(answer.clone()).is_err(), "{answer:?}");
        }
    }
}
