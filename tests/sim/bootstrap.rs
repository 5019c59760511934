//! The members of `gryadka-etcd` bootstrap a cluster amid crashes and lost responses, also beside
//! the survivor of an earlier cluster, and for a restore while one host is down.

use std::collections::BTreeSet;
use std::time::Duration;

use identity::bootstrap_evidence::Observation;
use identity::start::Flags;
use identity::{ClusterId, Nonce};
use os::address::HttpUrl;
use raft::bootstrap::etcd::agreement::{BootstrapRecord, Candidate, PeerStatus, Step};
use raft::bootstrap::etcd::origin::Origin;
use raft::bootstrap::etcd::peer_discovery::PeerDiscovery;
use raft::cluster_match::MemberList;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Flaw {
    /// A member shows a promise or an acceptance that a restart loses.
    BootstrapNotDurable,
    /// A restart loses where members of a cluster have been seen.
    BootstrapForgetsSigns,
}

/// The flag with which an operator replaces a cluster. It may be left over from an earlier time.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Intent {
    None,
    ForceNewCluster,
    AwaitRestore,
}

struct Member {
    candidate: Candidate,
    intent: Intent,
    peer_discovery: PeerDiscovery,
    entered: Option<BootstrapRecord>,
}

struct World {
    random: SmallRng,
    flaw: Option<Flaw>,
    /// How many members the flags list.
    size: usize,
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

fn survivor(size: usize) -> PeerStatus {
    let nonces = (1..=size as u64).map(|id| (id, Nonce(id))).collect();
    PeerStatus::Running {
        cluster: ClusterId::new(1),
        nonces,
        bootstrap_record: None,
        member_list: MemberList::default(),
    }
}

impl World {
    fn new(seed: u64, flaw: Option<Flaw>) -> World {
        let mut random = SmallRng::seed_from_u64(seed);
        let size = *seeds::pick(&mut random, &[3, 3, 5]);
        let origin = Origin::empty((1..=size).map(|id| (id as u64, vec![url(id)])).collect());
        let survivor = (seed % 3 == 2).then(|| survivor(size));
        let member = |id| Member {
            candidate: Candidate::new(id as u64, Nonce(random.random()), origin.clone()),
            intent: Intent::None,
            peer_discovery: PeerDiscovery::default(),
            entered: None,
        };
        let members = (1..=size - usize::from(survivor.is_some())).map(member).collect();
        let flags = Flags { self_repair: seed % 5 == 4, can_be_called: true, ..Flags::default() };
        World { random, flaw, size, members, survivor, flags }
    }

    /// Empty members with self-repair, and apart from them the last one, whose host is down.
    fn with_host_down(seed: u64) -> (World, Member) {
        // No such seed has a survivor.
        let mut world = World::new(3 * seed, None);
        world.flags.self_repair = true;
        let are_alike = world.random.random_bool(0.5);
        let intents = [Intent::None, Intent::ForceNewCluster, Intent::AwaitRestore];
        for member in &mut world.members {
            let any = *seeds::pick(&mut world.random, &intents);
            member.intent = if are_alike { Intent::AwaitRestore } else { any };
        }
        let mut last = world.members.pop().expect("there are several");
        last.intent = *seeds::pick(&mut world.random, &intents);
        (world, last)
    }

    /// A member asks a peer, by its ID.
    fn ask(&mut self, at: usize, peer: usize, responds: bool) {
        let status = match self.members.get(peer - 1) {
            None => self.survivor.clone(),
            Some(Member { entered: Some(bootstrap_record), .. }) => Some(PeerStatus::Running {
                cluster: Some(bootstrap_record.cluster),
                nonces: bootstrap_record.founders.clone(),
                bootstrap_record: Some(bootstrap_record.clone().into()),
                member_list: MemberList::default(),
            }),
            Some(other) => Some(PeerStatus::Candidate(other.candidate.clone().into())),
        };
        let (peer_discovery, responds) =
            (&mut self.members[at].peer_discovery, responds && status.is_some());
        if !responds {
            peer_discovery.observe(&url(peer), Observation::Absent);
        }
        peer_discovery.note_response(&url(peer), status.filter(|_| responds), Duration::ZERO);
    }

    fn restart(&mut self, at: usize) {
        let Member { candidate, intent, peer_discovery, .. } = &mut self.members[at];
        let flags = Flags { replaces_cluster: *intent != Intent::None, ..self.flags };
        peer_discovery.awaits_restore = *intent == Intent::AwaitRestore;
        let urls = peer_discovery.urls_to_remember(candidate, flags);
        let forgets = self.flaw == Some(Flaw::BootstrapForgetsSigns);
        *peer_discovery = PeerDiscovery::remembering(if forgets { &[] } else { &urls });
        if self.flaw == Some(Flaw::BootstrapNotDurable) {
            (candidate.promise, candidate.accepted) = ((0, 0), None);
        }
    }

    fn step(&mut self, at: usize, is_settled: bool) {
        let Member { candidate, intent, peer_discovery, entered } = &mut self.members[at];
        let flags = Flags { replaces_cluster: *intent != Intent::None, ..self.flags };
        peer_discovery.awaits_restore = *intent == Intent::AwaitRestore;
        if entered.is_none() {
            match peer_discovery.next(candidate, flags, Duration::from_secs(2), is_settled) {
                Step::Enter(bootstrap_record) => *entered = Some(bootstrap_record),
                step => candidate.take(step),
            }
        }
    }

    fn peers(&self, at: usize) -> Vec<usize> {
        (1..=self.size).filter(|id| *id != at + 1).collect()
    }

    fn inject_faults(&mut self) {
        let count = self.members.len();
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
    }

    /// Lets the members see one another, but not the survivor.
    fn settle(&mut self) {
        let count = self.members.len();
        for at in (0..20).flat_map(|_| 0..count) {
            self.peers(at).into_iter().for_each(|peer| self.ask(at, peer, peer <= count));
            self.step(at, true);
        }
    }

    fn clusters(&self) -> BTreeSet<ClusterId> {
        self.members.iter().filter_map(|it| Some(it.entered.as_ref()?.cluster)).collect()
    }

    fn have_all_entered(&self) -> bool {
        self.members.iter().all(|member| member.entered.is_some())
    }

    fn run(&mut self) -> Result<(), String> {
        let count = self.members.len();
        if self.survivor.is_some() {
            // A member that has never seen the survivor cannot know of it.
            (0..count).for_each(|at| self.ask(at, count + 1, true));
        }
        self.inject_faults();
        self.settle();
        let clusters = self.clusters();
        match (clusters.len() + usize::from(self.survivor.is_some()), &self.survivor) {
            (2.., _) => Err(format!("a second cluster is bootstrapped: {clusters:?}")),
            (_, None) if !self.have_all_entered() => Err("a member finds no cluster".into()),
            _ => Ok(()),
        }
    }

    /// The last host returns at any moment, either empty or with the earlier cluster's data.
    fn run_until_return(&mut self, last: Member) -> Result<(), String> {
        let restoring = self.members.iter().filter(|it| it.intent == Intent::AwaitRestore).count();
        self.inject_faults();
        if self.random.random_bool(0.5) {
            self.settle();
            if restoring == self.members.len() && !self.have_all_entered() {
                return Err("a majority that awaits a restore finds no cluster".into());
            }
        }
        let is_empty = self.random.random_bool(0.5);
        if !is_empty {
            self.survivor = Some(survivor(self.size));
            self.inject_faults();
            self.settle();
        }
        match self.clusters().len() {
            1.. if 2 * restoring <= self.size => Err("no majority awaits this cluster".into()),
            2.. => Err("a second cluster is bootstrapped".into()),
            _ if is_empty => {
                self.members.push(last);
                self.run()
            }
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
fn only_a_majority_that_awaits_a_restore_starts_without_the_last_host() {
    seeds::run_all("bootstrap with a host down", SEEDS / 4, |seed| {
        let (mut world, last) = World::with_host_down(seed);
        (1, world.run_until_return(last))
    });
}

#[test]
fn a_leftover_await_restore_does_not_outweigh_a_survivor_that_was_seen() {
    for seed in 0..100 {
        let (mut world, _) = World::with_host_down(seed);
        world.survivor = Some(survivor(world.size));
        (0..world.size - 1).for_each(|at| world.ask(at, world.size, true));
        (0..world.size - 1).filter(|_| seed % 2 == 0).for_each(|at| world.restart(at));
        world.settle();
        assert_eq!(world.clusters(), BTreeSet::new(), "seed {seed}");
    }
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
