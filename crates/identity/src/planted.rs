//! Deliberate bugs, which tests plant to show that they would find real ones. `tests/sim/bugs.rs`
//! describes each. Only tests enable the feature `planted-bugs`, and nothing can plant one without it.

use std::cell::Cell;

thread_local! {
    static BUG: Cell<Option<&'static str>> = const { Cell::new(None) };
}

/// Whether a test has planted the named bug on this thread. It is constant `false` without the
/// feature `planted-bugs`.
#[macro_export]
macro_rules! is_planted {
    ($bug:ident) => {
        $crate::planted::has_name(stringify!($bug))
    };
}

/// Whether this thread's bug has this name. Use [`is_planted!`], whose names a test checks.
#[inline(always)]
pub fn has_name(name: &str) -> bool {
    cfg!(feature = "planted-bugs") && BUG.get() == Some(name)
}

/// Plants a bug in all code that runs on this thread, until the result is dropped.
#[cfg(feature = "planted-bugs")]
pub fn plant(name: &'static str) -> Planted {
    assert_eq!(BUG.replace(Some(name)), None, "a thread has one bug at a time");
    Planted(())
}

/// Removes this thread's bug when it is dropped, also by a panic.
#[must_use]
pub struct Planted(());

impl Drop for Planted {
    fn drop(&mut self) {
        BUG.set(None);
    }
}
