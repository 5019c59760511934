//! Evaluates the requests that wait for one key, in order, on a copy of its value. Their changes
//! become one write, which must be committed before any reply is sent.
//!
//! A CASPaxos proposer may try the batch on several states of the key. Each such *trial* is cached,
//! so that `replies_at` can return the replies of the one that was chosen. The batch also records
//! which request stored a value without a TTL, the value's *origin* (`origin.rs`).
//!
//! Start at `change_at`, which the proposer calls, and then read `evaluate_with`. Each request runs
//! on a `Draft`, a working copy of the key (`run.rs`). Its `Verdict` then says whether the effect
//! is kept, the request waits for a later batch, or it is *withdrawn* (canceled without effect).
//!
//! A *group* is one request that joins a connection's consecutive commands on the key. A request
//! with `is_attempt` runs ahead of its turn, and counts only if it just lengthens the TTL. A
//! state's `index` is the number of the write that produced it.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use identity::is_planted;
use kv::Key;

use crate::execution::draft::{Draft, Effect, Lifetime, State, Write};
use crate::execution::observer::{KeyChange, Observer};
use crate::execution::origin::{Origin, Origins};
use crate::execution::request::{Request, Verdict};
use crate::execution::run::{FirstTtl, TooLong, WITHDRAWN, run_group, run_member};
use crate::limits::MAX_RENEWAL_REPLY_BYTES;
use crate::protocol::reply::Reply;
use crate::script::interpreter::Interpreter;

/// Requests on one key that commit together in one write. Clones share the requests and results.
#[derive(Clone, Debug)]
pub struct Batch(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    requests: Vec<Request>,
    trials: Mutex<Vec<Trial>>,
    /// Each state on which the batch stored a value without a TTL, with the request that stored it.
    stored: Mutex<Vec<(State, Option<Origin>)>>,
    observed: Mutex<Vec<Observed>>,
    found_bytes: AtomicUsize,
}

/// A state of the key on which the proposer has tried the batch, and the cached result.
#[derive(Debug)]
struct Trial {
    state: State,
    evaluation: Result<Evaluation, TooLong>,
}

/// What the evaluation on one state reported to each request's `Observer`.
#[derive(Debug)]
struct Observed {
    state: State,
    changes: Vec<Option<KeyChange>>,
}

/// The result of evaluating a batch on one state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Evaluation {
    /// The replies to the leading requests. The other requests did not run, and need a new batch.
    pub replies: Vec<Reply>,
    /// The write that must be committed before the replies are sent.
    pub write: Option<Write>,
}

impl Batch {
    /// A batch of these requests, in the order of their arrival.
    pub fn new(requests: Vec<Request>) -> Batch {
        Batch(Arc::new(Shared { requests, ..Shared::default() }))
    }

    /// The batch's requests, in order of arrival.
    pub fn requests(&self) -> &[Request] {
        &self.0.requests
    }

    /// Whether evaluating the batch runs Lua.
    pub fn has_script(&self) -> bool {
        self.requests().iter().any(Request::has_script)
    }

    /// Whether evaluating the batch needs the time that the key has left, not only the TTL as set.
    pub(crate) fn needs_remaining_ttl(&self) -> bool {
        let needs = |it: &Request| it.has_script() || it.is_attempt || it.has_conditional_renewal();
        self.requests().iter().any(needs)
    }

    /// The size of the largest new value that its commands may store.
    pub fn value_bytes(&self) -> usize {
        let scripted = match self.trials().first().map(|it| &it.evaluation) {
            Some(Ok(Evaluation { write: Some(Write::Set(value, _)), .. })) => value.len(),
            _ => 0,
        };
        self.requests().iter().map(Request::value_bytes).fold(scripted, usize::max)
    }

    /// The size of the largest value on which the batch has been evaluated.
    pub fn found_bytes(&self) -> usize {
        self.0.found_bytes.load(Relaxed)
    }

    /// The CASPaxos change function for any batch. `state` has the TTL as it was set, not the time
    /// left. `started` is the index of the write that began its countdown. A state from a read has
    /// the time left instead, and `started` is then its own index. `evaluate` runs scripts.
    ///
    /// Cancellations and scripts depend on time, yet a proposer may try one state twice and later
    /// find either attempt chosen. So each state is evaluated only once, and the result is cached.
    pub fn change_at(
        &self,
        mut state: State,
        started: u64,
        evaluate: impl FnOnce(&State) -> Result<Evaluation, TooLong>,
    ) -> Option<Write> {
        let mut trials = self.trials();
        let known = trials.iter().position(|it| is_same(&it.state, &state));
        let position = known.unwrap_or_else(|| {
            // Scripts need the time left. The first trial has it if it came from `expect`. It still
            // applies unless `started` is later than that trial's state. In that case the TTL in
            // `state` is the best estimate.
            if let Some(first) = trials.first().filter(|it| started <= it.state.index) {
                state.ttl_ms = state.ttl_ms.map(|full| first.state.ttl_ms.unwrap_or(full));
            }
            let evaluation = match self.has_script() {
                true => evaluate(&state),
                false => Ok(self.evaluate_commands(&state)),
            };
            trials.push(Trial { state, evaluation });
            trials.len() - 1
        });
        trials[position].evaluation.as_ref().ok()?.write.clone()
    }

    /// Caches `evaluation` for `state`, so that `change_at` reuses it if the key is unchanged.
    pub(crate) fn expect(&self, state: State, evaluation: Evaluation) {
        *self.trials() = vec![Trial { state, evaluation: Ok(evaluation) }];
    }

    /// Returns the replies of the committed attempt, which found the key in the state `before`.
    /// Returns `None` if the batch has scripts and no successful evaluation on that state.
    pub(crate) fn replies_at(&self, before: &State) -> Option<Vec<Reply>> {
        // Give the observers the changes of the chosen attempt, which need not be the latest one.
        if let Some(chosen) = self.observed().drain(..).rfind(|it| is_same(&it.state, before)) {
            self.observers().zip(chosen.changes).for_each(|(it, change)| it.set(change));
        }
        let trial = self.trials().drain(..).find(|it| is_same(&it.state, before));
        match trial.map(|it| it.evaluation) {
            evaluation if self.has_script() => Some(evaluation?.ok()?.replies),
            Some(Ok(Evaluation { replies, .. }))
                if self.requests().iter().any(Request::reads_ttl) =>
            {
                // The cached evaluation saw the key's original TTL, but the replies need the time
                // left, which only `before` has. So evaluate again, with the same verdicts. They
                // depend on time, so they are inferred from the cached replies: a request without a
                // reply has waited, and `WITHDRAWN` marks a canceled one.
                let as_before = |position, effect| match replies.get(position) {
                    None => Verdict::Wait,
                    Some(reply) if *reply == WITHDRAWN => Verdict::Withdraw,
                    // Of this group, only the part that sets the first TTL has run. Withdraw the
                    // whole group again. `evaluate_with` then asks about that part, and gets `Run`.
                    Some(Reply::Array(each))
                        if each.last() == Some(&WITHDRAWN)
                            && !matches!(effect, Effect::AddsTtl | Effect::AddsTtlToNewer) =>
                    {
                        Verdict::Withdraw
                    }
                    Some(_) => Verdict::Run,
                };
                Some(self.evaluate_with(before, None, as_before).ok()?.replies)
            }
            Some(it) if !is_planted!(ForgetsEvaluations) => Some(it.ok()?.replies),
            _ => Some(self.evaluate_commands(before).replies),
        }
    }

    /// After a commit, records which request stored the key's value, if the value has no TTL.
    pub(crate) fn on_committed(&self, before: &State, after: &State) {
        let is_change = after.version() != before.version();
        let Some((key, origins)) = self.origins().filter(|_| is_change) else { return };
        match after.value.as_ref().filter(|_| after.is_permanent()).zip(self.stored_on(before)) {
            Some((value, origin)) => origins.on_done(key, after.index, value, origin),
            None => origins.forget(key),
        }
    }

    /// After an unknown outcome, records which request stored the value that may have been written.
    /// Such a write has the index after that of its trial's state, or after `index_floor`, the
    /// lower bound on all new indices, if that is higher.
    pub(crate) fn on_unknown(&self, index_floor: u64) {
        let Some((key, origins)) = self.origins() else { return };
        for Trial { state: before, evaluation } in self.trials().iter() {
            if let Ok(Evaluation { write: Some(Write::Set(value, _)), .. }) = evaluation
                && let Some(origin) = self.stored_on(before)
            {
                origins.on_unknown(key, before.index.max(index_floor) + 1, value, origin);
            }
        }
    }

    /// The origin of the value that the batch stored when run on `before`, unless that has a TTL.
    fn stored_on(&self, before: &State) -> Option<Origin> {
        self.stored().iter().find(|(it, _)| is_same(it, before))?.1
    }

    fn origin_of(&self, state: &State) -> Option<Origin> {
        let (key, origins) = self.origins().filter(|_| state.is_permanent())?;
        origins.get(key, state.index, state.value.as_ref()?)
    }

    fn origins(&self) -> Option<(&Key, &Origins)> {
        self.requests().iter().find_map(|it| Some((it.key()?, &*it.sender.as_ref()?.origins)))
    }

    fn stored(&self) -> MutexGuard<'_, Vec<(State, Option<Origin>)>> {
        self.0.stored.lock().expect("a panic ends the process")
    }

    fn observers(&self) -> impl Iterator<Item = &Observer> {
        self.requests().iter().flat_map(Request::members).filter_map(|it| it.observer.as_ref())
    }

    fn observed(&self) -> MutexGuard<'_, Vec<Observed>> {
        self.0.observed.lock().expect("a panic ends the process")
    }

    /// How many leading requests the proposer's attempts may have run. All, if none is recorded.
    pub(crate) fn tried(&self) -> usize {
        let trials = self.trials();
        let evaluations = trials.iter().filter_map(|it| it.evaluation.as_ref().ok());
        evaluations.map(|it| it.replies.len()).max().unwrap_or(self.requests().len())
    }

    fn trials(&self) -> MutexGuard<'_, Vec<Trial>> {
        self.0.trials.lock().expect("a panic ends the process")
    }

    pub(crate) fn evaluate_commands(&self, state: &State) -> Evaluation {
        let decide = |position: usize, effect| self.requests()[position].verdict(effect);
        self.evaluate_with(state, None, decide).expect("only scripts have a budget")
    }

    /// Evaluates the batch, or as much of it as fits the interpreter's time for one batch.
    ///
    /// # Errors
    /// Returns `TooLong` if a script exceeds a reduced budget. Retry with the full one.
    pub fn evaluate(&self, state: &State, lua: &mut Interpreter) -> Result<Evaluation, TooLong> {
        self.evaluate_with(state, Some(lua), |position, it| self.requests()[position].verdict(it))
    }

    /// Runs each request on a copy of the draft, and asks `decide` about its effect. `Run` keeps
    /// the copy, `Wait` ends the batch, and `Withdraw` drops the copy. If a group is withdrawn, its
    /// leading requests may still run, provided that they only give the key its first TTL.
    fn evaluate_with(
        &self,
        state: &State,
        mut lua: Option<&mut Interpreter>,
        decide: impl Fn(usize, Effect) -> Verdict,
    ) -> Result<Evaluation, TooLong> {
        self.0.found_bytes.fetch_max(state.value.as_ref().map_or(0, Bytes::len), Relaxed);
        let mut replies = Vec::with_capacity(self.requests().len());
        let mut draft = Draft::new(state);
        draft.origin = self.origin_of(state);
        let end = lua.as_ref().map(|lua| lua.now() + lua.budget().batch_time);
        for (position, request) in self.requests().iter().enumerate() {
            let mut lua = lua.as_deref_mut().filter(|_| request.has_script());
            if position > 0 && lua.as_ref().is_some_and(|lua| Some(lua.now()) > end) {
                break;
            }
            if draft.is_changed() && request.reads_token() {
                break;
            }
            let mut changed = draft.clone();
            changed.writer = request.sender.as_ref().map(|sender| sender.origin);
            let mut first_ttl = None;
            let result = match request.is_group() {
                true => run_group(request, &mut changed, &mut first_ttl, lua.as_deref_mut()),
                false => run_member(request, &mut changed, lua.as_deref_mut()),
            };
            let mut reply = match result {
                // A long script runs in its turn, so that attempts do not fill the thread that runs
                // long scripts. But a stalled thread can make even a short script run out of time,
                // so that case returns `TooLong`, and is retried with the full budget.
                Err(TooLong)
                    if request.is_attempt && !lua.is_some_and(|it| it.ran_out_of_time()) =>
                {
                    replies.push(WITHDRAWN);
                    continue;
                }
                result => result?,
            };
            let adds_ttl = request.first_ttl_effect(draft.origin);
            let effect = match draft.effect_of(&changed) {
                Effect::AddsTtl => adds_ttl,
                // A queued attempt has memory only for a small reply. Any effect other than
                // `Lengthens` withdraws the attempt, so the request runs in its turn.
                Effect::Lengthens { .. }
                    if request.is_attempt && reply.size_bytes() > MAX_RENEWAL_REPLY_BYTES =>
                {
                    Effect::Harmless
                }
                effect => effect,
            };
            match decide(position, effect) {
                Verdict::Run => draft = changed,
                Verdict::Wait => break,
                Verdict::Withdraw => match (first_ttl, &mut reply) {
                    (Some(FirstTtl { requests, draft_after }), Reply::Array(each))
                        if decide(position, adds_ttl) == Verdict::Run =>
                    {
                        each[requests..].fill(WITHDRAWN);
                        draft = draft_after;
                    }
                    _ => reply = WITHDRAWN,
                },
            }
            replies.push(reply);
        }
        let changes = Vec::from_iter(self.observers().map(Observer::get));
        if !changes.is_empty() {
            self.observed().push(Observed { state: state.clone(), changes });
        }
        let origin = draft.origin;
        let write = draft.into_write(state);
        if let Some(Write::Set(_, Lifetime::Permanent)) = write {
            let mut stored = self.stored();
            stored.retain(|(earlier, _)| !is_same(earlier, state));
            stored.push((state.clone(), origin));
        }
        Ok(Evaluation { replies, write })
    }
}

/// Whether two states are the same, apart from the remaining TTL. The values are compared too,
/// because values that were never chosen can share an index.
fn is_same(one: &State, other: &State) -> bool {
    (one.index, one.written_index, &one.value, one.ttl_ms.is_some())
        == (other.index, other.written_index, &other.value, other.ttl_ms.is_some())
}
