//! Runs one request on a `Draft`, a working copy of its key. A request is a command, a script or a
//! transaction, and a *group* is several that one connection has sent in a row for the same key. An
//! *attempt* is a request that runs ahead of its turn, and counts only if it is a *renewal*, which
//! does nothing but lengthen a TTL.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use bytes::Bytes;
use identity::is_planted;

use crate::execution::draft::{Draft, Effect};
use crate::execution::observer::KeyChange;
use crate::execution::request::{Request, Step};
use crate::limits::MAX_REPLY_BYTES;
use crate::protocol::reply::Reply;
use crate::script::interpreter::Interpreter;
use crate::script::meter::Abort;

/// The reply to a *withdrawn* request: one that was canceled without taking effect.
pub const WITHDRAWN: Reply = Reply::Error(Bytes::from_static(
    b"TRYAGAIN the command was not applied, because it waited too long or its client had gone",
));

/// The error for a script that needs more than [`Budget::QUICK`](crate::Budget::QUICK), the limits
/// for running on an event loop. The caller runs it again on a thread for long scripts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TooLong;

/// The leading requests of a group that together only give the key its first TTL. They may take
/// effect even if the rest of the group is withdrawn, since the key would otherwise never expire.
pub(super) struct FirstTtl {
    pub requests: usize,
    pub draft_after: Draft,
}

/// Runs all requests of a group (see `Request::join`). It sets `first_ttl` if that applies. An
/// attempt changes nothing unless each of its requests is a renewal.
pub(super) fn run_group(
    group: &Request,
    draft: &mut Draft,
    first_ttl: &mut Option<FirstTtl>,
    mut lua: Option<&mut Interpreter>,
) -> Result<Reply, TooLong> {
    let before = draft.clone();
    let mut replies = Vec::new();
    for member in group.members() {
        let previous = group.is_attempt.then(|| draft.clone());
        replies.push(run_member(member, draft, lua.as_deref_mut())?);
        if previous.is_some_and(|it| !matches!(it.effect_of(draft), Effect::Lengthens { .. })) {
            *draft = before;
            return Ok(WITHDRAWN);
        }
        if before.effect_of(draft) == Effect::AddsTtl {
            *first_ttl = Some(FirstTtl { requests: replies.len(), draft_after: draft.clone() });
        }
    }
    Ok(Reply::Array(replies))
}

/// Runs one request of a group on `draft`, and reports its effect to its observer, if it has one.
pub(super) fn run_member(
    request: &Request,
    draft: &mut Draft,
    lua: Option<&mut Interpreter>,
) -> Result<Reply, TooLong> {
    let watched = request.watched.filter(|_| !is_planted!(IgnoresWatch));
    let writes = draft.writes;
    let reply = match lua.filter(|_| request.runs_lua()) {
        // The key has changed since `WATCH`, so the transaction does not run.
        _ if watched.is_some_and(|version| !draft.is_at(version)) => Ok(Reply::NullArray),
        None => run(request, draft, None),
        Some(lua) if request.size_bytes > lua.budget().request_bytes => Err(TooLong),
        Some(lua) => match run_scripts(request, draft, lua) {
            // A page fault or the hypervisor may have used up the time. Retry once, so that a short
            // lock script does not end up in the queue for long-running scripts.
            Err(TooLong) if lua.ran_out_of_time() => run_scripts(request, draft, lua),
            reply => reply,
        },
    };
    if let Some(observer) = &request.observer {
        observer.set(Some(match draft.value() {
            _ if draft.writes == writes => KeyChange::Unchanged,
            Some(_) => {
                draft.unjudged_deadline().map_or(KeyChange::Written, KeyChange::WrittenUntil)
            }
            None => KeyChange::Deleted,
        }));
    }
    reply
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
            (Step::Command(command), _) => match command.abort_on(&changed) {
                Some(error) => return Err(Abort::Refused(error)),
                None => command.apply(&mut changed),
            },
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
