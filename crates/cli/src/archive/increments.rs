//! Chooses the increments that a restore applies to a full backup, and adds up their changes. An
//! *increment* is an archive file with the changes of v2 keys and users, which have no v3 revision.
//! The module does no I/O.
//!
//! The increments of a *chain* (an unbroken series of archive files) form one sequence. The first
//! one after a full backup applies both to that backup and to the increment before it, so any
//! earlier full backup can serve as the base.
//!
//! Full backups and increments share one series of ascending IDs. In a file's name, `link().full`
//! is the newest of these IDs, and `fulls()` is its sequence number. A *witness* is a file whose
//! name has an increment's ID, which shows that the increment was still current at that time.

use std::collections::BTreeMap;

use backup::{Change, Entry, Increment, Item};
use kv::Key;

use super::catalog::{Chain, V2_PRECISION};
use super::choice::count_until;
use super::name::FileName;
use crate::error::ControlError;
use crate::keyspace::v3::when::{Time, When};

pub type ReadIncrement<'a> = &'a dyn Fn(&FileName) -> Result<Increment, ControlError>;

/// Whether a v2 node is a key (not a directory), and its path. As in a backup, directories sort
/// first.
pub type NodeName = (bool, Key);

pub fn name_of(item: &Item) -> NodeName {
    (item.value.is_some(), item.key.clone())
}

/// What may have changed between the chosen increment and the requested point.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Doubt {
    None,
    Users,
    /// The v2 keys, by more than `V2_PRECISION` allows, and perhaps the users too.
    Keys,
}

/// The increments up to a point.
pub struct Sequence<'a> {
    files: &'a [FileName],
    /// The last time at which their result is known to have been current.
    pub held_until: Time,
    pub doubt: Doubt,
}

/// The sum of several increments.
#[derive(Default)]
pub struct Overlay {
    /// The last change of each node.
    pub nodes: BTreeMap<NodeName, Change>,
    /// All users and roles, if they have changed.
    pub users: Option<Vec<Entry>>,
}

impl<'a> Sequence<'a> {
    /// Takes the increments up to `when`, and decides what they may lack. Returns `None` if no
    /// increment precedes `when`.
    ///
    /// The last one is known to be current until its last witness. The changes in the next one
    /// happened at unknown times after that, so any of them may precede an unwitnessed `when`. That
    /// is tolerated for v2 keys if the span is within `V2_PRECISION`, but never for users.
    pub fn choose(
        chain: &'a Chain,
        when: When,
        now: Time,
        read: ReadIncrement,
    ) -> Result<Option<Sequence<'a>>, ControlError> {
        let all = chain.increments();
        let (count, is_ambiguous) = match when {
            When::Current => (all.len(), false),
            When::Time(time) => count_until(all, time, now),
            When::Revision(revision) => {
                // A file's name has only the last archived revision, and the cluster may have been
                // ahead of that. The file's contents have the cluster's revision.
                let mut count = all.partition_point(|it| it.last <= revision);
                while count > 0 && read(&all[count - 1])?.revision > revision {
                    count -= 1;
                }
                (count, false)
            }
        };
        let (files, later) = all.split_at(count);
        let Some(last) = files.last() else { return Ok(None) };
        let id = last.link().full;
        let witnesses = || chain.witnesses().filter(|it| it.link().full == id).chain([last]);
        let held_until = witnesses().map(|it| it.time).fold(last.time, Time::max);
        let is_witnessed = match when {
            When::Current => false,
            When::Time(time) => time <= held_until,
            When::Revision(revision) => {
                witnesses().any(|it| it.last >= revision) || read(last)?.revision == revision
            }
        };
        // Without a witness, the next increment shows what may have changed before `when`. If that
        // file is missing or unreadable, anything may have. A missing one shows as a gap in the
        // sequence numbers (`before_missing`), or as a wrong `previous` in the increment after it.
        let doubt = match later.first() {
            _ if is_ambiguous => Doubt::Keys,
            _ if is_witnessed => Doubt::None,
            None if chain.before_missing().iter().any(|it| it.link().full >= id) => Doubt::Keys,
            None => Doubt::None,
            Some(name) => {
                let is_late = name.time > held_until.plus(V2_PRECISION);
                match read(name) {
                    Ok(next) if next.previous != id => Doubt::Keys,
                    Ok(next) if is_late && !next.changes.is_empty() => Doubt::Keys,
                    Ok(next) if next.has_users => Doubt::Users,
                    Ok(_) => Doubt::None,
                    Err(_) => Doubt::Keys,
                }
            }
        };
        Ok(Some(Sequence { files, held_until, doubt }))
    }

    /// Whether the full backup `full` was taken before the last of these increments.
    pub fn follows(&self, full: &FileName) -> bool {
        self.files.last().is_some_and(|last| full.link().full < last.link().full)
    }

    /// Adds up the increments after the full backup `base`. `None` if one is missing.
    pub fn since(
        &self,
        base: &FileName,
        read: ReadIncrement,
    ) -> Result<Option<Overlay>, ControlError> {
        let (mut overlay, mut previous) = (Overlay::default(), None);
        for name in self.files.iter().filter(|it| it.link().full > base.link().full) {
            let increment = read(name)?;
            let is_next = match previous.replace(increment.id) {
                Some(id) => increment.previous == id,
                // The first increment continues one from before `base` (0 means none), or else must
                // directly follow `base`. Several full backups may lie between two increments.
                None if (1..base.link().full).contains(&increment.previous) => true,
                None => name.link().fulls() == base.link().fulls() + 1,
            };
            if !is_next {
                return Ok(None);
            }
            overlay.nodes.extend(increment.changes.into_iter().map(|it| (name_of(&it.item), it)));
            if increment.has_users {
                overlay.users = Some(increment.users);
            }
        }
        Ok(Some(overlay))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use rand::rngs::SmallRng;
    use rand::{RngExt, SeedableRng};

    use super::*;
    use crate::archive::name::{Kind, Link};

    /// Each step lasts longer than `V2_PRECISION`, so a restore must be exact.
    const STEP_MS: i64 = 100_000;
    const START_MS: i64 = 1_800_000_000_000;

    /// In each step a key may be written, and then a follower that is up writes one file.
    #[test]
    fn a_time_gives_the_true_v2_keys_or_an_error_even_if_files_are_missing() {
        let mut answers = [0; 2];
        for seed in 0..200 {
            let mut random = SmallRng::seed_from_u64(seed);
            let (mut link, mut names) = (Link::start(1, 1), Vec::new());
            let (mut increments, mut previous) = (HashMap::new(), 0);
            let (mut truth, mut pending) = (Vec::new(), Vec::new());
            let mut written = 0;
            for step in 0..40 {
                if step > 1 && random.random() {
                    written += 1;
                    let key = format!("k{step}").as_str().try_into().unwrap();
                    pending.push(Change { item: Item::new(key, None, None), is_removal: false });
                }
                truth.push(written);
                let kind = match step {
                    0 => Kind::Full,
                    2..39 if random.random_ratio(1, 4) => continue,
                    _ if step == 1 || !pending.is_empty() => Kind::Increment,
                    _ => Kind::Idle,
                };
                link = link.next(kind, random.random());
                let time = Time(START_MS + step * STEP_MS);
                let name =
                    FileName { timeline: 1, after: 1, last: 1, time, kind, link: Some(link) };
                if kind == Kind::Increment {
                    let (id, changes) = (link.full, std::mem::take(&mut pending));
                    increments.insert(name, Increment { id, previous, changes, ..<_>::default() });
                    previous = id;
                }
                if seed % 2 == 0 || step == 0 || step == 39 || random.random_ratio(19, 20) {
                    names.push(name);
                }
            }
            let chain = &Chain::split(&names)[0];
            let read = &|name: &FileName| Ok(increments[name].clone());
            for (step, written) in (0..).zip(truth) {
                let time = Time(START_MS + step * STEP_MS);
                let now = Time(START_MS + 40 * STEP_MS);
                let chosen = Sequence::choose(chain, When::Time(time), now, read).unwrap();
                let chosen = chosen.filter(|it| it.doubt == Doubt::None);
                let Some(overlay) = chosen.and_then(|it| it.since(&names[0], read).unwrap()) else {
                    let has_file = step > 0 && names.iter().any(|it| it.time == time);
                    assert!(seed % 2 == 1 || !has_file, "seed {seed}, step {step}");
                    continue;
                };
                assert_eq!(overlay.nodes.len(), written, "seed {seed}, step {step}");
                answers[seed as usize % 2] += 1;
            }
        }
        assert!(answers.iter().all(|count| *count > 1000), "too many errors: {answers:?}");
    }
}
