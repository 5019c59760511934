//! Requests, replies and what they carry, in a short form that people read; and
//! what people ask, from such a form.

use std::collections::{BTreeMap, BTreeSet};

use caspaxos::acceptor::Register;
use caspaxos::{
    AcceptorId, Ballot, Collected, Configuration, ConfigurationStep, Effect, Epoch, Fence,
    Membership, MembershipRequest, MemoryAcceptor, Quorum, RegisterRequest, Reply, Request,
    StaleStore, StoreVersion, TombstoneFloor,
};
use identity::ClusterId;
use kv::{Command, Compare, Key, Outcome, Record, RequestId, Submission, Verdict};

pub fn key(name: &str) -> Key {
    Key::try_from(name).expect("the name of a key")
}

/// The floor of a watermark, from its index: `#2`. The proposer adds its own counter.
pub fn floor(text: &str) -> TombstoneFloor {
    TombstoneFloor { counter: 0, index: text.trim_start_matches('#').parse().expect("an index") }
}

/// A client's command on a key: `put k a`, or `put k a as REQUEST-ID`.
pub fn submission(words: &[&str]) -> Option<(Key, Submission)> {
    let (words, request_id) = match words {
        [words @ .., "as", id] => (words, Some(RequestId::try_from(*id).expect("a request id"))),
        words => (words, None),
    };
    let value = |text: &str| bytes::Bytes::from(text.to_string());
    let (name, command) = match *words {
        ["get", name] => (name, Command::Get),
        ["put", name, new] => (name, Command::Set(value(new))),
        ["create", name, new] => (name, Command::Create(value(new))),
        ["cas", name, old, new] => {
            let compare = Compare { value: Some(value(old)), index: None };
            (name, Command::CompareAndSwap(compare, value(new)))
        }
        ["add", name, number] => (name, Command::Add(number.parse().expect("a number"))),
        ["delete", name] => (name, Command::Delete),
        _ => return None,
    };
    Some((key(name), Submission::new(command, request_id)))
}

/// `prepare 2 of a1 a2 a3, accept 3 of a1 a2 a3 a4`, and perhaps `, rescanned`.
pub fn step(from: Epoch, text: &str) -> ConfigurationStep {
    let mut parts = text.split(", ");
    let mut quorum = |phase: &str| {
        let part = parts.next().and_then(|part| part.strip_prefix(phase));
        let (size, acceptors) =
            part.and_then(|part| part.split_once(" of ")).expect("PHASE SIZE of ACCEPTORS");
        let acceptors = acceptors.split(' ').map(AcceptorId::from).collect();
        Quorum { acceptors, size: size.parse().expect("the size of a quorum") }
    };
    let (prepare, accept) = (quorum("prepare "), quorum("accept "));
    let is_rescanned = parts.next().is_some();
    ConfigurationStep { from, prepare, accept, addresses: BTreeMap::new(), is_rescanned }
}

fn configuration(configuration: &Configuration) -> String {
    let quorum = |quorum: &Quorum| {
        let names: Vec<&str> = quorum.acceptors.iter().map(|id| &*id.0).collect();
        format!("{} of {}", quorum.size, names.join(" "))
    };
    let Configuration { epoch, prepare, accept, .. } = configuration;
    format!("epoch {}, prepare {}, accept {}", epoch.0, quorum(prepare), quorum(accept))
}

fn record(record: &Record) -> String {
    let index = record.modified_index;
    match record.text() {
        // The cluster's own register.
        Some(text) if text.starts_with("{\"epoch\"") => {
            let decided: Configuration = serde_json::from_str(text).expect("a configuration");
            format!("(epoch {})#{index}", decided.epoch.0)
        }
        Some(text) => format!("{text}#{index}"),
        None if index == 0 => "nothing".into(),
        None => format!("deleted#{index}"),
    }
}

/// What was accepted under a ballot, if anything was.
fn accepted(ballot: Ballot, found: &Record) -> String {
    match ballot.is_zero() {
        true => "nothing accepted".into(),
        false => format!("{} accepted under {ballot}", record(found)),
    }
}

fn outcome(outcome: &Outcome) -> String {
    let after = record(&outcome.after);
    match outcome.verdict {
        Verdict::Done => after,
        other => format!("{other:?}, {after}"),
    }
}

/// The last digits, which are all of it in a cluster that was made up.
fn cluster(cluster: ClusterId) -> String {
    format!("cluster {:x}", cluster.number() & 0xffff)
}

/// Which store of an acceptor it is: another one of the same count has another letter.
fn store(StoreVersion { epoch, generation }: StoreVersion) -> String {
    let letter = char::from(b'a' + (generation.tag % 26) as u8);
    match epoch {
        Epoch(0 | 1) => format!("generation {}{letter}", generation.count),
        Epoch(epoch) => format!("generation {}{letter} since epoch {epoch}", generation.count),
    }
}

fn fence(fence: &Fence) -> String {
    match (fence.age.0 >> 32, fence.age.0 & u64::from(u32::MAX)) {
        (0, 0) => format!("epoch {}", fence.epoch.0),
        (0, age) => format!("epoch {}, age {age}", fence.epoch.0),
        (before, age) => format!("epoch {}, age {age} of epoch {}", fence.epoch.0, before + 1),
    }
}

/// What a proposer tells people or keeps; `asked` are their questions by id.
pub fn effect(effect: &Effect, asked: &[String]) -> String {
    let answers = |id: &u64, answer: String| format!("answers {}: {answer}", asked[*id as usize]);
    match effect {
        Effect::Answer { id, result: Ok(found) } => answers(id, outcome(found)),
        Effect::Answer { id, result: Err(failure) } => answers(id, format!("{failure:?}")),
        Effect::Reconfigured { id, result: Ok(epoch) } => answers(id, format!("epoch {}", epoch.0)),
        Effect::Reconfigured { id, result: Err(error) } => answers(id, without_advice(error)),
        Effect::Collected { id, collected } if asked[*id as usize].starts_with("watermark") => {
            answers(id, if collected.left == 0 { "raised" } else { "not raised" }.into())
        }
        Effect::Collected { id, collected: Collected { removed, left } } => {
            answers(id, format!("{removed} removed, {left} left"))
        }
        Effect::Identified(found) => format!("is of {}", cluster(*found)),
        Effect::Configured(known) => format!("is at {}", configuration(known)),
        Effect::Seeks(known) => format!("hears of {}", configuration(known)),
        Effect::Unidentified(why) => format!("warns: {}", without_advice(why)),
        Effect::FoundOldCopy(StaleStore { acceptor, witness, .. }) => {
            format!("warns: {acceptor} has an old copy, says {witness}")
        }
        Effect::Send { .. } | Effect::SetTimer { .. } => unreachable!("nobody is told"),
    }
}

pub fn request(request: &Request) -> String {
    match request {
        Request::Register(key, request) => on_register(name(key), request),
        Request::Membership(request) => on_membership(request),
        Request::Status => "status".into(),
        Request::Observe(request) => format!("{request:?}"),
        Request::List(_) => unreachable!("proposers do not ask for it"),
    }
}

fn on_register(key: &str, request: &RegisterRequest) -> String {
    match request {
        RegisterRequest::Prepare { ballot } => format!("prepare {key} {ballot}"),
        RegisterRequest::Accept { ballot, value, next } => {
            format!("accept {key} {} under {ballot}, promise {next}", record(&value.record))
        }
        RegisterRequest::Read => format!("read {key}"),
        RegisterRequest::Remove { accepted, floor } => {
            format!("remove {key} of {accepted}, unless above {floor} is promised")
        }
    }
}

fn on_membership(request: &MembershipRequest) -> String {
    match request {
        MembershipRequest::RaiseFence { fence: wanted } => {
            format!("raise the fence to {}", fence(wanted))
        }
        MembershipRequest::Admit { fence: wanted, .. }
        | MembershipRequest::AdmitStore { fence: wanted, .. } => {
            format!("be admitted in {}", fence(wanted))
        }
        MembershipRequest::Note { of, claim } => {
            format!("note {of} at {}", store(claim.store_version()))
        }
        MembershipRequest::Confirm { store_version, .. } => {
            format!("{} is confirmed", store(*store_version))
        }
        MembershipRequest::Mark { .. } => "begin another generation".into(),
        MembershipRequest::Wipe => unreachable!("proposers do not ask for it"),
    }
}

pub fn reply(reply: &Reply) -> String {
    match reply {
        Reply::Prepared { accepted: ballot, value } => {
            format!("promised, {}", accepted(*ballot, &value.record))
        }
        Reply::Accepted => "accepted".into(),
        Reply::Conflict { seen } => format!("refused, has met {seen}"),
        Reply::WasRead { accepted: ballot, record } => accepted(*ballot, record),
        Reply::Fenced(known) => format!("turned away, {}", fence(known)),
        Reply::FenceRaised { fence: known, .. } => format!("at {}", fence(known)),
        Reply::NotAMember => "of no cluster".into(),
        Reply::OtherCluster { held } => format!("of {}", cluster(*held)),
        Reply::Behind => "was not told of this epoch".into(),
        Reply::Unconfirmed(claim) => {
            format!("to be confirmed, {}", store(claim.store_version()))
        }
        Reply::Noted(known) => format!("knows {}", store(*known)),
        Reply::Confirmed(version) => format!("serves, {}", store(*version)),
        Reply::Marked(version) => store(*version),
        Reply::NotEmpty => "holds registers".into(),
        Reply::Removed { is_gone } => if *is_gone { "gone" } else { "stays" }.into(),
        Reply::Status(status) => match status.cluster {
            Some(held) => {
                let doubt = if status.is_confirmed { "" } else { ", to be confirmed" };
                format!("of {}, {}{doubt}", cluster(held), fence(&status.fence))
            }
            None => "of no cluster".into(),
        },
        Reply::Full => "no space".into(),
        Reply::Listed(_) | Reply::TooHigh | Reply::Wiped | Reply::Observed(_) => {
            format!("{reply:?}")
        }
    }
}

/// What people are told is wrong, without what they should do about it.
fn without_advice(told: &impl std::fmt::Display) -> String {
    told.to_string().split(';').next().unwrap_or_default().to_string()
}

fn name(key: &Key) -> &str {
    key.as_str().trim_start_matches('\0')
}

/// What an acceptor wrote.
pub fn written(before: &MemoryAcceptor, after: &MemoryAcceptor) -> Vec<String> {
    let (old, new) = (&before.registers().0, &after.registers().0);
    let keys: BTreeSet<&Key> = old.keys().chain(new.keys()).collect();
    let changed = keys.into_iter().filter(|key| old.get(key) != new.get(key));
    let registers = changed.map(|key| match new.get(key) {
        Some(Register { promise, accepted: ballot, value }) => {
            let accepted = accepted(*ballot, &value.record);
            format!("{}: {promise} promised, {accepted}", name(key))
        }
        None => format!("{}: removed", name(key)),
    });
    registers.chain(membership(before.membership(), after.membership())).collect()
}

fn membership(old: &Membership, new: &Membership) -> Vec<String> {
    let mut written = Vec::new();
    if old.cluster != new.cluster {
        written.push(new.cluster.map_or("no cluster".into(), cluster));
    }
    if (old.fence.epoch, old.fence.age) != (new.fence.epoch, new.fence.age) {
        written.push(fence(&new.fence));
    }
    let (floor, store_of) = (new.fence.floor, |it: &Membership| it.claim().store_version());
    if old.fence.floor != floor {
        written.push(format!("floor at ballot {} and #{}", floor.counter, floor.index));
    }
    if store_of(old) != store_of(new) {
        written.push(store(store_of(new)));
    }
    let noted = new.known.iter().filter(|(id, known)| old.known.get(id) != Some(known));
    written.extend(noted.map(|(id, known)| format!("{id} at {}", store(*known))));
    written
}
