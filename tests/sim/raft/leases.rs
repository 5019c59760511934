//! What TTLs and locks promise, checked in true time at the end of a seed.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// The TTL of all simulated writes.
pub const TTL: Duration = Duration::from_secs(1);

/// The time during which a client believed that it held the lock.
#[derive(Debug)]
pub struct Hold {
    pub token: u64,
    pub requested: Instant,
    pub granted: Instant,
    pub until: Instant,
}

/// What clients and replicas saw of TTLs.
#[derive(Default)]
pub struct Leases {
    /// When each acknowledged write was first sent, by its index.
    pub sent: BTreeMap<u64, Instant>,
    /// When the first replica applied the expiry of that write.
    pub expired: BTreeMap<u64, Instant>,
    /// In the order in which they were granted.
    pub holds: Vec<Hold>,
}

impl Leases {
    /// Reports every promise that was broken.
    pub fn check(&self) -> Result<(), String> {
        let broken = [self.early_expiry(), self.two_holders(), self.shrinking_token()];
        let broken: Vec<String> = broken.into_iter().flatten().collect();
        if broken.is_empty() { Ok(()) } else { Err(broken.join("; ")) }
    }

    fn early_expiry(&self) -> Option<String> {
        self.expired.iter().find_map(|(index, expired)| {
            let age = expired.duration_since(*self.sent.get(index)?);
            (age < TTL).then(|| format!("the write at index {index} expired early, after {age:?}"))
        })
    }

    fn two_holders(&self) -> Option<String> {
        let (a, b) = self.pairs().find(|(a, b)| b.granted < a.until.min(b.until))?;
        Some(format!("the lock had two holders, with tokens {} and {}", a.token, b.token))
    }

    fn shrinking_token(&self) -> Option<String> {
        let (a, b) = self.pairs().find(|(a, b)| a.granted < b.requested && b.token <= a.token)?;
        Some(format!("the token did not grow: {} followed {}", b.token, a.token))
    }

    /// Each hold with each later one.
    fn pairs(&self) -> impl Iterator<Item = (&Hold, &Hold)> {
        let holds = self.holds.iter().enumerate();
        holds.flat_map(|(at, first)| self.holds[at + 1..].iter().map(move |later| (first, later)))
    }
}
