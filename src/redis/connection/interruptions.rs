//! The rare events that end a connection's wait for input.

use std::sync::Arc;

use futures::StreamExt;
use futures::stream::{self, LocalBoxStream, SelectAll};
use service::clients::Session;
use service::node::pauses;

pub(super) enum Interruption {
    /// An admin or a limit has ended the session.
    Ended,
    /// The process was paused, and the kernel has now delivered the input sent during the pause.
    Settled,
}

/// The interruptions of one connection. The streams stay registered between commands and are polled
/// only after a wake-up, because each registration and each poll takes a lock.
pub(super) type Interruptions = SelectAll<LocalBoxStream<'static, Interruption>>;

pub(super) fn watch(session: Arc<Session>) -> Interruptions {
    let ended = stream::once(async move { session.ended().await }).map(|()| Interruption::Ended);
    let settled = stream::repeat(()).then(|()| pauses::settled()).map(|()| Interruption::Settled);
    stream::select_all([ended.boxed_local(), settled.boxed_local()])
}
