//! `WATCH`, `MULTI` and `EXEC`. A transaction collects its commands in one `Request`, so they must
//! all be on one key, and so must the watch. A command that is rejected meanwhile makes `EXEC`
//! fail.

use bytes::Bytes;

use super::{Session, Task, Transaction, Watch};
use crate::command::words::Rejection;
use crate::command::{Command, syntax};
use crate::execution::request::{Request, Step};
use crate::limits::{MAX_REQUEST_BYTES, MAX_TRANSACTION_COMMANDS};
use crate::protocol::reply::Reply;

impl Session {
    pub(super) fn watch(&mut self, keys: &[Bytes], words: &[Bytes]) -> Result<Task, Rejection> {
        syntax::single_key(keys)?;
        let key = self.register(&keys[0])?;
        match &self.watch {
            Watch::At(watched, _) if *watched == key => return Ok(Reply::OK.into()),
            Watch::At(..) => return Err(Rejection::SecondKey),
            // An earlier `WATCH` failed to read this key. Allow the client to retry it.
            Watch::Reading(unread) if *unread == key => {}
            Watch::Reading(_) | Watch::Failed => {
                return Err(Rejection::unsupported("ERR an earlier WATCH failed; send UNWATCH"));
            }
            Watch::Nothing => self.watch = Watch::Reading(key.clone()),
        }
        Ok(Task::Watch(Request::new("watch", Some(key), Step::Command(Command::Get), words)))
    }

    pub(super) fn begin(&self) -> Transaction {
        let mut request = Request::transaction();
        match &self.watch {
            Watch::Nothing => {}
            Watch::At(key, version) => {
                (request.key, request.watched) = (Some(key.clone()), Some(*version))
            }
            Watch::Reading(_) | Watch::Failed => return Transaction::Failed,
        }
        Transaction::Open(Box::new(request))
    }

    /// Ends the watch and the transaction. Returns the transaction unless it has failed.
    pub(super) fn end(&mut self) -> Option<Request> {
        self.watch = Watch::Nothing;
        match self.transaction.take()? {
            Transaction::Open(request) => Some(*request),
            Transaction::Failed => None,
        }
    }

    pub(super) fn queue(
        &mut self,
        name: &'static str,
        words: &[Bytes],
    ) -> Result<Reply, Rejection> {
        let request = match self.request(name, words) {
            _ if name == "unwatch" => {
                Request::new(name, None, Step::Command(Command::Constant(Reply::OK)), words)
            }
            Err(Rejection::Argument(error)) => {
                Request::new(name, None, Step::Command(Command::Constant(error)), words)
            }
            other => other?,
        };
        self.append(request)
    }

    pub(super) fn append(&mut self, request: Request) -> Result<Reply, Rejection> {
        if let Some(Transaction::Open(open)) = &mut self.transaction {
            if request.key.is_some() && open.key.is_some() && request.key != open.key {
                return Err(Rejection::SecondKey);
            }
            open.size_bytes += request.size_bytes;
            if open.size_bytes > MAX_REQUEST_BYTES || open.steps.len() == MAX_TRANSACTION_COMMANDS {
                return Err(Rejection::unsupported(format!(
                    "ERR the transaction exceeds {MAX_TRANSACTION_COMMANDS} commands or \
                     {MAX_REQUEST_BYTES} bytes"
                )));
            }
            open.key = open.key.take().or(request.key);
            open.steps.extend(request.steps);
        }
        Ok(Reply::Status(Bytes::from_static(b"QUEUED")))
    }
}
