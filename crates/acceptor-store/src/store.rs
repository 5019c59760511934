//! The interface that every acceptor store implements.

use std::fmt::Display;

use caspaxos::{Call, MemoryAcceptor, RegisterRequest, Reply, Request};
pub use storage::StoreError;

/// The storage of one acceptor.
pub trait AcceptorStore: Send {
    /// Serves the calls in order, with one reply each; a call sees the effects of earlier ones. On
    /// return, the state that the replies report is durable (CASPaxos rules 3 and 4).
    fn serve(&mut self, calls: &[Call]) -> Result<Vec<Reply>, StoreError>;

    /// The reason for the latest [`Reply::Full`].
    fn why_full(&self) -> String {
        "no space is left on its disk".into()
    }
}

impl AcceptorStore for MemoryAcceptor {
    fn serve(&mut self, calls: &[Call]) -> Result<Vec<Reply>, StoreError> {
        let serve = |call| {
            let Ok(served) = MemoryAcceptor::serve(self, call);
            if served.is_alarm {
                log_alarm(call, &"memory");
            }
            served.reply
        };
        Ok(calls.iter().map(serve).collect())
    }
}

/// Logs that a call carried a second value under the same ballot (rule 2).
pub fn log_alarm(call: &Call, store: &dyn Display) {
    if let Request::Register(key, RegisterRequest::Accept { ballot, .. }) = &call.request {
        log::error!(
            "ALARM: {store}: two values under ballot {ballot:?} of key {key:?}: a proposer broke \
             the protocol; the second value was refused"
        );
    }
}
