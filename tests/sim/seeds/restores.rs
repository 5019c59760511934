//! A tool that restores, merges and aborts, and what clients may observe meanwhile.
//!
//! Both simulators deliver its requests, some of them long after it has given up on them.

use std::num::NonZeroU32;

use bytes::Bytes;
use identity::{RestoreMark, RestoreStep};
use kv::Key;
use rand::RngExt;
use rand::rngs::SmallRng;

const KEYS: [&str; 2] = ["r0", "r1"];
const BATCH_PREFIX: &str = "batch ";

/// What the tool asks of a node.
#[derive(Clone, Debug)]
pub enum Request {
    /// Makes the step, if any, and reads the mark with a quorum.
    Mark(Option<RestoreStep>),
    /// Replaces a key under the identity of a run.
    Batch {
        /// The run.
        run: RestoreMark,
        /// The key.
        key: Key,
        /// A value that names the run.
        value: Bytes,
    },
}

#[derive(Clone, Copy, Default)]
enum Stage {
    /// No run is unfinished.
    #[default]
    Idle,
    Reading,
    Stepping(RestoreStep),
    Loading(RestoreMark),
}

/// What was known when a client sent a request.
#[derive(Clone, Debug)]
pub struct WriteId {
    /// The key to read or write.
    pub key: Key,
    index: usize,
    confirmed: RestoreMark,
    overwritten: RestoreMark,
}

/// The tool, and the record of what it has been told.
#[derive(Default)]
pub struct Restores {
    stage: Stage,
    batches_left: u32,
    /// The highest mark that the tool has seen confirmed.
    confirmed: RestoreMark,
    /// The highest mark without a hold that it has asked for.
    released: RestoreMark,
    /// Per key, a client has overwritten the batches of all runs below this mark.
    overwritten: [RestoreMark; KEYS.len()],
    /// How many runs it has finished.
    pub finished: u64,
}

impl Restores {
    /// The next request. Once it `is_ending`, the tool only aborts what is unfinished.
    pub fn next(&mut self, random: &mut SmallRng, is_ending: bool) -> Option<Request> {
        let is_killed = !is_ending && random.random_ratio(1, 12);
        if is_killed || (!is_ending && self.is_idle()) {
            (self.stage, self.batches_left) = (Stage::Reading, random.random_range(0..4));
        }
        match self.stage {
            Stage::Idle => None,
            Stage::Reading => Some(Request::Mark(None)),
            Stage::Stepping(step) => {
                if step.target().unfinished().is_none() {
                    self.released = self.released.max(step.target());
                }
                Some(Request::Mark(Some(step)))
            }
            Stage::Loading(run) if is_ending || self.batches_left == 0 => {
                self.stage = Stage::Stepping(RestoreStep::Finish { run });
                self.next(random, true)
            }
            Stage::Loading(run) => {
                let value = format!("{BATCH_PREFIX}{}", u64::from(run)).into();
                Some(Request::Batch { run, key: self.id(random).key, value })
            }
        }
    }

    /// Whether no run is unfinished.
    pub fn is_idle(&self) -> bool {
        matches!(self.stage, Stage::Idle)
    }

    /// A node has responded to the last [`Request::Mark`].
    pub fn on_mark(&mut self, mark: RestoreMark, random: &mut SmallRng) {
        self.confirmed = self.confirmed.max(mark);
        self.stage = match self.stage {
            Stage::Reading => {
                let hold = NonZeroU32::new(random.random_range(0..2) * 7);
                let backup = mark.unfinished().or(hold);
                Stage::Stepping(RestoreStep::Start { after: mark, backup })
            }
            Stage::Stepping(step) if step.target() != mark => Stage::Reading,
            Stage::Stepping(RestoreStep::Finish { .. }) => {
                self.finished += 1;
                Stage::Idle
            }
            Stage::Stepping(_) => Stage::Loading(mark),
            Stage::Idle | Stage::Loading(_) => unreachable!("it has not asked for the mark"),
        };
    }

    /// The last [`Request::Batch`] is done, or the tool has given up on it.
    pub fn on_batch(&mut self, is_done: bool) {
        let Stage::Loading(run) = self.stage else { unreachable!("it has sent no batch") };
        self.batches_left -= 1;
        if !is_done {
            self.stage = Stage::Stepping(RestoreStep::supersede(run));
        }
    }

    /// Chooses the key of a client's request.
    pub fn id(&self, random: &mut SmallRng) -> WriteId {
        let index = random.random_range(0..KEYS.len());
        let key = Key::try_from(KEYS[index]).expect("a constant");
        WriteId { key, index, confirmed: self.confirmed, overwritten: self.overwritten[index] }
    }

    /// Checks that a client's write was not acknowledged while clients were held off.
    pub fn check_admitted(&self, WriteId { confirmed, .. }: &WriteId) -> Result<(), String> {
        match confirmed.unfinished().is_some() && self.released < *confirmed {
            true => Err(format!("a write was acknowledged during a restore: {confirmed:?}")),
            false => Ok(()),
        }
    }

    /// Checks a client's acknowledged write, which has replaced the value `before`.
    pub fn check_write(&mut self, id: &WriteId, before: Option<&Bytes>) -> Result<(), String> {
        self.check_admitted(id)?;
        let overwritten = &mut self.overwritten[id.index];
        *overwritten = id.confirmed.max(*overwritten);
        let run_of = |value: &Bytes| {
            str::from_utf8(value).ok()?.strip_prefix(BATCH_PREFIX)?.parse::<u64>().ok()
        };
        match before.and_then(run_of).map(RestoreMark::from) {
            Some(run) if run < id.overwritten => {
                Err(format!("an ended restore overwrote a write to {}: {run:?}", id.key))
            }
            Some(_) | None => Ok(()),
        }
    }
}
