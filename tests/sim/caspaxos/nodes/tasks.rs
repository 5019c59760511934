//! The background tasks of a node. They carry messages over the simulated links, and leave each
//! decision to the server's own code.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use caspaxos::repair::readiness::{ReachRequest, Reachability};
use caspaxos::repair::{
    Next, Repairer, Statuses, can_spare, finish_without_self_repair, leave, rewrite,
};
use caspaxos::{
    AcceptorId, Configuration, ConfigurationStep, Event, Lifetime, MembershipRequest, Reply,
    Request, Token, TombstoneFloor,
};
use kv::Command;
use rand::RngExt;

use super::clients::{COUNTER, KEYS};
use super::{Happening, Process, SECOND, Volume, World, key, name, node_of};

/// The key in the tokens of the calls that tasks make.
pub const INQUIRY: &str = "inquiry";
pub const ABSENCE_TIMEOUT: Duration = Duration::from_secs(15);
const SURVEY_TIMEOUT: Duration = SECOND;
const REACH_TIMEOUT: Duration = Duration::from_secs(4);

#[derive(Clone, Copy, Debug)]
pub enum Task {
    Mark,
    Write,
    Repair,
    AskPeers,
    EndSurvey(u64),
    EndAsking(u64),
}

impl Task {
    /// Those that start with the node.
    pub const ALL: [Task; 4] = [Task::Mark, Task::Write, Task::Repair, Task::AskPeers];
}

/// Asks all acceptors for their statuses.
struct Survey {
    purpose: Purpose,
    configuration: Configuration,
    awaited: BTreeSet<AcceptorId>,
    statuses: Statuses,
}

pub enum Purpose {
    Repair,
    Reach { requester: usize, round: u64, request: ReachRequest },
}

pub struct Tasks {
    repairer: Repairer,
    /// Whether a node without self-repair has found that it has no resumption to end.
    has_finished: bool,
    surveys: BTreeMap<u64, Survey>,
    /// A step that waits for these commands of its rescan.
    rescan: Option<(ConfigurationStep, BTreeSet<u64>)>,
    pub reach: Reachability,
    /// The round in which the peers are being asked, and their responses.
    pub asking: Option<(u64, BTreeMap<usize, Option<bool>>)>,
}

impl Tasks {
    pub fn new() -> Tasks {
        Tasks {
            repairer: Repairer::new(ABSENCE_TIMEOUT),
            has_finished: false,
            surveys: BTreeMap::new(),
            rescan: None,
            reach: Reachability::NotAsked,
            asking: None,
        }
    }
}

impl World {
    pub(super) fn process(&mut self, node: usize) -> &mut Process {
        self.processes[node].as_mut().expect("a node's tasks end with it")
    }

    pub(super) fn plan_task(&mut self, node: usize, task: Task) {
        let after = match task {
            Task::Mark => SECOND,
            Task::Write => self.random.random_range(Duration::ZERO..2 * SECOND),
            Task::Repair | Task::AskPeers => self.random.random_range(SECOND / 4..SECOND * 3 / 4),
            Task::EndSurvey(_) => SURVEY_TIMEOUT,
            Task::EndAsking(_) => REACH_TIMEOUT,
        };
        self.plan(node, after, Happening::Due(task));
    }

    pub(super) fn on_due(&mut self, node: usize, task: Task) {
        match task {
            Task::Mark => self.give(node, Event::MarkDue),
            Task::Write => drop(self.submit(node, COUNTER, Command::Add(1), Lifetime::Permanent)),
            Task::Repair => return self.survey(node, Purpose::Repair),
            Task::AskPeers => return self.ask_peers(node),
            Task::EndSurvey(round) => return self.end_survey(node, round),
            Task::EndAsking(round) => return self.end_asking(node, round),
        }
        self.plan_task(node, task);
    }

    /// Raises a watermark or sweeps, with no retention.
    fn collect(&mut self, node: usize) {
        let sweeps = self.random.random();
        let indices = self.answers.values().flatten().map(|it| it.after.modified_index);
        let index = indices.max().unwrap_or(0) + 100;
        self.drive(node, |proposer, now, effects| {
            if sweeps && proposer.due_floor().is_some() {
                proposer.sweep(now, 0, KEYS.map(key).into(), SECOND, effects);
            } else {
                let floor = TombstoneFloor { counter: proposer.last_ballot().counter, index };
                proposer.raise_watermark(now, 0, floor, Duration::ZERO, SECOND, effects);
            }
        });
    }

    pub(super) fn inquire(&mut self, node: usize, round: u64, to: &AcceptorId, request: Request) {
        if let Some(call) = self.process(node).proposer.call(to, request) {
            self.call(node, node_of(to), Token { key: key(INQUIRY), round }, call);
        }
    }

    pub(super) fn survey(&mut self, node: usize, purpose: Purpose) {
        let round = self.next_serial();
        let configuration = self.process(node).proposer.configuration().clone();
        let target = configuration.repairing().map(|target| target.id);
        let awaited = BTreeSet::from_iter(configuration.acceptors().cloned().chain(target));
        awaited.iter().for_each(|id| self.inquire(node, round, id, Request::Status));
        let survey = Survey { purpose, configuration, awaited, statuses: Statuses::new() };
        self.process(node).tasks.surveys.insert(round, survey);
        self.plan_task(node, Task::EndSurvey(round));
    }

    pub(super) fn on_inquiry_reply(
        &mut self,
        node: usize,
        round: u64,
        from: AcceptorId,
        reply: Option<Reply>,
    ) {
        if let Some(event) = reply.as_ref().and_then(|reply| Event::lesson_of(&from, reply)) {
            self.give(node, event);
        }
        let Some(survey) = self.process(node).tasks.surveys.get_mut(&round) else { return };
        survey.awaited.remove(&from);
        if let Some(Reply::Status(status)) = reply {
            survey.statuses.insert(from, status);
        }
        if survey.awaited.is_empty() {
            self.end_survey(node, round);
        }
    }

    fn end_survey(&mut self, node: usize, round: u64) {
        let Some(survey) = self.process(node).tasks.surveys.remove(&round) else { return };
        let Survey { purpose, configuration, statuses, .. } = survey;
        match purpose {
            Purpose::Repair => {
                self.plan_task(node, Task::Repair);
                let serves = |id| statuses.get(id).is_some_and(|it| it.is_confirmed);
                if (node == 0 || self.collects_everywhere) && configuration.acceptors().all(serves)
                {
                    self.collect(node);
                }
                self.repair(node, &configuration, statuses);
            }
            Purpose::Reach { requester, round, request } => {
                let response = request.response(&configuration, &statuses);
                self.respond_to_reach(node, requester, round, response);
            }
        }
    }

    fn repair(&mut self, node: usize, now: &Configuration, statuses: Statuses) {
        let Some(cluster) = self.process(node).proposer.cluster() else { return };
        if self.volumes[node].is_corrupt {
            if now.acceptors().all(|id| *id != name(node)) {
                return self.discard_corrupt_store(node, now);
            } else if can_spare(cluster, now, &name(node), &statuses) {
                return self.make_step(node, leave(now, &name(node)));
            }
        }
        let lacks_self_repair = self.volumes[node].accepts_torn_tail;
        let time = self.now;
        let next = match lacks_self_repair {
            false => self.process(node).tasks.repairer.next(time, cluster, now, statuses),
            true if self.process(node).tasks.has_finished => Next::Nothing,
            true => finish_without_self_repair(cluster, now, statuses).unwrap_or_else(|| {
                self.process(node).tasks.has_finished = true;
                Next::Nothing
            }),
        };
        if next != Next::Nothing {
            self.trace(format_args!("* {} repairs: {next:?}", name(node)));
        }
        self.process(node).proposer.set_halted(matches!(next, Next::Halt(_)));
        let is_current = self.process(node).proposer.configuration().epoch == now.epoch;
        match next {
            Next::Step(step) => self.make_step(node, step),
            Next::Wipe(target) => {
                self.inquire(node, 0, &target.id, Request::Membership(MembershipRequest::Wipe));
            }
            Next::Resume(fence, acceptors) if is_current => {
                let raise = Request::Membership(MembershipRequest::RaiseFence { fence });
                acceptors.iter().for_each(|id| self.inquire(node, 0, id, raise.clone()));
            }
            Next::Resume(..) | Next::Halt(_) | Next::Nothing | Next::Wait(_) => {}
        }
    }

    fn discard_corrupt_store(&mut self, node: usize, now: &Configuration) {
        if !now.is_quorum(now.acceptors().filter(|id| !self.volumes[node_of(id)].is_corrupt)) {
            self.violation.get_or_insert("a store is discarded without an intact quorum".into());
        }
        self.volumes[node].kept = self.replace(node, Volume::default()).kept;
        self.start(node);
    }

    /// Makes a step, after the rescan that it needs.
    pub(super) fn make_step(&mut self, node: usize, step: ConfigurationStep) {
        if !step.is_rescanned {
            return self.reconfigure(node, step);
        }
        let listed = self.process(node).proposer.configuration().prepare.acceptors.clone();
        let mut keys = Vec::from_iter(KEYS.into_iter().chain([COUNTER]));
        keys.retain(|name| listed.iter().any(|id| self.may_list(node_of(id), name)));
        let keys = keys.into_iter();
        let mut commands = BTreeSet::from_iter(
            keys.map(|it| self.propose(node, it, rewrite(), Lifetime::Permanent)),
        );
        let own = kv::Key::configuration();
        commands.insert(self.propose(node, own.as_str(), Command::Get, Lifetime::Permanent));
        self.process(node).tasks.rescan = Some((step, commands));
    }

    pub(super) fn on_rescanned(&mut self, node: usize, command: u64, is_done: bool) {
        let rescan = &mut self.process(node).tasks.rescan;
        let is_last = |(_, commands): &mut (_, BTreeSet<u64>)| {
            is_done && commands.remove(&command) && commands.is_empty()
        };
        if let Some((step, _)) = rescan.take_if(is_last) {
            self.reconfigure(node, step);
        }
    }

    fn reconfigure(&mut self, node: usize, step: ConfigurationStep) {
        self.give(node, Event::Reconfigure { id: 0, step, deadline: self.now + 5 * SECOND });
    }
}
