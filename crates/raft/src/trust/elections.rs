//! Restricts votes, campaigns and entries, so that a store that may have lost data does no harm.
//! [`crate::repair`] has the safety argument, and `history.rs` the rules for copies.

use os::lock;

use super::Trust;
use super::history::overwrites;
use crate::message::{Call, VoteRequest};
use crate::types::command::LogCommand;
use crate::types::reports::{Position, RepairCall};
use crate::types::{Entry, Payload, Request, position_of, spent_vote};

impl Trust {
    /// Rejects the calls that this replica must not serve while a store is untrusted.
    pub(crate) fn check_fence(&self, call: &Call) -> Result<(), String> {
        let is_served = match call {
            Call::Vote(rpc) | Call::PreVote(rpc) => {
                let last = rpc.last_log_id.map(position_of);
                if !self.is_electable(last) && last >= lock(&self.core.log).last.map(position_of) {
                    return Err(
                        "another member has applied entries that the candidate lacks".into()
                    );
                }
                self.condition().may_vote(last)
            }
            Call::TransferLeader(_) => self.doubt().is_none(),
            Call::Announce(_) | Call::Join(_) => self.condition().is_witness(),
            Call::Append(rpc) => {
                let mut admissions = rpc.entries.iter().filter(|it| self.admits_another_store(it));
                !admissions.any(|it| self.stop_if_replaced_at(position_of(it.log_id)))
            }
            _ => true,
        };
        is_served.then_some(()).ok_or_else(|| format!("replica {} is being repaired", self.core.id))
    }

    fn admits_another_store(&self, entry: &Entry) -> bool {
        let Payload::Normal(Request::Execute(commands)) = &entry.payload else { return false };
        matches!(commands[..], [LogCommand::Repair(RepairCall::Admit { id, replaces, nonce })]
            if id == self.core.id && replaces != Some(nonce) && replaces == Some(lock(&self.core.log).nonce))
    }

    /// Fails if a position in a leader's log contradicts this replica's last applied entry.
    pub(crate) fn check_history(
        &self,
        entry @ (term, index): Position,
        applied: Option<Position>,
    ) -> Result<(), String> {
        if !applied.is_some_and(|applied| overwrites(entry, applied)) {
            return Ok(());
        }
        self.note_contradiction();
        Err(format!("entry {index} of term {term} contradicts what is committed"))
    }

    /// Returns whether this replica may campaign now. A voter whose log has not changed since its
    /// start may first skip terms, so that it reuses no term of a lost log (`history.rs`, rule 2).
    pub(crate) async fn prepare_campaign(&self, is_voter: bool) -> bool {
        let last = lock(&self.core.log).last.map(position_of);
        if self.doubt().is_some() || !self.is_electable(last.max(self.core.applied_position())) {
            return false;
        }
        // A voter campaigns until its removal is committed.
        let committed = self.core.metrics().committed_membership_config.clone();
        let is_voter = is_voter || committed.voter_ids().any(|id| id == self.core.id);
        let has_served = self.has_served(last);
        match self.first_term().filter(|_| is_voter && !has_served && self.core.takes_part()) {
            Some(term) => self.enter_term(term).await == Ok(true),
            None => true,
        }
    }

    pub(crate) fn durable_term(&self) -> u64 {
        lock(&self.core.log).term()
    }

    /// Enters a term and uses up this replica's vote in it. Returns false if the vote is rejected,
    /// as it is while the lease of an earlier leader lasts.
    pub(crate) async fn enter_term(&self, term: u64) -> Result<bool, String> {
        if self.durable_term() < term {
            let request = VoteRequest::new(spent_vote(term), lock(&self.core.log).last);
            let response = self.core.consensus.request_vote(request).await;
            return Ok(response.map_err(|error| error.to_string())?.vote_granted);
        }
        Ok(true)
    }
}
