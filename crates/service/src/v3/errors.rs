//! etcd's errors for the requests that Raft did not complete. Clients match their texts.

use std::sync::LazyLock;

use etcd_proto::{Code, Error};
use kv::RequestError;
use os::Throttle;
use raft::Replica;

static LOGGED: LazyLock<Throttle> = LazyLock::new(Throttle::default);

pub(super) fn explain(replica: &Replica, rejection: RequestError) -> Error {
    match rejection {
        RequestError::Failed(_) | RequestError::Blocked(_) | RequestError::Stopped(_)
            if replica.leader().is_none() =>
        {
            Error::NoLeader
        }
        RequestError::Blocked(_) if replica.is_left_behind() => try_another_member(),
        rejection => v3_error(rejection),
    }
}

/// The error for a call that had no effect, and that another member can serve. Keep its text: it is
/// the only one after which etcd's client retries even a transaction.
pub fn try_another_member() -> Error {
    Error::new(Code::Unavailable, "there is no connection available")
}

/// The etcd error for a request that Raft did not complete. An unknown outcome is a timeout.
pub fn v3_error(rejection: RequestError) -> Error {
    match rejection {
        RequestError::Failed(why) => {
            if LOGGED.is_due(&why) {
                log::warn!("a request failed, and its client is told of a timeout: {why}");
            }
            Error::Timeout
        }
        // etcd has no error for these.
        RequestError::Blocked(why) => Error::new(Code::Unavailable, why),
        RequestError::Unknown(_) => Error::Timeout,
        RequestError::Stopping | RequestError::Stopped(_) => Error::Stopped,
        RequestError::Overloaded => Error::TooManyRequests,
        RequestError::Full(_) => Error::NoSpace,
        RequestError::TooLarge(why) => Error::new(Code::ResourceExhausted, why),
        RequestError::IdReused | RequestError::Superseded => {
            Error::new(Code::InvalidArgument, rejection.to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_chooses_the_error_and_the_wording_does_not() {
        let why = "a restore is unfinished";
        assert_eq!(v3_error(RequestError::Failed(why.into())), Error::Timeout);
        assert_eq!(v3_error(RequestError::Stopped(why.into())), Error::Stopped);
        assert_eq!(v3_error(RequestError::Blocked("x".into())), Error::new(Code::Unavailable, "x"));
    }
}
