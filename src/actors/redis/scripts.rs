//! Where scripts run: on the calling thread if they are short, otherwise on a thread of their own.
//!
//! An evaluation changes nothing until it is committed, so one that turns out to be long can simply
//! start again.

use std::cell::{LazyCell, RefCell};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use resp::{Batch, Budget, Evaluation, Interpreter, ScriptCache, State, TooLong};
use rustix::time::{ClockId, clock_gettime};
use tokio::sync::oneshot;

use crate::clients::{self, Grant, Limit};
use crate::kv::Refusal;

const MAX_WAITING_JOBS: usize = 128;
/// Lua nests up to 200 calls on the C stack, and so does the pattern matcher.
const STACK_BYTES: usize = 8 << 20;

thread_local! {
    /// With the cache that it fills, since a process can run several nodes.
    static QUICK: RefCell<Option<(Arc<ScriptCache>, Interpreter)>> = const { RefCell::new(None) };
}

struct Job {
    batch: Batch,
    state: State,
    result: oneshot::Sender<Evaluation>,
    turn: Grant,
}

pub(super) struct Scripts {
    cache: Arc<ScriptCache>,
    jobs: Sender<Job>,
    /// One job runs at a time, and clients take turns.
    turns: Limit,
}

impl Scripts {
    /// Starts the thread for long scripts. It ends when this is dropped.
    pub fn start() -> Scripts {
        let (cache, (jobs, waiting)) = (Arc::<ScriptCache>::default(), channel());
        let thread = std::thread::Builder::new().name("scripts".into()).stack_size(STACK_BYTES);
        let shared = cache.clone();
        if let Err(error) = thread.spawn(move || run_jobs(waiting, shared)) {
            log::error!(
                "long Redis scripts will fail, because their thread did not start: {error}"
            );
        }
        Scripts { cache, jobs, turns: Limit::with_queue(1, MAX_WAITING_JOBS) }
    }

    pub fn cache(&self) -> Arc<ScriptCache> {
        self.cache.clone()
    }

    pub async fn evaluate(
        &self,
        batch: &Batch,
        state: &State,
        deadline: Instant,
    ) -> Result<Evaluation, Refusal> {
        if let Ok(evaluation) = evaluate_quickly(&self.cache, batch, state) {
            return Ok(evaluation);
        }
        let (result, evaluated) = oneshot::channel();
        let no_thread = || Refusal::Failed("the thread for long scripts is not running".into());
        let overloaded = || {
            clients::note_rejection("long scripts");
            Refusal::Overloaded
        };
        let evaluate = async {
            let turn = self.turns.take(1).await.map_err(|_| overloaded())?;
            let job = Job { batch: batch.clone(), state: state.clone(), result, turn };
            self.jobs.send(job).map_err(|_| no_thread())?;
            evaluated.await.map_err(|_| no_thread())
        };
        tokio::time::timeout_at(deadline.into(), evaluate).await.map_err(|_| overloaded())?
    }
}

/// Evaluates on the calling thread.
pub(super) fn evaluate_quickly(
    cache: &Arc<ScriptCache>,
    batch: &Batch,
    state: &State,
) -> Result<Evaluation, TooLong> {
    QUICK.with_borrow_mut(|quick| {
        quick.take_if(|(own, _)| !Arc::ptr_eq(own, cache));
        let (_, lua) = quick.get_or_insert_with(|| {
            (cache.clone(), Interpreter::new(Budget::QUICK, cache.clone(), thread_clock))
        });
        batch.evaluate(state, lua)
    })
}

/// Advances only while this thread runs, so that a busy machine does not make a script long.
fn thread_clock() -> Instant {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
    let used = clock_gettime(ClockId::ThreadCPUTime);
    *ORIGIN + Duration::new(used.tv_sec as u64, used.tv_nsec as u32)
}

fn run_jobs(jobs: Receiver<Job>, cache: Arc<ScriptCache>) {
    let mut lua = LazyCell::new(|| Interpreter::new(Budget::FULL, cache, Instant::now));
    for Job { batch, state, result, turn } in jobs.iter().filter(|job| !job.result.is_closed()) {
        let evaluation = batch.evaluate(&state, &mut lua).expect("the full budget is final");
        drop(turn);
        // The deadline may have passed meanwhile.
        let _ = result.send(evaluation);
    }
}
