//! A log on simulated files, and what it may hold.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use storage::engine::{Change, Durability, Error, Log, SimulatedDirectory};

/// So small that segments come and go.
pub const SEGMENT_BYTES: u32 = 8 << 10;
/// How many spaces change often. One more holds cold keys.
const SPACES: u32 = 3;

/// Half of the keys are shaped like history rows, which the index packs. Those share their
/// positions in pairs, and have two names.
fn key(number: u8) -> Vec<u8> {
    match number {
        0..6 => format!("key{number}").into_bytes(),
        _ => [&[0xf7, number / 2][..], &[0; 12], &[1, number % 2]].concat(),
    }
}

/// The value of each key in each space.
pub type Content = BTreeMap<(u32, Vec<u8>), Vec<u8>>;

/// A change that owns what it says.
#[derive(Clone, Debug)]
enum Owned {
    Put(u32, Vec<u8>, Bytes),
    Remove(u32, Vec<u8>),
    RemoveBefore(u32, Vec<u8>),
    Drop(u32),
}

impl Owned {
    fn draw(random: &mut SmallRng, offered: &mut Vec<Bytes>) -> Owned {
        let space = random.random_range(0..SPACES);
        let key = key(random.random_range(0..12));
        match random.random_range(0..20) {
            0 => Owned::RemoveBefore(space, key),
            1 => Owned::Drop(space),
            2..5 => Owned::Remove(space, key),
            5..8 if !offered.is_empty() => {
                Owned::Put(space, key, offered.pop().unwrap().slice(random.random_range(0..9)..))
            }
            8..12 if !offered.is_empty() => {
                let part = offered.pop().unwrap();
                let value = [&key[..random.random_range(0..4)], &part, &key[3..]].concat();
                Owned::Put(space, key, value.into())
            }
            _ => {
                let length = match random.random_range(0..4) {
                    0 => random.random_range(0..2600),
                    _ => random.random_range(0..40),
                };
                // Zeros must not be taken for what was never written.
                let fill = random.random_range(0..3);
                let mut value = vec![fill; length];
                if fill == 2 {
                    random.fill(&mut value[..]);
                }
                Owned::Put(space, key, value.into())
            }
        }
    }

    fn change(&self) -> Change<'_> {
        match self {
            Owned::Put(space, key, value) => Change::Put { space: *space, key, value },
            Owned::Remove(space, key) => Change::Remove { space: *space, key },
            Owned::RemoveBefore(space, key) => Change::RemoveBefore { space: *space, key },
            Owned::Drop(space) => Change::Drop { space: *space },
        }
    }

    fn apply(&self, content: &mut Content) {
        match self.clone() {
            Owned::Put(space, key, value) => drop(content.insert((space, key), value.into())),
            Owned::Remove(space, key) => drop(content.remove(&(space, key))),
            Owned::RemoveBefore(space, least) => {
                content.retain(|(other, key), _| *other != space || *key >= least);
            }
            Owned::Drop(space) => content.retain(|(other, _), _| *other != space),
        }
    }
}

/// All that a log holds.
pub fn content(log: &Log) -> Result<Content, Error> {
    let view = log.view();
    let mut content = Content::new();
    for space in 0..=SPACES {
        let pairs = view.scan(space, (Bound::Unbounded, Bound::Unbounded), usize::MAX)?;
        let mut visited = Vec::new();
        view.visit(space, (b"", &[0xff; 20]), &mut |key, value| {
            visited.push((key.to_vec().into(), value.to_vec().into()));
            true
        })?;
        assert_eq!(visited, pairs);
        content.extend(pairs.into_iter().map(|(key, value)| ((space, key.into()), value.into())));
    }
    for space in 0..SPACES {
        let keys = Vec::from_iter((0..12).map(key));
        let values = view.get_many(space, &Vec::from_iter(keys.iter().map(|key| &key[..])))?;
        for (key, value) in keys.into_iter().zip(values) {
            assert_eq!(value.as_deref(), content.get(&(space, key)).map(|value| &value[..]));
        }
    }
    Ok(content)
}

/// A log, and what it may hold after a crash: what was durable last, and what each
/// commit since made of it.
pub struct World {
    pub random: SmallRng,
    pub directory: SimulatedDirectory,
    pub log: Log,
    pub possible: Vec<Content>,
    /// Whether a power cut destroys the physical sector that is being written to a file.
    pub tears: fn(&str) -> bool,
    /// Whether the log is upgraded at some point.
    upgrades: bool,
    /// Parts of values that later values may repeat.
    offered: Vec<Bytes>,
}

impl World {
    pub fn new(seed: u64) -> World {
        let directory = SimulatedDirectory::new(BTreeMap::new());
        let mut random = SmallRng::seed_from_u64(seed);
        let (log, _) = Log::open(directory.clone(), SEGMENT_BYTES, random.random()).unwrap();
        World {
            random,
            directory,
            log,
            possible: vec![Content::new()],
            tears: |_| false,
            upgrades: seed % 2 == 1,
            offered: Vec::new(),
        }
    }

    /// An upgraded log whose oldest segment holds cold keys, so that later ones are cleaned first.
    pub fn with_cold_keys(seed: u64) -> World {
        let mut world = World::new(seed);
        world.log.upgrade();
        world.log.tidy().unwrap();
        let cold = (0..20).map(|key| Owned::Put(SPACES, vec![key], vec![key; 250].into()));
        world.commit_changes(cold.collect()).unwrap();
        world
    }

    pub fn now(&self) -> &Content {
        self.possible.last().unwrap()
    }

    /// Does anything that one does with a log.
    pub fn step(&mut self) -> Result<(), Error> {
        match self.random.random_range(0..12) {
            0..3 => {
                for _ in 0..self.random.random_range(1..9) {
                    self.log.tidy()?;
                }
            }
            3 => self.log.mark()?,
            4 => assert_eq!(content(&self.log)?, *self.now()),
            5 if self.upgrades && self.random.random_bool(0.3) => self.log.upgrade(),
            6 if self.random.random_bool(0.3) => {
                let key = vec![self.random.random_range(0..20)];
                self.commit_changes(vec![Owned::Remove(SPACES, key)])?;
            }
            // Below the reserve, segments are sealed early and get no index files.
            7 if self.random.random_bool(0.1) => {
                self.directory.set_capacity(self.random.random_bool(0.5).then_some(24 << 20));
            }
            _ => self.commit()?,
        }
        Ok(())
    }

    fn commit(&mut self) -> Result<(), Error> {
        let count = self.random.random_range(0..4);
        let changes: Vec<Owned> =
            (0..count).map(|_| Owned::draw(&mut self.random, &mut self.offered)).collect();
        self.commit_changes(changes)
    }

    fn commit_changes(&mut self, changes: Vec<Owned>) -> Result<(), Error> {
        let parts = changes.iter().filter_map(|change| match change {
            Owned::Put(.., value) if value.len() > 300 && self.random.random_bool(0.5) => {
                Some(value.slice(3..value.len() - 2))
            }
            _ => None,
        });
        let parts: Vec<Bytes> = parts.collect();
        self.offered.extend(parts.iter().cloned());
        let mut next = self.now().clone();
        changes.iter().for_each(|change| change.apply(&mut next));
        // After a crash it may be there also when it fails now.
        self.possible.push(next);
        let is_now = self.random.random_bool(0.5);
        let durability = if is_now { Durability::Now } else { Durability::Later };
        let changes: Vec<Change<'_>> = changes.iter().map(Owned::change).collect();
        self.log.commit_sharing(&changes, &parts, durability)?;
        if is_now {
            self.possible.drain(..self.possible.len() - 1);
        }
        Ok(())
    }

    /// Ends the process, mostly with the power, and lives on with what survived. The
    /// error says what should have.
    pub fn restart(&mut self) -> Result<(), String> {
        let random = &mut self.random;
        loop {
            // A process ends when its disk fails, and is started again.
            let cut_share = if self.directory.has_failed() { 0.5 } else { 0.8 };
            self.directory = match random.random_bool(cut_share) {
                true => self
                    .directory
                    .cut_power_tearing(self.tears, &mut |below| random.random_range(0..below)),
                false => self.directory.kill(),
            };
            // Opening may be cut off too.
            if random.random_bool(0.2) {
                self.directory.fail_after(random.random_range(0..12), random.random());
            }
            match Log::open(self.directory.clone(), SEGMENT_BYTES, random.random()) {
                Ok((log, _)) => {
                    self.log = log;
                    break;
                }
                Err(Error::Failed { .. }) => {}
                Err(error) => return Err(error.to_string()),
            }
        }
        let found = content(&self.log).map_err(|error| error.to_string())?;
        if !self.possible.contains(&found) {
            return Err(format!("it holds {found:?}, not one of {:?}", self.possible));
        }
        self.possible = vec![found];
        Ok(())
    }
}
