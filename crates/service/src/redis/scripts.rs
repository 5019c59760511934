//! Runs Redis clients' Lua scripts: on the calling thread if they are short, and otherwise on one
//! dedicated thread. Start at `Scripts::evaluate`.
//!
//! A `Batch` is a list of requests on one key. *Evaluating* it on the key's `State` yields the
//! replies and the write to commit. That changes nothing, so an evaluation that exceeds the calling
//! thread's small budget can simply start again on the other thread.

use std::cell::{LazyCell, RefCell};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use kv::RequestError;
use redis_commands::{Batch, Budget, Evaluation, Interpreter, ScriptCache, State, TooLong};
use tokio::sync::oneshot;

use crate::clients;
use crate::clients::{Grant, Limit};

const MAX_WAITING_JOBS: usize = 128;
/// Lua nests up to 200 calls on the C stack, and so does the pattern matcher.
const STACK_BYTES: usize = 8 << 20;

thread_local! {
    /// This thread's interpreter and its script cache. Each node in a process has its own cache, so
    /// the interpreter is replaced when the thread evaluates for another node.
    static QUICK: RefCell<Option<(Arc<ScriptCache>, Interpreter)>> = const { RefCell::new(None) };
}

struct Job {
    batch: Batch,
    state: State,
    result: oneshot::Sender<Evaluation>,
    /// The job's slot in `Scripts::turns`. Dropping it lets the next job start.
    turn: Grant,
}

pub(super) struct Scripts {
    pub quick: InlineEvaluator,
    /// The queue of the thread for long scripts, which starts on first use and exits on drop.
    jobs: OnceLock<Sender<Job>>,
    /// One job runs at a time, and clients take turns.
    turns: Limit,
}

impl Scripts {
    pub fn new(cache: Arc<ScriptCache>, clock: fn() -> Instant) -> Scripts {
        let turns = Limit::with_queue(1, MAX_WAITING_JOBS);
        Scripts { quick: InlineEvaluator { cache, clock }, jobs: OnceLock::new(), turns }
    }

    fn jobs(&self) -> Option<&Sender<Job>> {
        self.jobs.get().or_else(|| {
            let (jobs, waiting) = channel();
            let cache = self.quick.cache.clone();
            let thread = std::thread::Builder::new().name("scripts".into()).stack_size(STACK_BYTES);
            thread.spawn(move || run_jobs(waiting, cache)).ok()?;
            Some(self.jobs.get_or_init(|| jobs))
        })
    }

    /// Evaluates a batch inline, or else on the thread for long scripts. Fails with `Overloaded` if
    /// that thread's queue is full or `deadline` passes.
    pub async fn evaluate(
        &self,
        batch: &Batch,
        state: &State,
        deadline: tokio::time::Instant,
    ) -> Result<Evaluation, RequestError> {
        if let Ok(evaluation) = self.quick.evaluate(batch, state) {
            return Ok(evaluation);
        }
        let (result, evaluated) = oneshot::channel();
        let no_thread =
            || RequestError::Failed("the thread for long scripts is not running".into());
        let overloaded = || {
            clients::note_rejection("long scripts");
            RequestError::Overloaded
        };
        let evaluate = async {
            let turn = self.turns.take(1).await.map_err(|_| overloaded())?;
            let job = Job { batch: batch.clone(), state: state.clone(), result, turn };
            self.jobs().and_then(|jobs| jobs.send(job).ok()).ok_or_else(no_thread)?;
            evaluated.await.map_err(|_| no_thread())
        };
        tokio::time::timeout_at(deadline, evaluate).await.map_err(|_| overloaded())?
    }
}

/// Evaluates scripts on the calling thread, and gives up if they exceed a small budget.
#[derive(Clone)]
pub(super) struct InlineEvaluator {
    pub cache: Arc<ScriptCache>,
    /// Advances only while the thread runs, so that a busy machine does not make a script long.
    clock: fn() -> Instant,
}

impl InlineEvaluator {
    pub fn evaluate(&self, batch: &Batch, state: &State) -> Result<Evaluation, TooLong> {
        QUICK.with_borrow_mut(|quick| {
            quick.take_if(|(own, _)| !Arc::ptr_eq(own, &self.cache));
            let (_, lua) = quick.get_or_insert_with(|| {
                (
                    self.cache.clone(),
                    Interpreter::new(Budget::QUICK, self.cache.clone(), self.clock),
                )
            });
            batch.evaluate(state, lua)
        })
    }
}

fn run_jobs(jobs: Receiver<Job>, cache: Arc<ScriptCache>) {
    let mut lua = LazyCell::new(|| Interpreter::new(Budget::FULL, cache, Instant::now));
    for Job { batch, state, result, turn } in jobs.iter().filter(|job| !job.result.is_closed()) {
        let evaluation = batch.evaluate(&state, &mut lua).expect("the full budget is final");
        drop(turn);
        // Ignore the error if the caller has timed out meanwhile.
        let _ = result.send(evaluation);
    }
}
