//! Commits a *batch*, the Redis requests that wait for one key, so that each request takes effect
//! at most once. The key is a CASPaxos *register*. A *change function* maps its current state to
//! the next within one consensus round.
//!
//! A batch without scripts is a change function, which the proposer applies to the current value.
//! A batch with scripts is first evaluated on a copy. If it stores a value, it also runs as a
//! change function, and is evaluated again if the key has changed. If it only renews or deletes,
//! it is a compare-and-swap. Without a write, a read suffices. The requests take effect together,
//! at an instant within a register operation that began after they all arrived, which makes them
//! linearizable.
//!
//! A *renewal* only lengthens a TTL, and may be tried ahead of its connection's earlier commands. A
//! batch with such a request commits like one with scripts. A change function sees only the TTL as
//! it was set, and could not tell whether a new one is longer. A batch with `SET IFEQ` and a TTL
//! does too, because that command replaces a renewal script.

use kv::RequestError;

use crate::execution::batch::{Batch, Evaluation};
use crate::execution::draft::{State, Write};
use crate::execution::request::Request;
use crate::limits::MAX_ATTEMPTS;
use crate::protocol::reply::Reply;

/// The definite outcome of a compare-and-swap.
pub enum Swap {
    /// The write was applied, and left this state.
    Done(State),
    /// The key had changed, so nothing was written. Holds its current state, read linearizably.
    Conflict(State),
}

/// Access to one key's replicated state, and to an interpreter for its scripts. Every error but
/// [`RequestError::Unknown`] means that nothing was changed.
pub trait Register {
    /// Reads the key's state linearizably.
    fn read(&self) -> impl Future<Output = Result<State, RequestError>>;

    /// Applies [`Batch::change_at`] atomically. Returns the states before and after.
    fn change(&self, batch: &Batch) -> impl Future<Output = Result<(State, State), RequestError>>;

    /// Writes if the key has the modified index `expected`, or is absent if that is `None`.
    fn swap(
        &self,
        expected: Option<u64>,
        write: Write,
    ) -> impl Future<Output = Result<Swap, RequestError>>;

    /// Calls [`Batch::evaluate`] with a sufficient budget.
    fn evaluate(
        &self,
        batch: &Batch,
        state: &State,
    ) -> impl Future<Output = Result<Evaluation, RequestError>>;

    /// Whether the batch's deadline has passed.
    fn is_overdue(&self) -> bool;

    /// Whether [`Register::change`] accepts a batch with scripts. Otherwise `swap` commits those.
    fn changes_with_scripts(&self) -> bool {
        false
    }

    /// A lower bound on indices: every write to the key gets a higher one.
    fn index_floor(&self) -> u64 {
        0
    }
}

/// A batch whose outcome is known.
pub struct Committed {
    /// The replies to the leading requests. The other requests had no effect, and must be requeued.
    pub replies: Vec<Reply>,
    /// The key's state after the batch.
    pub state: State,
}

/// A batch whose first `requests` failed. The others had no effect, and must be queued again.
pub struct Failed {
    /// How many requests get the error.
    pub requests: usize,
    /// The error. After [`RequestError::Unknown`], the failed requests must never be evaluated
    /// again.
    pub rejection: RequestError,
}

/// Commits `batch`. `guess` is a recent state of the key, which may be stale. It can save a
/// register operation or allow a cheaper one, but is validated before any reply depends on it.
///
/// # Errors
/// The register failed, or other nodes kept changing the key.
pub async fn commit(
    batch: &Batch,
    guess: Option<State>,
    register: &impl Register,
) -> Result<Committed, Failed> {
    match commit_together(batch, guess, register).await {
        // A full disk still allows reads, renewals and deletes, so retry the first request alone.
        Err(Failed { requests: 2.., rejection: RequestError::Full(_) })
            if !register.is_overdue() =>
        {
            commit_together(&Batch::new(batch.requests()[..1].to_vec()), None, register).await
        }
        result => result,
    }
}

async fn commit_together(
    batch: &Batch,
    guess: Option<State>,
    register: &impl Register,
) -> Result<Committed, Failed> {
    let all = |rejection| Failed { requests: batch.requests().len(), rejection };
    let tried = |rejection| {
        if let RequestError::Unknown(_) = rejection {
            batch.on_unknown(register.index_floor());
        }
        Failed { requests: batch.tried(), rejection }
    };
    if !batch.needs_remaining_ttl() {
        // If no write is expected, only read. Clients that poll a held lock then do not preempt the
        // ballot of its holder.
        let stays = |guess: State| batch.evaluate_commands(&guess).write.is_none();
        if batch.requests().iter().all(Request::is_read_only) || guess.is_some_and(stays) {
            let state = read(register).await.map_err(all)?;
            if let Evaluation { replies, write: None } = batch.evaluate_commands(&state) {
                return Ok(Committed { replies, state });
            }
        }
        let (before, state) = register.change(batch).await.map_err(tried)?;
        let replies = batch.replies_at(&before).expect("only scripts have a budget");
        batch.on_committed(&before, &state);
        return Ok(Committed { replies, state });
    }

    // Whether `state` was read after the requests arrived, so that replies may rely on it.
    let mut is_current = guess.is_none();
    let mut state = match guess {
        Some(guess) => guess,
        None => read(register).await.map_err(all)?,
    };
    for _ in 0..MAX_ATTEMPTS {
        let Evaluation { replies, write } = register.evaluate(batch, &state).await.map_err(all)?;
        state = match write {
            None if is_current => return Ok(Committed { replies, state }),
            // `guess` predates the requests, and no write will validate it, so read the key.
            None => read(register).await.map_err(all)?,
            // Use a change function, since a compare-and-swap on a busy key would nearly always
            // lose between distant nodes.
            Some(ref it) if needs_change(it, &state) && register.changes_with_scripts() => {
                batch.expect(state, Evaluation { replies, write });
                let (before, state) = register.change(batch).await.map_err(tried)?;
                match batch.replies_at(&before) {
                    Some(replies) => {
                        batch.on_committed(&before, &state);
                        return Ok(Committed { replies, state });
                    }
                    // The scripts have no result for `before`. Retry only if nothing was written.
                    None if before.index != state.index => {
                        return Err(all(RequestError::Unknown(
                            "the script's reply was lost".into(),
                        )));
                    }
                    None if register.is_overdue() => break,
                    None => state,
                }
            }
            Some(write) => {
                let expected = state.value.is_some().then_some(state.index);
                match register.swap(expected, write).await {
                    Ok(Swap::Done(after)) => {
                        batch.on_committed(&state, &after);
                        return Ok(Committed { replies, state: after });
                    }
                    Ok(Swap::Conflict(_)) if register.is_overdue() => break,
                    Ok(Swap::Conflict(state)) => state,
                    Err(rejection) => return Err(Failed { requests: replies.len(), rejection }),
                }
            }
        };
        is_current = true;
    }
    Err(all(RequestError::Overloaded))
}

/// Whether `write` needs a change function instead of a compare-and-swap: it stores a value, or it
/// records that a script created and then deleted the key.
fn needs_change(write: &Write, state: &State) -> bool {
    matches!(write, Write::Set(..)) || state.value.is_none()
}

/// Reads the key. A read changes nothing, so an unknown outcome is reported as a definite failure.
async fn read(register: &impl Register) -> Result<State, RequestError> {
    register.read().await.map_err(|rejection| match rejection {
        RequestError::Unknown(why) => RequestError::Failed(why),
        definite => definite,
    })
}
