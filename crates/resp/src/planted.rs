//! Bugs that the simulator plants to show that it finds them. They have no effect without the
//! `planted-bugs` feature, which only tests enable.

use std::cell::Cell;

/// A way to break the guarantees of the Redis API.
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bug {
    /// A script's new TTL applies even if the key has changed since the script compared its token.
    ExtendsAnyLock,
    /// An absolute deadline is stored as a plain TTL.
    ForgetsDeadlines,
    /// A command whose outcome is unknown is reported as failed.
    HidesUnknownCommits,
    /// A batch is evaluated again for its replies, although a request was withdrawn since.
    ForgetsEvaluations,
    /// A transaction commits even if its watched key has changed.
    IgnoresWatch,
    /// A first TTL is withdrawn like any other late write.
    DropsFirstTtl,
    /// A late first TTL applies to another client's value.
    GivesFirstTtlToAnyValue,
    /// A connection's rules treat an unknown outcome as a failure.
    ReleasesAfterUnknown,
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
