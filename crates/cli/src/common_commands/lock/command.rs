//! What the user asks of a lock.

use std::time::Duration;

/// The arguments of `gryadkactl lock` and `elect`.
pub struct LockCommand {
    /// The name of the lock.
    pub name: String,
    /// The value that others see while this contender holds the lock.
    pub value: String,
    /// How long others wait if this contender dies.
    pub ttl: Duration,
    /// How long to wait for the current holder; `None` means forever.
    pub wait: Option<Duration>,
    /// The least time for which the lock is kept, even if the command ends sooner.
    pub hold_at_least: Duration,
    /// Whether the lock has only v3 keys, even where v2 is on.
    pub is_v3: bool,
}
