//! A member sends an error's variant to a peer that knows it, and `Failed` to one of 0.10.0.

use std::assert_matches;

use kv::RequestError;
use peer::{
    BATCH_CONTENT_TYPE, BATCH_PATH, Batch, BatchCalls, BatchReplies, TYPED_ERRORS_HEADER, decode,
    encode,
};
use raft::{Call, LogCommand, Message, Reply, RestoreBatch};

use crate::support::{Cluster, Protocol, request_with, wait_until};

/// Forwards a batch of a restore that has never begun to the leader, and returns the error.
fn error_of_restore(cluster: &Cluster, headers: &[(&str, &str)]) -> RequestError {
    let mut found = None;
    wait_until("the leader rejects the batch", || {
        let Some(leader) = cluster.leader().map(|it| it as u64) else { return false };
        let request = LogCommand::Restore(5.into(), RestoreBatch::Nodes(Vec::new())).into();
        let call = Call::Execute { request, timeout_ms: 60_000 };
        let calls = vec![Message { cluster: Some(cluster.id()), call }];
        let (from, to) = ((leader + 1) % 3 + 1, leader + 1);
        let calls = BatchCalls::Replica { from, to, calls };
        let sender = format!("p{from}");
        let body = encode(&Batch { cluster: "test".into(), sender, timeout_ms: 60_000, calls });
        let url = format!("http://{}:810{to}{BATCH_PATH}", cluster.address);
        let response =
            request_with("POST", &url, headers, Some((BATCH_CONTENT_TYPE, &body))).unwrap();
        assert!(response.header(TYPED_ERRORS_HEADER).is_some());
        if let Ok(BatchReplies::Replica(mut replies)) = decode(&response.body)
            && let Some(Reply::Executed(Err(error))) = replies.pop()
        {
            found = Some(error);
        }
        found.is_some()
    });
    found.unwrap()
}

#[test]
fn only_a_peer_that_asks_for_them_gets_the_new_variants() {
    let cluster = Cluster::start(Protocol::Raft, 3);
    let typed = error_of_restore(&cluster, &[(TYPED_ERRORS_HEADER, "1")]);
    assert_matches!(typed, RequestError::Blocked(_));
    assert_eq!(error_of_restore(&cluster, &[]), RequestError::Failed(typed.to_string()));
}
