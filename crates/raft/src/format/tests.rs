//! `golden.txt` has the bytes of each sample as release 0.5.0 writes them. Never regenerate it: if
//! a test here fails, earlier releases can no longer read what this one stores or sends.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};

use identity::generation::Generation;
use identity::{ClusterId, Nonce, Raise, RestoreMark};
use kv::v2::Indexed;
use kv::{Command, Key, LogPosition, RequestError};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Format, Formatted};
use crate::message::{PeerResponse, Probed};
use crate::storage::snapshot::SnapshotHeader;
use crate::types::TransferError;
use crate::types::receipts::WriteId;
use crate::*;

/// The name of each sample and its bytes, one line for each.
#[derive(Default)]
struct Lines(String);

impl Lines {
    fn add_bare<T: Format>(&mut self, name: &str, sample: T) {
        #[derive(Serialize, Deserialize)]
        struct Field<T: Format>(#[serde(with = "super")] T);
        self.add(name, Field(sample));
    }

    fn add<T: Serialize + DeserializeOwned>(&mut self, name: &str, sample: T) {
        let bytes = postcard::to_vec(&sample).unwrap();
        let (decoded, rest) = postcard::take_from_bytes::<T>(&bytes).expect(name);
        assert_eq!((postcard::to_vec(&decoded).unwrap(), rest), (bytes.clone(), &[][..]));
        let hex = String::from_iter(bytes.iter().map(|byte| format!("{byte:02x}")));
        self.0 += &format!("{name} {hex}\n");
    }
}

fn log_id(index: u64) -> LogId {
    LogId::new_term_index(3, index)
}

fn leader() -> Vote {
    Vote::new_committed(4, 1)
}

fn candidate() -> Vote {
    Vote::new(5, 2)
}

fn key() -> Key {
    Key::try_from("k").unwrap()
}

/// A joint configuration with a learner.
fn membership() -> Membership {
    let member =
        |id| (id, Member { peer_url: format!("u{id}"), nonce: (id == 1).then_some(Nonce(9)) });
    let voters = vec![BTreeSet::from([1, 2]), BTreeSet::from([2, 3])];
    Membership::new(voters, BTreeMap::from([1, 2, 3, 4].map(member))).unwrap()
}

fn stored_membership() -> StoredMembership {
    StoredMembership::new(Some(log_id(6)), membership())
}

fn snapshot_meta() -> SnapshotMeta {
    SnapshotMeta { last_log_id: Some(log_id(300)), last_membership: stored_membership() }
}

fn publication() -> Publication {
    let profile = Profile { name: "n".into(), client_url: "c".into() };
    Publication { id: 2, nonce: Nonce(8), profile }
}

fn add_stored(lines: &mut Lines) {
    let submit = LogCommand::Submit(key(), Command::Delete.into());
    let payloads = [
        ("blank", Payload::Blank),
        ("membership", Payload::Membership(membership())),
        ("submit", Payload::Normal(Request::Submit(vec![(key(), Command::Delete.into())]))),
        ("publish", Payload::Normal(Request::Publish(publication()))),
        ("raise", Payload::Normal(Request::Raise(Raise::IndexFloor(7)))),
        ("execute", Payload::Normal(Request::Execute(vec![submit]))),
    ];
    for (name, payload) in payloads {
        lines.add_bare(&format!("entry/{name}"), Entry { log_id: log_id(300), payload });
    }
    let mut members = Members::default();
    lines.add("fact/no-members", members.clone());
    members.change(log_id(6), membership());
    members.publish(&publication());
    lines.add("fact/members", members.clone());
    lines.add_bare("fact/vote", candidate());
    lines.add_bare("fact/committed-vote", leader());
    lines.add_bare("fact/purged", log_id(300));
    lines.add("fact/applied", Applied { last: Some(log_id(300)), changes: 7 });
    let cluster = ClusterId::new(7).unwrap();
    lines.add(
        "snapshot/header",
        SnapshotHeader { cluster, meta: snapshot_meta(), changes: 7, members },
    );
}

fn add_calls(lines: &mut Lines) {
    let append = |prev_log_id, entries| {
        let leader_commit = Some(log_id(6));
        Call::Append(AppendRequest { vote: leader(), prev_log_id, entries, leader_commit })
    };
    let entries = [8, 9].map(|index| Entry { log_id: log_id(index), payload: Payload::Blank });
    let vote = |leadership_transfer| VoteRequest {
        vote: candidate(),
        last_log_id: Some(log_id(9)),
        leadership_transfer,
    };
    let data = "rows".into();
    let chunk =
        SnapshotChunk { vote: leader(), meta: snapshot_meta(), offset: 5, data, total_bytes: 9 };
    let generation = Generation { count: 5, tag: 6 };
    let timeout_ms = 2500;
    let change = |change| Call::Change { change, timeout_ms };
    let execute = |request| Call::Execute { request, timeout_ms };
    let calls = [
        ("heartbeat", append(None, Vec::new())),
        ("append", append(Some(log_id(7)), entries.into())),
        ("vote", Call::Vote(vote(false))),
        ("vote-in-transfer", Call::Vote(vote(true))),
        ("pre-vote", Call::PreVote(VoteRequest::new(candidate(), None))),
        ("transfer", Call::TransferLeader(TransferRequest::new(leader(), 2, Some(log_id(9))))),
        ("snapshot", Call::Snapshot(chunk)),
        ("read-index", Call::ReadIndex),
        ("submit", Call::Submit { key: key(), submission: Command::Delete.into(), timeout_ms }),
        ("add", change(MemberChange::Add { id: 4, peer_url: "u".into() })),
        ("remove", change(MemberChange::Remove { id: 4 })),
        ("update", change(MemberChange::Update { id: 4, peer_url: "u".into() })),
        ("publish", Call::Publish(publication())),
        ("identify", Call::Identify),
        ("join", Call::Join(publication())),
        ("hello", Call::Hello),
        ("probe", Call::Probe),
        ("announce", Call::Announce(Announcement { generation, members: stored_membership() })),
        ("raise", Call::Raise { raise: Raise::IndexFloor(7), timeout_ms }),
        ("promote", execute(PeerRequest::Members(MemberRequest::Promote { id: 4 }))),
        ("repair", execute(PeerRequest::Repair(RepairCall::Confirm(2)))),
        ("priority", execute(PeerRequest::Leadership(LeadershipCall::Priority(9)))),
        ("pin", execute(PeerRequest::Leadership(LeadershipCall::Pin(5)))),
    ];
    for (name, call) in calls {
        lines.add(&format!("call/{name}"), Message { cluster: ClusterId::new(7), call });
    }
}

fn add_replies(lines: &mut Lines) {
    let vote_changed = TransferError::VoteChanged { expected: leader(), actual: candidate() };
    let not_flushed = TransferError::LogNotFlushed { expected: Some(log_id(9)), actual: None };
    let position = LogPosition { index: 9, term: 3 };
    let identity = Identity {
        cluster: ClusterId::new(7),
        nonce: Nonce(8),
        started_with: Some(5),
        founders: [(1, Nonce(9))].into(),
        nonces: [(2, Nonce(8))].into(),
    };
    let probed = Probed { reaches_prober: true, is_eligible: false, is_full: true };
    let known = [(2, Generation { count: 5, tag: 6 })].into();
    let output = Indexed::new(MachineOutput::CountedDown, 7, Some(position));
    let replies = [
        ("appended", Reply::Appended(AppendResponse::Success)),
        ("partly-appended", Reply::Appended(AppendResponse::PartialSuccess(Some(log_id(8))))),
        ("conflict", Reply::Appended(AppendResponse::Conflict)),
        ("higher-vote", Reply::Appended(AppendResponse::HigherVote(candidate()))),
        ("voted", Reply::Voted(VoteResponse::new(candidate(), Some(log_id(9)), true))),
        ("pre-voted", Reply::PreVoted(VoteResponse::new(leader(), None, false))),
        ("transferred", Reply::Transferred(Ok(()))),
        ("vote-changed", Reply::Transferred(Err(vote_changed))),
        ("not-flushed", Reply::Transferred(Err(not_flushed))),
        ("chunk-taken", Reply::Snapshot(SnapshotReply::Taken { next_offset: 9 })),
        ("installed", Reply::Snapshot(SnapshotReply::Installed { vote: leader() })),
        ("not-installed", Reply::Snapshot(SnapshotReply::HigherVote { vote: candidate() })),
        ("read-index", Reply::ReadIndex(position)),
        ("submitted", Reply::Submitted(Err(RequestError::Unknown("why".into())))),
        ("changed", Reply::Changed(Ok(Changed::Done))),
        ("not-changed", Reply::Changed(Err(ChangeError::NotFound("why".into())))),
        ("noted", Reply::Noted),
        ("published", Reply::Published(Published::OtherNonce)),
        ("identity", Reply::Identity(identity)),
        ("joined", Reply::Joined(Published::NotMember)),
        ("other-cluster", Reply::OtherCluster { held: ClusterId::new(7) }),
        ("not-leader", Reply::NotLeader { leader: Some(2) }),
        ("removed", Reply::Removed),
        ("refused", Reply::Refused("why".into())),
        ("probed", Reply::Probed(probed)),
        ("announced", Reply::Announced { known, members: stored_membership() }),
        ("executed", Reply::Executed(Ok(Box::new(output)))),
    ];
    for (name, reply) in replies {
        lines.add(&format!("reply/{name}"), reply);
    }
}

#[test]
fn every_record_and_message_has_the_bytes_of_earlier_releases() {
    let mut lines = Lines::default();
    add_stored(&mut lines);
    add_calls(&mut lines);
    add_replies(&mut lines);
    let golden = include_str!("golden.txt");
    for (found, expected) in lines.0.lines().zip(golden.lines()) {
        assert_eq!(found, expected);
    }
    assert_eq!(lines.0.lines().count(), golden.lines().count());
}

/// Checks the bytes of a request, and that it is a log command exactly if `is_stored`.
fn assert_encodes(request: PeerRequest, bytes: &[u8], is_stored: bool) {
    let sent = postcard::to_vec(&Call::Execute { request: request.clone(), timeout_ms: 0 });
    let sent = sent.unwrap();
    assert_eq!(sent, [&[15], bytes, &[0]].concat(), "{request:?}");
    let received = postcard::from_bytes(&sent);
    assert_matches!(received, Ok(Call::Execute { request: it, .. }) if it == request);
    let stored = postcard::from_bytes::<LogCommand>(bytes).map(|it| postcard::to_vec(&it));
    assert_eq!(stored.ok(), is_stored.then(|| Ok(bytes.to_vec())), "{request:?}");
}

#[test]
fn a_write_keeps_the_numbers_of_earlier_releases_with_and_without_an_id_and_a_login() {
    let write = kv::v2::Write::new("k", kv::v2::Operation::Set, "v".into());
    let proposal = mvcc::Proposal::new(&mvcc::Command::Renew(1)).unwrap();
    let submit = LogCommand::Submit(key(), Command::Delete.into());
    let load = LogCommand::Load(vec![write.clone()]);
    let restore = LogCommand::Restore(RestoreMark::AWAITED, RestoreBatch::Nodes(Vec::new()));
    let (explicit, implicit) = (LogCommand::Write(write.clone()), LogCommand::ImplicitWrite(write));
    let id = Some(WriteId { sender: 1, number: 2, term: 3 });
    for (command, id, is_authenticated, numbers) in [
        (&submit, None, false, &[0][..]),
        (&explicit, None, false, &[1]),
        (&LogCommand::V3(proposal.clone()), None, false, &[3]),
        (&load, None, false, &[4]),
        (&restore, None, false, &[5]),
        (&submit, None, true, &[7, 0]),
        (&implicit, None, true, &[7, 2]),
        (&implicit, None, false, &[8]),
        (&explicit, id, false, &[10, 1, 2, 3, 0, 1]),
        (&implicit, id, true, &[10, 1, 2, 3, 1, 2]),
        (&LogCommand::V3(proposal), id, false, &[10, 1, 2, 3, 2]),
        (&LogCommand::Receipts(Default::default()), None, false, &[11]),
    ] {
        let bytes = [numbers, &postcard::to_vec(command).unwrap()[1..]].concat();
        let request = PeerRequest::Write { command: command.clone(), id, is_authenticated };
        assert_encodes(request, &bytes, numbers.len() == 1);
    }
}

#[test]
fn other_requests_keep_their_bytes_and_only_a_repair_is_a_log_command() {
    assert_encodes(PeerRequest::Repair(RepairCall::Confirm(2)), &[9, 1, 2], true);
    assert_encodes(PeerRequest::Members(MemberRequest::Promote { id: 4 }), &[6, 1, 4], false);
    assert_encodes(PeerRequest::Priority(9), &[13, 2, 0, 9], false);
    assert_encodes(PeerRequest::Pin(5), &[13, 2, 1, 5], false);
    assert_encodes(PeerRequest::RestartCountdowns, &[13, 1, 5], false);
    let uses = PeerRequest::TokenUses(vec![([9; 16], std::time::Duration::new(3, 4))]);
    assert_encodes(uses, &[&[13, 20, 6, 1], &[9; 16][..], &[3, 4]].concat(), false);
    assert_encodes(PeerRequest::TokenAge([9; 16]), &[&[13, 17, 7], &[9; 16][..]].concat(), false);
    assert_eq!(postcard::to_vec(&Envelope::seal(&PeerResponse::Recorded)).unwrap(), [1, 0]);
}

#[test]
fn an_envelope_that_cannot_be_opened_survives_its_batch() {
    for content in [vec![6_u8], vec![99, 1, 2], vec![0, 9, 1], Vec::new(), vec![0; (256 << 10) + 1]]
    {
        let sealed = postcard::to_vec(&content).unwrap();
        let request = PeerRequest::Unknown(postcard::from_bytes(&sealed).unwrap());
        assert_encodes(request, &[&[13], &sealed[..]].concat(), false);
    }
}

#[test]
fn a_v3_error_that_earlier_releases_lack_travels_as_its_code_and_text() {
    use mvcc::Error::{DeadlineExceeded, Other, ResponseTooLarge, TooManyScans};
    for error in [ResponseTooLarge, DeadlineExceeded] {
        let bytes = postcard::to_vec(&error).unwrap();
        assert_eq!(bytes, postcard::to_vec(&Other(error.code(), error.to_string())).unwrap());
        assert_eq!(postcard::from_bytes(&bytes), Ok(error));
    }
    assert_eq!(postcard::to_vec(&TooManyScans).unwrap().len(), 1);
}

#[test]
fn a_membership_whose_voter_is_not_a_member_does_not_decode() {
    let voters = vec![BTreeSet::from([1_u64])];
    let bytes = postcard::to_vec(&(voters, BTreeMap::<u64, Member>::new())).unwrap();
    assert!(postcard::from_bytes::<Formatted<Membership>>(&bytes).is_err());
}
