//! Turns a failed command into a message that names the acceptors at fault.

use std::time::Duration;

use caspaxos::{AcceptorId, Failure, Unidentified};
use kv::RequestError;

use super::Proposer;

/// An acceptor is unresponsive after this long, which is less than any request's timeout.
pub(super) const MAX_SILENCE: Duration = Duration::from_millis(500);

impl Proposer {
    pub(super) fn explain(&self, failure: Failure) -> RequestError {
        if let (Failure::Failed, Some(reason)) = (&failure, &self.halted) {
            return RequestError::Failed(reason.clone());
        }
        let mark = self.core.configuration().restore_mark();
        match (&failure, &self.unidentified) {
            (Failure::Failed, Some((why, _))) => {
                RequestError::Failed(self.explain_unidentified(why))
            }
            (Failure::Full(_), _) if self.view.store_problems.is_own_displaced() => {
                RequestError::displaced()
            }
            (Failure::Full(full), _) => {
                // Name both causes, as a reply does not say whether the disk or the memory is full.
                let generic = |rest| format!("{}, or in memory", Failure::Full(rest));
                self.context.accountant.rejection(&self.with_reasons(full, generic))
            }
            // Blame an unfinished restore only if a quorum responds, so as not to hide an outage.
            (Failure::Failed, None) if !mark.admits(None) && self.hears_quorum(MAX_SILENCE) => {
                RequestError::Blocked(mark.rejection().into())
            }
            (Failure::Failed, None) => self.explain_no_quorum(&failure, RequestError::Failed),
            (Failure::Unknown, _) => self.explain_no_quorum(&failure, RequestError::Unknown),
        }
    }

    pub(super) fn explain_unidentified(&self, why: &Unidentified) -> String {
        match why {
            Unidentified::Silent(silent) => {
                self.with_reasons(silent, |rest| Unidentified::Silent(rest).to_string())
            }
            _ => why.to_string(),
        }
    }

    pub(super) fn hears_quorum(&self, max_silence: Duration) -> bool {
        let heard = self.links.iter().filter(|(_, link)| link.load().silence < max_silence);
        let heard: Vec<AcceptorId> = heard.map(|(id, _)| id.clone()).collect();
        self.core.configuration().prepare.is_met_by(&heard)
    }

    fn explain_no_quorum(
        &self,
        failure: &Failure,
        rejection: fn(String) -> RequestError,
    ) -> RequestError {
        let (mut parts, mut others) = (vec![failure.to_string()], Vec::new());
        for (id, link) in self.links.iter().filter(|(id, _)| self.is_member(id)) {
            match self.store_reason(id) {
                Some(reason) => parts.push(reason),
                None => others.push((id, link.load().silence)),
            }
        }
        rejection(parts.join("; ")).naming_silent("acceptor", others)
    }

    /// Joins the error that each acceptor's store gave, and a `generic` message for the others.
    fn with_reasons(&self, ids: &[AcceptorId], generic: fn(Vec<AcceptorId>) -> String) -> String {
        let (mut parts, mut rest) = (Vec::new(), Vec::new());
        for id in ids {
            match self.store_reason(id) {
                Some(reason) => parts.push(reason),
                None => rest.push(id.clone()),
            }
        }
        if !rest.is_empty() || parts.is_empty() {
            parts.push(generic(rest));
        }
        parts.join("; ")
    }

    fn store_reason(&self, id: &AcceptorId) -> Option<String> {
        let reason = self.view.store_problems.reason(id)?;
        Some(format!("acceptor {id} is unavailable: {reason}"))
    }
}
