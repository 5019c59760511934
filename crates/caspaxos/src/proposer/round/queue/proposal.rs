//! Computes the value that a round proposes, from the current value and the waiting commands.

use identity::is_planted;
use kv::Outcome;

use super::CommandQueue;
use crate::ballot::Ballot;
use crate::proposer::context::Context;
use crate::register::RegisterValue;
use crate::register::annotation::Version;

/// A round's new value.
pub struct Proposal {
    pub value: RegisterValue,
    /// The results of the commands at the front of the queue, if the value is chosen.
    pub outcomes: Vec<Outcome>,
}

impl CommandQueue {
    /// Applies up to one round's worth of commands to `base`, in order (rule 9). A command whose
    /// fate can no longer be determined fails as unknown and is removed.
    ///
    /// The lineage identifies this proposer's attempts, whose full outcomes are kept here. The
    /// request table also covers tries through other proposers.
    ///
    /// Commands with attempts always precede those without, and the limit is the same in every
    /// round, so a command that was tried before is tried again. A value that builds on its attempt
    /// therefore gives it a newer attempt too. This is why a `Lineage` needs only the last change
    /// of each proposer.
    pub fn apply(
        &mut self,
        mut base: RegisterValue,
        ballot: Ballot,
        context: &mut Context,
    ) -> Proposal {
        let mut current = Version::new(base.record.clone(), base.lineage.annotation());
        let mut requests = std::mem::take(&mut base.requests);
        let ignores_lineage = is_planted!(ReappliesUnknown);
        let ignores_requests = is_planted!(ForgetsRequests);
        let (index_floor, is_full) = (context.index_floor, context.full_quorum().is_some());
        let limit = context.settings.commands_per_round;
        let mut outcomes = Vec::with_capacity(limit.min(self.commands.len()));
        while outcomes.len() < limit.min(self.commands.len()) {
            let pending = &mut self.commands[outcomes.len()];
            let settled = pending.settle(&base.lineage).filter(|_| !ignores_lineage);
            let (submission, lifetime) = (&pending.submission, pending.lifetime());
            let remembered =
                || lifetime.recall(&requests, &current, submission).filter(|_| !ignores_requests);
            let outcome = if let Some(Ok(outcome)) = settled {
                outcome
            } else if let Some(outcome) = remembered() {
                pending.is_remembered = true;
                outcome
            } else if let Some(Err(failure)) = settled {
                pending.answer(Err(failure), context);
                self.commands.remove(outcomes.len());
                continue;
            } else if is_full && pending.needs_space(&current) {
                pending.answer(Err(pending.failure(context)), context);
                self.commands.remove(outcomes.len());
                continue;
            } else {
                let index = current.record.modified_index.max(index_floor) + 1;
                let outcome = pending.apply(&mut current, index, ballot);
                let fingerprinted = lifetime.fingerprinted(&pending.submission);
                requests.remember(fingerprinted.as_ref().unwrap_or(&pending.submission), &outcome);
                outcome
            };
            outcomes.push(outcome);
        }
        let Version { record, annotation } = current;
        if record == base.record {
            // Nothing changed, but the request table may have gained a request that failed.
            return Proposal { value: RegisterValue { requests, ..base }, outcomes };
        }
        let lineage = base.lineage.extended(ballot).annotated(annotation);
        let change = lineage.last().expect("it was just extended");
        for (pending, outcome) in self.commands.iter_mut().zip(&outcomes) {
            if outcome.before != outcome.after {
                pending.note_attempt(change, outcome.clone());
            }
        }
        Proposal { value: RegisterValue { record, lineage, requests }, outcomes }
    }
}
