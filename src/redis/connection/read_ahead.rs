//! Bounds the memory of the commands that a connection has read ahead of their turn.

use service::memory::Reservation;
use service::node::context::Context;

/// The memory that is reserved for a pipeline's queue.
#[derive(Default)]
pub(super) struct ReadAhead(Option<Reservation>);

impl ReadAhead {
    /// Reserves `bytes` in all, if they are free. Reading ahead is optional, so it leaves half of
    /// the share to other messages. Of the rest, a connection leaves as much to others as it takes.
    pub fn try_grow_to(&mut self, context: &Context, bytes: usize) -> bool {
        let share = &context.memory().backlog;
        share.used_bytes() + bytes <= share.limit_bytes() / 2
            && self.0.get_or_insert_with(|| share.nothing()).try_resize(bytes)
    }

    pub fn shrink_to(&mut self, bytes: usize) {
        self.0.take_if(|_| bytes == 0);
        self.0.iter_mut().for_each(|memory| memory.shrink_to(bytes));
    }
}
