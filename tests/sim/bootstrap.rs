//! The members of `gryadka-etcd` bootstrap a cluster amid crashes and lost responses, also beside
//! the survivor of an earlier cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use config::HttpUrl;
use etcd_bootstrap::agreement::{Candidate, Charter, PeerStatus, Step};
use etcd_bootstrap::lookout::Lookout;
use etcd_bootstrap::origin::Origin;
use identity::signs::Observation;
use identity::start::Flags;
use identity::{ClusterId, Nonce};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Flaw {
    /// A member shows a promise or an acceptance that a restart loses.
    BootstrapNotDurable,
    /// A restart loses where members of a cluster have been seen.
    BootstrapForgetsSigns,
}

struct Member {
    candidate: Candidate,
    lookout: Lookout,
    entered: Option<Charter>,
}

struct World {
    random: SmallRng,
    flaw: Option<Flaw>,
    members: Vec<Member>,
    /// The last member of an earlier cluster. Its ID follows those of `members`.
    survivor: Option<PeerStatus>,
    flags: Flags,
}

/// How many seeds run without a planted bug. Each bug must be found among the same seeds.
const SEEDS: u64 = 10_000;

fn url(id: usize) -> HttpUrl {
    format!("http://m{id}:1").parse().expect("a URL")
}

impl World {
    fn new(seed: u64, flaw: Option<Flaw>) -> World {
        let mut random = SmallRng::seed_from_u64(seed);
        let size = *seeds::pick(&mut random, &[3, 3, 5]);
        let origin = Origin::empty((1..=size).map(|id| (id as u64, vec![url(id)])).collect());
        let survivor = (seed % 3 == 2).then(|| PeerStatus::Running {
            cluster: ClusterId::new(1),
            nonces: (1..=size as u64).map(|id| (id, Nonce(id))).collect(),
            charter: None,
            roster: None,
        });
        let member = |id| Member {
            candidate: Candidate::new(id as u64, Nonce(random.random()), origin.clone()),
            lookout: Lookout::default(),
            entered: None,
        };
        let members = (1..=size - usize::from(survivor.is_some())).map(member).collect();
        let flags = Flags { self_repair: seed % 5 == 4, can_be_called: true, ..Flags::default() };
        World { random, flaw, members, survivor, flags }
    }

    /// A member asks a peer, by its ID.
    fn ask(&mut self, at: usize, peer: usize, responds: bool) {
        let status = match self.members.get(peer - 1) {
            None => self.survivor.clone(),
            Some(Member { entered: Some(charter), .. }) => Some(PeerStatus::Running {
                cluster: Some(charter.cluster),
                nonces: charter.founders.clone(),
                charter: Some(charter.clone().into()),
                roster: None,
            }),
            Some(other) => Some(PeerStatus::Candidate(other.candidate.clone().into())),
        };
        let lookout = &mut self.members[at].lookout;
        if !responds {
            lookout.observe(&url(peer), Observation::Absent);
        }
        lookout.note_response(&url(peer), status.filter(|_| responds), Duration::ZERO);
    }

    fn restart(&mut self, at: usize) {
        let Member { candidate, lookout, .. } = &mut self.members[at];
        let remembers = self.flaw != Some(Flaw::BootstrapForgetsSigns);
        *lookout = Lookout::remembering(&if remembers { lookout.member_urls() } else { vec![] });
        if self.flaw == Some(Flaw::BootstrapNotDurable) {
            (candidate.promise, candidate.accepted) = ((0, 0), None);
        }
    }

    fn step(&mut self, at: usize, is_settled: bool) {
        let Member { candidate, lookout, entered } = &mut self.members[at];
        if entered.is_none() {
            match lookout.next(candidate, self.flags, Duration::from_secs(2), is_settled) {
                Step::Enter(charter) => *entered = Some(charter),
                step => candidate.take(step),
            }
        }
    }

    fn peers(&self, at: usize) -> Vec<usize> {
        let size = self.members.len() + usize::from(self.survivor.is_some());
        (1..=size).filter(|id| *id != at + 1).collect()
    }

    fn run(&mut self) -> Result<(), String> {
        let count = self.members.len();
        if self.survivor.is_some() {
            // A member that has never seen the survivor cannot know of it.
            (0..count).for_each(|at| self.ask(at, count + 1, true));
        }
        let loss = *seeds::pick(&mut self.random, &[0.0, 0.1, 0.5]);
        let mut isolated = 0;
        for _ in 0..self.random.random_range(0..400) {
            let at = self.random.random_range(0..count);
            match self.random.random_range(0..40) {
                0 => self.restart(at),
                1 => {
                    isolated = self.random.random_range(0..=count + 1);
                    self.restart(at);
                }
                2..20 => {
                    let peers = self.peers(at);
                    let peer = *seeds::pick(&mut self.random, &peers);
                    let is_cut = [at + 1, peer].contains(&isolated);
                    let responds = !is_cut && !self.random.random_bool(loss);
                    self.ask(at, peer, responds);
                }
                _ => {
                    let is_settled = self.random.random_bool(0.8);
                    self.step(at, is_settled);
                }
            }
        }
        for at in (0..20).flat_map(|_| 0..count) {
            self.peers(at).into_iter().for_each(|peer| self.ask(at, peer, peer <= count));
            self.step(at, true);
        }
        let entered = self.members.iter().filter_map(|member| member.entered.as_ref());
        let clusters = BTreeSet::from_iter(entered.clone().map(|charter| charter.cluster));
        match (clusters.len() + usize::from(self.survivor.is_some()), &self.survivor) {
            (2.., _) => Err(format!("a second cluster is bootstrapped: {clusters:?}")),
            (_, None) if entered.count() < count => Err("a member finds no cluster".into()),
            _ => Ok(()),
        }
    }
}

fn run(seed: u64, flaw: Option<Flaw>) -> seeds::Run<u64> {
    (1, World::new(seed, flaw).run())
}

#[test]
fn exactly_one_cluster_results() {
    seeds::run_all("bootstrap", SEEDS, |seed| run(seed, None));
}

#[test]
#[ignore = "it replays the seed in SIM_SEED"]
fn replay() {
    let seed = seeds::number_from_environment("SIM_SEED").expect("SIM_SEED is the seed to replay");
    assert_eq!(run(seed, None).1, Ok(()));
}

#[test]
fn finds_steps_and_signs_that_a_restart_loses() {
    for flaw in [Flaw::BootstrapNotDurable, Flaw::BootstrapForgetsSigns] {
        seeds::assert_shows(flaw, SEEDS, &["a second cluster"], |seed| run(seed, Some(flaw)));
    }
}
