//! Random copies of random archives give the true state of a time, or an error.

use std::collections::HashMap;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::*;
use crate::archive::name::{Kind, Link};

const START_MS: i64 = 1_800_000_000_000;
const STEP_MS: i64 = 10_000;
const STEPS: i64 = 60;

/// A cluster and its follower. A write is represented by the step that made it.
#[derive(Clone, Default)]
struct Site {
    link: Link,
    v3: Vec<i64>,
    /// The writes to v2 keys, Redis keys and users.
    others: [Vec<i64>; 3],
    /// The same as of the last full backup, which is the documented precision.
    saved: [Vec<i64>; 3],
}

#[derive(Default)]
struct World {
    /// The site after each step.
    truth: Vec<Site>,
    files: HashMap<FileName, Site>,
}

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    None,
    Rebuilds,
    Rollbacks,
    Clock,
}

impl World {
    fn new(random: &mut SmallRng, fault: Fault) -> World {
        let mut world = World::default();
        let mut site = Site::default();
        let wrong_from = random.random_range(20..35);
        let wrong_steps = wrong_from..wrong_from + random.random_range(1..5);
        let error_ms = if random.random() { 7_200_000 } else { -7_200_000 };
        for step in 0..STEPS {
            let mut kind =
                [Kind::Full, Kind::Idle, Kind::Segment][random.random_range(0..5usize).min(2)];
            if step == 0 || fault == Fault::Rebuilds && random.random_ratio(1, 20) {
                site =
                    Site { link: Link::start(random.random(), random.random()), ..Site::default() };
                kind = Kind::Full;
            } else if fault == Fault::Rollbacks && random.random_ratio(1, 20) {
                site = world.truth[random.random_range(0..world.truth.len())].clone();
                kind = Kind::Segment;
            }
            site.others[random.random_range(0..3usize)].push(step);
            let after = site.v3.len() as i64 + 1;
            match kind {
                Kind::Full => site.saved = site.others.clone(),
                Kind::Segment => site.v3.extend([step].repeat(random.random_range(1..3))),
                Kind::Idle | Kind::Increment => {}
            }
            site.link = site.link.next(kind, random.random());
            let is_wrong = fault == Fault::Clock && wrong_steps.contains(&step);
            let time = Time(START_MS + step * STEP_MS + if is_wrong { error_ms } else { 0 });
            let last = site.v3.len() as i64 + 1;
            let name = FileName { timeline: 1, after, last, time, kind, link: Some(site.link) };
            world.files.insert(name, site.clone());
            world.truth.push(site.clone());
        }
        world
    }

    fn restore(&self, choice: &Choice) -> Site {
        let mut site = self.files[choice.base()].clone();
        for name in choice.chain.between(choice.base().last, choice.revision) {
            site.v3.extend(&self.files[name].v3[name.after as usize - 1..]);
        }
        site.v3.truncate(choice.revision as usize - 1);
        site
    }
}

fn times_of(name: &FileName) -> Result<SegmentTimes, ControlError> {
    let marks = vec![TimeMark { revision: name.after + 1, time_ms: name.time.0 }];
    Ok(SegmentTimes { marks, late_since: None })
}

#[test]
fn a_time_gives_the_true_state_or_an_error() {
    let mut answers = [0; 8];
    for seed in 0..400 {
        let mut random = SmallRng::seed_from_u64(seed as u64);
        let fault = [Fault::None, Fault::Rebuilds, Fault::Rollbacks, Fault::Clock][seed % 4];
        let drops_files = seed % 8 >= 4;
        let world = World::new(&mut random, fault);
        let mut files = Vec::from_iter(world.files.keys().copied());
        files.sort();
        files.retain(|_| !drops_files || random.random_ratio(19, 20));
        let chains = Chain::split(&files);
        let chooser =
            Chooser { chains: &chains, times_of: &times_of, now: Time(START_MS + STEPS * STEP_MS) };
        for step in 0..STEPS as usize - 1 {
            let choice =
                chooser.choose(When::Time(Time(START_MS + step as i64 * STEP_MS + STEP_MS / 2)));
            let Some(choice) = choice.ok().filter(|it| !it.may_be_early && !it.is_base_uncertain)
            else {
                assert!(drops_files || fault != Fault::None, "seed {seed}, step {step}");
                continue;
            };
            let restored = world.restore(&choice);
            // A branch whose files are lost leaves no trace. The state is then an earlier true one.
            let first = if drops_files && fault == Fault::Rollbacks { 0 } else { step };
            let is_restored = |it: &Site| it.v3 == restored.v3 && it.saved == restored.saved;
            assert!(world.truth[first..=step].iter().any(is_restored), "seed {seed}, step {step}");
            answers[seed % 8] += 1;
        }
    }
    assert!(answers.iter().all(|count| *count > 1000), "too many errors: {answers:?}");
}
