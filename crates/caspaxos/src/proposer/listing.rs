//! Lists the keys with a prefix, by merging the keys of a prepare quorum.
//!
//! A listing includes every record that was acknowledged before it began and has not changed since,
//! because a prepare quorum intersects the accept quorum that stored the record. It is not a
//! snapshot. A change that is still in flight may or may not appear, and may appear but never take
//! effect. A client that needs a stronger guarantee reads the key itself.
//!
//! `Listing` does no I/O. Its caller sends each acceptor a `request`, and passes the pages to
//! `on_scanned`.

use std::collections::BTreeMap;

use kv::{Key, KeyListing, MAX_LISTING_BYTES, Record, RequestError, Scope};

use crate::configuration::age::Age;
use crate::configuration::{AcceptorId, Configuration, Quorum};
use crate::message::observe::{Coverage, Observe};
use crate::message::page::{ListEntry, ListKind, ListPage, ListRequest};
use crate::message::{Call, Caller, Request};
use crate::register::annotation::{Annotation, Version};

/// Why a listing has no result.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ListingError {
    /// Too few acceptors answered.
    #[error("no quorum of acceptors answered the listing")]
    NoQuorum,
    /// The listing exceeds its size limit.
    #[error("the directory holds more than {limit_bytes} bytes; list a narrower one")]
    TooLarge {
        /// The bound, in bytes of keys and values.
        limit_bytes: usize,
    },
}

impl From<ListingError> for RequestError {
    fn from(error: ListingError) -> Self {
        match error {
            ListingError::NoQuorum => RequestError::Failed(error.to_string()),
            ListingError::TooLarge { .. } => RequestError::TooLarge(error.to_string()),
        }
    }
}

/// A listing in progress. Feed it pages until it is complete.
///
/// Acceptors report their keys in order. A key is *settled* once a prepare quorum has reported up
/// to it or beyond. Its newest record is then known, and is dropped if it is a tombstone.
#[derive(Debug)]
pub struct Listing {
    caller: Caller,
    configuration: Configuration,
    prefix: String,
    scope: Scope,
    /// The key up to which each acceptor has reported.
    ends: BTreeMap<AcceptorId, Extent>,
    /// The newest entry so far of each key that is not settled yet.
    open: BTreeMap<Key, ListEntry>,
    /// The live records of the settled keys, which precede those in `open`.
    records: Vec<(Key, Record)>,
    bytes: usize,
    limit_bytes: usize,
    lost: Vec<AcceptorId>,
    /// The annotations of the listed keys that have a TTL; `None` unless TTLs were requested.
    annotations: Option<BTreeMap<Key, Annotation>>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Extent {
    /// All keys up to and including this one.
    UpTo(Key),
    /// All of its keys.
    All,
}

impl Listing {
    /// The size of a page. It is small, so that other calls do not wait long behind it.
    const PAGE_BYTES: u32 = 64 << 10;

    /// Past this many buffered bytes, a listing that only asks whether any key may exist
    /// (`Scope::Any`) returns a live key without a quorum.
    const AHEAD_BYTES: usize = 1 << 20;

    /// Starts a listing of the keys that begin with `prefix`.
    pub fn new(caller: Caller, configuration: Configuration, prefix: String, scope: Scope) -> Self {
        Listing {
            caller,
            configuration,
            prefix,
            scope,
            ends: BTreeMap::new(),
            open: BTreeMap::new(),
            records: Vec::new(),
            bytes: 0,
            limit_bytes: MAX_LISTING_BYTES,
            lost: Vec::new(),
            annotations: None,
        }
    }

    /// Also lists TTLs, which needs feature level 2. Pass the pages to [`Listing::on_scanned`].
    pub fn with_leases(self) -> Self {
        Listing { annotations: Some(BTreeMap::new()), ..self }
    }

    /// Replaces the usual limit on its size.
    pub fn with_limit(self, limit_bytes: usize) -> Self {
        Listing { limit_bytes, ..self }
    }

    /// The number of the last garbage collection that the proposer knew when the listing began.
    pub fn age(&self) -> Age {
        self.caller.age
    }

    /// Returns the listing restarted from its beginning, if `caller` knows a newer configuration
    /// (epoch) or garbage collection (age) than the listing does. Otherwise it returns `None`.
    pub fn restarted(&self, caller: Caller, configuration: &Configuration) -> Option<Listing> {
        let is_newer = caller.epoch > self.caller.epoch || caller.age > self.caller.age;
        is_newer.then(|| self.again(caller, configuration))
    }

    /// Returns the listing restarted from its beginning.
    pub fn again(&self, caller: Caller, configuration: &Configuration) -> Listing {
        let listing = Listing::new(caller, configuration.clone(), self.prefix.clone(), self.scope)
            .with_limit(self.limit_bytes);
        if self.annotations.is_some() { listing.with_leases() } else { listing }
    }

    /// The acceptors to ask for their first page.
    pub fn acceptors(&self) -> &[AcceptorId] {
        &self.configuration.prepare.acceptors
    }

    /// The request for the page that starts after a key.
    pub fn request(&self, after: Option<Key>) -> Call {
        let request = ListRequest {
            kind: ListKind::Accepted,
            prefix: self.prefix.clone(),
            after,
            limit_bytes: Self::PAGE_BYTES,
        };
        self.caller.call(match self.annotations {
            None => Request::List(request),
            Some(_) => Request::Observe(Observe::Scan(Coverage::All, request)),
        })
    }

    /// Handles a page with the annotation of each entry, or `None` if the acceptor will not
    /// respond. Returns the next request for the same acceptor, if it has more.
    pub fn on_scanned(
        &mut self,
        from: AcceptorId,
        page: Option<ListPage>,
        annotations: Vec<Option<Annotation>>,
    ) -> Result<Option<Call>, ListingError> {
        let Some(page) = page else {
            self.lost.push(from);
            if self.configuration.prepare.is_out_of_reach_without(&self.lost) {
                return Err(ListingError::NoQuorum);
            }
            return Ok(None);
        };
        let settled = self.quorum_extent();
        let annotations = annotations.into_iter().chain(std::iter::repeat(None));
        let entries = page.entries.into_iter().zip(annotations);
        // Skip the cluster's reserved keys, which no client may see.
        for (entry, annotation) in entries.filter(|(entry, _)| !entry.key.is_reserved()) {
            let is_settled = settled.as_ref().is_some_and(|end| match end {
                Extent::UpTo(key) => entry.key <= *key,
                Extent::All => true,
            });
            if !is_settled {
                self.merge(entry, annotation);
            }
        }
        let next = page.more_after.clone().map(|after| self.request(Some(after)));
        self.ends.insert(from, page.more_after.map_or(Extent::All, Extent::UpTo));
        self.settle();
        if self.scope == Scope::Any && self.bytes > Self::AHEAD_BYTES {
            // Return the first live key. No quorum has confirmed it, so it may have been deleted.
            let found = self.open.iter().find(|(_, entry)| entry.record.is_live());
            self.records.extend(found.map(|(key, entry)| (key.clone(), entry.record.clone())));
        }
        match self.bytes > self.limit_bytes {
            true => Err(ListingError::TooLarge { limit_bytes: self.limit_bytes }),
            false => Ok(next),
        }
    }

    /// Keeps the entry with the highest ballot of each key.
    fn merge(&mut self, entry: ListEntry, annotation: Option<Annotation>) {
        let size_bytes = |entry: &ListEntry| KeyListing::entry_bytes(&entry.key, &entry.record);
        match self.open.get(&entry.key) {
            Some(known) if known.accepted >= entry.accepted => return,
            Some(known) => self.bytes -= size_bytes(known),
            None => {}
        }
        self.bytes += size_bytes(&entry);
        if let Some(annotations) = &mut self.annotations {
            match annotation.filter(|annotation| annotation.lease.is_some()) {
                Some(annotation) => annotations.insert(entry.key.clone(), annotation),
                None => annotations.remove(&entry.key),
            };
        }
        self.open.insert(entry.key.clone(), entry);
    }

    /// How far every acceptor of some prepare quorum has reported.
    fn quorum_extent(&self) -> Option<Extent> {
        let Quorum { acceptors, size } = &self.configuration.prepare;
        let mut ends: Vec<&Extent> = acceptors.iter().filter_map(|id| self.ends.get(id)).collect();
        ends.sort_unstable();
        ends.len().checked_sub(*size).map(|place| ends[place].clone())
    }

    /// Moves the settled keys from `open` to `records`, and drops their tombstones.
    fn settle(&mut self) {
        let mut settled = match self.quorum_extent() {
            None => return,
            Some(Extent::All) => std::mem::take(&mut self.open),
            Some(Extent::UpTo(last)) => {
                let mut rest = self.open.split_off(&last);
                let entry = rest.remove(&last);
                let mut settled = std::mem::replace(&mut self.open, rest);
                settled.extend(entry.map(|entry| (last, entry)));
                settled
            }
        };
        settled.retain(|key, entry| {
            let is_live = entry.record.is_live();
            self.bytes -= if is_live { 0 } else { KeyListing::entry_bytes(key, &entry.record) };
            is_live
        });
        self.records.extend(settled.into_iter().map(|(key, entry)| (key, entry.record)));
    }

    /// Whether a prepare quorum has reported all its keys, or `Scope::Any` has found a key.
    pub fn is_complete(&self) -> bool {
        let is_found = self.scope == Scope::Any && !self.records.is_empty();
        is_found || self.quorum_extent() == Some(Extent::All)
    }

    /// The live records with their leases, in key order.
    pub fn into_versions(self) -> Vec<(Key, Version)> {
        let annotations = self.annotations.unwrap_or_default();
        let versions = self.records.into_iter().map(|(key, record)| {
            let version = Version::new(record, annotations.get(&key).copied());
            (key, version)
        });
        versions.collect()
    }

    /// The live records, in key order.
    pub fn into_records(self) -> Vec<(Key, Record)> {
        self.records
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::{Age, Ballot, Epoch};

    fn entry(key: &str, counter: u64, value: Option<&'static str>) -> ListEntry {
        let record =
            Record { value: value.map(Into::into), created_index: 1, modified_index: counter };
        let accepted = Ballot { counter, ..Ballot::ZERO };
        ListEntry { key: Key::try_from(key).unwrap(), accepted, record }
    }

    fn listing() -> (Listing, [AcceptorId; 3]) {
        let ids = ["a1", "a2", "a3"].map(AcceptorId::from);
        (
            Listing::new(
                Caller { cluster: None, epoch: Epoch(1), age: Age::default() },
                Configuration::uniform(Epoch(1), &ids, 2, 2),
                "d/".into(),
                Scope::All,
            ),
            ids,
        )
    }

    #[test]
    fn the_newest_of_a_quorum_wins_and_tombstones_hide() {
        let (mut listing, [a1, a2, a3]) = listing();
        let first = ListPage {
            entries: vec![entry("d/a", 1, Some("old")), entry("d/b", 5, Some("kept"))],
            more_after: Some(Key::try_from("d/b").unwrap()),
        };
        assert!(listing.on_scanned(a1.clone(), Some(first), Vec::new()).unwrap().is_some());
        assert!(listing.on_scanned(a3, None, Vec::new()).unwrap().is_none());
        assert!(!listing.is_complete());
        let rest = ListPage { entries: vec![entry("d/c", 1, Some("c"))], more_after: None };
        listing.on_scanned(a1, Some(rest), Vec::new()).unwrap();
        let second = ListPage {
            entries: vec![entry("d/a", 2, Some("new")), entry("d/c", 3, None)],
            more_after: None,
        };
        listing.on_scanned(a2, Some(second), Vec::new()).unwrap();
        assert!(listing.is_complete());
        let records = listing.into_records();
        let texts: Vec<_> = records.iter().map(|(k, r)| (k.as_str(), r.text().unwrap())).collect();
        assert_eq!(texts, [("d/a", "new"), ("d/b", "kept")]);
    }

    #[test]
    fn whether_there_is_any_ends_with_the_first_live_record_of_a_quorum() {
        let (listing, [a1, a2, a3]) = listing();
        let page = |entries, more_after: Option<&str>| {
            let more_after = more_after.map(|key| Key::try_from(key).unwrap());
            Some(ListPage { entries, more_after })
        };
        let mut any = Listing { scope: Scope::Any, ..listing };
        // Acceptor a1 has missed the deletion of "d/a".
        any.on_scanned(
            a1.clone(),
            page(vec![entry("d/a", 1, Some("old"))], Some("d/a")),
            Vec::new(),
        )
        .unwrap();
        assert!(!any.is_complete());
        any.on_scanned(a2.clone(), page(vec![entry("d/a", 2, None)], Some("d/b")), Vec::new())
            .unwrap();
        assert!(!any.is_complete() && any.bytes == 0);
        // A late entry for a settled key changes nothing.
        any.on_scanned(a3, page(vec![entry("d/a", 1, Some("old"))], Some("d/a")), Vec::new())
            .unwrap();
        assert!(!any.is_complete() && any.bytes == 0);
        any.on_scanned(a1, page(vec![entry("d/c", 1, Some("c"))], Some("d/c")), Vec::new())
            .unwrap();
        assert!(!any.is_complete());
        any.on_scanned(a2, page(vec![entry("d/c", 1, Some("c"))], Some("d/c")), Vec::new())
            .unwrap();
        assert!(any.is_complete() && any.into_records().len() == 1);
    }

    #[test]
    fn a_listing_without_a_quorum_or_beyond_the_bound_is_an_error() {
        let (mut listing, [a1, a2, _]) = self::listing();
        assert_eq!(listing.on_scanned(a1, None, Vec::new()), Ok(None));
        assert_eq!(listing.on_scanned(a2, None, Vec::new()), Err(ListingError::NoQuorum));
        let (mut listing, [a1, ..]) = self::listing();
        let huge: &'static str = Box::leak("x".repeat(MAX_LISTING_BYTES).into_boxed_str());
        let page = ListPage { entries: vec![entry("d/a", 1, Some(huge))], more_after: None };
        assert_matches!(
            listing.on_scanned(a1, Some(page), Vec::new()),
            Err(ListingError::TooLarge { .. })
        );
    }
}
