//! Fair scheduling of reads. A connection reads a limited amount of input at a time, its *turn*.
//!
//! A command passes through several tasks, and at each step waits behind all runnable tasks. A few
//! hundred connections that are always runnable would delay it at every step. So such connections
//! wait in a queue here, and one is woken per iteration of the event loop. Each thread has its own
//! event loop, and so its own queue.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};

/// The bytes that one turn may read. A read may exceed this if the buffer has room.
pub const CHUNK_BYTES: usize = 16 << 10;
/// The lines that one turn may read.
pub const CHUNK_LINES: usize = 32;

thread_local! {
    static WAITING: RefCell<VecDeque<(Rc<Cell<bool>>, Waker)>> = RefCell::default();
}

/// Queues a task, and wakes it when its turn comes. `waits` is true until then.
pub fn wait_for_turn(waits: &Rc<Cell<bool>>, waker: &Waker) {
    if waits.replace(true) {
        return;
    }
    let count = WAITING.with_borrow_mut(|waiting| {
        waiting.push_back((waits.clone(), waker.clone()));
        waiting.len()
    });
    if count == 1 {
        actix_web::rt::spawn(let_on(QueueGuard));
    }
}

/// Waits for a turn. Unlike `yield_now`, it also waits if the task has been woken already.
pub async fn next_turn() {
    let waits = Rc::default();
    let waker = poll_fn(|context| Poll::Ready(context.waker().clone())).await;
    wait_for_turn(&waits, &waker);
    poll_fn(|_| if waits.get() { Poll::Pending } else { Poll::Ready(()) }).await;
}

/// Empties the queue when the task that serves it is dropped. That task is spawned only for an
/// empty queue, so leftover entries would never be served if this thread ran another event loop.
struct QueueGuard;

impl Drop for QueueGuard {
    fn drop(&mut self) {
        let _ = WAITING.try_with(RefCell::take);
    }
}

/// Wakes one waiting task per iteration of the event loop, until the queue is empty.
async fn let_on(_emptying: QueueGuard) {
    loop {
        tokio::task::yield_now().await;
        let (next, is_empty) =
            WAITING.with_borrow_mut(|waiting| (waiting.pop_front(), waiting.is_empty()));
        let (waits, waker) = next.expect("it ends when none waits");
        waits.set(false);
        waker.wake();
        if is_empty {
            return;
        }
    }
}

/// The input consumed in the current turn.
#[derive(Default)]
pub struct Turn {
    /// The number of bytes consumed.
    pub bytes: usize,
    lines: usize,
    /// Whether the current, unfinished line is empty so far.
    is_blank: bool,
}

impl Turn {
    /// A turn that has used up its allowance.
    pub fn over() -> Self {
        Turn { lines: CHUNK_LINES, ..Turn::default() }
    }

    /// Starts a new turn.
    pub fn begin(&mut self) {
        (self.bytes, self.lines) = (0, 0);
    }

    /// Whether the turn has used up its allowance.
    pub fn is_over(&self) -> bool {
        self.bytes >= CHUNK_BYTES || self.lines >= CHUNK_LINES
    }

    /// Whether the next byte begins a line.
    pub fn begins_line(&self) -> bool {
        self.is_blank
    }

    /// Returns how many of `bytes` this turn consumes. Request headers (`is_head`) end with a blank
    /// line, after which the turn consumes at most one more line, which may be the body.
    pub fn take(&mut self, bytes: &[u8], is_head: bool) -> usize {
        let mut length = 0;
        // `memchr` is used for speed, because a line may be a large body.
        while let Some(end) = memchr::memchr(b'\n', &bytes[length..]) {
            self.is_blank &= is_blank(&bytes[length..length + end]);
            length += end + 1;
            self.lines += 1;
            if is_head && self.is_blank {
                self.lines = self.lines.max(CHUNK_LINES - 1);
            }
            self.is_blank = true;
            if self.lines >= CHUNK_LINES {
                self.bytes += length;
                return length;
            }
        }
        self.is_blank &= is_blank(&bytes[length..]);
        self.bytes += bytes.len();
        bytes.len()
    }
}

fn is_blank(line: &[u8]) -> bool {
    line.iter().all(|byte| *byte == b'\r')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_loop_that_ends_with_a_queue_does_not_block_the_next() {
        actix::System::new().block_on(async { wait_for_turn(&Rc::default(), Waker::noop()) });
        assert!(WAITING.with_borrow(VecDeque::is_empty));
        actix::System::new().block_on(next_turn());
    }

    #[test]
    fn a_turn_takes_a_head_or_so_many_lines() {
        let lines = |count| "x\n".repeat(count);
        for (bytes, is_head, length) in [
            (String::new(), true, 0),
            ("GET / HTTP/1.1\r\n\r\nbody".into(), true, 22),
            ("GET / HTTP/1.1\r\n\r\nGET / HTTP/1.1\r\n\r\n".into(), true, 34),
            ("GET / HTTP/1.1\n\nGET / HTTP/1.1\n\n".into(), true, 31),
            ("\r\n\r\n\r\n".into(), false, 6),
            (lines(40), true, 64),
            (lines(40), false, 64),
        ] {
            assert_eq!(Turn::default().take(bytes.as_bytes(), is_head), length, "{bytes:?}");
        }
        let mut turn = Turn::default();
        assert_eq!(turn.take(b"GET / HTTP/1.1\r", true), 15);
        assert_eq!(turn.take(b"\n\r", true), 2);
        assert_eq!(turn.take(b"\na\nb\n", true), 3);
        assert!(turn.is_over());
    }
}
