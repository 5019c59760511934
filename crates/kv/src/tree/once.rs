//! Applies requests to etcd v2's tree of keys and directories (its *nodes*) on a Raft replica, so
//! that a request with an idempotency key takes effect only once.
//!
//! A *command* acts on one key and ignores directories. A v2 *write* may also use TTLs and
//! directories, and is *plain* if a command can express it. Both are remembered in one
//! [`RequestTable`] per *name*, the path of a key or directory. A request `is_awaited` if a caller
//! waits for this replica's result.
//!
//! A plain write with the same result as its equivalent command is remembered as that command,
//! because its retry may arrive as one: servers send plain writes as commands until they learn that
//! the cluster has enabled v2 writes (by raising its *feature level*). Any other write is
//! remembered by a `Receipt`, which the table stores in place of the previous value.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::tree::nodes::{Kind, NodesMut};
use crate::tree::read::key_node;
use crate::tree::write::{Parents, apply, record_of, target};
use crate::v2::{Action, Error, ErrorCode, Event, Failure, Node, Ttl, Write};
use crate::{
    Command, Key, KeyResponse, Outcome, Record, RequestError, RequestTable, Submission, Verdict,
    apply_once,
};

/// The reserved name whose request table remembers in-order creates (`POST`) in the root directory.
const ROOT: &str = "\0root";
/// The longest value or cause in a receipt; the rest is room for its indices.
const MAX_TEXT_BYTES: usize = RequestTable::MAX_VALUE_BYTES - 64;

/// Applies a command to one key, ignoring directories. A change clears the key's TTL. Unless it
/// `is_awaited`, the outcome may lack the previous record.
pub fn submit<N: NodesMut>(
    nodes: &mut N,
    key: &Key,
    submission: &Submission,
    is_awaited: bool,
) -> Result<Outcome, N::Error> {
    let is_named = submission.id_to_remember().is_some();
    let is_blind = is_blind(submission, is_awaited);
    let before = if is_blind { Record::default() } else { nodes.record(key)? };
    let mut requests = if is_named { nodes.requests(key)? } else { RequestTable::default() };
    let once = apply_once(&before, &mut requests, submission, nodes.index() + 1);
    let outcome = once.outcome;
    if once.is_duplicate {
        return Ok(outcome);
    }
    let is_changed = outcome.after != outcome.before;
    if is_changed {
        let before = if is_blind { nodes.replaced_record(key)? } else { before };
        let previous = key_node(nodes, key, before)?;
        nodes.set_record(key, outcome.after.clone());
        nodes.set_lease(Kind::Key, key, None);
        let node = Node::from_record(key.clone(), outcome.after.clone());
        nodes.emit(Event::new(action(&submission.command), node, previous));
    }
    if is_named {
        nodes.set_requests(key, requests)?;
    }
    // The key is absent, so let its request table expire.
    if (is_changed || is_named) && !outcome.after.is_live() {
        nodes.retire_requests(key)?;
    }
    Ok(outcome)
}

/// Whether neither the effect of a command nor any response depends on the previous record. Such a
/// *blind* write saves the read of that record.
pub fn is_blind(submission: &Submission, is_awaited: bool) -> bool {
    matches!(submission.command, Command::Set(_))
        && submission.id_to_remember().is_none()
        && (!is_awaited || submission.ignores_before)
}

fn action(command: &Command) -> Action {
    match command {
        Command::Get | Command::Set(_) | Command::Add(_) | Command::WriteVersion(_) => Action::Set,
        Command::Create(_) => Action::Create,
        Command::Update(_) => Action::Update,
        Command::CompareAndSwap(..) => Action::CompareAndSwap,
        Command::Delete => Action::Delete,
        Command::CompareAndDelete(_) => Action::CompareAndDelete,
    }
}

/// Applies a v2 write, which takes at most two indices, or returns its first result if it is a
/// retry. Unless it `is_awaited`, the event may lack the previous node. The outer error is a
/// storage failure, and the inner one is a rejection.
pub fn write<N: NodesMut>(
    nodes: &mut N,
    write: &Write,
    is_awaited: bool,
) -> Result<Result<Event, Failure>, N::Error> {
    write_with(nodes, write, Parents::Stored, is_awaited)
}

/// Like [`write()`], but `parents` chooses whether the node's parents are stored.
pub fn write_with<N: NodesMut>(
    nodes: &mut N,
    write: &Write,
    parents: Parents,
    is_awaited: bool,
) -> Result<Result<Event, Failure>, N::Error> {
    let name = if write.name.is_empty() { ROOT } else { &write.name };
    let Some(key) = write.request_id.as_ref().and_then(|_| Key::try_from(name).ok()) else {
        return Ok(apply(nodes, write, parents, is_awaited)?.map_err(Failure::from));
    };
    let (mut requests, index) = (nodes.requests(&key)?, nodes.index());
    if let Some(result) = recall(&requests, &key, write, index) {
        return Ok(result);
    }
    // Work out what the equivalent command would do, without storing anything.
    let outcome = crate::apply(&nodes.record(&key)?, &write.command(), index + 1);
    let was_live = outcome.before.is_live();
    // Create the request table before the write, so that a delete can schedule its expiry.
    if requests.is_empty() {
        nodes.set_requests(&key, RequestTable::default())?;
    }
    // `true` asks for the previous node, which the response to a retry needs.
    let result = apply(nodes, write, parents, true)?;
    let acts_like_command = write.is_plain()
        && match (&result, result_of(&key, write, outcome.clone(), index)) {
            (Ok(_), Ok(_)) => true,
            (Err(error), Err(Failure::Rejected(other))) => {
                error.code == other.code && error.cause == other.cause
            }
            (Ok(_) | Err(_), _) => false,
        };
    // The table stores only commands and their previous records. So a receipt is disguised as the
    // previous value of an opaque command that changed nothing, from which `recall` reads it back.
    if acts_like_command {
        requests.remember(&as_command(write), &outcome);
    } else {
        let before = Record { value: Some(encode(&Receipt::of(&result))), ..Record::default() };
        let outcome = Outcome { verdict: Verdict::Done, before, after: Record::default() };
        requests.remember(&as_opaque(write), &outcome);
    }
    nodes.set_requests(&key, requests)?;
    // The table of an absent key must expire. If the write removed the key, `apply` has arranged
    // that. This covers a name that had no key, such as a directory or a rejected update's target.
    if !was_live && !nodes.record(&key)?.is_live() {
        nodes.retire_requests(&key)?;
    }
    Ok(result.map_err(Failure::from))
}

/// Returns the result of a retry, or a rejection of its ID. `None` if the write must be applied.
fn recall(
    requests: &RequestTable,
    key: &Key,
    write: &Write,
    index: u64,
) -> Option<Result<Event, Failure>> {
    // Look the write up as a command first. `IdReused` is not final: the write's result may be
    // stored as a `Receipt` under another fingerprint, which the second lookup tries. A write that
    // is not plain needs that lookup even after a match, because its command omits its options.
    // `Superseded` (the client has made a later request) depends only on the ID, so it is final.
    let outcome = requests.recall(&Record::default(), &as_command(write))?;
    let is_command = write.is_plain() && outcome.verdict != Verdict::IdReused;
    if is_command || outcome.verdict == Verdict::Superseded {
        return Some(result_of(key, write, outcome, index));
    }
    let stored = requests.recall(&Record::default(), &as_opaque(write))?.before.value;
    let receipt = stored.and_then(|bytes| postcard::from_bytes::<Receipt>(&bytes).ok());
    let result = receipt.and_then(|receipt| receipt.into_result(write, index));
    Some(result.unwrap_or(Err(RequestError::IdReused.into())))
}

fn result_of(key: &Key, write: &Write, outcome: Outcome, index: u64) -> Result<Event, Failure> {
    let answer = KeyResponse { outcome, index, position: None }.unless_refused()?;
    if answer.outcome.verdict != Verdict::Done {
        return Err(Error::from_answer(&write.name, write.operation.compare(), &answer).into());
    }
    Ok(Event::from_outcome(write.operation.action(), key.clone(), answer.outcome))
}

fn as_command(write: &Write) -> Submission {
    Submission::new(write.command(), write.request_id.clone())
}

/// Wraps the encoded write in a `Set` command, so that its fingerprint covers all of its options.
fn as_opaque(write: &Write) -> Submission {
    Submission::new(Command::Set(encode(write)), write.request_id.clone())
}

fn encode(value: &impl Serialize) -> Bytes {
    postcard::to_vec(value).expect("encoding into memory cannot fail").into()
}

/// The parts of a write's result that cannot be recomputed from the write when it is retried.
#[derive(Serialize, Deserialize)]
enum Receipt {
    Done {
        dir: bool,
        refresh: bool,
        created_index: u64,
        modified_index: u64,
        /// The previous record. A directory has no value, and a long value is stored as empty.
        previous: Option<Record>,
    },
    Rejected {
        code: ErrorCode,
        cause: String,
        found_index: Option<u64>,
    },
}

impl Receipt {
    fn of(result: &Result<Event, Error>) -> Self {
        let shorten = |mut record: Record| {
            record.value.iter_mut().filter(|it| it.len() > MAX_TEXT_BYTES).for_each(Bytes::clear);
            record
        };
        match result {
            Ok(Event { node, prev_node, refresh, .. }) => Receipt::Done {
                dir: node.dir,
                refresh: *refresh,
                created_index: node.created_index,
                modified_index: node.modified_index,
                previous: prev_node.as_ref().map(record_of).map(shorten),
            },
            Err(Error { code, cause, found_index, .. }) => Receipt::Rejected {
                code: *code,
                cause: cause[..cause.floor_char_boundary(MAX_TEXT_BYTES)].into(),
                found_index: *found_index,
            },
        }
    }

    fn into_result(self, write: &Write, index: u64) -> Option<Result<Event, Failure>> {
        match self {
            Receipt::Rejected { code, cause, found_index } => {
                let mut error = Error::new(code, cause, index);
                error.found_index = found_index;
                Some(Err(error.into()))
            }
            Receipt::Done { dir, refresh, created_index, modified_index, previous } => {
                let (key, action) = (target(write, created_index).ok()?, write.operation.action());
                let mut previous = previous.map(|record| Node::from_record(key.clone(), record));
                previous.iter_mut().for_each(|node| node.dir = node.value.is_none());
                let mut node = Node::directory(key, created_index, modified_index);
                node.dir = dir;
                if !action.is_removal() {
                    node.ttl = write.ttl_seconds.map(Ttl::from_seconds);
                    node.value = match refresh {
                        true => previous.as_ref()?.value.clone(),
                        false => (!dir).then(|| write.value.clone()),
                    };
                }
                let mut event = Event::new(action, node, previous);
                event.refresh = refresh;
                Some(Ok(event))
            }
        }
    }
}
