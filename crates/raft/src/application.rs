//! What committed entries do to records and members.

use std::sync::Arc;

use foldhash::fast::RandomState;
use indexmap::IndexMap;
use openraft::EntryPayload;
use openraft::entry::RaftEntry;

use super::planted::{Bug, is_planted};
use super::request_tables::{ABSENT_KEYS, RequestTables};
use super::state::{Applied, Members, Summary, record};
use super::types::{Entry, Published, Request, Response};
use ::store::{Disk, Space, StoreError, Writes, encode};
use identity::FeatureLevel;
use kv::{Cache, Command, Key, Outcome, Record, RequestTable, Submission, Weighed, apply_once};

/// Entries being applied, before what they change is written.
pub struct Application<'a> {
    disk: &'a Disk,
    state_number: u32,
    /// How far it has come.
    pub applied: Applied,
    /// Who belongs to the cluster then.
    pub members: Arc<Members>,
    /// Whether that has changed.
    pub are_members_changed: bool,
    /// The feature level then.
    pub level: FeatureLevel,
    /// About how much is to be written.
    pub size_bytes: usize,
    /// The records that changed; later entries see them.
    records: IndexMap<Key, Changed, RandomState>,
    /// Records as they were before.
    known: &'a mut Cache<Record>,
    request_tables: RequestTables<'a>,
    bug: Option<Bug>,
}

/// A record that is to be written.
struct Changed {
    record: Record,
    /// Whether the one before it was read. If not, this one will hardly be, and is not kept
    /// in memory.
    was_read: bool,
}

impl<'a> Application<'a> {
    /// Begins where the state stands.
    pub fn new(
        disk: &'a Disk,
        summary: Summary,
        known: &'a mut Cache<Record>,
        bug: Option<Bug>,
    ) -> Self {
        Application {
            disk,
            state_number: summary.state_number,
            applied: summary.applied,
            members: summary.members,
            are_members_changed: false,
            level: summary.level,
            size_bytes: 0,
            records: IndexMap::default(),
            known,
            request_tables: RequestTables::new(disk, summary.state_number, ABSENT_KEYS),
            bug,
        }
    }

    /// Applies the next entry. Commands have outcomes only where the entry `is_awaited`.
    pub fn apply(&mut self, entry: Entry, is_awaited: bool) -> Result<Response, StoreError> {
        let log_id = entry.log_id();
        debug_assert!(self.applied.last < Some(log_id), "rule 1: {log_id} is applied twice");
        self.applied.last = Some(log_id);
        match entry.payload {
            EntryPayload::Blank => Ok(Response::Nothing),
            EntryPayload::Membership(membership) => {
                Arc::make_mut(&mut self.members).change(log_id, membership);
                self.are_members_changed = true;
                Ok(Response::Nothing)
            }
            EntryPayload::Normal(Request::Publish(publication)) => {
                let published = Arc::make_mut(&mut self.members).publish(&publication);
                self.are_members_changed |= published == Published::Noted;
                Ok(Response::Published(published))
            }
            EntryPayload::Normal(Request::Raise(raise)) => {
                self.level = self.level.max(raise.level());
                self.applied.changes = self.applied.changes.max(raise.index_floor());
                Ok(Response::Nothing)
            }
            EntryPayload::Normal(Request::Submit(commands)) => {
                self.prefetch(&commands, is_awaited);
                self.records.reserve(commands.len());
                let mut outcomes = Vec::with_capacity(if is_awaited { commands.len() } else { 0 });
                for (key, submission) in commands {
                    outcomes.extend(self.submit(&key, submission, is_awaited)?);
                }
                Ok(Response::Applied(outcomes))
            }
        }
    }

    /// Has the disk begin to read the records that these commands need from it.
    fn prefetch(&self, commands: &[(Key, Submission)], is_awaited: bool) {
        let reading = commands.iter().filter(|(_, submission)| !is_blind(submission, is_awaited));
        let keys = reading.map(|(key, _)| key).filter(|key| !self.known.contains(key));
        self.disk.prefetch(Space::State(self.state_number), keys);
    }

    /// Applies a command. If it `is_awaited`, gives its outcome and the number of changes so far.
    fn submit(
        &mut self,
        key: &Key,
        submission: Submission,
        is_awaited: bool,
    ) -> Result<Option<(Outcome, u64)>, StoreError> {
        let is_named = submission.id_to_remember().is_some();
        let was_read = !is_blind(&submission, is_awaited);
        let before = if was_read { self.record(key)? } else { Record::default() };
        let mut requests = RequestTable::default();
        if is_named && !is_planted(self.bug, Bug::ForgetsRequests) {
            requests = self.request_tables.get(key)?;
        }
        let once = apply_once(&before, &mut requests, &submission, self.applied.changes + 1);
        let outcome = once.outcome;
        let is_changed = !once.is_duplicate && outcome.after != outcome.before;
        if is_changed {
            self.applied.changes += 1;
            // Indices grow over all keys, so that nothing needs a tombstone.
            let is_live = outcome.after.is_live();
            let record = if is_live { outcome.after.clone() } else { Record::default() };
            self.size_bytes += key.as_str().len() + record.size_bytes();
            self.records.insert(key.clone(), Changed { record, was_read });
        }
        let is_remembered = !once.is_duplicate && is_named;
        if is_remembered {
            self.size_bytes += requests.size_bytes();
            self.request_tables.put(key, requests)?;
        }
        if (is_changed || is_remembered) && !outcome.after.is_live() {
            let Application { disk, state_number, records, request_tables, .. } = self;
            let more_bytes = request_tables.give_slot(key, |other| match records.get(other) {
                Some(found) => Ok(found.record.is_live()),
                None => Ok(record(disk, *state_number, other)?.is_live()),
            })?;
            self.size_bytes += more_bytes;
        }
        Ok(is_awaited.then_some((outcome, self.applied.changes)))
    }

    fn record(&mut self, key: &Key) -> Result<Record, StoreError> {
        match self.records.get(key).map(|changed| &changed.record).or_else(|| self.known.get(key)) {
            Some(record) => Ok(record.clone()),
            None => record(self.disk, self.state_number, key),
        }
    }

    /// Takes note of what changed, once it is written.
    pub fn note_written(self) {
        let Application { records, known, .. } = self;
        for (key, Changed { record, was_read }) in records {
            match was_read {
                true => known.insert(key, record),
                false => drop(known.take(&key)),
            }
        }
    }

    /// What changed.
    pub fn writes(&self) -> Writes {
        let mut writes = Writes::default();
        let space = Space::State(self.state_number);
        for (key, Changed { record, .. }) in &self.records {
            match record.is_live() {
                true => writes.put(space, key.as_str(), encode(record)),
                false => writes.remove(space, key.as_str()),
            }
        }
        self.request_tables.write_to(&mut writes);
        writes
    }
}

/// Whether it is a blind write: it leaves the same whatever it finds, and nobody is told what
/// that was, now or when the request comes again.
fn is_blind(submission: &Submission, is_awaited: bool) -> bool {
    matches!(submission.command, Command::Set(_))
        && submission.id_to_remember().is_none()
        && (!is_awaited || submission.ignores_before)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::{State, records, rows};
    use crate::types::LogId;
    use ::store::{Disk, Durability, SimulatedDirectory};
    use kv::{RequestId, Scope, Verdict};

    /// A state to which requests come, each in a batch of its own.
    struct Replica {
        disk: Disk,
        summary: Summary,
        entries: u64,
        leads: bool,
        known: Cache<Record>,
    }

    impl Replica {
        fn new() -> Replica {
            let disk = Disk::simulated(&SimulatedDirectory::default(), 64 << 10);
            disk.create_state(0).unwrap();
            Replica {
                disk,
                summary: Summary::default(),
                entries: 0,
                leads: true,
                known: Cache::new(1 << 20),
            }
        }

        fn ask(&mut self, id: &str, command: Command) -> Outcome {
            let (key, submission) = named("k", id, command);
            self.apply(Request::Submit(vec![(key, submission)])).remove(0)
        }

        fn apply(&mut self, request: Request) -> Vec<Outcome> {
            self.entries += 1;
            let log_id = LogId::new_term_index(1, self.entries);
            let mut application =
                Application::new(&self.disk, self.summary.clone(), &mut self.known, None);
            let entry = Entry { log_id, payload: EntryPayload::Normal(request) };
            let Response::Applied(applied) = application.apply(entry, self.leads).unwrap() else {
                panic!("a command has an outcome");
            };
            self.disk.commit(application.writes(), Durability::Now).unwrap();
            self.summary.applied = application.applied.clone();
            application.note_written();
            applied.into_iter().map(|(outcome, _)| outcome).collect()
        }

        fn state(&self) -> State {
            State::new(self.disk.clone(), self.summary.clone())
        }
    }

    fn named(key: &str, id: &str, command: Command) -> (Key, Submission) {
        let request_id = RequestId::try_from(id).ok();
        (Key::try_from(key).unwrap(), Submission::new(command, request_id))
    }

    #[test]
    fn who_follows_now_and_then_has_the_state_of_who_leads() {
        let commands = [Command::Set("7".into()), Command::Add(1), Command::Delete];
        // All runs of three commands: each with a name or without, awaited or not.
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
        // The requests, its place on the ring, and how many turns there were: all of it
        // goes into snapshots.
        assert_eq!(rows(&view, 0).count(), 3);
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
        assert_eq!(rows(&replica.state().view().0, 0).count(), 0);
    }
}
