//! The replies for requests that the node rejects or cannot finish.

use kv::RequestError;
use redis_commands::Reply;

use crate::frontend::outcome::Outcome;

pub(super) const REVOKED: &str = "NOAUTH this connection's user was removed or its token replaced";

/// Maps a failure to a Redis error. Some clients resend a command after `TRYAGAIN`, `READONLY`,
/// `LOADING` or `CLUSTERDOWN`, so a command that may have run gets `UNKNOWN`, which none retries.
pub(super) fn explain(rejection: &RequestError) -> (Outcome, Reply) {
    let (outcome, code) = match rejection {
        RequestError::Unknown(_) | RequestError::Superseded => {
            (Outcome::Unknown, "UNKNOWN the command may or may not take effect:")
        }
        RequestError::Failed(_)
        | RequestError::Blocked(_)
        | RequestError::Stopped(_)
        | RequestError::Stopping
        | RequestError::Overloaded
        | RequestError::Full(_) => (Outcome::Failed, "TRYAGAIN"),
        RequestError::TooLarge(_) | RequestError::IdReused => (Outcome::Refused, "ERR"),
    };
    (outcome, Reply::error(format!("{code} {rejection}")))
}
