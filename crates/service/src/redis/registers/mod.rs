//! Reads and writes single CASPaxos keys (*registers*) for the Redis API. Start at
//! `Registers::run`, through which `read`, `swap` and `change` all pass.
//!
//! Only [`RequestError::Unknown`] leaves a write's outcome open. Any other error is a definite
//! failure.
//!
//! A key's *index* rises with each of its writes, and its *lease* is its TTL. The *feature level*
//! is a cluster-wide number that is raised once all nodes support newer features. The *restore
//! mark* says whether a restore from a backup is blocking clients. The *accountant* rejects writes
//! while memory is short: it admits a write at an estimated `Cost`, and `settle` corrects that
//! afterwards.

mod translation;

use std::sync::Arc;

use caspaxos::{ChangeFunction, Lease, Leases, Lifetime};
use futures::future::LocalBoxFuture;
use health::capacity::Cost;
use identity::{FeatureLevel, RestoreMark};
use kv::{Command, Key, KeyResponse, MAX_VALUE_BYTES, Record, RequestError, Submission};
use redis_commands::{State, Swap, Write};

use self::translation::Translation;
use crate::limits::admission::{Admission, Admitter};

/// The feature level that Redis needs. Older proposers restart a TTL at every write that keeps it.
const NEEDED_LEVEL: FeatureLevel = FeatureLevel::new(3);
/// The feature level for absolute expiry times, which older nodes cannot read.
const DEADLINE_LEVEL: FeatureLevel = FeatureLevel::new(6);

/// An operation that a proposer runs on a key.
pub enum Operation {
    /// A command whose change has no TTL and no v2 action, as at feature level 1.
    Plain(Submission),
    /// A command, the key's expiry, and the restore that sent the command, if any.
    Command(Submission, Lifetime, Option<RestoreMark>),
    /// A function from the key's current state to its change, if any.
    Function(ChangeFunction),
}

impl Operation {
    pub fn is_read(&self) -> bool {
        matches!(self, Operation::Plain(it) | Operation::Command(it, ..) if it.is_read())
    }
}

impl From<Command> for Operation {
    fn from(command: Command) -> Self {
        Operation::Command(command.into(), Lifetime::Permanent, None)
    }
}

/// The proposers of a node.
pub trait Proposers: Send + Sync {
    /// The feature level and the restore state as this node knows them. Called for every request.
    fn level_and_mark(&self) -> (FeatureLevel, RestoreMark);

    /// The time in milliseconds since 1970 that a majority's clocks have reached, if known.
    fn unix_ms(&self) -> Option<i64>;

    /// Every write gets an index above this one.
    fn index_floor(&self) -> u64;

    /// Reads from a quorum, to learn the feature level and the restore state. It needs no *permit*
    /// (a slot in the node's limit on requests in flight).
    fn catch_up(&self) -> LocalBoxFuture<'_, Result<(), RequestError>>;

    /// Says that these keys will probably be written soon. This changes no value, and may be
    /// ignored.
    fn expect_writes(&self, _keys: Vec<Key>) {}

    /// Runs an operation. It may take effect even if the future is dropped.
    fn run(
        &self,
        key: Key,
        operation: Operation,
        admission: Admission,
    ) -> LocalBoxFuture<'_, Result<(KeyResponse, Leases), RequestError>>;
}

/// The keys of a CASPaxos cluster, as one node serves them.
pub struct Registers {
    pub admitter: Arc<Admitter>,
    /// This node's CASPaxos proposers, or `None` on Raft.
    pub proposers: Option<Arc<dyn Proposers>>,
    /// Whether requests fail until the cluster has had a restore.
    pub awaits_restore: bool,
}

impl Registers {
    /// The time in milliseconds since 1970 by which absolute deadlines are judged.
    ///
    /// Just after its start, the node knows only its own clock, which may be wrong. If the cluster
    /// stores deadlines, this then returns 0, so none expires until a majority's clocks are known.
    pub fn unix_ms(&self) -> i64 {
        match self.proposers.as_ref().and_then(|it| it.unix_ms()) {
            Some(unix_ms) => unix_ms,
            None if self.stores_deadlines() => 0,
            None => self.admitter.context.environment.unix_ms(),
        }
    }

    /// A linearizable read.
    pub async fn read(&self, key: Key) -> Result<State, RequestError> {
        Ok(self.run(key, Command::Get.into(), 0).await?.1)
    }

    /// Writes if the key has the index `expected`, or is absent if that is `None`.
    pub async fn swap(
        &self,
        key: Key,
        expected: Option<u64>,
        write: Write,
    ) -> Result<Swap, RequestError> {
        let bytes = value_bytes(&write)?;
        let accountant = &self.admitter.context.accountant;
        // A write to an absent key has a known cost. For an existing key the cost depends on its
        // TTL, which is unknown here, so the write is admitted as free and `settle` charges it.
        let estimate = match expected {
            Some(_) => Cost::default(),
            None => cost_of(&key, &State::default(), &write),
        };
        // The exception is a delete, which can be rejected because it leaves a tombstone. The
        // accountant calls `exact`, and so reads the key, only while it may reject writes.
        let exact = async || match (expected, &write) {
            (Some(_), Write::Delete) => Ok(cost_of(&key, &self.read(key.clone()).await?, &write)),
            _ => Ok(estimate),
        };
        let cost = accountant.admit_write(estimate, exact).await?;
        let name_bytes = key.as_str().len();
        // Deleting a key that is expected to be absent succeeds without changing its index.
        let accepts_absent = write == Write::Delete && expected.is_none();
        let (command, lifetime) = self.translation().swap(write, expected);
        let operation = Operation::Command(command.into(), lifetime, None);
        let (before, after) = self.run(key, operation, bytes).await?;
        accountant.settle(cost, cost_between(name_bytes, &before, &after));
        let is_done = after.index != before.index || (accepts_absent && after.value.is_none());
        Ok(if is_done { Swap::Done(after) } else { Swap::Conflict(after) })
    }

    /// Applies the write that `change` returns, if any, and returns the states before and after.
    /// `change` gets the current state, whose TTL is the full and not the remaining one, and the
    /// index of the write that started that TTL. A state that was read has the remaining TTL
    /// instead, and comes with its own index, so that no older state's TTL is taken for it.
    /// `size_bytes` estimates the value to be written.
    ///
    /// `change` runs on the proposer's loop, so it must be quick and must not panic. It may be
    /// called several times, but only its result for the returned state takes effect.
    pub async fn change(
        &self,
        key: Key,
        size_bytes: usize,
        change: impl Fn(State, u64) -> Option<Write> + Send + Sync + 'static,
    ) -> Result<(State, State), RequestError> {
        let accountant = &self.admitter.context.accountant;
        let name_bytes = key.as_str().len();
        // The write is unknown until the key is read, so it is admitted as free and `settle`
        // charges it. Only while the accountant may reject writes does it call `exact`, which reads
        // the key and tries `change` on it.
        let mut absent = None;
        let exact = async || {
            let state = self.read(key.clone()).await?;
            let Some(write) = change(state.clone(), state.index) else {
                absent = Some(state).filter(|state| state.value.is_none());
                return Ok(Cost::default());
            };
            Ok(cost_of(&key, &state, &write))
        };
        let cost = accountant.admit_write(Cost::default(), exact).await?;
        // Skip a no-op on an absent key: running it would create a register or delay its GC.
        if let Some(state) = absent {
            return Ok((state.clone(), state));
        }
        let change = Arc::new(change);
        let shared = change.clone();
        let translation = self.translation();
        let function = ChangeFunction::new(move |current| {
            let lease = current.lease();
            let ttl_ms = lease.map(|lease| lease.ttl().as_millis() as u64);
            let state = to_state(current.record.clone(), lease, ttl_ms);
            let write = shared(state, lease.map_or(0, |lease| lease.start_index()))?;
            value_bytes(&write).ok()?;
            Some(translation.change(write, current.record.is_live()))
        });
        let bytes = size_bytes.min(MAX_VALUE_BYTES);
        let (before, after) = self.run(key, Operation::Function(function), bytes).await?;
        accountant.settle(cost, cost_between(name_bytes, &before, &after));
        // The function above skips an oversized value but cannot fail, so report the error here.
        if before.index == after.index
            && let Some(skipped) = change(before.clone(), before.index)
        {
            value_bytes(&skipped)?;
        }
        Ok((before, after))
    }

    /// Lets the proposers prepare for writes to these keys. Preparing an absent key creates its
    /// register, so nothing is prepared while the writes themselves might be rejected.
    pub(crate) fn expect_writes(&self, keys: Vec<Key>) {
        let accountant = &self.admitter.context.accountant;
        let account = accountant.account();
        let is_short = account.limits_clients()
            || account.holds_back_deletes()
            || account.shortage().is_some();
        if let Some(proposers) = &self.proposers
            && !is_short
            && self.admitter.check_open().is_ok()
            && self.check().is_ok()
        {
            proposers.expect_writes(keys);
        }
    }

    /// Whether this node reaches a quorum and may serve registers. It takes no permit, since
    /// overload says nothing about either.
    pub async fn probe(&self) -> Result<(), RequestError> {
        self.admitter.check_open()?;
        self.proposers()?.catch_up().await?;
        self.check()
    }

    /// Fails if the feature level is too low or a restore is running, as far as this node knows.
    pub(crate) fn check(&self) -> Result<(), RequestError> {
        let (level, mut mark) = self.proposers()?.level_and_mark();
        level
            .require(NEEDED_LEVEL)
            .map_err(|too_low| RequestError::Blocked(too_low.to_string()))?;
        if self.awaits_restore {
            mark = mark.max(RestoreMark::AWAITED);
        }
        if mark.admits(None) { Ok(()) } else { Err(RequestError::Blocked(mark.rejection().into())) }
    }

    /// Returns the states before and after the operation. `bytes` is the size of the value that it
    /// writes, which counts against the limit on bytes in flight.
    async fn run(
        &self,
        key: Key,
        operation: Operation,
        bytes: usize,
    ) -> Result<(State, State), RequestError> {
        let proposers = self.proposers()?;
        if key.is_reserved() {
            return Err(RequestError::Failed(
                "keys that start with a NUL byte are reserved".into(),
            ));
        }
        let admission = match operation {
            Operation::Command(_, it, _) if it.is_refresh() => {
                self.admitter.admit_refresh().await?
            }
            _ => self.admitter.admit(bytes).await?,
        };
        if self.check().is_err() {
            // Catch up before failing: this node may have missed the end of an upgrade or restore.
            proposers.catch_up().await?;
            self.check()?;
        }
        let is_read = matches!(&operation, Operation::Command(it, ..) if it.is_read());
        let (KeyResponse { outcome, .. }, leases) =
            proposers.run(key, operation, admission).await?;
        // Recheck: proposers let reads pass during a restore, and this one may have revealed it.
        if is_read {
            self.check()?;
        }
        let [ms_before, ms_after] = [leases.remaining_before, leases.remaining_after]
            .map(|ttl| ttl.map(|it| it.remaining_ms));
        let before = to_state(outcome.before, leases.before, ms_before);
        Ok((before, to_state(outcome.after, leases.after, ms_after)))
    }

    fn translation(&self) -> Translation {
        Translation { now_ms: self.unix_ms() as u64, stores_deadlines: self.stores_deadlines() }
    }

    fn stores_deadlines(&self) -> bool {
        self.proposers.as_ref().is_some_and(|it| it.level_and_mark().0 >= DEADLINE_LEVEL)
    }

    fn proposers(&self) -> Result<&dyn Proposers, RequestError> {
        let missing = || RequestError::Failed("this node has no CASPaxos proposer".into());
        self.proposers.as_deref().ok_or_else(missing)
    }
}

fn to_state(record: Record, lease: Option<Lease>, ttl_ms: Option<u64>) -> State {
    let written_index = lease.map_or(record.modified_index, |lease| lease.written_index());
    State { value: record.value, index: record.modified_index, written_index, ttl_ms }
}

/// A write's memory cost. It is zero for a key that already has a TTL: no write makes such a key
/// need more memory, and deleting it frees more than its tombstone takes. Otherwise, creating a key
/// or giving it a TTL costs as much as one key, and a delete costs a tombstone. A plain overwrite
/// takes no memory, because values stay on disk. `cost_between` must follow the same rule.
fn cost_of(key: &Key, state: &State, write: &Write) -> Cost {
    let name_bytes = key.as_str().len();
    let exists = state.value.is_some();
    match write {
        _ if state.ttl_ms.is_some() => Cost::default(),
        Write::Set(_, redis_commands::Lifetime::Millis(_)) => Cost::key(name_bytes),
        Write::Set(..) if !exists => Cost::key(name_bytes),
        Write::Renew(_) if exists => Cost::key(name_bytes),
        // A key that one batch creates and deletes leaves a register too.
        Write::Delete => Cost::dead_register(name_bytes),
        Write::Set(..) => Cost::of(health::capacity::Effect::Adds),
        Write::Renew(_) => Cost::default(),
    }
}

/// The memory cost of an applied write, given the key's states before and after it.
fn cost_between(name_bytes: usize, before: &State, after: &State) -> Cost {
    match after.value {
        _ if before.ttl_ms.is_some() || before.index == after.index => Cost::default(),
        None => Cost::dead_register(name_bytes),
        Some(_) if before.value.is_none() || after.ttl_ms.is_some() => Cost::key(name_bytes),
        Some(_) => Cost::default(),
    }
}

/// The size of the value that a write stores. Fails if that exceeds `MAX_VALUE_BYTES`.
fn value_bytes(write: &Write) -> Result<usize, RequestError> {
    match write {
        Write::Set(value, _) if value.len() > MAX_VALUE_BYTES => {
            Err(RequestError::TooLarge(format!("the value is longer than {MAX_VALUE_BYTES} bytes")))
        }
        Write::Set(value, _) => Ok(value.len()),
        Write::Renew(_) | Write::Delete => Ok(0),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use futures::FutureExt;
    use futures::future::ready;
    use health::capacity::Stage;
    use kv::v2::Ttl;
    use os::lock;

    use super::*;

    const RENEWED_AT: u64 = 7;

    /// A cluster whose key was renewed for 30 s by its latest write.
    struct Renewed;

    impl Proposers for Renewed {
        fn level_and_mark(&self) -> (FeatureLevel, RestoreMark) {
            (FeatureLevel::NEWEST, RestoreMark::default())
        }

        fn unix_ms(&self) -> Option<i64> {
            None
        }

        fn index_floor(&self) -> u64 {
            0
        }

        fn catch_up(&self) -> LocalBoxFuture<'_, Result<(), RequestError>> {
            ready(Ok(())).boxed_local()
        }

        fn run(
            &self,
            _: Key,
            _: Operation,
            _: Admission,
        ) -> LocalBoxFuture<'_, Result<(KeyResponse, Leases), RequestError>> {
            let record =
                Record { value: Some("v".into()), created_index: 1, modified_index: RENEWED_AT };
            let outcome = kv::apply(&record, &Command::Get, RENEWED_AT);
            let left = Some(Ttl::from_seconds(30));
            let leases =
                Leases { remaining_before: left, remaining_after: left, ..Leases::default() };
            ready(Ok((KeyResponse { outcome, index: RENEWED_AT, position: None }, leases)))
                .boxed_local()
        }
    }

    /// A batch applies the time left of an older state unless the countdown has begun since.
    #[tokio::test]
    async fn a_renewal_is_not_hidden_from_a_change_while_memory_is_tight() {
        let admitter = Admitter::new(Arc::default());
        let shared_account = &admitter.context.accountant.shared_account;
        shared_account.update(|account| account.quorum_stage = Some(Stage::Tight));
        let registers =
            Registers { admitter, proposers: Some(Arc::new(Renewed)), awaits_restore: false };
        let calls = Arc::<Mutex<Vec<_>>>::default();
        let recorded = calls.clone();
        let change = move |state: State, started| {
            lock(&recorded).push((state.ttl_ms, started));
            None
        };
        registers.change(Key::try_from("lock").unwrap(), 0, change).await.unwrap();
        // One call estimates the cost, and the other one looks for an oversized value.
        assert_eq!(*lock(&calls), [(Some(30_000), RENEWED_AT); 2]);
    }
}
