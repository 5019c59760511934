//! Whether the node that responded to a batch is the one that the batch was meant for.

use resolver::Responder;

use super::batch::{BatchCalls, BatchReplies};
use crate::identity::ClusterId;
use crate::{caspaxos, raft};

/// A node's rejection has this header if the batch is meant for another node.
pub const WRONG_NODE_HEADER: &str = "gryadka-wrong-node";
/// The end of that rejection's text. Releases up to 0.5.0 use this instead of the header.
pub const CHECK_DEPLOYMENTS: &str = "of both deployment files";
/// The body of a node's response to a batch that it has accepted, but not served in time.
pub const TOO_SLOW: &str = "the calls were not answered in time\n";

/// Identifies the responder from a batch's replies. The receiver has already checked the cluster's
/// name and the member's ID, and its first reply shows whether the cluster's ID matches too.
pub fn of_replies(calls: &BatchCalls, replies: &BatchReplies) -> Responder {
    match (calls, replies) {
        (BatchCalls::Acceptor { calls, .. }, BatchReplies::Acceptor(replies)) => {
            let own = calls.first().and_then(|call| call.cluster);
            replies.first().map_or(Responder::Expected, |reply| of_acceptor(own, reply))
        }
        (BatchCalls::Replica { calls, .. }, BatchReplies::Replica(replies)) => {
            let own = calls.first().and_then(|message| message.cluster);
            match replies.first() {
                Some(raft::Reply::OtherCluster { held }) => compare(own, *held),
                Some(raft::Reply::Identity(identity)) => compare(own, identity.cluster),
                _ => Responder::Expected,
            }
        }
        _ => Responder::Unknown,
    }
}

fn of_acceptor(own: Option<ClusterId>, reply: &caspaxos::Reply) -> Responder {
    match reply {
        caspaxos::Reply::OtherCluster { held } => compare(own, Some(*held)),
        caspaxos::Reply::Status(status) => compare(own, status.cluster),
        caspaxos::Reply::NotAMember => Responder::Unknown,
        _ => Responder::Expected,
    }
}

/// Compares cluster IDs. If either is missing, the responder is `Unknown`: a node without an ID may
/// be a wiped member, or may go on to join another cluster.
fn compare(own: Option<ClusterId>, held: Option<ClusterId>) -> Responder {
    match own.zip(held) {
        Some((own, held)) if own == held => Responder::Expected,
        Some((_, held)) => Responder::Other(format!("it belongs to another cluster, {held}")),
        None => Responder::Unknown,
    }
}

/// Identifies the responder if `body` rejects a batch as addressed to another node, and otherwise
/// returns `None`. `is_marked` says whether the response has the [`WRONG_NODE_HEADER`].
pub fn of_rejection(is_marked: bool, body: &str) -> Option<Responder> {
    let body = body.trim_end();
    let is_wrong_node = is_marked || body.ends_with(CHECK_DEPLOYMENTS);
    // Cut off the trailing advice, which does not apply if DNS has led to the wrong node.
    let who = body.rsplit_once("; ").map_or(body, |(who, _)| who);
    is_wrong_node.then(|| Responder::Other(who.replace(char::is_control, "?")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_node_is_known_by_its_header_or_by_the_text_of_an_earlier_release() {
        let who = |is_marked, body| match of_rejection(is_marked, body) {
            Some(Responder::Other(who)) => Some(who),
            _ => None,
        };
        assert_eq!(who(true, "any\u{1b} text\n").as_deref(), Some("any? text"));
        assert_eq!(who(false, "any text\n"), None);
        let earlier = "node p2 runs a2; check the acceptors of both deployment files\n";
        assert_eq!(who(false, earlier).as_deref(), Some("node p2 runs a2"));
    }
}
