//! Evaluates the requests that wait for one key, in order, on a copy of its value.

use std::sync::Arc;

use bytes::Bytes;

use crate::draft::{Draft, State, Write};
use crate::limits::MAX_REPLY_BYTES;
use crate::reply::Reply;
use crate::request::{Request, Step};
use crate::script::interpreter::Interpreter;
use crate::script::meter::Abort;

/// Requests on one key that commit together. Clones share them.
#[derive(Clone, Debug)]
pub struct Batch(Arc<Vec<Request>>);

/// What a batch does to a given state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Evaluation {
    /// The replies to the first requests, at least one. Slow scripts leave the rest unevaluated.
    pub replies: Vec<Reply>,
    /// What must be committed before the replies are sent.
    pub write: Option<Write>,
}

/// A script needs more than [`Budget::QUICK`](crate::Budget::QUICK).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TooLong;

impl Batch {
    /// A batch of these requests, in the order of their arrival.
    pub fn new(requests: Vec<Request>) -> Batch {
        Batch(Arc::new(requests))
    }

    /// Its requests.
    pub fn requests(&self) -> &[Request] {
        &self.0
    }

    /// Whether evaluating it runs Lua.
    pub fn has_script(&self) -> bool {
        self.0.iter().any(Request::has_script)
    }

    /// The size of the largest new value that its commands may store.
    pub fn value_bytes(&self) -> usize {
        let sizes = self.0.iter().flat_map(|request| &request.steps).map(|step| match step {
            Step::Command(command) => command.value_bytes(),
            Step::Eval(_) | Step::Load(_) => 0,
        });
        sizes.max().unwrap_or(0)
    }

    /// A batch without scripts as CASPaxos's change function.
    pub fn change(&self, value: Option<&Bytes>, has_ttl: bool) -> Option<Write> {
        let state = State { value: value.cloned(), index: 0, ttl_ms: has_ttl.then_some(1) };
        self.evaluate_commands(&state).write
    }

    /// Evaluates all of a batch without scripts.
    pub(crate) fn evaluate_commands(&self, state: &State) -> Evaluation {
        let mut draft = Draft::new(state);
        let replies = self
            .0
            .iter()
            .map(|request| run(request, &mut draft, None).expect("only scripts have a budget"));
        Evaluation { replies: replies.collect(), write: draft.into_write(state) }
    }

    /// Evaluates the batch, or as much of it as fits the interpreter's time for one batch.
    ///
    /// # Errors
    /// The interpreter's budget is not the full one, and a script needs more.
    pub fn evaluate(&self, state: &State, lua: &mut Interpreter) -> Result<Evaluation, TooLong> {
        let (mut draft, mut replies) = (Draft::new(state), Vec::with_capacity(self.0.len()));
        let end = lua.now() + lua.budget().batch_time;
        for request in self.0.iter() {
            if !request.has_script() {
                replies.push(run(request, &mut draft, None)?);
                continue;
            }
            if !replies.is_empty() && lua.now() > end {
                break;
            }
            if request.size_bytes > lua.budget().request_bytes {
                return Err(TooLong);
            }
            replies.push(match run_scripts(request, &mut draft, lua) {
                // A page fault or the hypervisor may have taken the time. That must not put a
                // lock's script in the queue of the long ones.
                Err(TooLong) if lua.ran_out_of_time() => run_scripts(request, &mut draft, lua)?,
                reply => reply?,
            });
        }
        Ok(Evaluation { replies, write: draft.into_write(state) })
    }
}

fn run_scripts(
    request: &Request,
    draft: &mut Draft,
    lua: &mut Interpreter,
) -> Result<Reply, TooLong> {
    lua.begin_request();
    let reply = run(request, draft, Some(lua));
    lua.end_request();
    reply
}

/// Runs one request. If it is aborted, the draft stays as it was.
fn run(
    request: &Request,
    draft: &mut Draft,
    mut lua: Option<&mut Interpreter>,
) -> Result<Reply, TooLong> {
    let budget = lua.as_ref().map(|lua| lua.budget());
    let (mut changed, mut reply_bytes) = (draft.clone(), 0);
    let mut replies = request.steps.iter().map(|step| {
        let reply = match (step, &mut lua) {
            (Step::Command(command), _) => command.apply(&mut changed),
            (Step::Eval(eval), Some(lua)) => lua.eval(eval, request.rights, &mut changed)?,
            (Step::Load(script), Some(lua)) => lua.load(script)?,
            (_, None) => unreachable!("scripts are evaluated with an interpreter"),
        };
        reply_bytes += reply.size_bytes();
        if reply_bytes > MAX_REPLY_BYTES { Err(Abort::reply_too_large()) } else { Ok(reply) }
    });
    let result = if request.is_transaction() {
        replies.collect::<Result<_, _>>().map(Reply::Array)
    } else {
        replies.next().expect("a request has a command")
    };
    match result {
        Ok(reply) => {
            *draft = changed;
            Ok(reply)
        }
        Err(Abort::Refused(reply)) => Ok(reply),
        Err(Abort::Exhausted(_)) if budget.is_some_and(|budget| !budget.is_final) => Err(TooLong),
        Err(Abort::Exhausted(resource)) => Ok(Reply::error(format!(
            "ERR the script exceeded its {resource} limit; nothing was changed"
        ))),
    }
}
