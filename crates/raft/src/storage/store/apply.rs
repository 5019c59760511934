//! Writes the changes of committed entries, and makes them visible.

use std::vec::IntoIter;

use identity::is_planted;
use kv::v2::Action;
use storage::{Durability, StoreError};

use super::records::{fact, put_fact};
use super::{Store, finish_sweep};
use crate::state_machine::apply::Application;
use crate::state_machine::transaction::Effects;
use crate::state_machine::v3_rows::Current;
use crate::storage::job::Committed;

impl Store {
    /// Applies entries and responds to their clients.
    pub(super) fn apply(&mut self, entries: Vec<Committed>) -> Result<(), StoreError> {
        let mut entries = entries.into_iter();
        while !entries.as_slice().is_empty() {
            self.apply_some(&mut entries)?;
        }
        Ok(())
    }

    /// Applies as many entries as fit into one commit. Even a small entry may change a lot of data.
    fn apply_some(&mut self, entries: &mut IntoIter<Committed>) -> Result<(), StoreError> {
        let needs_previous = self.observer.as_mut().is_some_and(|it| it.needs_previous());
        let needs_prev_kv = self.v3_observer.as_mut().is_some_and(|it| it.needs_previous());
        let rows = Current(&self.disk, self.state.summary().state_number);
        let v3 = mvcc::Batch::new(&mut self.v3, rows, needs_prev_kv);
        let mut batch = Application::new(&self.state, &mut self.resident, needs_previous, v3);
        let (mut answers, mut claimed) = (Vec::with_capacity(entries.len()), Vec::new());
        while !batch.is_full()
            && let Some((entry, responder)) = entries.next()
        {
            match responder {
                Some(responder) => answers.push((responder, batch.apply(entry, true)?)),
                None => {
                    let claims = self.state.forwarded_writes().claims(&entry);
                    claimed.extend(batch.apply_claimed(entry, &claims)?);
                }
            }
        }
        let Application { are_members_changed, has_skipped, is_compared, .. } = batch;
        let (mut summary, effects, v3_changes) = batch.finish();
        summary.v3 = self.v3.moment();
        let Effects { mut writes, sweep, leases, events, needs_isolation } = effects;
        if summary.level > self.state.feature_level() {
            put_fact(&mut writes, fact::LEVEL, &summary.level);
        }
        if are_members_changed {
            put_fact(&mut writes, fact::MEMBERS, &*summary.members);
        }
        if !sweep.is_empty() {
            put_fact(&mut writes, fact::SWEEP, &sweep);
        }
        if needs_isolation {
            self.state.isolate();
        }
        if is_planted!(AppliedIndexApart) {
            self.disk.commit(std::mem::take(&mut writes), Durability::Now)?;
        }
        put_fact(&mut writes, fact::APPLIED, &summary.applied);
        self.disk.commit(writes, Durability::Later)?;
        if !sweep.is_empty() {
            finish_sweep(&self.disk, summary.state_number, &mut self.resident.records)?;
        }
        let (applied, index) = (summary.applied.index(), summary.applied.changes);
        let term = summary.applied.position().map_or(0, |position| position.term);
        let expired = events.iter().filter(|event| event.action == Action::Expire).count();
        self.state.advance(summary, |expiry, now| {
            expiry.expired += expired as u64;
            leases.into_iter().for_each(|(kind, key, it)| expiry.timers.set(kind, key, it, now));
        });
        if is_compared {
            self.state.capture_for_comparison();
        }
        // Notify observers before responding, or a watch begun after a write could report it.
        if let Some(observer) = &mut self.observer {
            observer.changed(events);
            if has_skipped {
                observer.raised_to(index);
            }
        }
        if let Some((observer, changes)) = self.v3_observer.as_mut().zip(v3_changes) {
            observer.changed(changes);
        }
        self.state.forwarded_writes().note_applied(term, claimed);
        self.state.wake_in_term(term);
        self.state.wake(applied);
        answers.into_iter().for_each(|(responder, response)| responder.send(response));
        Ok(())
    }
}
