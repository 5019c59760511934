//! The core of the protocol: one pure step per request on a key's register.
//!
//! A step takes the current register, and returns a write and a reply. The write is made durable
//! before the reply is sent (rules 1-4 in the crate's `lib.rs`).

use crate::ballot::Ballot;
use crate::message::{RegisterRequest, Reply};
use crate::register::{Register, RegisterValue};

/// The result of a step: a write, and the reply to send after it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Step {
    /// The register to make durable before the reply is sent. A register in its initial state is
    /// removed instead.
    pub write: Option<Register>,
    /// The reply to the proposer.
    pub reply: Reply,
    /// Whether two values arrived under one ballot, which shows that a proposer broke the protocol.
    pub is_alarm: bool,
}

impl Step {
    fn answer(reply: Reply) -> Step {
        Step { write: None, reply, is_alarm: false }
    }

    fn refuse(register: &Register) -> Step {
        Step::answer(Reply::Conflict { seen: register.seen() })
    }
}

/// Applies a request to a register.
///
/// ```
/// use caspaxos::acceptor::{Register, step};
/// use caspaxos::{Ballot, RegisterRequest, Reply};
///
/// let ballot = |counter| Ballot { counter, ..Ballot::ZERO };
/// let prepared = step(&Register::default(), &RegisterRequest::Prepare { ballot: ballot(2) });
/// let register = prepared.write.expect("the promise is to be made durable");
/// // A lower ballot is refused from then on.
/// let refused = step(&register, &RegisterRequest::Prepare { ballot: ballot(1) });
/// assert_eq!(refused.reply, Reply::Conflict { seen: ballot(2) });
/// ```
pub fn step(register: &Register, request: &RegisterRequest) -> Step {
    let step = match request {
        RegisterRequest::Prepare { ballot } => prepare(register, *ballot),
        RegisterRequest::Accept { ballot, value, next } => accept(register, *ballot, value, *next),
        RegisterRequest::Read => read(register),
        RegisterRequest::Remove { accepted, floor } => remove(register, *accepted, *floor),
    };
    if let Some(write) = step.write.as_ref().filter(|write| !write.is_new()) {
        assert!(write.promise >= register.seen(), "rules 1 and 2: promises only rise");
        assert!(write.promise >= write.accepted, "rule 2: what is accepted is promised");
    }
    step
}

/// Rule 1: promises a ballot only if it is higher than every ballot that the register has seen.
fn prepare(register: &Register, ballot: Ballot) -> Step {
    if ballot <= register.promise || ballot <= register.accepted {
        return Step::refuse(register);
    }
    let reply = Reply::Prepared { accepted: register.accepted, value: register.value.clone() };
    Step { write: Some(Register { promise: ballot, ..register.clone() }), reply, is_alarm: false }
}

/// Rule 2: accepts a value unless a higher ballot is promised, or an equal or higher ballot is
/// accepted. The same value under the same ballot is a duplicate message, and gets the same reply.
/// It also promises `next`, so that the proposer's next change needs no prepare.
fn accept(register: &Register, ballot: Ballot, value: &RegisterValue, next: Ballot) -> Step {
    if ballot == register.accepted && !ballot.is_zero() {
        if *value == register.value {
            return Step::answer(Reply::Accepted);
        }
        return Step { is_alarm: true, ..Step::refuse(register) };
    }
    if ballot < register.promise || ballot <= register.accepted {
        return Step::refuse(register);
    }
    let accepted = Register {
        promise: register.promise.max(next).max(ballot),
        accepted: ballot,
        value: value.clone(),
    };
    Step { write: Some(accepted), reply: Reply::Accepted, is_alarm: false }
}

fn read(register: &Register) -> Step {
    Step::answer(Reply::was_read(register.accepted, &register.value))
}

/// Removes the register if it still holds the tombstone that was accepted
/// under `accepted`, and has promised no ballot with a counter above `floor`.
///
/// Garbage collection has already made the acceptor reject proposers that may use counters up to
/// `floor`. So a promise above `floor` means that the key is in use again, and must be kept.
fn remove(register: &Register, accepted: Ballot, floor: u64) -> Step {
    let is_that = register.is_dead() && register.accepted == accepted;
    if is_that && register.promise.counter <= floor {
        let reply = Reply::Removed { is_gone: true };
        return Step { write: Some(Register::default()), reply, is_alarm: false };
    }
    Step::answer(Reply::Removed { is_gone: register.is_new() })
}

#[cfg(test)]
mod tests {
    use kv::Record;

    use super::*;

    fn ballot(counter: u64) -> Ballot {
        Ballot { counter, proposer: "p1".parse().unwrap(), ..Ballot::ZERO }
    }

    fn value(text: &'static str) -> RegisterValue {
        let record = Record { value: Some(text.into()), created_index: 1, modified_index: 1 };
        RegisterValue { record, ..RegisterValue::default() }
    }

    /// A register with promise 5 and "a" accepted at 3.
    fn register() -> Register {
        Register { promise: ballot(5), accepted: ballot(3), value: value("a") }
    }

    #[test]
    fn prepare_is_strict() {
        for counter in [1, 3, 5] {
            let step = prepare(&register(), ballot(counter));
            assert_eq!(step, Step::answer(Reply::Conflict { seen: ballot(5) }), "{counter}");
        }
        let step = prepare(&register(), ballot(6));
        assert_eq!(step.reply, Reply::Prepared { accepted: ballot(3), value: value("a") });
        assert_eq!(step.write, Some(Register { promise: ballot(6), ..register() }));
    }

    #[test]
    fn prepare_refuses_what_is_accepted_even_without_a_promise() {
        let register = Register { promise: Ballot::ZERO, ..register() };
        assert_eq!(prepare(&register, ballot(3)).reply, Reply::Conflict { seen: ballot(3) });
    }

    #[test]
    fn accept_at_the_promise_or_above() {
        assert_eq!(
            accept(&register(), ballot(4), &value("b"), ballot(9)).reply,
            Reply::Conflict { seen: ballot(5) }
        );
        for (counter, next, promise) in [(5, 6, 6), (5, 5, 5), (7, 7, 7), (7, 2, 7)] {
            let step = accept(&register(), ballot(counter), &value("b"), ballot(next));
            let expected =
                Register { promise: ballot(promise), accepted: ballot(counter), value: value("b") };
            assert_eq!((step.write, step.reply), (Some(expected), Reply::Accepted));
        }
    }

    #[test]
    fn a_repeated_accept_is_answered_alike_and_another_value_is_an_alarm() {
        let again = accept(&register(), ballot(3), &value("a"), ballot(4));
        assert_eq!(again, Step::answer(Reply::Accepted));
        let other = accept(&register(), ballot(3), &value("b"), ballot(4));
        assert!(other.is_alarm && other.write.is_none());
        assert_eq!(other.reply, Reply::Conflict { seen: ballot(5) });
    }

    #[test]
    fn a_read_changes_nothing() {
        let step = read(&register());
        assert_eq!(step.write, None);
        let record = value("a").record;
        assert_eq!(step.reply, Reply::WasRead { accepted: ballot(3), record });
    }

    #[test]
    fn only_the_tombstone_that_is_meant_is_removed() {
        let gone = Register { value: RegisterValue::default(), ..register() };
        let removed = |is_gone| Reply::Removed { is_gone };
        let step = remove(&gone, ballot(3), 5);
        assert_eq!((step.write, step.reply), (Some(Register::default()), removed(true)));
        for (register, accepted, floor) in
            [(register(), 3, 9), (gone.clone(), 2, 9), (gone.clone(), 4, 9), (gone.clone(), 3, 4)]
        {
            assert_eq!(remove(&register, ballot(accepted), floor), Step::answer(removed(false)));
        }
        let nothing = Register::default();
        assert_eq!(remove(&nothing, ballot(3), 5), Step::answer(removed(true)));
    }
}
