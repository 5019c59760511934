//! Finds the key that a script uses, if it declares several.
//!
//! A request must name its key before it is queued. A script is deterministic and has read no data
//! before it first touches a key, so a trial run without any key shows which one that is.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;

use super::interpreter::Interpreter;
use super::unsupported::UnmetNeed;
use crate::execution::request::Eval;
use crate::limits::Budget;

thread_local! {
    static INTERPRETER: RefCell<Option<Interpreter>> = const { RefCell::new(None) };
}

/// The declared key that the script touches first. If it touches none of them within
/// [`Budget::QUICK`] by `clock`, this is the first declared key.
pub(crate) fn first_key<'a>(
    eval: &Eval,
    keys: &'a [Bytes],
    clock: fn() -> Instant,
) -> Option<&'a Bytes> {
    if keys.iter().all(|key| *key == keys[0]) {
        return keys.first();
    }
    let trial = Eval { key: None, unmet_need: UnmetNeed::default(), ..eval.clone() };
    let touched = INTERPRETER.with_borrow_mut(|lua| {
        let lua = lua.get_or_insert_with(|| Interpreter::new(Budget::QUICK, Arc::default(), clock));
        // Compiling or a page fault may have used up the time.
        lua.forbidden_key(&trial)
            .or_else(|| lua.ran_out_of_time().then(|| lua.forbidden_key(&trial))?)
    });
    keys.iter().find(|key| touched.as_ref() == Some(key)).or(keys.first())
}
