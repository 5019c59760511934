//! Applies committed entries to the keys and the membership. An `Application` runs the commands of
//! several entries in memory, and returns their changes for the store to write in one commit.
//!
//! A command is *awaited* if a client of this replica waits for its output. Other commands return
//! none, so a plain set need not read the old record.
//!
//! Start at `Application::apply_with`. The v2 keys change through `rows`, and the v3 keys through
//! `v3`. The *v2 index* counts the changes of v2 keys. A *claim* marks a command that this replica
//! has forwarded to the leader, and whose output it takes from its own log. The *restore mark* says
//! which restore is in progress, if any, and so which commands are *admitted*. A *nonce* is the
//! random number that identifies a member's store.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::sync::Arc;

use identity::is_planted;
use kv::v2::{Error, Failure, Indexed, Operation, Write};
use kv::{Key, Submission};
use storage::StoreError;

use super::resident::CachedRows;
use super::rows::RESTORE_MARK;
use super::state::{State, Summary, position};
use super::transaction::{Effects, Transaction};
use super::v3_rows::{Current, add_rows, broken};
use crate::feature_levels::LEVEL_3;
use crate::types::command::{LogCommand, Output, RestoreBatch};
use crate::types::reports::{RepairCall, RepairReply};
use crate::types::{Entry, Payload, Published, Request, Response};

/// Applied changes are written to disk once they reach this size. The limit is small because the
/// write must fit into one segment of the store even after one more entry. That entry may change
/// 256 keys with request tables of 128 KiB each, and copy 8 values of 3 MiB. A v3 command beyond
/// etcd's default limits fits too, because it has its own entry and changes less than that.
const MAX_APPLIED_BYTES: usize = 4 << 20;

/// The commands of an entry whose outputs a client is waiting for.
#[derive(Clone, Copy)]
enum Awaited<'a> {
    All,
    /// The writes that this replica has forwarded: each one's position in the entry, and the number
    /// of its write ID. They are sorted by position.
    Claims(&'a [(usize, u64)]),
}

impl Awaited<'_> {
    fn includes(self, position: usize) -> bool {
        match self {
            Awaited::All => true,
            Awaited::Claims(claims) => claims.binary_search_by_key(&position, |it| it.0).is_ok(),
        }
    }
}

/// A batch of entries that are being applied, and whose changes are not yet written.
pub struct Application<'a> {
    summary: Summary,
    /// Whether an entry of this batch has changed the membership, or a member's profile or nonce.
    pub are_members_changed: bool,
    /// Whether the last entry made the v2 index jump, past any changes that a recovery has lost.
    pub has_skipped: bool,
    /// Whether the last entry asks all members to hash their states for a comparison.
    pub is_compared: bool,
    rows: Transaction<'a>,
    v3: mvcc::Batch<'a, Current<'a>>,
}

impl<'a> Application<'a> {
    /// Starts from the applied state. With `needs_previous`, every v2 event includes the old node.
    pub fn new(
        state: &'a State,
        resident: &'a mut CachedRows,
        needs_previous: bool,
        v3: mvcc::Batch<'a, Current<'a>>,
    ) -> Self {
        let summary = state.summary();
        let mut rows = Transaction::new(state, &summary, resident);
        rows.needs_previous = needs_previous;
        Application {
            summary,
            are_members_changed: false,
            has_skipped: false,
            is_compared: false,
            rows,
            v3,
        }
    }

    /// Whether the batch must be written before the next entry is applied. Deleting a directory
    /// ends the batch, so that all replicas update its keys' request tables at the same log index.
    pub(crate) fn is_full(&self) -> bool {
        self.rows.size_bytes() + self.v3.size_bytes() >= MAX_APPLIED_BYTES
            || self.rows.has_sweep()
            || self.has_skipped
            || self.is_compared
    }

    /// Applies the next entry. Outcomes are returned only if the entry `is_awaited`.
    pub fn apply(&mut self, entry: Entry, is_awaited: bool) -> Result<Response, StoreError> {
        self.apply_with(entry, if is_awaited { Awaited::All } else { Awaited::Claims(&[]) })
    }

    /// Applies the next entry. Returns the ID number and output of each write that this replica
    /// forwarded, as listed in [`claims`](super::forwarded_writes::ForwardedWrites::claims).
    pub(crate) fn apply_claimed(
        &mut self,
        entry: Entry,
        claims: &[(usize, u64)],
    ) -> Result<Vec<(u64, Indexed<Output>)>, StoreError> {
        let position = Some(position(&entry.log_id));
        let Response::Executed(outputs) = self.apply_with(entry, Awaited::Claims(claims))? else {
            return Ok(Vec::new());
        };
        let outputs = outputs.into_iter().map(|(it, index)| Indexed::new(it, index, position));
        Ok(claims.iter().map(|(_, number)| *number).zip(outputs).collect())
    }

    fn apply_with(&mut self, entry: Entry, awaited: Awaited<'_>) -> Result<Response, StoreError> {
        let is_awaited = matches!(awaited, Awaited::All);
        let (log_id, Summary { applied, members, level, .. }) = (entry.log_id, &mut self.summary);
        assert!(applied.last < Some(log_id), "rule 1: {log_id} is applied twice");
        applied.last = Some(log_id);
        match entry.payload {
            Payload::Blank => Ok(Response::Nothing),
            Payload::Membership(membership) => {
                Arc::make_mut(members).change(log_id, membership);
                self.are_members_changed = true;
                Ok(Response::Nothing)
            }
            Payload::Normal(Request::Publish(publication)) => {
                let published = Arc::make_mut(members).publish(&publication);
                self.are_members_changed |= published == Published::Noted;
                Ok(Response::Published(published))
            }
            // A raise can only increase the feature level, the v2 index or the restore mark.
            Payload::Normal(Request::Raise(raise)) => {
                *level = raise.level().max(*level);
                self.has_skipped = raise.index_floor() > self.rows.index;
                self.rows.index = self.rows.index.max(raise.index_floor());
                if raise.restore_mark() > self.summary.restore {
                    self.summary.restore = raise.restore_mark();
                    self.rows.set_row(RESTORE_MARK.into(), Some(self.summary.restore));
                    // `admits(None)` says that clients may write, so the restore has ended.
                    if self.summary.restore.admits(None) {
                        self.v3.end_restore();
                    }
                }
                Ok(Response::Nothing)
            }
            // During a restore, use `execute_all`, which can report these writes as rejected.
            Payload::Normal(Request::Submit(commands)) if !self.summary.restore.admits(None) => {
                let commands = commands.into_iter().map(|(key, it)| LogCommand::Submit(key, it));
                self.execute_all(&commands.collect::<Vec<_>>(), awaited)
            }
            Payload::Normal(Request::Submit(commands)) => {
                commands.iter().for_each(|(key, it)| self.prefetch_submission(key, it, is_awaited));
                let mut outcomes = Vec::with_capacity(if is_awaited { commands.len() } else { 0 });
                for (key, submission) in &commands {
                    let outcome = kv::tree::submit(&mut self.rows, key, submission, is_awaited)?;
                    outcomes.extend(is_awaited.then_some((outcome, self.rows.index)));
                }
                Ok(Response::Applied(outcomes))
            }
            Payload::Normal(Request::Execute(commands)) => self.execute_all(&commands, awaited),
        }
    }

    fn execute_all(
        &mut self,
        commands: &[LogCommand],
        awaited: Awaited<'_>,
    ) -> Result<Response, StoreError> {
        let each = || commands.iter().enumerate().map(|(at, it)| (it, awaited.includes(at)));
        each().for_each(|(command, is_awaited)| self.prefetch(command, is_awaited));
        let mut outputs = Vec::with_capacity(each().filter(|(_, is_awaited)| *is_awaited).count());
        for (command, is_awaited) in each() {
            let output = match self.admits(command) {
                true => self.execute(command, is_awaited)?,
                false => Output::NotAdmitted(self.summary.restore),
            };
            outputs.extend(is_awaited.then_some((output, self.rows.index)));
        }
        Ok(Response::Executed(outputs))
    }

    /// Whether a command may take effect, given that a restore may be blocking clients. Always true
    /// below feature level 3, to match the releases that lack this check.
    fn admits(&self, command: &LogCommand) -> bool {
        self.summary.level < LEVEL_3
            || command.is_admitted(self.summary.restore)
            || match command {
                LogCommand::Restore(..) => is_planted!(ChecksBatchOnReceipt),
                _ => is_planted!(ChecksHoldOnReceipt),
            }
    }

    fn execute(&mut self, command: &LogCommand, is_awaited: bool) -> Result<Output, StoreError> {
        let rows = &mut self.rows;
        match command {
            LogCommand::Submit(key, submission) => {
                kv::tree::submit(rows, key, submission, is_awaited).map(Output::Submitted)
            }
            LogCommand::Write(write) => {
                kv::tree::write(rows, write, is_awaited).map(Output::Written)
            }
            LogCommand::ImplicitWrite(write) => {
                kv::tree::write_with(rows, write, kv::tree::Parents::Implicit, is_awaited)
                    .map(Output::Written)
            }
            LogCommand::CountDown(countdown) => {
                kv::tree::count_down(rows, countdown).map(|()| Output::CountedDown)
            }
            LogCommand::V3(proposal) | LogCommand::Restore(_, RestoreBatch::V3(proposal)) => {
                self.v3.apply(proposal).map(Output::V3).map_err(broken)
            }
            LogCommand::Load(writes) | LogCommand::Restore(_, RestoreBatch::Nodes(writes)) => {
                self.load(writes).map(Output::Loaded)
            }
            LogCommand::Repair(call) => Ok(Output::Repair(RepairReply::Applied(self.repair(call)))),
            LogCommand::Receipts(_) => Ok(Output::Nothing),
        }
    }

    /// Applies a request for a comparison, or readmits a member under a new nonce if its recorded
    /// nonce is still `replaces`. Returns whether the call took effect.
    fn repair(&mut self, call: &RepairCall) -> bool {
        self.is_compared |= *call == RepairCall::Compare;
        let RepairCall::Admit { id, replaces, nonce } = *call else { return self.is_compared };
        let members = Arc::make_mut(&mut self.summary.members);
        let is_admitted = members.url(id).is_some() && members.nonces.get(&id).copied() == replaces;
        members.nonces.extend(is_admitted.then_some((id, nonce)));
        self.are_members_changed |= is_admitted;
        is_admitted
    }

    /// Applies a restore's batch of v2 writes, and returns the errors of the rejected ones.
    fn load(&mut self, writes: &[Write]) -> Result<Vec<Error>, StoreError> {
        let (needs_previous, mut rejected) = (self.rows.needs_previous, Vec::new());
        for write in writes {
            // A small batch may overwrite gigabytes, so only its first events carry old values.
            self.rows.needs_previous &= self.rows.size_bytes() < MAX_APPLIED_BYTES;
            if let Err(Failure::Rejected(error)) = kv::tree::write(&mut self.rows, write, false)? {
                rejected.push(error);
            }
        }
        self.rows.needs_previous = needs_previous;
        Ok(rejected)
    }

    /// Starts reading the record that a command needs from the disk.
    fn prefetch(&self, command: &LogCommand, is_awaited: bool) {
        match command {
            LogCommand::Submit(key, submission) => {
                self.prefetch_submission(key, submission, is_awaited)
            }
            LogCommand::Write(write) | LogCommand::ImplicitWrite(write) => {
                let is_blind = write.operation == Operation::Set && write.request_id.is_none();
                if (is_awaited || !is_blind)
                    && let Ok(key) = Key::try_from(write.name.as_str())
                {
                    self.rows.prefetch(&key);
                }
            }
            LogCommand::CountDown(due) if due.remaining_ms == 0 => self.rows.prefetch(&due.key),
            LogCommand::CountDown(_)
            | LogCommand::V3(_)
            | LogCommand::Load(_)
            | LogCommand::Restore(..) => {}
            LogCommand::Repair(_) | LogCommand::Receipts(_) => {}
        }
    }

    fn prefetch_submission(&self, key: &Key, submission: &Submission, is_awaited: bool) {
        if !kv::tree::is_blind(submission, is_awaited) {
            self.rows.prefetch(key);
        }
    }

    /// Returns the summary after these entries, and their changes.
    pub(crate) fn finish(mut self) -> (Summary, Effects, Option<mvcc::Changes>) {
        self.summary.applied.changes = self.rows.index;
        let mut effects = self.rows.finish();
        let (rows, v3_changes) = self.v3.finish().unzip();
        add_rows(&mut effects.writes, self.summary.state_number, rows.unwrap_or_default());
        (self.summary, effects, v3_changes)
    }
}

#[cfg(test)]
mod tests {
    use identity::{FeatureLevel, Raise, RestoreMark, RestoreStep};
    use kv::{Command, Outcome, Record, RequestId, Scope, Verdict};
    use storage::{Disk, Durability, SimulatedDirectory};

    use super::*;
    use crate::state_machine::state::{State, records};
    use crate::types::LogId;

    /// A test state machine that applies each request in a batch of its own.
    struct Replica {
        disk: Disk,
        summary: Summary,
        entries: u64,
        leads: bool,
        resident: CachedRows,
    }

    impl Replica {
        fn new() -> Replica {
            let disk = Disk::simulated(&SimulatedDirectory::default(), 64 << 10);
            disk.create_state(0).unwrap();
            let resident = CachedRows::load(&disk, 0).unwrap();
            Replica { disk, summary: Summary::default(), entries: 0, leads: true, resident }
        }

        fn ask(&mut self, id: &str, command: Command) -> Outcome {
            let (key, submission) = named("k", id, command);
            self.apply(Request::Submit(vec![(key, submission)])).remove(0)
        }

        fn apply(&mut self, request: Request) -> Vec<Outcome> {
            let Response::Applied(applied) = self.respond(request) else {
                panic!("a command has an outcome");
            };
            applied.into_iter().map(|(outcome, _)| outcome).collect()
        }

        fn respond(&mut self, request: Request) -> Response {
            self.entries += 1;
            let log_id = LogId::new_term_index(1, self.entries);
            let state = self.state();
            let mut machine = mvcc::Machine::default();
            let v3 = mvcc::Batch::new(&mut machine, Current(&self.disk, 0), false);
            let mut application = Application::new(&state, &mut self.resident, false, v3);
            let entry = Entry { log_id, payload: Payload::Normal(request) };
            let response = application.apply(entry, self.leads).unwrap();
            let (summary, effects, _) = application.finish();
            self.disk.commit(effects.writes, Durability::Now).unwrap();
            self.summary = summary;
            response
        }

        /// Whether a command is passed to its state machine.
        fn admits(&mut self, command: &super::LogCommand) -> bool {
            match self.respond(Request::of(vec![command.clone()])) {
                Response::Executed(outputs) => !matches!(outputs[0].0, Output::NotAdmitted(_)),
                _ => true,
            }
        }

        fn state(&self) -> State {
            State::new(self.disk.clone(), self.summary.clone())
        }
    }

    fn named(key: &str, id: &str, command: Command) -> (Key, Submission) {
        let request_id = RequestId::try_from(id).ok();
        (Key::try_from(key).unwrap(), Submission::new(command, request_id))
    }

    fn v3(command: mvcc::Command) -> mvcc::Proposal {
        mvcc::Proposal::new(&command).unwrap()
    }

    #[test]
    fn a_hold_rejects_every_kind_of_write_from_its_feature_level_on() {
        use super::LogCommand::{CountDown, Load, Submit, V3, Write as WriteNode};
        let (key, set) = named("k", "", Command::Set("v".into()));
        let write = Write::new("k", Operation::Set, "v".into());
        // Only the `tree` crate can construct a `Countdown`, so decode one.
        let expiry =
            storage::decode(&storage::encode(&(kv::tree::Kind::Key, &key, 9_u64, 0_u64))).unwrap();
        let lease_expiry = mvcc::CountDown { id: 1, stamp: 1, remaining_ms: 0 };
        let writes = [
            Submit(key, set),
            WriteNode(write.clone()),
            CountDown(expiry),
            Load(vec![write]),
            V3(v3(mvcc::Command::Renew(1))),
            V3(v3(mvcc::Command::CountDown(lease_expiry))),
        ];
        for (level, is_admitted) in [(FeatureLevel::new(2), true), (LEVEL_3, false)] {
            let mut replica = Replica::new();
            replica.respond(Request::Raise(Raise::FeatureLevel(level)));
            replica.respond(Request::Raise(Raise::Restore(RestoreMark::AWAITED)));
            for command in &writes {
                assert_eq!(replica.admits(command), is_admitted, "level {level}: {command:?}");
            }
            assert_eq!(replica.summary.applied.changes > 0, is_admitted);
            assert!(replica.admits(&V3(v3(mvcc::Command::Skip(5)))), "a recovery");
        }
    }

    #[test]
    fn a_batch_is_applied_only_while_its_run_lasts() {
        let nodes = RestoreBatch::Nodes(vec![Write::new("k", Operation::Set, "v".into())]);
        let import = RestoreBatch::V3(v3(mvcc::Command::Import(mvcc::Import::default())));
        for (batch, backup) in [(&nodes, 0), (&nodes, 7), (&import, 0), (&import, 7)] {
            let (after, backup) = (RestoreMark::default(), std::num::NonZeroU32::new(backup));
            let run = RestoreStep::Start { after, backup }.target();
            let ends = [RestoreStep::Finish { run }, RestoreStep::supersede(run)];
            let mut replica = Replica::new();
            replica.respond(Request::Raise(Raise::FeatureLevel(LEVEL_3)));
            for mark in [after, run, ends[0].target(), ends[1].target()] {
                replica.respond(Request::Raise(Raise::Restore(mark)));
                let command = super::LogCommand::Restore(run, batch.clone());
                assert_eq!(replica.admits(&command), mark == run, "{command:?} at {mark:?}");
            }
        }
    }

    #[test]
    fn who_follows_now_and_then_has_the_state_of_who_leads() {
        let commands = [Command::Set("7".into()), Command::Add(1), Command::Delete];
        // All sequences of three commands: each with or without a request ID, awaited or not.
        for run in 0..12_usize.pow(3) {
            let (mut leader, mut other) = (Replica::new(), Replica::new());
            for step in 0..3 {
                let choice = run / 12_usize.pow(step) % 12;
                let id = if choice & 1 == 0 { String::new() } else { format!("r{step}") };
                let request = Request::Submit(vec![named("k", &id, commands[choice / 4].clone())]);
                other.leads = choice & 2 == 0;
                let outcomes = leader.apply(request.clone());
                assert_eq!(other.apply(request), if other.leads { outcomes } else { Vec::new() });
            }
            assert_eq!(other.state().hash().unwrap(), leader.state().hash().unwrap(), "{run}");
        }
    }

    #[test]
    fn a_client_that_ignores_the_record_before_leaves_the_same_state() {
        let (mut ignoring, mut other) = (Replica::new(), Replica::new());
        let set = || Command::Set("7".into());
        let add = || Command::Add(1);
        let commands = [("", add()), ("", set()), ("", add()), ("a", set()), ("", set())];
        for (id, command) in commands {
            let mut outcome = other.ask(id, command.clone());
            if id.is_empty() && command == set() {
                outcome.before = Record::default();
            }
            let (key, submission) = named("k", id, command);
            let submission = Submission { ignores_before: true, ..submission };
            assert_eq!(ignoring.apply(Request::Submit(vec![(key, submission)])), [outcome]);
            assert_eq!(ignoring.state().hash().unwrap(), other.state().hash().unwrap());
        }
    }

    #[test]
    fn keys_that_one_entry_deletes_all_remember() {
        let mut replica = Replica::new();
        let deletes = ["k", "l", "m"].map(|key| named(key, "a", Command::Delete));
        let create = |key: &str| named(key, "b", Command::Create("v".into()));
        replica.apply(Request::Submit(vec![create("k"), create("l"), create("m")]));
        let first = replica.apply(Request::Submit(deletes.to_vec()));
        assert!(first.iter().all(|outcome| outcome.verdict == Verdict::Done), "{first:?}");
        assert_eq!(replica.apply(Request::Submit(deletes.to_vec())), first);
    }

    #[test]
    fn a_request_that_comes_again_changes_nothing() {
        let mut replica = Replica::new();
        let first = replica.ask("a", Command::Add(1));
        let other = replica.ask("b", Command::Add(1));
        assert_eq!(replica.ask("a", Command::Add(1)), first);
        assert_eq!(replica.ask("b", Command::Add(1)), other);
        assert_eq!(replica.ask("", Command::Get).after.text(), Some("2"));
        assert_eq!(replica.summary.applied.changes, 2);
    }

    #[test]
    fn a_key_that_was_deleted_remembers_and_does_not_show() {
        let mut replica = Replica::new();
        replica.ask("", Command::Set("v".into()));
        let first = replica.ask("a", Command::Delete);
        assert_eq!(replica.ask("a", Command::Delete), first);
        assert_eq!(first.verdict, Verdict::Done);
        assert_eq!(replica.ask("b", Command::Delete).verdict, Verdict::NotFound);
        let state = replica.state();
        for scope in [Scope::All, Scope::Any] {
            assert_eq!(state.list("", scope).unwrap().records, []);
        }
        let (view, _) = state.view();
        assert_eq!(records(&view, 0, "").count(), 0);
        // Three rows remain, and all go into snapshots: the request table, its slot in the ring,
        // and the slot counter.
        assert_eq!(state.row_count(), 3);
        let before = state.hash().unwrap();
        assert_eq!(before.keys, 0);
        replica.ask("c", Command::Delete);
        assert_ne!(replica.state().hash().unwrap().hash, before.hash);
    }

    #[test]
    fn without_a_name_nothing_is_remembered() {
        let mut replica = Replica::new();
        replica.ask("", Command::Add(1));
        replica.ask("", Command::Delete);
        assert_eq!(replica.state().row_count(), 0);
    }
}
