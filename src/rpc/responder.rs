//! Whether the node that responded to a batch is the one that the batch was meant for.

use resolver::Responder;

use super::batch::{BatchCalls, BatchReplies};
use crate::identity::ClusterId;
use crate::{caspaxos, raft};

/// How a node ends its rejection of a batch that is meant for another.
pub const CHECK_DEPLOYMENTS: &str = "of both deployment files";

/// A node checks the cluster's name and the member's ID before it serves a batch. The first reply
/// shows whether the cluster's ID matches as well.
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

/// A node without a cluster may be ours with an empty disk, or a new member of another cluster.
fn compare(own: Option<ClusterId>, held: Option<ClusterId>) -> Responder {
    match own.zip(held) {
        Some((own, held)) if own == held => Responder::Expected,
        Some((_, held)) => Responder::Other(format!("it belongs to another cluster, {held}")),
        None => Responder::Unknown,
    }
}

/// Who the node is, if this is its rejection of a batch that is meant for another.
pub fn of_rejection(body: &str) -> Option<Responder> {
    let (who, _) = body.trim_end().strip_suffix(CHECK_DEPLOYMENTS)?.rsplit_once("; ")?;
    Some(Responder::Other(who.replace(char::is_control, "?")))
}
