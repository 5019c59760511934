//! Merges the acceptors' pages of one key listing, keeping the newest version of each key.
//!
//! Listings and rescans send one request to the CASPaxos acceptors, and add each reply here until a
//! prepare quorum has replied. A *register* is one key's state at an acceptor. *Reserved* keys hold
//! the cluster's own data, and are hidden from clients.

use caspaxos::{AcceptorId, Annotation, Configuration, Lease, ListEntry, ListPage};
use kv::Key;

/// One acceptor's page of a listing.
pub struct Scanned {
    pub from: AcceptorId,
    pub page: ListPage,
    /// Extra data, such as the TTL, for each entry of the page. Empty if the request was a plain
    /// listing, which is all that a cluster at the oldest format version supports.
    pub annotations: Vec<Option<Annotation>>,
}

/// The version of a key with the highest ballot.
pub struct Newest {
    pub entry: ListEntry,
    /// The key's TTL.
    pub lease: Option<Lease>,
    /// Whether an accept quorum holds this version. Once a prepare quorum has replied, such a
    /// version is committed and no newer one is, so the key needs no further read (rule 10 of
    /// `caspaxos`).
    pub is_chosen: bool,
    /// How many acceptors of the accept list have reported this version.
    votes: usize,
}

/// The pages received so far, all for the same request.
pub struct Merged<'a> {
    configuration: &'a Configuration,
    replied: Vec<AcceptorId>,
    registers: Vec<Newest>,
    /// The key up to which every page is complete.
    end: Option<Key>,
}

impl<'a> Merged<'a> {
    pub fn new(configuration: &'a Configuration) -> Self {
        Merged { configuration, replied: Vec::new(), registers: Vec::new(), end: None }
    }

    pub fn add(&mut self, Scanned { from, page, annotations }: Scanned) {
        let accept = &self.configuration.accept;
        let votes = usize::from(accept.acceptors.contains(&from));
        self.replied.push(from);
        self.end = self.end.take().into_iter().chain(page.more_after).min();
        let mut leases = annotations.into_iter().map(|annotation| annotation?.lease);
        self.registers.extend(page.entries.into_iter().map(|entry| Newest {
            entry,
            lease: leases.next().flatten(),
            is_chosen: false,
            votes,
        }));
        self.registers.sort_by(|Newest { entry: one, .. }, Newest { entry: other, .. }| {
            one.key.cmp(&other.key).then_with(|| other.accepted.cmp(&one.accepted))
        });
        self.registers.dedup_by(|other, newest| {
            let is_same_key = other.entry.key == newest.entry.key;
            if is_same_key && other.entry.accepted == newest.entry.accepted {
                newest.votes += other.votes;
            }
            is_same_key
        });
        // Drop the keys after `end`: an acceptor whose page ends earlier may have a newer version.
        self.registers.retain_mut(|register| {
            register.is_chosen = register.votes >= accept.size;
            let key = &register.entry.key;
            self.end.as_ref().is_none_or(|end| key <= end)
        });
    }

    pub fn has_quorum(&self) -> bool {
        self.configuration.prepare.is_met_by(&self.replied)
    }

    pub fn is_chosen(&self) -> bool {
        self.registers.iter().all(|it| it.is_chosen || it.entry.key.is_reserved())
    }

    /// Returns clients' registers in key order, tombstones included, and the key to continue after.
    pub fn finish(mut self) -> (Vec<Newest>, Option<Key>) {
        self.registers.retain(|register| !register.entry.key.is_reserved());
        self.finish_with_reserved()
    }

    /// Like [`Merged::finish`], but with the cluster's own registers, such as its configuration.
    pub fn finish_with_reserved(self) -> (Vec<Newest>, Option<Key>) {
        (self.registers, self.end)
    }
}

#[cfg(test)]
mod tests {
    use caspaxos::{Ballot, Epoch};

    use super::*;

    #[test]
    fn only_the_newest_ballot_of_an_accept_quorum_is_chosen() {
        let key = |name: &str| Key::try_from(name).unwrap();
        let ids = ["a1", "a2", "a3"].map(AcceptorId::from);
        let configuration = Configuration::uniform(Epoch(1), &ids, 2, 2);
        let mut merged = Merged::new(&configuration);
        for (from, entries, end) in [
            ("a1", [("a", 1), ("b", 1), ("e", 1)], None),
            ("a2", [("a", 2), ("b", 1), ("c", 1)], Some("c")),
            ("a3", [("a", 2), ("b", 3), ("d", 1)], Some("d")),
        ] {
            let entries = entries.map(|(name, counter)| ListEntry {
                key: key(name),
                accepted: Ballot { counter, ..Ballot::ZERO },
                record: Default::default(),
            });
            let page = ListPage { entries: entries.into(), more_after: end.map(key) };
            merged.add(Scanned { from: from.into(), page, annotations: Vec::new() });
        }
        let (registers, end) = merged.finish();
        let found = registers.iter().map(|it| (it.entry.accepted.counter, it.is_chosen));
        assert_eq!(found.collect::<Vec<_>>(), [(2, true), (3, false), (1, false)]);
        assert_eq!(end, Some(key("c")));
    }
}
