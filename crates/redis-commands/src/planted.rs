//! Bugs that the simulator plants to show that it finds them. They have no effect without the
//! `planted-bugs` feature, which only tests enable.

use std::cell::Cell;

/// A way to break the guarantees of the Redis API.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bug {
    /// A script's new TTL applies even if the key has changed since the script compared its token.
    ExtendsAnyLock,
    /// An absolute deadline is stored as a plain TTL.
    ForgetsDeadlines,
    /// A command whose outcome is unknown is reported as failed.
    HidesUnknownCommits,
    /// A batch is evaluated again for its replies, although a request has been canceled since.
    ForgetsEvaluations,
    /// A transaction commits even if its watched key has changed.
    IgnoresWatch,
    /// A late write is canceled even if it gives its key the first TTL, so the key never expires.
    DropsFirstTtl,
    /// A late write that gives a key its first TTL applies even to another client's newer value.
    GivesFirstTtlToAnyValue,
    /// A lock is released although an earlier write of the connection has an unknown outcome.
    ReleasesAfterUnknown,
    /// A command that might have been a renewal passes earlier writes, whatever it turns out to do.
    PassesWithAnyEffect,
}

thread_local! {
    static PLANTED: Cell<Option<Bug>> = const { Cell::new(None) };
}

impl Bug {
    /// Plants a bug in all nodes of this thread, or removes it.
    pub fn plant(bug: Option<Bug>) {
        PLANTED.set(bug);
    }

    #[inline]
    pub fn is_planted(self) -> bool {
        cfg!(feature = "planted-bugs") && PLANTED.get() == Some(self)
    }
}
