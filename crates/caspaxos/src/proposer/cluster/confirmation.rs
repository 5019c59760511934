//! How proposers confirm that an acceptor has not restarted on a stale copy of its store.
//!
//! An acceptor that comes back with an older copy of its store has forgotten what it promised and
//! accepted since, which breaks consensus. So each store has a [generation](identity::generation),
//! a counter that the other acceptors record and use to detect a copy. A *store version* is that
//! generation with the epoch in which the store was admitted, and a *claim* is the version that a
//! store reports. The request `Note` asks an acceptor to record it.
//!
//! An acceptor serves nobody until it is confirmed. A proposer that learns of this asks all other
//! acceptors to record its store version, and confirms it once they all have. Acceptors that stay
//! unresponsive for a while, or are unreachable twice, are skipped if a majority has recorded the
//! version, counting the acceptor itself. The proposer keeps trying to inform the skipped ones.
//!
//! So a stale copy is detected if a responding acceptor has recorded a version since the copy was
//! made. A peer that has been down ever since has no such record. Nor has a stale peer, so those
//! known to be stale do not count towards the majority. A store that has served needs that majority
//! even if all respond, because stale copies would otherwise overwrite its newer data.
//!
//! Proposers also send a `Mark` request to the acceptors that they write to, which advances the
//! generation. So a copy of a running store is detected too, if it predates the last such request.

use std::collections::BTreeMap;

use identity::is_planted;
use kv::Key;
use rand::RngExt;

use crate::configuration::{AcceptorId, Configuration};
use crate::message::{MembershipRequest, Reply, Request};
use crate::proposer::context::Context;
use crate::proposer::event::{Effect, StaleStore, Token};
use crate::store_version::{StoreClaim, StoreVersion};

/// The task that confirms one acceptor and announces its store version to the others.
#[derive(Clone, Debug)]
pub struct Confirmation {
    token: Token,
    acceptor: AcceptorId,
    pub claim: StoreClaim,
    /// The random tag of the store generation in which the acceptor will serve.
    tag: u64,
    /// The other acceptors that have recorded the store version.
    noted: Vec<AcceptorId>,
    /// The other acceptors that are unreachable.
    lost: Vec<AcceptorId>,
    /// The other acceptors that were sent the configuration and then asked again.
    taught: Vec<AcceptorId>,
    /// An acceptor whose record suggests that the store is stale, and the version that it recorded.
    refuted: Option<(AcceptorId, StoreVersion)>,
    /// The token of the status request that checks whether a seemingly stale store really is stale.
    recheck: Option<Token>,
    /// The store versions that the acceptor has recorded for the others. A peer that reports an
    /// older version (in `claims`) is stale itself, and does not count towards the majority.
    known: Option<BTreeMap<AcceptorId, StoreVersion>>,
    claims: BTreeMap<AcceptorId, StoreClaim>,
    /// Whether the acceptor serves.
    pub is_confirmed: bool,
    /// How often the unresponsive acceptors were asked again.
    retries: u32,
}

impl Confirmation {
    /// After this many retries, which take one round timeout, unresponsive acceptors are skipped.
    const RETRIES_BEFORE_LEAVING_OUT: u32 = 4;
    /// After this many retries, the task gives up on an acceptor that is still unconfirmed. The
    /// next call to that acceptor starts it again.
    const MAX_RETRIES: u32 = 12;

    /// Starts asking the other acceptors to record `claim`, the store version that `acceptor` has
    /// reported. Unless `is_confirmed` says that it serves already, it is then allowed to serve.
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
            // If the store already serves, count full acceptors as done, so they are not asked.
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

    /// Whether a reply or a timer belongs to this task.
    pub fn is_meant(&self, token: &Token) -> bool {
        self.token == *token || self.recheck.as_ref() == Some(token)
    }

    /// Asks the acceptors that have not recorded the version yet, confirms the acceptor if enough
    /// have, and sets the retry timer.
    fn ask(&self, context: &mut Context) {
        let mut silent = self.others(&context.configuration);
        silent.retain(|id| !self.noted.contains(id));
        self.note(&silent, context);
        // `confirm` needs a majority if the store has served, or if an acceptor may be skipped.
        let needs_witnesses = self.has_served() || (self.retries > 0 && !silent.is_empty());
        if needs_witnesses && !self.is_confirmed && self.refuted.is_none() {
            // Ask for the statuses, to find stale witnesses. The first try asks along with `Note`,
            // which saves a round trip. Retries ask the acceptors that have replied `Noted`.
            let asked = if self.retries == 0 { &silent } else { &self.noted };
            for id in asked.iter().chain([&self.acceptor]) {
                context.send(id, &self.token, Request::Status);
            }
        }
        self.confirm(context);
        let step = context.settings.round_timeout / Self::RETRIES_BEFORE_LEAVING_OUT;
        let doublings = self.retries.saturating_sub(Self::RETRIES_BEFORE_LEAVING_OUT).min(6);
        context.set_timer(self.token.clone(), step * (1 << doublings));
    }

    /// Handles a reply. Returns true if the task has ended.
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
                // The peer returns the newest version that it has recorded. The store is stale if
                // it lacks anything that it had at that version, which `continues` rules out.
                if known == self.claim.store_version() {
                    self.noted.push(from);
                    self.confirm(context);
                } else if self.refuted.is_none() && !self.claim.continues(known) {
                    // The store looks stale, but `claim` may just be old. Ask for a fresh one.
                    self.refuted = Some((from, known));
                    let round = context.next_round();
                    let token = self.recheck.insert(Token { round, ..self.token.clone() });
                    context.send(&self.acceptor, token, Request::Status);
                }
            }
            // Ask once more, since `Proposer::learn` has just sent that acceptor the configuration.
            Some(Reply::Behind) if !is_itself && !self.taught.contains(&from) => {
                self.note(std::slice::from_ref(&from), context);
                self.taught.push(from);
            }
            Some(Reply::Confirmed(serving)) if is_itself && !self.is_confirmed => {
                // The acceptor serves in its next generation, which the others must record.
                (self.claim, self.is_confirmed) = (serving.into(), true);
                (self.noted, self.refuted) = (Vec::new(), None);
                self.note(&self.others(&context.configuration), context);
            }
            Some(Reply::Status(status)) if is_itself && status.claim == self.claim => {
                if let Some((witness, known)) = self.refuted.clone()
                    && self.recheck.as_ref() == Some(token)
                {
                    let (acceptor, told) = (self.acceptor.clone(), self.claim.store_version());
                    let old = StaleStore { acceptor, told, witness, known };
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
            // The timer retries all other cases.
            _ => {}
        }
        self.is_over(&context.configuration)
    }

    /// Retries. Returns true if the task has ended, successfully or not. After a failure, the next
    /// call to the acceptor starts it again.
    pub fn on_timer(&mut self, context: &mut Context) -> bool {
        self.retries += 1;
        self.lost.clear();
        // Give up if the acceptor stays unconfirmed, or if another's record shows it to be stale.
        let is_vain = !self.is_confirmed && self.retries > Self::MAX_RETRIES;
        let is_done = self.refuted.is_some() && self.retries >= Self::RETRIES_BEFORE_LEAVING_OUT;
        let is_over = is_vain || is_done || self.is_over(&context.configuration);
        if !is_over {
            self.ask(context);
        }
        is_over
    }

    /// Whether the store has ever served. Until then, it stays in its first generation.
    fn has_served(&self) -> bool {
        self.claim.store_version().generation.count > 1
    }

    fn others(&self, configuration: &Configuration) -> Vec<AcceptorId> {
        configuration.acceptors().filter(|id| **id != self.acceptor).cloned().collect()
    }

    fn is_over(&self, configuration: &Configuration) -> bool {
        let has_all = self.others(configuration).iter().all(|id| self.noted.contains(id));
        !configuration.has(&self.acceptor) || (self.is_confirmed && has_all)
    }

    /// Confirms the acceptor if no peer's record shows it to be stale, and both of these hold:
    ///
    /// - The acceptor and its *witnesses* are a majority of all acceptors. A witness has recorded
    ///   the version, and its own store is not stale by the acceptor's record of it. A store that
    ///   has never served needs no majority if all others have recorded the version.
    /// - No peer is still awaited, because any one of them may hold the only record of a later
    ///   version. The wait ends after `RETRIES_BEFORE_LEAVING_OUT` retries, or after any retry that
    ///   finds all missing peers unreachable.
    fn confirm(&self, context: &mut Context) {
        let others = self.others(&context.configuration);
        let count = |list: &[AcceptorId]| others.iter().filter(|id| list.contains(id)).count();
        let (all, noted) = (others.len(), count(&self.noted));
        let is_witness = |id: &&AcceptorId| {
            let both = self.claims.get(*id).zip(self.known.as_ref());
            both.is_some_and(|(claim, known)| known.get(*id).is_none_or(|it| claim.continues(*it)))
                || is_planted!(TrustsOldWitness)
        };
        let witnesses =
            others.iter().filter(|id| self.noted.contains(id)).filter(is_witness).count();
        let is_majority = (witnesses + 1) * 2 > all + 1;
        // Skip unreachable acceptors only after a retry: even a healthy one may lose a connection.
        let is_known = self.retries > 0 && count(&[&self.noted[..], &self.lost].concat()) == all;
        let waits_for_silent = self.retries < Self::RETRIES_BEFORE_LEAVING_OUT && !is_known;
        let is_enough = match noted == all {
            true => is_majority || !self.has_served(),
            false => is_majority && !waits_for_silent,
        };
        if self.refuted.is_none() && !self.is_confirmed && is_enough {
            let (store_version, tag) = (self.claim.store_version(), self.tag);
            let confirm = MembershipRequest::Confirm { store_version, tag };
            context.send(&self.acceptor, &self.token, Request::Membership(confirm));
        }
    }

    fn note(&self, others: &[AcceptorId], context: &mut Context) {
        let (of, claim) = (self.acceptor.clone(), self.claim.clone());
        let note = Request::Membership(MembershipRequest::Note { of, claim });
        others.iter().for_each(|id| context.send(id, &self.token, note.clone()));
    }
}

impl Context {
    /// Asks all acceptors to advance their store's generation, if anything was written since the
    /// last time. It also asks while an acceptor is full, since the reply shows when it has space.
    pub(crate) fn mark(&mut self) {
        // A sole acceptor has no peer that could record its generation.
        let is_alone = self.configuration.acceptors().count() == 1;
        self.full.retain(|id| self.configuration.has(id));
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
