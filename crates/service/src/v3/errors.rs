//! etcd's errors for the requests that Raft did not complete. Clients match their texts.

use std::sync::LazyLock;

use etcd_proto::{Code, Error};
use identity::reasons::{Reason, classify};
use kv::RequestError;
use os::Throttle;
use raft::Replica;

static LOGGED: LazyLock<Throttle> = LazyLock::new(Throttle::default);

pub(super) fn explain(replica: &Replica, refusal: RequestError) -> Error {
    match refusal {
        RequestError::Failed(_) if replica.leader().is_none() => Error::NoLeader,
        refusal => v3_error(refusal),
    }
}

/// The etcd error for a request that Raft did not complete. An unknown outcome is a timeout.
pub fn v3_error(refusal: RequestError) -> Error {
    match refusal {
        RequestError::Failed(why) => match classify(&why) {
            // These need an operator, and etcd has no error for them.
            Some(
                Reason::Restoring
                | Reason::RestoreEnded
                | Reason::LevelTooLow
                | Reason::Displaced
                | Reason::Alone,
            ) => Error::new(Code::Unavailable, why),
            Some(Reason::ReplicaStopped | Reason::NodeStopped) => Error::Stopped,
            None => {
                if LOGGED.is_due(&why) {
                    log::warn!("a request failed, and its client is told of a timeout: {why}");
                }
                Error::Timeout
            }
        },
        RequestError::Unknown(_) => Error::Timeout,
        RequestError::Stopping => Error::Stopped,
        RequestError::Overloaded => Error::TooManyRequests,
        RequestError::Full(_) => Error::NoSpace,
        RequestError::TooLarge(why) => Error::new(Code::ResourceExhausted, why),
        RequestError::IdReused | RequestError::Superseded => {
            Error::new(Code::InvalidArgument, refusal.to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    use identity::{FeatureLevel, RestoreMark};

    use super::*;

    #[test]
    fn a_client_sees_our_own_text_only_where_etcd_has_no_error() {
        let error = |why: &str| v3_error(RequestError::Failed(why.into()));
        assert_eq!(error("the timeout was too short"), Error::Timeout);
        assert_eq!(error("http://m2:2380: Connection refused (os error 111)"), Error::Timeout);
        assert_eq!(error("the replica has stopped"), Error::Stopped);
        let too_low = FeatureLevel::BASE.require(FeatureLevel::new(2)).unwrap_err().to_string();
        for why in [RestoreMark::AWAITED.rejection(), &too_low] {
            assert_eq!(error(why), Error::new(Code::Unavailable, why));
        }
    }
}
