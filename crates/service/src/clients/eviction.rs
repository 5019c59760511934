//! Chooses which connections to close when a limit on connections or handshakes is reached. The
//! *crowd* is the dominant set of similar connections, and its members are closed first. No I/O.
//!
//! A connection's *traits* are its address, its client (the address and user), its key prefix and
//! its key. Applications may share an address and a user, so the keys that they use also tell them
//! apart. When the *newcomer* arrives, the listener calls `DominantGroup::among`, and asks the
//! result about each open connection.

use std::hash::BuildHasher;
use std::net::IpAddr;

use foldhash::HashMap;
use foldhash::fast::FixedState;

use super::usage::prefix_of;

const LEVELS: usize = 4;

/// What is known about a connection, from the most general to the most specific: its address, its
/// client, the prefix of its key, and that key. Each one is a hash.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct ConnectionAttributes {
    values: [u64; LEVELS],
    /// How many of the leading `values` are known.
    known: usize,
}

impl ConnectionAttributes {
    /// The traits of a handshake, of which only the address is known.
    pub fn of_address(address: IpAddr) -> ConnectionAttributes {
        ConnectionAttributes {
            values: [FixedState::default().hash_one(address), 0, 0, 0],
            known: 1,
        }
    }

    pub(super) fn new(
        address: IpAddr,
        client: u64,
        [prefix, key]: [u64; 2],
    ) -> ConnectionAttributes {
        ConnectionAttributes {
            values: [ConnectionAttributes::of_address(address).values[0], client, prefix, key],
            known: LEVELS,
        }
    }

    /// Drops the key traits, for a connection that has not had the time to send a request.
    pub fn without_key(self) -> ConnectionAttributes {
        ConnectionAttributes { known: self.known.min(2), ..self }
    }

    fn known(&self) -> &[u64] {
        &self.values[..self.known]
    }
}

pub(super) fn hash_key(key: &[u8]) -> [u64; 2] {
    [prefix_of(key), key].map(|it| FixedState::default().hash_one(it))
}

/// The dominant set of similar connections. It is narrowed to the most frequent address, then
/// client, key prefix and key, while each step keeps over an eighth of all connections. A prefix or
/// a key must also keep over half of the connections from the previous step.
///
/// Idle connections are closed first, in the order of their `likeness` to the crowd. Two rules
/// depend on the newcomer:
///
/// 1. **The crowd yields to a much smaller set.** At the first trait in which the newcomer differs
///    from the crowd, count the connections on each side, including the newcomer. If the crowd's
///    side has at least twice as many, even the crowd's busy members may be closed. If that trait
///    is not the address, the crowd's side must also be a majority of all connections.
/// 2. **A majority makes room from its own connections.** If the newcomer joins a set that has over
///    half of all connections, or such a set yields by rule 1, then all connections outside that
///    set stay open, even idle ones. If several steps give such a set, the narrowest counts.
pub struct DominantGroup {
    traits: ConnectionAttributes,
    /// Connections that share fewer than this many of the crowd's traits stay open (rule 2).
    spared_below: usize,
    /// Whether even the crowd's busy members may be closed (rule 1).
    must_yield: bool,
}

impl DominantGroup {
    /// Finds the crowd among `all` connections, and compares it with the new connection.
    pub fn among(
        all: impl Iterator<Item = ConnectionAttributes> + Clone,
        newcomer: ConnectionAttributes,
    ) -> DominantGroup {
        let total = all.clone().count();
        let mut dominant = DominantGroup {
            traits: ConnectionAttributes::default(),
            spared_below: 0,
            must_yield: false,
        };
        for level in 0..LEVELS {
            // Count this level's values among the connections that match the crowd so far.
            let mut counts = HashMap::<u64, usize>::default();
            for member in
                all.clone().filter(|it| it.known > level && dominant.likeness(*it) == level)
            {
                *counts.entry(member.values[level]).or_default() += 1;
            }
            let (most, alike) =
                (counts.iter().map(|(it, n)| (*n, *it)).max(), counts.values().sum::<usize>());
            let stands_out =
                |count| count > 1 && 8 * count > total && (level < 2 || 2 * count > alike);
            let Some((count, value)) = most.filter(|(count, _)| stands_out(*count)) else { break };
            // Whether the newcomer matches the crowd at all earlier levels, and has a value at this
            // one.
            let is_alike = newcomer.known > level && dominant.likeness(newcomer) == level;
            (dominant.traits.values[level], dominant.traits.known) = (value, level + 1);
            if is_alike {
                // `own` connections share the newcomer's value, and `count` share the crowd's. If
                // the two values are equal, so are the counts, and rule 1 does not apply yet.
                let own = counts.get(&newcomer.values[level]).copied().unwrap_or(0);
                let is_majority = 2 * count > total;
                // Beyond the address, compare only once the newcomer's key is known: until then,
                // the newcomer may turn out to belong to the crowd.
                let is_comparable = level == 0 || is_majority && newcomer.known == LEVELS;
                dominant.must_yield = is_comparable && 2 * (own + 1) <= count;
                // Rule 2.
                if is_majority && (dominant.must_yield || newcomer.values[level] == value) {
                    dominant.spared_below = level + 1;
                }
            } else if dominant.must_yield && 2 * count > total {
                // Rule 1 applied at an earlier level, and this narrower set is still a majority.
                dominant.spared_below = level + 1;
            }
        }
        dominant
    }

    /// How many of the crowd's traits a connection shares. The closest matches are closed first.
    pub fn likeness(&self, member: ConnectionAttributes) -> usize {
        self.traits.known().iter().zip(member.known()).take_while(|(a, b)| a == b).count()
    }

    /// Whether a connection stays open even if it is idle.
    pub fn spares(&self, member: ConnectionAttributes) -> bool {
        self.likeness(member) < self.spared_below
    }

    /// Whether a connection may be closed even if it is busy.
    pub fn must_yield(&self, member: ConnectionAttributes) -> bool {
        self.must_yield && self.likeness(member) == self.traits.known
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_address_with_far_more_connections_gives_up_a_busy_one() {
        let host = |number: u8| ConnectionAttributes::of_address([10, 0, 0, number].into());
        // Whether host 1 is the crowd, whether it must yield, and whether host 2 is spared.
        for (hosts, newcomer, expected) in [
            (&[1, 1, 1, 1, 2][..], 3, (true, true, true)),
            (&[1, 1, 1, 1, 2], 1, (true, false, true)),
            (&[1, 1, 1, 2, 2], 2, (true, false, false)),
            (&[1, 1, 2, 3, 4], 5, (true, true, false)),
            (&[1, 2, 3], 4, (false, false, false)),
        ] {
            let dominant = DominantGroup::among(hosts.iter().copied().map(host), host(newcomer));
            let found = (
                dominant.likeness(host(1)) == 1,
                dominant.must_yield(host(1)),
                dominant.spares(host(2)),
            );
            assert_eq!(found, expected, "{hosts:?} and {newcomer}");
        }
    }
}
