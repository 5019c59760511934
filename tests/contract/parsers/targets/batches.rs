//! Peer batches and their replies: what is accepted is bounded and re-encodes to the same
//! message, and its checksum detects a flipped bit.

use caspaxos::{Age, Ballot, Epoch, RegisterRequest, RegisterValue};
use etcd_proto::{PutRequest, RequestOp, TxnRequest, request_op};
use identity::ClusterId;
use kv::{Command, Key, RequestId, Submission, apply_once};
use mvcc::Proposal;
use peer::{
    Batch, BatchCalls, BatchReplies, MAX_BATCH_CALLS, WIRE_VERSION, decode, decode_batch, encode,
    encode_replies,
};
use raft::{AppendRequest, Entry, LogCommand, LogId, Payload, Vote, VoteRequest};
use xxhash_rust::xxh3::xxh3_64;

use super::Target;

pub fn target() -> Target {
    let key = Key::try_from("key").unwrap();
    let submission = Submission::new(Command::Set("value".into()), RequestId::try_from("c:1").ok());
    let calls = [to_acceptor(&key, &submission), to_replica(key, submission), v3_transaction()];
    let batches = calls.map(|calls| Batch {
        cluster: "demo".into(),
        sender: "p1".into(),
        timeout_ms: 1000,
        calls,
    });
    let replies = [
        BatchReplies::Acceptor(vec![caspaxos::Reply::Conflict { seen: ballot(1) }]),
        BatchReplies::Replica(vec![raft::Reply::Noted]),
    ];
    let bodies = batches.iter().map(encode).chain(replies.iter().map(encode));
    let seeds = bodies.map(|body| body[..body.len() - size_of::<u64>()].to_vec()).collect();
    Target { seeds, run: Box::new(run) }
}

fn run(input: &[u8]) -> bool {
    let checksum = xxh3_64(input);
    let mut body = [input, &checksum.to_le_bytes()].concat();
    let batch = decode_batch(&body).map(|batch| {
        assert!(batch.calls.count() <= MAX_BATCH_CALLS);
        check_v3_commands(&batch.calls);
        let encoded = encode(&batch);
        assert_eq!(encode(&decode_batch(&encoded).unwrap()), encoded);
    });
    let replies = decode(&body).map(|replies| {
        let encoded = encode_replies(WIRE_VERSION, replies);
        assert_eq!(encode(&decode::<BatchReplies>(&encoded).unwrap()), encoded);
    });
    let bit = checksum as usize % (8 * body.len());
    body[bit / 8] ^= 1 << (bit % 8);
    assert!(decode_batch(&body).is_err() && decode::<BatchReplies>(&body).is_err());
    batch.is_ok() || replies.is_ok()
}

/// v3 commands travel as protobuf inside the batch, and are decoded separately.
fn check_v3_commands(calls: &BatchCalls) {
    let BatchCalls::Replica { calls, .. } = calls else { return };
    for message in calls {
        let raft::Call::Execute { request, .. } = &message.call else { continue };
        let raft::PeerRequest::Write { command: LogCommand::V3(proposal), .. } = request else {
            continue;
        };
        if let Ok(command) = proposal.command() {
            assert_eq!(Proposal::new(&command).unwrap().command().unwrap(), command);
        }
    }
}

fn v3_transaction() -> BatchCalls {
    let put = PutRequest { key: "key".into(), value: "value".into(), ..Default::default() };
    let success = vec![RequestOp { request: Some(request_op::Request::RequestPut(put)) }];
    let txn = mvcc::Command::Txn(TxnRequest { success, ..Default::default() });
    let command = LogCommand::V3(Proposal::new(&txn).unwrap());
    let call = raft::Call::Execute { request: command.into(), timeout_ms: 2500 };
    BatchCalls::Replica {
        from: 1,
        to: 2,
        calls: vec![raft::Message { cluster: ClusterId::new(7), call }],
    }
}

fn ballot(counter: u64) -> Ballot {
    Ballot { counter, proposer: "p1".parse().unwrap(), ..Ballot::ZERO }
}

fn to_acceptor(key: &Key, submission: &Submission) -> BatchCalls {
    let mut value = RegisterValue::default();
    value.record = apply_once(&value.record, &mut value.requests, submission, 1).outcome.after;
    value.lineage = value.lineage.extended(ballot(3));
    let requests = [
        RegisterRequest::Prepare { ballot: ballot(4) },
        RegisterRequest::Accept { ballot: ballot(4), value, next: ballot(5) },
    ];
    let calls = requests.map(|request| {
        let request = caspaxos::Request::Register(key.clone(), request);
        caspaxos::Call { cluster: ClusterId::new(7), epoch: Epoch(1), age: Age(2), request }
    });
    BatchCalls::Acceptor { to: "a1".into(), calls: calls.into() }
}

fn to_replica(key: Key, submission: Submission) -> BatchCalls {
    let (vote, last) = (Vote::new_committed(3, 1), Some(LogId::new_term_index(3, 7)));
    let payload = Payload::Normal(raft::Request::Submit(vec![(key.clone(), submission.clone())]));
    let entries = vec![Entry { log_id: LogId::new_term_index(3, 8), payload }];
    let calls = [
        raft::Call::Vote(VoteRequest::new(vote, last)),
        raft::Call::Submit { key, submission, timeout_ms: 2500 },
        raft::Call::Append(AppendRequest { vote, prev_log_id: last, entries, leader_commit: last }),
    ];
    let calls = calls.map(|call| raft::Message { cluster: ClusterId::new(7), call });
    BatchCalls::Replica { from: 1, to: 2, calls: calls.into() }
}
