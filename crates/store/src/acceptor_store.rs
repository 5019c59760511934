//! What every store of an acceptor promises.

use std::fmt::Display;

use caspaxos::{Call, MemoryAcceptor, RegisterRequest, Reply, Request};
pub use disk::StoreError;

/// The memory of one acceptor.
pub trait AcceptorStore: Send {
    /// Serves the calls in order, one reply each. When it returns, whatever
    /// the replies tell is durable (rules 3 and 4). Calls on one key
    /// within the batch see each other.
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

/// Tells the operator that a call came with a second value under one ballot (rule 2).
pub fn log_alarm(call: &Call, store: &dyn Display) {
    if let Request::Register(key, RegisterRequest::Accept { ballot, .. }) = &call.request {
        log::error!(
            "ALARM: {store}: two values under ballot {ballot:?} of key {key:?}: a proposer broke \
             the protocol; the second value was refused"
        );
    }
}
