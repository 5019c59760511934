//! Why a request has no outcome. Each API maps the variants to its own codes in one `match`, and
//! only shows their messages.

use std::fmt::Display;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A peer that has not responded for this long is reported as unresponsive.
pub const SILENT: Duration = Duration::from_millis(500);

/// The clause by which a message says that its request had no effect.
pub const NO_EFFECT: &str = "; nothing was changed";

/// Why a client gets no outcome. Peers send variants by position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum RequestError {
    /// The request had no effect and never will.
    #[error("{0}")]
    Failed(String),
    /// The request may have taken effect, or may do so later.
    #[error("{0}")]
    Unknown(String),
    /// The node is shutting down. The request had no effect.
    #[error("the node is stopping; use another one")]
    Stopping,
    /// Too many requests are in flight. The request had no effect.
    #[error("too many requests are in flight; try again later")]
    Overloaded,
    /// The response would be too large.
    #[error("{0}")]
    TooLarge(String),
    /// The request ID was already used for a different request.
    #[error(
        "this Idempotency-Key was already used for a different request on this key; use a new one"
    )]
    IdReused,
    /// The same client has made a later request, so this request's outcome is no longer stored.
    #[error(
        "this client has since made a request with a higher number on this key, so the outcome of \
         this one is no longer stored; use increasing numbers in Idempotency-Key"
    )]
    Superseded,
    /// There is no space for the change. The request had no effect.
    #[error("{0}{NO_EFFECT}")]
    Full(String),
    /// The request had no effect, and fails until an operator acts: for example, until a restore
    /// ends or the feature level is raised.
    #[error("{0}")]
    Blocked(String),
    /// The replica or actor stopped while it had the request, which had no effect.
    #[error("{0}")]
    Stopped(String),
}

impl RequestError {
    /// The error for a write to a member whose data directory is no longer at its path.
    pub fn displaced() -> RequestError {
        let why = "a member takes no writes, because its data directory was deleted, moved or \
                   mounted over";
        RequestError::Blocked(why.into())
    }

    /// Whether the request may have taken effect, or may do so later.
    pub fn may_take_effect(&self) -> bool {
        matches!(self, RequestError::Unknown(_) | RequestError::Superseded)
    }

    /// Appends the unresponsive peers, which are the usual cause, to the message of a request that
    /// did not complete. `kind` is their role, such as "acceptor".
    pub fn naming_silent<Id: Display>(
        mut self,
        kind: &str,
        silent: impl IntoIterator<Item = (Id, Duration)>,
    ) -> RequestError {
        let silent = silent.into_iter().filter(|(_, time)| *time >= SILENT);
        let named = silent.map(|(id, time)| {
            format!("; {kind} {id} has not answered for {:.1} s", time.as_secs_f64())
        });
        use RequestError::{Blocked, Failed, Stopped, Unknown};
        if let Failed(why) | Unknown(why) | Blocked(why) | Stopped(why) = &mut self {
            why.extend(named);
        }
        self
    }
}
