//! Members that see outdated and missing responses, and tables of cases.

use std::assert_matches;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::*;

fn url(id: u64) -> HttpUrl {
    format!("http://m{id}:1").parse().unwrap()
}

fn empty(id: u64, size: u64) -> Candidate {
    Candidate::new(id, Nonce(id), Origin::empty((1..=size).map(|id| (id, vec![url(id)])).collect()))
}

/// Its database has one revision for each entry up to `applied`, and its log ends at `last`.
fn converted(id: u64, size: u64, applied: u64, last: (u64, u64)) -> Candidate {
    let mut candidate = empty(id, size);
    candidate.origin.data = Some(Data {
        last,
        commit_index: applied,
        applied_index: applied,
        revision: applied as i64,
        database: applied,
        recent: (applied.saturating_sub(2)..=applied).map(|it| (it, it)).collect(),
        state: last.0 << 32 | last.1,
        ..Data::default()
    });
    candidate
}

fn with(mut candidate: Candidate, change: impl FnOnce(&mut Data)) -> Candidate {
    change(candidate.origin.data.as_mut().unwrap());
    candidate
}

fn shown(candidate: &Candidate) -> PeerStatus {
    PeerStatus::Candidate(candidate.clone().into())
}

fn running(bootstrap_record: &BootstrapRecord) -> PeerStatus {
    let (cluster, nonces) = (Some(bootstrap_record.cluster), bootstrap_record.founders.clone());
    PeerStatus::Running {
        cluster,
        nonces,
        bootstrap_record: Some(bootstrap_record.clone().into()),
        member_list: MemberList::default(),
    }
}

/// Members, and every status that each has shown.
struct World {
    members: Vec<Candidate>,
    statuses: Vec<Vec<PeerStatus>>,
    ends: Vec<Option<Step>>,
}

impl World {
    fn new(members: Vec<Candidate>) -> World {
        let statuses = members.iter().map(|it| vec![shown(it)]).collect();
        World { ends: members.iter().map(|_| None).collect(), members, statuses }
    }

    /// `sees` picks which of a member's statuses is read, if any.
    fn step(
        &mut self,
        at: usize,
        has_waited: bool,
        mut sees: impl FnMut(usize, usize) -> Option<usize>,
    ) {
        if self.ends[at].is_some() {
            return;
        }
        let mut heard = Statuses::new();
        for (other, all) in self.statuses.iter().enumerate().filter(|(other, _)| *other != at) {
            let has_exited = matches!(self.ends[other], Some(Step::Exit(_)));
            if let Some(seen) = sees(other, all.len()).filter(|_| !has_exited) {
                heard.insert(url(self.members[other].id), all[seen].clone());
            }
        }
        let me = &mut self.members[at];
        match me.next(
            &heard,
            if has_waited { &RequiredVoters::Majority } else { &RequiredVoters::AllForNow },
        ) {
            Step::Wait(_) => return,
            step @ (Step::Promise(_) | Step::Accept(..)) => me.take(step),
            Step::Enter(bootstrap_record) => {
                self.statuses[at].push(running(&bootstrap_record));
                return self.ends[at] = Some(Step::Enter(bootstrap_record));
            }
            exit @ Step::Exit(_) => return self.ends[at] = Some(exit),
        }
        self.statuses[at].push(shown(me));
    }

    /// Lets these members run and see one another.
    fn settle(&mut self, running: &[usize]) {
        for at in (0..20).flat_map(|_| running) {
            self.step(*at, true, |other, count| running.contains(&other).then_some(count - 1));
        }
    }

    fn bootstrap_record(&self, at: usize) -> Option<&BootstrapRecord> {
        if let Some(Step::Enter(bootstrap_record)) = &self.ends[at] {
            Some(bootstrap_record)
        } else {
            None
        }
    }

    /// For each member: `f` founded with its state, `s` founded and needs a snapshot, `j` joins,
    /// `x` exited, `-` waits.
    fn outcome(mut self) -> String {
        self.settle(&Vec::from_iter(0..self.members.len()));
        let letter = |(me, end): (&Candidate, &Option<Step>)| match end {
            Some(Step::Enter(it)) if !it.founders.contains_key(&me.id) => 'j',
            Some(Step::Enter(it)) if me.origin.has_state_of(&it.origin) => 'f',
            Some(Step::Enter(_)) => 's',
            Some(_) => 'x',
            None => '-',
        };
        self.members.iter().zip(&self.ends).map(letter).collect()
    }
}

#[test]
fn one_charter_is_chosen_and_has_every_entry_that_a_majority_holds() {
    let mut contested = 0;
    for seed in 0..2000 {
        let random = &mut SmallRng::seed_from_u64(seed);
        let size = random.random_range(1..=5);
        let mut member = |id| {
            let (last, term) = (random.random_range(5..9), random.random_range(2..4));
            if seed % 4 == 0 { empty(id, size) } else { converted(id, size, 4, (term, last)) }
        };
        let mut world = World::new((1..=size).map(&mut member).collect());
        let size = size as usize;
        for _ in 0..random.random_range(0..150) {
            let (at, has_waited) = (random.random_range(0..size), random.random());
            world.step(at, has_waited, |_, count| {
                let age = if random.random_bool(0.7) { 0 } else { random.random_range(0..count) };
                random.random_bool(0.5).then_some(count - 1 - age)
            });
        }
        let first = random.random_range(0..size);
        let majority = Vec::from_iter((first..=first + size / 2).map(|at| at % size));
        world.settle(&majority);
        assert!(
            majority.iter().all(|at| world.bootstrap_record(*at).is_some()),
            "seed {seed}: stuck"
        );
        world.settle(&Vec::from_iter(0..size));
        let bootstrap_record = world.bootstrap_record(first).unwrap();
        assert!(
            (0..size).all(|at| world.bootstrap_record(at) == Some(bootstrap_record)),
            "seed {seed}: two clusters"
        );
        let included = world
            .members
            .iter()
            .filter(|it| it.origin.position() <= bootstrap_record.origin.position());
        assert!(2 * included.count() > size, "seed {seed}: a committed entry is lost");
        assert!(2 * bootstrap_record.founders.len() > size, "seed {seed}: too few founders");
        let proposed = world.statuses.iter().flatten().filter_map(|it| match it {
            PeerStatus::Candidate(it) => Some(it.accepted.as_ref()?.1.cluster),
            _ => None,
        });
        contested += usize::from(BTreeSet::from_iter(proposed).len() > 1);
    }
    assert!(contested > 20, "only {contested} runs had rival charters");
}

#[test]
fn a_majority_with_one_history_goes_on_and_the_others_exit() {
    let at = |id, applied, last| converted(id, 3, applied, (2, last));
    let corrupt = |id| with(at(id, 11, 11), |it| it.recent.extend([(10, 0)]));
    let restored = |id, digest| {
        with(converted(id, 3, 3, (1, 3)), |it| (it.is_restored, it.database) = (true, digest))
    };
    let learner = |mut it: Candidate| {
        it.origin.members.insert(4, vec![url(4)]);
        it
    };
    let removing = |id| {
        let mut it = converted(id, 4, 9, (2, 10));
        it.origin.voters.remove(&4);
        it.origin.removed.insert(4);
        it
    };
    for (members, expected) in [
        (vec![removing(1), removing(2)], "--"),
        (vec![removing(1), removing(2), removing(3), converted(4, 4, 9, (2, 9))], "fffx"),
        (vec![empty(1, 3)], "-"),
        (vec![empty(1, 3), empty(2, 3)], "ff"),
        (vec![empty(1, 3), empty(2, 3), empty(3, 4)], "---"),
        (vec![at(1, 10, 10), at(2, 10, 10), at(3, 10, 10)], "fff"),
        (vec![at(1, 5, 5), at(2, 10, 12), at(3, 9, 11)], "sfs"),
        (vec![at(1, 9, 14), converted(2, 3, 9, (3, 10))], "sf"),
        (vec![at(1, 10, 10), at(2, 10, 10), empty(3, 3)], "ffj"),
        (vec![at(1, 10, 10), empty(2, 3), empty(3, 3)], "---"),
        (vec![learner(at(1, 9, 9)), learner(at(2, 9, 9))], "ff"),
        (vec![learner(at(1, 9, 9)), learner(at(4, 9, 9))], "--"),
        (vec![learner(at(1, 9, 9)), learner(at(2, 9, 9)), learner(at(4, 9, 11))], "ffj"),
        (vec![learner(at(1, 9, 9)), learner(at(2, 9, 9)), learner(at(4, 10, 10))], "---"),
        (vec![at(1, 10, 10), at(2, 10, 10), corrupt(3)], "ffx"),
        (vec![at(1, 10, 10), corrupt(3)], "--"),
        (vec![restored(1, 7), restored(2, 7), restored(3, 8)], "ffx"),
        (vec![restored(1, 7), restored(2, 7), at(3, 10, 10)], "ffx"),
        (vec![restored(1, 7), at(2, 10, 10), at(3, 10, 10)], "xff"),
        (vec![at(1, 9, 9), with(at(2, 9, 9), |it| it.cluster = 1)], "--"),
    ] {
        assert_eq!(World::new(members.clone()).outcome(), expected, "{members:#?}");
    }
}

#[test]
fn no_cluster_is_founded_beside_etcd_or_an_earlier_cluster() {
    let mut earlier = World::new(vec![empty(1, 3), empty(2, 3), empty(3, 3)]);
    earlier.settle(&[0, 1, 2]);
    let earlier = running(earlier.bootstrap_record(0).unwrap());
    let emptied = |id| Candidate { nonce: Nonce(id + 10), ..empty(id, 3) };
    for third in [PeerStatus::Foreign, PeerStatus::Converting, earlier.clone()] {
        let heard = [(url(1), shown(&emptied(1))), (url(3), third)].into();
        assert_matches!(
            emptied(2).next(&heard, &RequiredVoters::Majority),
            Step::Wait(_),
            "{heard:?}"
        );
    }
    let heard = [(url(1), earlier.clone()), (url(3), earlier)].into();
    assert_matches!(emptied(2).next(&heard, &RequiredVoters::Majority), Step::Exit(why) if why.contains("is gone"));
}

#[test]
fn a_member_names_what_it_waits_for() {
    let all = || RequiredVoters::All("the reason".into());
    for (peers, needs, expected) in [
        (&[][..], RequiredVoters::AllForNow, "waiting for a majority; not ready: member 2 at"),
        (&[], RequiredVoters::Majority, "waiting for a majority; not ready: member 2 at"),
        (&[], all(), "waiting for all members; not ready: member 2 at"),
        (&[2], all(), "waiting for all members; not ready: member 3 at http://m3:1; the reason"),
        (&[2], RequiredVoters::AllForNow, "a majority is ready, and waits a while for member 3 at"),
        (&[2], RequiredVoters::Majority, "waiting for the members that are ready to agree"),
        (&[2, 3], all(), "agreeing with the other members"),
    ] {
        let heard = peers.iter().map(|id| (url(*id), shown(&empty(*id, 3)))).collect();
        let step = empty(1, 3).next(&heard, &needs);
        assert_matches!(&step, Step::Wait(why) if why.starts_with(expected));
    }
}

#[test]
fn a_late_member_joins_unless_it_has_writes_that_the_cluster_lacks() {
    for (applied, last, expected) in [(5, 5, "ffj"), (9, 12, "ffj"), (10, 10, "ffx")] {
        let at = |id, applied, last| converted(id, 3, applied, (2, last));
        let mut world = World::new(vec![at(1, 9, 9), at(2, 9, 9), at(3, applied, last)]);
        world.settle(&[0, 1]);
        assert_eq!(world.outcome(), expected);
    }
}
