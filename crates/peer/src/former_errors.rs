//! The fallback for members of release 0.10.0, which recognize some errors by their wording. This
//! file can go when a running cluster no longer upgrades from that release.
//!
//! Such a member rejects a whole batch of replies that has a `Blocked` or a `Stopped`. It sends
//! both as `Failed`, and tells them apart by how the message begins. Later releases add the
//! [`TYPED_ERRORS_HEADER`] to requests and responses, and exchange the variants.

use kv::RequestError::{self, Blocked, Failed, Stopped};
use raft::{ChangeError, Reply};

use crate::batch::BatchReplies;

/// A request or response has this header if its sender knows all variants of [`RequestError`].
pub const TYPED_ERRORS_HEADER: &str = "gryadka-typed-errors";

const BLOCKED: &[&str] = &[
    "a restore is ",
    "this restore has ",
    "this needs feature level ",
    "a member takes no writes, because its data directory ",
    "this member began as a cluster of one",
];
const STOPPED: &[&str] = &["the replica has stopped", "the node stopped "];

/// Replaces the errors that a caller without the [`TYPED_ERRORS_HEADER`] cannot decode.
pub fn erase_error_kinds(replies: &mut BatchReplies) {
    for_each_error(replies, |error| {
        if let Blocked(why) | Stopped(why) = error {
            *error = Failed(std::mem::take(why));
        }
    });
}

/// Recovers the variants of the errors in a response without the [`TYPED_ERRORS_HEADER`].
pub(crate) fn infer_error_kinds(replies: &mut BatchReplies) {
    let begins = |why: &str, starts: &[&str]| starts.iter().any(|it| why.starts_with(it));
    for_each_error(replies, |error| match error {
        Failed(why) if begins(why, BLOCKED) => *error = Blocked(std::mem::take(why)),
        Failed(why) if begins(why, STOPPED) => *error = Stopped(std::mem::take(why)),
        _ => {}
    });
}

/// Whether this is the body by which a TLS listener rejects plain HTTP.
pub(crate) fn asks_for_tls(body: &[u8]) -> bool {
    body.starts_with(b"This listener speaks TLS")
}

/// Visits the errors of the calls. A state machine's output is never `Blocked` or `Stopped`.
fn for_each_error(replies: &mut BatchReplies, visit: impl Fn(&mut RequestError)) {
    let BatchReplies::Replica(replies) = replies else { return };
    for reply in replies {
        if let Reply::Submitted(Err(error))
        | Reply::Executed(Err(error))
        | Reply::Changed(Err(ChangeError::Refused(error))) = reply
        {
            visit(error);
        }
    }
}

#[cfg(test)]
mod tests {
    use identity::{FeatureLevel, RestoreMark};

    use super::*;
    use crate::{decode, encode};

    fn replies(error: RequestError) -> BatchReplies {
        BatchReplies::Replica(vec![
            Reply::Submitted(Err(error.clone())),
            Reply::Executed(Err(error.clone())),
            Reply::Changed(Err(error.into())),
        ])
    }

    #[test]
    fn an_error_keeps_its_variant_whatever_its_wording() {
        let errors =
            [Blocked("new words".into()), Stopped("new words".into()), Failed(BLOCKED[0].into())];
        for error in errors {
            assert_eq!(decode(&encode(&error)), Ok(error));
        }
    }

    #[test]
    fn a_member_of_the_former_release_exchanges_the_same_errors_as_failures() {
        let too_low = FeatureLevel::BASE.require(FeatureLevel::NEWEST).unwrap_err().to_string();
        let restores = [0, 1, 2].map(|mark| RestoreMark::from(mark).rejection());
        let blocked = restores.into_iter().chain([&too_low, raft::WRONGLY_ALONE]);
        let others = [
            RequestError::displaced(),
            Stopped("the replica has stopped".into()),
            Failed("no quorum; a restore is unfinished".into()),
        ];
        for error in blocked.map(|why| Blocked(why.into())).chain(others) {
            let (mut sent, failure) = (replies(error.clone()), Failed(error.to_string()));
            assert_eq!(encode(&failure), encode(&(0_u8, error.to_string())));
            erase_error_kinds(&mut sent);
            assert_eq!(encode(&sent), encode(&replies(failure)));
            infer_error_kinds(&mut sent);
            assert_eq!(encode(&sent), encode(&replies(error)));
        }
    }
}
