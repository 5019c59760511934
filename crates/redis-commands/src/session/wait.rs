//! A connection's `WAIT`.
//!
//! A write is on a quorum before its reply, and the node learns of no further copies. So `WAIT`
//! waits only for the connection's earlier commands, whatever its arguments ask for.

use bytes::Bytes;

use super::{Session, Task, Transaction};
use crate::command::Command;
use crate::command::words::{not_an_integer, parse_integer};
use crate::execution::request::{Request, Step};
use crate::protocol::reply::Reply;

impl Session {
    pub(super) fn wait(&mut self, replicas: &[u8], timeout: &[u8]) -> Task {
        let error = match (parse_integer(replicas), parse_integer(timeout)) {
            (Some(_), Some(0..)) => return Task::Wait,
            (None, _) => not_an_integer(),
            (_, None) => Reply::error("ERR timeout is not an integer or out of range"),
            (_, Some(_)) => Reply::error("ERR timeout is negative"),
        };
        self.waited(error).into()
    }

    /// Returns the reply to a `WAIT` with this result. Inside `MULTI`, it queues the result.
    pub fn waited(&mut self, result: Reply) -> Reply {
        if self.transaction.is_none() {
            return result;
        }
        let step = Step::Command(Command::Constant(result));
        let request = Request::new("wait", None, step, &[Bytes::from_static(b"wait")]);
        self.append(request).unwrap_or_else(|rejection| {
            self.transaction = Some(Transaction::Failed);
            rejection.into_reply()
        })
    }
}
