//! Tracks the remaining budget of a running request.

use std::cell::{Cell, RefCell};
use std::time::Instant;

use crate::limits::{Budget, MAX_REPLY_BYTES};
use crate::protocol::reply::Reply;

/// Work on this many bytes counts as one instruction.
pub(crate) const BYTES_PER_INSTRUCTION: usize = 64;

/// Why a request ends without any of its writes.
#[derive(Clone, Debug)]
pub(crate) enum Abort {
    /// The request has used up the named resource.
    Exhausted(&'static str),
    /// The request cannot be served with any budget.
    Refused(Reply),
}

impl Abort {
    pub(crate) fn reply_too_large() -> Abort {
        Abort::Refused(Reply::error(format!(
            "ERR the reply would be larger than {MAX_REPLY_BYTES} bytes; nothing was changed"
        )))
    }
}

pub(crate) struct Meter {
    pub clock: fn() -> Instant,
    instructions: Cell<u64>,
    deadline: Cell<Instant>,
    abort: RefCell<Option<Abort>>,
}

impl Meter {
    pub fn new(clock: fn() -> Instant) -> Meter {
        Meter { clock, instructions: 0.into(), deadline: clock().into(), abort: None.into() }
    }

    pub fn reset(&self, budget: &Budget) {
        self.instructions.set(budget.instructions);
        self.deadline.set((self.clock)() + budget.time);
        self.abort.take();
    }

    pub(crate) fn instructions_left(&self) -> u64 {
        self.instructions.get()
    }

    /// Charges instructions. A failure lasts until the next request, even if the script catches it.
    pub(crate) fn charge(&self, instructions: u64) -> Result<(), Abort> {
        self.check()?;
        let Some(left) = self.instructions.get().checked_sub(instructions) else {
            return Err(self.stop(Abort::Exhausted("instruction")));
        };
        self.instructions.set(left);
        if (self.clock)() > self.deadline.get() {
            return Err(self.stop(Abort::Exhausted("time")));
        }
        Ok(())
    }

    pub(crate) fn charge_bytes(&self, bytes: usize) -> Result<(), Abort> {
        self.charge((bytes / BYTES_PER_INSTRUCTION) as u64)
    }

    pub fn check(&self) -> Result<(), Abort> {
        self.abort.borrow().clone().map_or(Ok(()), Err)
    }

    /// Ends the request because of something that Redis has and this server lacks.
    pub(crate) fn refuse(&self, why: &str) -> Abort {
        self.stop(Abort::Refused(Reply::error(format!("ERR {why}; nothing was changed"))))
    }

    pub fn stop(&self, abort: Abort) -> Abort {
        self.abort.borrow_mut().get_or_insert(abort).clone()
    }
}

/// Makes an empty Lua error that only unwinds the script. The `Meter` keeps the actual reason.
impl From<Abort> for mlua::Error {
    fn from(_: Abort) -> mlua::Error {
        mlua::Error::RuntimeError(String::new())
    }
}
