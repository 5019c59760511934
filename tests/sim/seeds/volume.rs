//! A data directory around a simulated store. It executes the plans that a server executes.
//!
//! A plan is also cut short by a crash after each action and in the middle of it, on a clone of the
//! directory. The next start must then finish what the plan has begun.

use std::collections::BTreeMap;

use identity::start::{Action, Facts, Flags, Mode, Record, Response, Stage, plan};
use storage::SimulatedDirectory;

/// How many files a store has here. They move one at a time.
const FILES: u8 = 2;
/// Between two plans, so that no disk is condemned for its failures.
const SECONDS_PER_PLAN: u64 = 3600;

/// What outlasts a crash, beside the files of the store.
#[derive(Clone, Default)]
pub struct Volume {
    /// The repair record.
    pub record: Record,
    /// Whether the store fails its checksums.
    pub is_corrupt: bool,
    /// A planted bug: the record says that the store is set aside before its files move.
    pub writes_before_moving: bool,
    /// Counts the stores that were set aside.
    pub store_id: u64,
    moved_files: u8,
    /// How many files each directory has.
    set_aside: BTreeMap<String, u8>,
    now: u64,
}

impl Volume {
    /// Whether the next start finds a store that cannot be used.
    pub fn is_damaged(&self) -> bool {
        self.is_corrupt || self.record.stage == Stage::Diverged
    }

    /// The directories that hold earlier stores.
    pub fn set_aside(&self) -> impl Iterator<Item = &String> {
        self.set_aside.keys()
    }

    /// `open` opens the store, and says whether that belongs to a cluster.
    pub fn start(
        &mut self,
        flags: Flags,
        mut open: impl FnMut(&Volume) -> bool,
    ) -> Result<Mode, String> {
        let mut response = Response::Started;
        loop {
            response = match self.execute(flags, response)? {
                Some(Action::Run(mode)) => return Ok(mode),
                _ if self.moved_files > 0 => return Err("a part of a store is opened".into()),
                _ if self.is_corrupt => Response::Unusable { is_damaged: true },
                Some(Action::Verify) => Response::Verified,
                _ => Response::Opened { is_member: open(self) },
            };
        }
    }

    /// Executes the plan of a running member, after trying each crash in it.
    pub fn handle(&mut self, flags: Flags, response: Response) -> Result<(), String> {
        let (actions, before) = (self.plan(flags, response.clone())?, self.clone());
        self.execute(flags, response.clone())?;
        let (mut ended, mut crashed) = (self.clone(), before.clone());
        let is_member = |it: &Volume| it.store_id == before.store_id;
        let mode = ended.start(flags, is_member)?;
        for action in actions.iter().flat_map(Volume::steps) {
            crashed.step(action);
            let mut next = crashed.clone();
            let found = next.start(flags, is_member)?;
            if let Response::Whole { .. } = response {
                next.execute(flags, response.clone())?;
            }
            if (found, &next.set_aside, next.store_id) != (mode, &ended.set_aside, ended.store_id) {
                return Err(format!(
                    "after a crash in {action:?}, the next start does not finish the plan"
                ));
            }
        }
        Ok(())
    }

    fn plan(&self, flags: Flags, response: Response) -> Result<Vec<Action>, String> {
        let (record, set_aside) = (self.record.clone(), self.set_aside.keys().cloned().collect());
        let facts = Facts { record, store_id: Some(self.store_id), set_aside, now: self.now };
        let mut actions = plan(&facts, flags, response).map_err(|error| error.to_string())?;
        if self.writes_before_moving
            && let [_, Action::SetAside(_), ..] = actions[..]
        {
            actions.swap(1, 2);
        }
        Ok(actions)
    }

    /// Returns the last action.
    fn execute(&mut self, flags: Flags, response: Response) -> Result<Option<Action>, String> {
        let mut actions = self.plan(flags, response)?;
        actions.iter().flat_map(Volume::steps).for_each(|action| self.step(action));
        self.now += SECONDS_PER_PLAN;
        Ok(actions.pop())
    }

    /// An action once for each file that it changes.
    fn steps(action: &Action) -> impl Iterator<Item = &Action> {
        let is_atomic = !matches!(action, Action::SetAside(_) | Action::Delete(_));
        std::iter::repeat_n(action, if is_atomic { 1 } else { FILES.into() })
    }

    fn step(&mut self, action: &Action) {
        match action {
            Action::Write(record) | Action::Note(record) => self.record = record.clone(),
            Action::SetAside(name) if self.set_aside.get(name) != Some(&FILES) => {
                *self.set_aside.entry(name.clone()).or_default() += 1;
                self.moved_files = (self.moved_files + 1) % FILES;
                if self.moved_files == 0 {
                    (self.store_id, self.is_corrupt) = (self.store_id + 1, false);
                }
            }
            Action::Delete(name) => {
                self.set_aside.entry(name.clone()).and_modify(|files| *files -= 1);
                self.set_aside.retain(|_, files| *files > 0);
            }
            _ => {}
        }
    }
}

/// Returns a store's files with one sector of a further frame, as after a power cut in the middle of
/// a write. `None` if the segment has no room for it.
pub fn torn(store: &SimulatedDirectory) -> Option<SimulatedDirectory> {
    let mut files = store.files();
    let is_used = |name: &str, bytes: &[u8]| name.ends_with(".log") && bytes[0] > 0;
    let (_, bytes) =
        files.iter_mut().rfind(|(name, it)| is_used(name, it)).expect("it has written");
    let end =
        bytes.iter().rposition(|byte| *byte > 0).map_or(0, |at| (at + 1).next_multiple_of(512));
    *bytes.get_mut(end + 1024)? = 1;
    Some(SimulatedDirectory::new(files))
}
