use std::assert_matches;

use caspaxos::{
    Age, Ballot, Call, Epoch, Incarnation, Lineage, ListEntry, ListPage, ProposerId,
    RegisterRequest, RegisterValue, Reply, Request,
};
use identity::{ClusterId, FeatureLevel};
use kv::{
    Command, Compare, Key, MAX_VALUE_BYTES, Record, RequestId, RequestTable, Submission, apply_once,
};
use raft::{AppendRequest, Entry, LogId, Payload, VoteRequest};

use super::*;

fn ballot(counter: u64) -> Ballot {
    let proposer: ProposerId = "p1".parse().unwrap();
    Ballot { counter, proposer, ..Ballot::ZERO }
}

fn to_acceptor() -> Batch {
    let key = Key::try_from("k").unwrap();
    let request_id = Some(RequestId::try_from("c:1").unwrap());
    let submission = Submission::new(Command::Set("v".into()), request_id);
    let mut requests = RequestTable::default();
    let mut record = Record { value: None, created_index: 1, modified_index: 1 };
    record = apply_once(&record, &mut requests, &submission, 2).outcome.after;
    let value = RegisterValue { record, lineage: Lineage::default().extended(ballot(3)), requests };
    let requests = [
        Request::Register(key.clone(), RegisterRequest::Prepare { ballot: ballot(4) }),
        Request::Register(
            key.clone(),
            RegisterRequest::Accept { ballot: ballot(4), value, next: ballot(5) },
        ),
        Request::Register(key, RegisterRequest::Read),
    ];
    let calls = requests
        .map(|request| Call { cluster: ClusterId::new(7), epoch: Epoch(1), age: Age(2), request })
        .into();
    let to = AcceptorId::from("a1");
    batch(BatchCalls::Acceptor { to, calls })
}

fn to_replica(calls: Vec<raft::Call>) -> Batch {
    let cluster = ClusterId::new(7);
    let calls = calls.into_iter().map(|call| raft::Message { cluster, call }).collect();
    batch(BatchCalls::Replica { from: 1, to: 2, calls })
}

fn batch(calls: BatchCalls) -> Batch {
    Batch { cluster: "demo".into(), sender: "p1".into(), timeout_ms: 1000, calls }
}

fn log_id(index: u64) -> LogId {
    LogId::new_term_index(3, index)
}

fn raft_calls() -> Vec<raft::Call> {
    let key = Key::try_from("k").unwrap();
    let command = Command::Set("v".into());
    let request_id = RequestId::try_from("c:1").unwrap();
    let named = Submission::new(Command::Delete, Some(request_id.clone()));
    let commands = vec![(key.clone(), command.clone().into()), (key.clone(), named)];
    let request = raft::Request::Submit(commands);
    let entries = vec![
        Entry { log_id: log_id(8), payload: Payload::Blank },
        Entry { log_id: log_id(9), payload: Payload::Normal(request) },
    ];
    let vote = raft::Vote::new_committed(3, 1);
    let append = AppendRequest {
        vote,
        prev_log_id: Some(log_id(7)),
        entries,
        leader_commit: Some(log_id(6)),
    };
    vec![
        raft::Call::Append(append),
        raft::Call::Vote(VoteRequest::new(raft::Vote::new(4, 1), Some(log_id(9)))),
        raft::Call::Submit { key: key.clone(), submission: command.into(), timeout_ms: 2500 },
        raft::Call::Submit {
            key,
            submission: Submission::new(Command::Add(-2), Some(request_id)),
            timeout_ms: 2500,
        },
        raft::Call::Hello,
    ]
}

fn with_checksum(body: &[u8]) -> Vec<u8> {
    [body, &xxh3_64(body).to_le_bytes()].concat()
}

#[test]
fn the_newest_version_is_that_of_the_newest_level() {
    assert_eq!(FeatureLevel::of_wire_version(WIRE_VERSION), FeatureLevel::NEWEST);
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A change of the format must come with a new [`WIRE_VERSION`], and the one before must
/// stay as it was.
#[test]
fn a_batch_for_an_acceptor_keeps_its_format() {
    let golden = "090464656d6f027031e807\
                  0002613103\
                  0107010200016b000402703100\
                  0107010200016b01040270310001017602020001010302703100\
                  0103633a31c2aab5db86a7b6f6f70100000101020502703100\
                  0107010200016b02";
    assert_eq!(hex(encode_in(9, &to_acceptor()).split_last_chunk::<8>().unwrap().0), golden);
}

#[test]
fn a_batch_for_a_replica_keeps_its_format() {
    let golden = "090464656d6f027031e807\
                  01010205\
                  0107000301010101030702030800\
                  0309010002016b01017600016b050103633a310103\
                  06010701040101000103090001\
                  0706016b01017600c413\
                  010706016b07030103\
                  633a31c41301070b\
                  ";
    assert_eq!(
        hex(encode_in(9, &to_replica(raft_calls())).split_last_chunk::<8>().unwrap().0),
        golden
    );
}

#[test]
fn the_checksum_covers_the_version() {
    let hello = encode_in(10, &to_replica(vec![raft::Call::Hello]));
    assert_eq!(hex(&hello), "0a0464656d6f027031e8070101020101070b855ddd1084828aa1");
}

#[test]
fn what_is_encoded_decodes_and_nothing_else_panics() {
    for batch in [to_acceptor(), to_replica(raft_calls())] {
        let bytes = encode(&batch);
        assert_eq!(encode(&decode::<Batch>(&bytes).unwrap()), bytes);
        for end in 0..bytes.len() {
            assert!(decode::<Batch>(&bytes[..end]).is_err(), "{end}");
        }
        for position in 0..bytes.len() {
            for bit in 0..8 {
                let mut damaged = bytes.clone();
                damaged[position] ^= 1 << bit;
                assert!(decode::<Batch>(&damaged).is_err(), "bit {bit} of byte {position}");
                // With a matching checksum it reaches the decoder, which must not panic.
                let former = with_checksum(&damaged[..bytes.len() - 8]);
                let _ = decode::<Batch>(&former);
                let _ = decode::<BatchReplies>(&former);
            }
        }
        let longer = [bytes.as_slice(), &[0]].concat();
        assert_eq!(decode::<Batch>(&longer).unwrap_err(), WireError::Changed);
        let longer = with_checksum(&[&bytes[..bytes.len() - 8], &[0]].concat());
        assert_matches!(decode::<Batch>(&longer), Err(WireError::Malformed(_)));
    }
    for theirs in [OLDEST_WIRE_VERSION - 1, WIRE_VERSION + 1] {
        assert_eq!(decode::<Batch>(&[theirs, 9]).unwrap_err(), WireError::Version { theirs });
    }
    assert_eq!(decode::<Batch>(&[]).unwrap_err(), WireError::Empty);
}

#[test]
fn a_list_is_no_longer_than_a_batch() {
    let calls = |count| encode(&to_replica(vec![raft::Call::Hello; count]));
    assert!(decode::<Batch>(&calls(MAX_BATCH_CALLS)).is_ok());
    assert!(decode::<Batch>(&calls(MAX_BATCH_CALLS + 1)).is_err());
    let replies = |count| encode(&BatchReplies::Replica(vec![raft::Reply::Noted; count]));
    assert!(decode::<BatchReplies>(&replies(MAX_BATCH_CALLS)).is_ok());
    assert!(decode::<BatchReplies>(&replies(MAX_BATCH_CALLS + 1)).is_err());
    // A length that the body does not hold is refused and not reserved.
    let lies = [&[OLDEST_WIRE_VERSION, 1], [0xff; 8].as_slice(), &[0x7f]].concat();
    assert!(decode::<BatchReplies>(&with_checksum(&lies)).is_err());
}

/// The smallest commands and the largest numbers: an append that fills a batch behind
/// one that almost does, and registers that all proposers and many clients have changed.
#[test]
fn the_numbers_in_a_batch_are_bounded() {
    let swap = Compare { value: None, index: Some(u64::MAX) };
    let command = Command::CompareAndSwap(swap, "".into());
    let request = raft::Request::Submit(vec![(Key::try_from("k").unwrap(), command.into())]);
    let entry = Entry {
        log_id: LogId::new_term_index(u64::MAX, u64::MAX),
        payload: Payload::Normal(request),
    };
    let append = |entry: &Entry, count| {
        raft::Call::Append(AppendRequest {
            vote: raft::Vote::new_committed(3, 1),
            prev_log_id: None,
            entries: vec![entry.clone(); count],
            leader_commit: None,
        })
    };
    let counted = append(&entry, 1).size_bytes() - append(&entry, 0).size_bytes();
    let full = append(&entry, BATCH_BYTES / counted);
    assert!(decode_batch(&encode(&to_replica(vec![full.clone(), full]))).is_ok());

    let key = Key::try_from("k").unwrap();
    let mut value = RegisterValue::default();
    for number in 0..100 {
        let ballot = Ballot { incarnation: Incarnation(u64::MAX - number), ..ballot(1 << 60) };
        value.lineage = value.lineage.extended(ballot);
        let request_id = Some(RequestId::try_from(format!("{number}:1").as_str()).unwrap());
        let submission = Submission::new(Command::Delete, request_id);
        apply_once(&value.record, &mut value.requests, &submission, 1 << 60);
    }
    let last = ballot(u64::MAX);
    let request =
        Request::Register(key, RegisterRequest::Accept { ballot: last, value, next: last });
    let call = Call { cluster: ClusterId::new(u64::MAX), epoch: Epoch(1), age: Age(2), request };
    let count = MAX_BATCH_CALLS.min(BATCH_BYTES / call.request.size_bytes() + 1);
    let full = BatchCalls::Acceptor { to: "a1".into(), calls: vec![call; count] };
    assert!(decode_batch(&encode(&batch(full))).is_ok());

    let blank = Entry { log_id: log_id(1), payload: Payload::Blank };
    let many = encode(&to_replica(vec![append(&blank, 1_000_000)]));
    assert!(many.len() < MAX_REQUEST_BYTES);
    assert_matches!(decode_batch(&many), Err(WireError::Malformed(_)));
}

#[test]
fn a_call_takes_no_more_than_it_is_counted_for() {
    let calls = raft_calls().into_iter().chain([widest_submit(), widest_append()]);
    for call in calls {
        let counted = call.size_bytes();
        let bytes = postcard::to_vec(&call).unwrap().len();
        assert!(bytes <= counted, "{bytes} > {counted}");
    }
}

/// A key and a swap as wide as a form of a client can hold.
fn widest_command() -> (Key, Command) {
    let key = Key::try_from("k".repeat(Key::MAX_BYTES).as_str()).unwrap();
    let compared = Compare { value: Some(vec![0; (2 << 20) + (64 << 10)].into()), index: None };
    (key, Command::CompareAndSwap(compared, vec![0; MAX_VALUE_BYTES].into()))
}

fn widest_id() -> RequestId {
    RequestId::try_from("i".repeat(RequestId::MAX_BYTES).as_str()).unwrap()
}

fn widest_submit() -> raft::Call {
    let (key, command) = widest_command();
    let request_id = Some(widest_id());
    raft::Call::Submit {
        key,
        submission: Submission::new(command, request_id),
        timeout_ms: u32::MAX,
    }
}

fn widest_append() -> raft::Call {
    let (key, command) = widest_command();
    let submission = Submission::new(command, Some(widest_id()));
    let payload = Payload::Normal(raft::Request::Submit(vec![(key, submission)]));
    let vote = raft::Vote::new_committed(u64::MAX, u64::MAX);
    let last = LogId::new_term_index(u64::MAX, u64::MAX);
    let entries = vec![Entry { log_id: last, payload }];
    let append =
        AppendRequest { vote, prev_log_id: Some(last), entries, leader_commit: Some(last) };
    raft::Call::Append(append)
}

/// A batch ends with the call that fills it, whatever that holds.
#[test]
fn the_widest_call_fits_behind_a_batch_that_is_almost_full() {
    let key = Key::try_from("k").unwrap();
    let command = |bytes| Command::Set(vec![0; bytes].into());
    let submit = |bytes| raft::Call::Submit {
        key: key.clone(),
        submission: command(bytes).into(),
        timeout_ms: 1000,
    };
    // A longer value has a longer length.
    let almost_full = submit(BATCH_BYTES - submit(0).size_bytes() - 9);
    assert!(almost_full.size_bytes() < BATCH_BYTES);
    for widest in [widest_submit(), widest_append()] {
        let body = encode(&to_replica(vec![almost_full.clone(), widest]));
        assert!(body.len() <= MAX_REQUEST_BYTES, "{}", body.len());
    }
}

fn count(body: &[u8]) -> usize {
    match decode(body).unwrap() {
        BatchReplies::Acceptor(replies) => replies.len(),
        BatchReplies::Replica(replies) => replies.len(),
    }
}

#[test]
fn a_full_page_of_short_keys_fits() {
    let entries = (0..20_000).map(|i| ListEntry {
        key: Key::try_from(format!("d/{i:05}").as_str()).unwrap(),
        accepted: ballot(u64::MAX),
        record: Record { value: Some("1".into()), created_index: 1, modified_index: u64::MAX },
    });
    let page = ListPage { entries: entries.collect(), more_after: None };
    let bound: usize = page.entries.iter().map(ListEntry::size_bytes).sum();
    let body = encode_replies(WIRE_VERSION, BatchReplies::Acceptor(vec![Reply::Listed(page)]));
    assert!(body.len() <= bound);
    assert_eq!(count(&body), 1);
}

#[test]
fn replies_that_do_not_fit_are_left_out() {
    let record = Record { value: Some(vec![0; 1 << 20].into()), ..Record::default() };
    let reply = Reply::WasRead { accepted: ballot(1), record };
    let body = encode_replies(WIRE_VERSION, BatchReplies::Acceptor(vec![reply; 70]));
    assert!(body.len() <= MAX_REPLY_BYTES);
    assert_eq!(count(&body), 63);
}
