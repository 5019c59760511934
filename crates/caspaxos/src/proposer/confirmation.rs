//! How proposers make sure that an acceptor whose store was opened is no old
//! copy of itself.
//!
//! An acceptor that comes back with an older copy of its store has forgotten
//! what it promised and accepted since, as one that answers before its writes
//! are durable would (rule 3). So each store has a
//! [generation](identity::generation) of which the other acceptors take note, and
//! by which they refute a copy.
//!
//! Until it is confirmed the acceptor serves nobody. The proposer that it tells so asks all
//! others to take note of its store version, and confirms it when all of them have.
//! Those that are silent for a while, or cannot be reached twice, are left out, as
//! long as a majority of the acceptors, with the one itself, has taken note; they
//! are told later, for as long as it takes. So an old copy is found out if one of
//! those that answer was told since it was copied: an acceptor that was away ever
//! since knows nothing. Neither does one that is an old copy itself, so none that the acceptor
//! knows to be one counts towards that majority. A store that has served needs that majority even if
//! all respond, because the old copies would otherwise overwrite its newer data.
//!
//! Proposers also mark the acceptors they write to: the generation rises while
//! they serve, so that a copy of a store that was in use is told too, if it is
//! older than the last mark.

use std::collections::BTreeMap;

use rand::Rng;

use super::super::planted::is_planted;
use super::super::{
    AcceptorId, Configuration, Effect, MembershipRequest, OldCopy, Reply, Request, StoreClaim,
    StoreVersion, Token,
};
use super::context::Context;
use kv::Key;

/// What a proposer does about one acceptor.
#[derive(Clone, Debug)]
pub struct Confirmation {
    token: Token,
    acceptor: AcceptorId,
    pub claim: StoreClaim,
    /// For the generation in which the acceptor will serve.
    tag: u64,
    /// The others that have taken note of it.
    noted: Vec<AcceptorId>,
    /// Those that no request reaches.
    lost: Vec<AcceptorId>,
    /// Those that were told of the configuration, and asked again after that.
    taught: Vec<AcceptorId>,
    /// One that knows a newer store version, and which that is.
    refuted: Option<(AcceptorId, StoreVersion)>,
    /// The token of the request with which the acceptor was asked again after that.
    recheck: Option<Token>,
    /// What the acceptor knows of the others, and what those say of themselves. Both are asked for
    /// only if some are silent, or if the store has served.
    known: Option<BTreeMap<AcceptorId, StoreVersion>>,
    claims: BTreeMap<AcceptorId, StoreClaim>,
    /// Whether the acceptor serves.
    pub is_confirmed: bool,
    /// How often the silent were asked again.
    retries: u32,
}

impl Confirmation {
    /// After so many retries the silent are left out.
    const RETRIES_BEFORE_LEAVING_OUT: u32 = 4;
    /// After so many retries an acceptor that does not answer itself is left alone
    /// until it is called again.
    const MOST_RETRIES: u32 = 12;

    /// Begins to make sure of an acceptor that has told its store version. One that was
    /// marked serves already: only the others are told.
    pub fn start(
        acceptor: AcceptorId,
        claim: StoreClaim,
        is_confirmed: bool,
        context: &mut Context,
    ) -> Self {
        let token = Token { key: Key::configuration(), round: context.next_round() };
        let confirmation = Confirmation {
            token,
            acceptor,
            claim,
            tag: context.random.random(),
            // Those without space are told when it is to serve, and not of each mark.
            noted: if is_confirmed { context.full.clone() } else { Vec::new() },
            lost: Vec::new(),
            taught: Vec::new(),
            refuted: None,
            recheck: None,
            known: None,
            claims: BTreeMap::new(),
            is_confirmed,
            retries: 0,
        };
        confirmation.ask(context);
        confirmation
    }

    /// True for the replies and timers of this.
    pub fn is_meant(&self, token: &Token) -> bool {
        self.token == *token || self.recheck.as_ref() == Some(token)
    }

    /// Asks the others that have not taken note, and confirms the acceptor if that
    /// is due; then sets the timer.
    fn ask(&self, context: &mut Context) {
        let mut silent = self.others(&context.configuration);
        silent.retain(|id| !self.noted.contains(id));
        self.note(&silent, context);
        let needs_witnesses = self.has_served() || (self.retries > 0 && !silent.is_empty());
        if needs_witnesses && !self.is_confirmed && self.refuted.is_none() {
            // The first attempt does not wait for the notes, which saves a round trip.
            let asked = if self.retries == 0 { &silent } else { &self.noted };
            for id in asked.iter().chain([&self.acceptor]) {
                self.send(id, Request::Status, context);
            }
        }
        self.confirm(context);
        let step = context.settings.round_timeout / Self::RETRIES_BEFORE_LEAVING_OUT;
        let doublings = self.retries.saturating_sub(Self::RETRIES_BEFORE_LEAVING_OUT).min(6);
        context.set_timer(self.token.clone(), step * (1 << doublings));
    }

    /// Takes a reply in. True when this is over.
    pub fn on_reply(
        &mut self,
        token: &Token,
        from: AcceptorId,
        reply: Option<Reply>,
        context: &mut Context,
    ) -> bool {
        let is_itself = from == self.acceptor;
        match reply {
            Some(Reply::Noted(known)) if !is_itself => {
                if known == self.claim.store_version() {
                    self.noted.push(from);
                    self.confirm(context);
                } else if self.refuted.is_none() && !self.claim.continues(known) {
                    // What it has told may be old by now: it is asked once more.
                    self.refuted = Some((from, known));
                    let round = context.next_round();
                    let token = self.recheck.insert(Token { round, ..self.token.clone() });
                    context.effects.push(context.caller().send(
                        &self.acceptor,
                        token,
                        Request::Status,
                    ));
                }
            }
            // The proposer has told it the configuration, in front of this.
            Some(Reply::Behind) if !is_itself && !self.taught.contains(&from) => {
                self.note(std::slice::from_ref(&from), context);
                self.taught.push(from);
            }
            Some(Reply::Confirmed(serving)) if is_itself && !self.is_confirmed => {
                // It serves in the next generation, of which the others are told.
                (self.claim, self.is_confirmed) = (serving.into(), true);
                (self.noted, self.refuted) = (Vec::new(), None);
                self.note(&self.others(&context.configuration), context);
            }
            Some(Reply::Status(status)) if is_itself && status.claim == self.claim => {
                if let Some((witness, known)) = self.refuted.clone()
                    && self.recheck.as_ref() == Some(token)
                {
                    let (acceptor, told) = (self.acceptor.clone(), self.claim.store_version());
                    let old = OldCopy { acceptor, told, witness, known };
                    context.effects.push(Effect::FoundOldCopy(old));
                }
                self.known.get_or_insert(status.known);
                self.confirm(context);
            }
            Some(Reply::Status(status)) if !is_itself => {
                self.claims.insert(from, status.claim);
                self.confirm(context);
            }
            None if !is_itself => {
                self.lost.push(from);
                self.confirm(context);
            }
            // The silent are asked again.
            _ => {}
        }
        self.is_over(&context.configuration)
    }

    /// Asks again. True when this is over, also because nothing came of it; then
    /// it begins anew when the acceptor is called.
    pub fn on_timer(&mut self, context: &mut Context) -> bool {
        self.retries += 1;
        self.lost.clear();
        let is_vain = !self.is_confirmed && self.retries > Self::MOST_RETRIES;
        let is_done = self.refuted.is_some() && self.retries >= Self::RETRIES_BEFORE_LEAVING_OUT;
        let is_over = is_vain || is_done || self.is_over(&context.configuration);
        if !is_over {
            self.ask(context);
        }
        is_over
    }

    /// A store stays in its first generation until it is confirmed for the first time.
    fn has_served(&self) -> bool {
        self.claim.store_version().generation.count > 1
    }

    fn others(&self, configuration: &Configuration) -> Vec<AcceptorId> {
        configuration.acceptors().filter(|id| **id != self.acceptor).cloned().collect()
    }

    fn is_over(&self, configuration: &Configuration) -> bool {
        let is_member = configuration.acceptors().any(|id| *id == self.acceptor);
        let has_all = self.others(configuration).iter().all(|id| self.noted.contains(id));
        !is_member || (self.is_confirmed && has_all)
    }

    /// Confirms the acceptor, if enough others have taken note.
    fn confirm(&self, context: &mut Context) {
        let others = self.others(&context.configuration);
        let count = |list: &[AcceptorId]| others.iter().filter(|id| list.contains(id)).count();
        let (all, noted) = (others.len(), count(&self.noted));
        let is_witness = |id: &&AcceptorId| {
            let both = self.claims.get(*id).zip(self.known.as_ref());
            both.is_some_and(|(claim, known)| known.get(*id).is_none_or(|it| claim.continues(*it)))
                || is_planted!(context.planted, TrustsOldWitness)
        };
        let witnesses =
            others.iter().filter(|id| self.noted.contains(id)).filter(is_witness).count();
        let is_majority = (witnesses + 1) * 2 > all + 1;
        // A connection may be lost once to one that is well.
        let is_known = self.retries > 0 && count(&[&self.noted[..], &self.lost].concat()) == all;
        let waits_for_silent = self.retries < Self::RETRIES_BEFORE_LEAVING_OUT && !is_known;
        let is_enough = match noted == all {
            true => is_majority || !self.has_served(),
            false => is_majority && !waits_for_silent,
        };
        if self.refuted.is_none() && !self.is_confirmed && is_enough {
            let (store_version, tag) = (self.claim.store_version(), self.tag);
            let confirm = MembershipRequest::Confirm { store_version, tag };
            self.send(&self.acceptor, Request::Membership(confirm), context);
        }
    }

    /// Asks others to take note of the acceptor.
    fn note(&self, others: &[AcceptorId], context: &mut Context) {
        let (of, claim) = (self.acceptor.clone(), self.claim.clone());
        let note = Request::Membership(MembershipRequest::Note { of, claim });
        others.iter().for_each(|id| self.send(id, note.clone(), context));
    }

    fn send(&self, to: &AcceptorId, request: Request, context: &mut Context) {
        context.effects.push(context.caller().send(to, &self.token, request));
    }
}

impl Context {
    /// Marks all acceptors, if something was written since the last time, or would have
    /// been had they space: the answers tell when they do.
    pub(super) fn mark(&mut self) {
        // An acceptor that is alone has nobody who could take note.
        let is_alone = self.configuration.acceptors().count() == 1;
        let configuration = &self.configuration;
        self.full.retain(|id| configuration.acceptors().any(|acceptor| acceptor == id));
        let has_written = std::mem::take(&mut self.has_written) && !is_alone;
        if has_written {
            self.publish_counter();
        }
        if has_written || !self.full.is_empty() {
            let tag = self.random.random();
            self.send_to_all(Request::Membership(MembershipRequest::Mark { tag }));
        }
    }
}
