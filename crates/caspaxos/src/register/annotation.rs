//! A key's `Annotation` (the kind of its last change, and its TTL or `Lease`), and how commands
//! change it (`Version::apply`). Annotations are stored from feature level 2 on. The *feature
//! level* is a cluster-wide number that enables the formats which older releases cannot read.

use std::num::NonZeroU64;
use std::time::Duration;

use kv::v2::{Action, Ttl};
use kv::{Command, Outcome, Record, RequestTable, Submission, apply};
use serde::{Deserialize, Serialize};

use crate::ballot::Ballot;

/// The time to live of a key.
///
/// Its countdown (the running timer) is identified by the index and the ballot of the change that
/// started it. The index alone is not unique: a value that was never chosen can share it with a
/// later one. The pair is unique (rule 5), and writes with [`Lifetime::Keep`] preserve it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Lease {
    #[serde(rename = "ttl_ms")]
    term: Term,
    /// The ballot under which the change that started the countdown was first proposed.
    pub(crate) ballot: Ballot,
    /// The modified index of the change that started the countdown.
    pub(crate) index: u64,
    /// The index of the last change that was not a refresh.
    written_index: u64,
}

/// How long a lease lasts. It is stored as one number with the deadline in its upper half, so
/// that a term without a deadline has the encoding of a plain TTL.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(from = "u128", into = "u128")]
struct Term {
    ttl_ms: u64,
    deadline_ms: Option<NonZeroU64>,
}

impl From<u128> for Term {
    fn from(number: u128) -> Term {
        Term { ttl_ms: number as u64, deadline_ms: NonZeroU64::new((number >> 64) as u64) }
    }
}

impl From<Term> for u128 {
    fn from(term: Term) -> u128 {
        u128::from(term.deadline_ms.map_or(0, NonZeroU64::get)) << 64 | u128::from(term.ttl_ms)
    }
}

impl Lease {
    /// The full time to live.
    pub fn ttl(&self) -> Duration {
        Duration::from_millis(self.term.ttl_ms)
    }

    /// The Unix time at which the lease ends, even if its countdown has been restarted.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.term.deadline_ms.map(|ms| Duration::from_millis(ms.get()))
    }

    /// The index of the change that started the countdown.
    pub fn start_index(&self) -> u64 {
        self.index
    }

    /// The index of the key's last change that was not a refresh.
    pub fn written_index(&self) -> u64 {
        self.written_index
    }

    /// The identity of the countdown. Writes that leave the TTL running do not change it.
    pub(crate) fn countdown(&self) -> (u64, Ballot) {
        (self.index, self.ballot)
    }

    /// The modified index of the key's version that carries this lease, even if that is a refresh.
    pub(crate) fn version_index(&self) -> u64 {
        self.index.max(self.written_index)
    }
}

/// Metadata that is stored with a key's record: the kind of its last change, and its TTL.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Annotation {
    /// The kind of the last change, such as a set or an expiry. TTL refreshes do not count.
    pub action: Action,
    /// The key's TTL; `None` if the key is permanent or deleted.
    pub lease: Option<Lease>,
}

/// The effect of a command on its key's TTL.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lifetime {
    /// A write removes the TTL.
    Permanent,
    /// A write sets this TTL.
    Ttl(Duration),
    /// A write sets this TTL and keeps the value. The key must exist.
    Refresh(Duration),
    /// A write leaves an existing TTL running, and a key without a TTL stays permanent.
    /// It needs feature level 3, because older proposers would restart the TTL.
    Keep,
    /// Like `Ttl` or `Refresh`, but the key also expires once a majority's clocks have passed a
    /// deadline. It needs feature level 6, because older nodes cannot read such a lease.
    Deadline { ttl: Duration, unix_ms: u64, is_refresh: bool },
    /// The write creates an absent key and deletes it again, which leaves a new tombstone.
    Transient,
}

/// The leases of a key before and after a command.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Leases {
    /// The key's lease before the command, if it had a TTL.
    pub before: Option<Lease>,
    /// The key's lease after the command, if it has a TTL.
    pub after: Option<Lease>,
    /// The time left on the lease `before`, by the proposer's clock when it responded.
    pub remaining_before: Option<Ttl>,
    /// The time left on the lease `after`, by the proposer's clock when it responded.
    pub remaining_after: Option<Ttl>,
}

/// A record with its annotation.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Version {
    /// The key's value, with its created and modified indices.
    pub record: Record,
    /// The action and the TTL; `None` if there is no TTL and the record implies the action.
    pub annotation: Option<Annotation>,
}

impl Version {
    /// A record with this annotation.
    pub fn new(record: Record, annotation: Option<Annotation>) -> Self {
        Version { record, annotation }
    }

    /// The version's lease, if it has a TTL.
    pub fn lease(&self) -> Option<Lease> {
        self.annotation?.lease
    }

    /// Applies a client's command as the change `index`, proposed under `ballot`. The annotation
    /// is meaningful only if the record changed.
    pub fn apply(
        &self,
        command: &Command,
        lifetime: Lifetime,
        index: u64,
        ballot: Ballot,
    ) -> (Outcome, Option<Annotation>) {
        let deadline_ms = match lifetime {
            Lifetime::Deadline { unix_ms, .. } => NonZeroU64::new(unix_ms),
            _ => None,
        };
        let lease = |ttl: Duration, written_index| {
            let ttl_ms = ttl.as_nanos().div_ceil(1_000_000).try_into().unwrap_or(u64::MAX);
            Some(Lease { term: Term { ttl_ms, deadline_ms }, ballot, index, written_index })
        };
        let (command, action, lease) = match lifetime {
            Lifetime::Permanent => (command, action_of(command), None),
            Lifetime::Transient => {
                let after = Record { value: None, created_index: index, modified_index: index };
                let before = self.record.clone();
                return (Outcome { verdict: kv::Verdict::Done, before, after }, None);
            }
            Lifetime::Ttl(ttl) | Lifetime::Deadline { ttl, is_refresh: false, .. } => {
                (command, action_of(command), lease(ttl, index))
            }
            Lifetime::Refresh(ttl) | Lifetime::Deadline { ttl, is_refresh: true, .. } => {
                (&self.refresh(command), self.action(), lease(ttl, self.written_index()))
            }
            Lifetime::Keep => {
                let kept = self.lease().map(|lease| Lease { written_index: index, ..lease });
                (command, action_of(command), kept)
            }
        };
        let outcome = apply(&self.record, command, index);
        let lease = lease.filter(|_| outcome.after.is_live());
        let is_needed = lease.is_some() || action != implied_action(&outcome.after);
        (outcome, is_needed.then_some(Annotation { action, lease }))
    }

    /// The command that rewrites the current value under the condition of `command`.
    fn refresh(&self, command: &Command) -> Command {
        let value = self.record.value.clone().unwrap_or_default();
        match command {
            Command::CompareAndSwap(compare, _) => Command::CompareAndSwap(compare.clone(), value),
            Command::Create(_) if self.record.is_live() => Command::Create(value),
            _ => Command::Update(value),
        }
    }

    pub(crate) fn action(&self) -> Action {
        self.annotation.map_or_else(|| implied_action(&self.record), |noted| noted.action)
    }

    /// The index of the last change, refreshes included; 0 if none is recorded.
    pub(crate) fn index(&self) -> u64 {
        change_index(&self.record)
    }

    /// The index of the last change other than a TTL refresh, which watchers do not see.
    pub(crate) fn written_index(&self) -> u64 {
        self.lease().map_or(self.index(), |lease| lease.written_index)
    }
}

/// The index of the record's last change, or 0 for an absent register. An absent register's
/// modified index is only a bound on the garbage-collected indices (`TombstoneFloor`).
pub(crate) fn change_index(record: &Record) -> u64 {
    if record.is_live() || record.created_index > 0 { record.modified_index } else { 0 }
}

/// The action that is assumed for a record without an annotation. An annotation is stored only if
/// there is a TTL, or the real action differs from this.
fn implied_action(record: &Record) -> Action {
    match record.is_live() {
        false => Action::Delete,
        true if record.created_index == record.modified_index => Action::Set,
        true => Action::CompareAndSwap,
    }
}

fn action_of(command: &Command) -> Action {
    match command {
        Command::Get | Command::Set(_) => Action::Set,
        Command::Create(_) => Action::Create,
        Command::Update(_) | Command::Add(_) => Action::Update,
        Command::CompareAndSwap(..) | Command::WriteVersion(_) => Action::CompareAndSwap,
        Command::Delete => Action::Delete,
        Command::CompareAndDelete(_) => Action::CompareAndDelete,
    }
}

impl Lifetime {
    /// Whether the write only renews the TTL, and keeps the value.
    pub fn is_refresh(self) -> bool {
        matches!(self, Lifetime::Refresh(_) | Lifetime::Deadline { is_refresh: true, .. })
    }

    /// A stand-in for `submission` that also encodes the TTL, so that the [`RequestTable`] rejects
    /// a request ID that is reused with another TTL. `None` means that `submission` itself is used.
    pub(crate) fn fingerprinted(self, submission: &Submission) -> Option<Submission> {
        let id = submission.id_to_remember()?;
        let options = match self {
            Lifetime::Permanent | Lifetime::Transient => return None,
            Lifetime::Ttl(ttl) => (ttl, false),
            Lifetime::Refresh(ttl) => (ttl, true),
            Lifetime::Deadline { unix_ms, is_refresh, .. } => {
                (Duration::from_millis(unix_ms), is_refresh)
            }
            // `Duration::MAX` stands for `Keep`, because no real lease has that TTL.
            Lifetime::Keep => (Duration::MAX, false),
        };
        let request = postcard::to_vec(&(&submission.command, options));
        let command = Command::Set(request.expect("encoding into memory cannot fail").into());
        Some(Submission::new(command, Some(id.clone())))
    }

    /// Like [`RequestTable::recall`], but also finds a retried request that was stored with a TTL.
    pub(crate) fn recall(
        self,
        requests: &RequestTable,
        current: &Version,
        submission: &Submission,
    ) -> Option<Outcome> {
        let Some(fingerprinted) = self.fingerprinted(submission) else {
            return requests.recall(&current.record, submission);
        };
        let mut outcome = requests.recall(&current.record, &fingerprinted)?;
        if outcome.verdict != kv::Verdict::Done {
            return Some(outcome);
        }
        // The table derives `after` by replaying the stand-in, whose value is the encoded request.
        // So replay the real command instead. Drop its comparison, which passed the first time and
        // could fail on a long value that the table has omitted.
        let index = outcome.after.modified_index;
        let command = match (self.is_refresh(), &submission.command) {
            // The request table omits long values. If the key has only been refreshed since, its
            // current value is the one that this request refreshed.
            (true, _) if current.written_index() < index => {
                Command::Update(current.record.value.clone().unwrap_or_default())
            }
            (true, _) => Command::Update(outcome.before.value.clone().unwrap_or_default()),
            (false, Command::CompareAndSwap(_, value)) => Command::Update(value.clone()),
            (false, command) => command.clone(),
        };
        outcome.after = apply(&outcome.before, &command, index).after;
        Some(outcome)
    }
}
