//! Whether the node that responded to a batch is the one that the batch was meant for.

use identity::ClusterId;
use net::dns::Responder;

use crate::batch::{BatchCalls, BatchReplies};

/// A node's rejection has this header if the batch is meant for another node.
pub const WRONG_NODE_HEADER: &str = "gryadka-wrong-node";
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

/// Identifies the responder from the body of a rejection that has the [`WRONG_NODE_HEADER`].
pub fn of_rejection(body: &str) -> Responder {
    let body = body.trim_end();
    // Cut off the trailing advice, which does not apply if DNS has led to the wrong node.
    let who = body.rsplit_once("; ").map_or(body, |(who, _)| who);
    Responder::Other(who.replace(char::is_control, "?"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_node_is_named_without_advice_or_control_characters() {
        let who = of_rejection("node p2\u{1b} runs a2; check the acceptors\n");
        assert!(who == Responder::Other("node p2? runs a2".into()));
    }
}
