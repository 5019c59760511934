//! Where scripts run: on the calling thread if they are short, otherwise on a thread of their own.
//!
//! An evaluation changes nothing until it is committed, so one that turns out to be long can simply
//! start again.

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
    /// This thread's interpreter and its script cache. Each node of a process has its own cache.
    static QUICK: RefCell<Option<(Arc<ScriptCache>, Interpreter)>> = const { RefCell::new(None) };
}

struct Job {
    batch: Batch,
    state: State,
    result: oneshot::Sender<Evaluation>,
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
