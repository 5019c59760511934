//! The IDs of forwarded writes that a leader has promised not to append (see `revoking.rs`).

use std::collections::BTreeMap;

use identity::is_planted;

use crate::types::receipts::WriteId;

/// The maximum number of senders to track. Each start of a follower is a new sender.
const MAX_SENDERS: usize = 10_000;

/// The IDs that a leader has revoked in its latest term. No I/O.
#[derive(Default)]
pub struct Revocations {
    term: u64,
    /// For each sender, the highest revoked `WriteId::number`. All lower numbers are revoked too.
    last: BTreeMap<u64, u64>,
}

impl Revocations {
    /// Revokes the sender's IDs up to this one. Fails for an old term, or with too many senders.
    #[must_use]
    pub fn revoke(&mut self, id: WriteId) -> bool {
        if id.term > self.term {
            *self = Revocations { term: id.term, last: BTreeMap::new() };
        }
        let has_room = self.last.len() < MAX_SENDERS || self.last.contains_key(&id.sender);
        if id.term < self.term || !has_room {
            return false;
        }
        let last = self.last.entry(id.sender).or_default();
        *last = id.number.max(*last);
        true
    }

    pub fn contains(&self, id: &WriteId) -> bool {
        id.term == self.term
            && self.last.get(&id.sender).is_some_and(|last| id.number <= *last)
            && !is_planted!(IgnoresRevocations)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revocation_covers_the_earlier_ids_of_one_sender_and_term() {
        let id = |sender, number, term| WriteId { sender, number, term };
        let mut revocations = Revocations::default();
        assert!(revocations.revoke(id(1, 5, 3)) && revocations.revoke(id(1, 2, 3)));
        let asked = [id(1, 0, 3), id(1, 5, 3), id(1, 6, 3), id(2, 0, 3), id(1, 0, 4)];
        assert_eq!(asked.map(|it| revocations.contains(&it)), [true, true, false, false, false]);
        assert!(!revocations.revoke(id(1, 9, 2)));
    }
}
