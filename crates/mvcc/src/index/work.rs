//! Counts the keys, versions and rows that are visited, so that tests can bound the cost of an
//! operation without a clock. It costs nothing outside unit tests.

use std::cell::Cell;

thread_local! {
    static VISITED: Cell<usize> = const { Cell::new(0) };
}

pub fn count(items: usize) {
    if cfg!(test) {
        VISITED.set(VISITED.get() + items);
    }
}

/// The number of items that `run` visits.
#[cfg(test)]
pub fn of(run: impl FnOnce()) -> usize {
    let before = VISITED.get();
    run();
    VISITED.get() - before
}
