//! What one seed draws for itself: the cluster, the network, the clients.

use std::time::Duration;

use rand::RngExt;
use rand::rngs::SmallRng;
use seeds::pick;

use super::focus::{Focus, Scenario, Workload};

/// A range of times in milliseconds of virtual time.
#[derive(Clone, Copy, Debug)]
pub struct Span(pub u64, pub u64);

impl Span {
    pub fn draw(self, random: &mut SmallRng) -> Duration {
        Duration::from_millis(random.random_range(self.0..=self.1))
    }
}

/// How unkind the network is.
#[derive(Clone, Debug)]
pub struct NetworkParameters {
    pub loss: f64,
    /// How often a message arrives though its sender has given it up.
    pub late: f64,
    /// How often a message that links may resend arrives twice.
    pub copies: f64,
    /// How often who waits is told at once that no reply will come.
    pub told: f64,
    pub delay: Span,
    /// How often a message takes far longer.
    pub slow: f64,
    pub slow_delay: Span,
}

impl NetworkParameters {
    /// A network without faults.
    pub fn calm() -> Self {
        NetworkParameters {
            loss: 0.0,
            late: 0.0,
            copies: 0.0,
            told: 1.0,
            delay: Span(1, 3),
            slow: 0.0,
            slow_delay: Span(1, 1),
        }
    }
}

const SCENARIOS: [Scenario; 6] = [
    Scenario::Any,
    Scenario::Blinking,
    Scenario::Parted,
    Scenario::Behind,
    Scenario::Restored,
    Scenario::Forwarding,
];

/// How the network is cut for good at the end, around the leader of that time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LastingCut {
    /// The leader and a majority reach only one member in common; whoever else
    /// there is reaches nobody (openraft#2080).
    Bridge,
    /// Calls of the others do not reach the leader; its own do, and are answered.
    Deaf,
    /// The others hear the leader, and it hears nothing of them.
    Mute,
    /// The quorum's calls do not reach the other members.
    Firewall,
    /// The links to the other members are slow.
    Slow,
    /// A quorum is healthy, and each other member and link has a random fault, or none.
    Any,
}

impl LastingCut {
    const ALL: [LastingCut; 8] = {
        use LastingCut::{Any, Bridge, Deaf, Firewall, Mute, Slow};
        [Bridge, Deaf, Mute, Firewall, Slow, Any, Any, Any]
    };

    /// Half of the seeds end without.
    fn draw(random: &mut SmallRng, focus: Focus) -> Option<LastingCut> {
        let is_cut = random.random_bool(0.5);
        match focus {
            Focus::Anything => is_cut.then(|| *pick(random, &Self::ALL)),
            Focus::LeaderWithoutQuorum => {
                Some(*pick(random, &[LastingCut::Bridge, LastingCut::Mute]))
            }
            Focus::DeafLeader => Some(LastingCut::Deaf),
            Focus::Liveness(_) => Some(*pick(random, &Self::ALL)),
            _ => None,
        }
    }
}

/// The parameters of one seed.
#[derive(Clone, Debug)]
pub struct Parameters {
    pub focus: Focus,
    pub founders: u64,
    pub clients: u64,
    pub keys: usize,
    /// How long clients ask and faults come.
    pub duration: Duration,
    pub network: NetworkParameters,
    /// How long a group of writes takes.
    pub storage: Span,
    /// The time from one fault to the next.
    pub fault: Span,
    pub outage: Span,
    /// How often a fault is a crash, and not a cut in the network.
    pub crashes: f64,
    /// How often who has just voted crashes.
    pub voters_crash: f64,
    /// How often a replica comes back with another disk; never, if `None`.
    pub other_disk: Option<Span>,
    /// The time from one change of members to the next.
    pub change: Span,
    pub think: Span,
    pub timeout: Span,
    /// How often a change has a name, under which it may be asked for again.
    pub named: f64,
    /// How often a client sends several commands together.
    pub batches: f64,
    /// How often a v2 write leaves its parents implicit.
    pub implicit: f64,
    /// How often each kind of command is chosen.
    pub weights: [u32; 9],
    pub snapshot_entries: u64,
    pub snapshot_bytes: u64,
    pub keep_entries: u64,
    pub keep_bytes: u64,
    /// How the network is cut at the end.
    pub lasting_cut: Option<LastingCut>,
    /// Whether all disks are full at the end.
    pub fills_disks: bool,
    /// Whether clients use locks, TTLs and directories.
    pub coordinates: bool,
    /// Whether clients use etcd v3 instead.
    pub uses_v3: bool,
    /// Whether an operator changes users and alarms meanwhile.
    pub has_operator: bool,
    /// Whether restores and merges run, if clients do neither.
    pub restores: bool,
    /// Whether members have random priorities.
    pub has_priorities: bool,
    /// Whether some members have slow syncs.
    pub has_slow_disks: bool,
}

impl Parameters {
    pub fn draw(seed: u64, random: &mut SmallRng, focus: Focus) -> Parameters {
        let scenario = focus.scenario().unwrap_or_else(|| *pick(random, &SCENARIOS));
        let (workload, is_narrow) = (focus.workload(), focus != Focus::Anything);
        let mut weights = [0; 9];
        weights.iter_mut().for_each(|weight| *weight = random.random_range(0..4));
        weights[0] += random.random_range(1..8);
        weights[1] += 1;
        let mut drawn = Parameters {
            focus,
            founders: *pick(random, &[1, 2, 3, 3, 3, 3, 4, 5]),
            clients: random.random_range(2..=6),
            keys: random.random_range(1..=3),
            duration: Duration::from_millis(random.random_range(2_000..6_000)),
            network: NetworkParameters {
                loss: *pick(random, &[0.0, 0.0, 0.01, 0.05, 0.15]),
                late: *pick(random, &[0.0, 0.01, 0.05]),
                copies: *pick(random, &[0.0, 0.02, 0.1]),
                told: *pick(random, &[0.0, 0.5, 1.0]),
                delay: Span(1, *pick(random, &[2, 5, 20])),
                slow: *pick(random, &[0.0, 0.01, 0.1]),
                slow_delay: Span(10, 400),
            },
            storage: Span(0, *pick(random, &[1, 3, 10])),
            fault: Span(100, random.random_range(300..2_000)),
            outage: Span(10, random.random_range(100..1_500)),
            crashes: random.random_range(0.2..0.8),
            voters_crash: 0.0,
            other_disk: random.random_bool(0.4).then_some(Span(300, 1_500)),
            change: Span(100, random.random_range(300..1_500)),
            think: Span(1, *pick(random, &[5, 20, 100])),
            timeout: Span(50, *pick(random, &[200, 500, 1_000])),
            named: *pick(random, &[0.0, 0.5, 1.0]),
            batches: *pick(random, &[0.1, 0.3, 0.8]),
            implicit: *pick(random, &[0.0, 0.5, 1.0]),
            weights,
            snapshot_entries: random.random_range(10..=80),
            snapshot_bytes: *pick(random, &[1 << 20, 1 << 20, 4_000]),
            keep_entries: random.random_range(0..=10),
            keep_bytes: *pick(random, &[1 << 20, 1 << 20, 1_000, 0]),
            lasting_cut: LastingCut::draw(random, focus),
            fills_disks: if is_narrow {
                focus == Focus::FullDisks
            } else {
                random.random_bool(0.3)
            },
            coordinates: workload
                .map_or_else(|| random.random_bool(0.25), |it| it == Workload::Locks),
            uses_v3: workload.map_or(seed % 5 == 4, |it| it == Workload::V3),
            has_operator: !is_narrow && seed % 10 == 4,
            restores: workload.map_or(seed % 5 == 2, |it| it == Workload::Restores),
            has_priorities: !is_narrow && seed % 3 == 1,
            has_slow_disks: !is_narrow && seed % 4 == 3,
        };
        if drawn.uses_v3 || workload.is_some_and(|it| it != Workload::Keys) {
            (drawn.clients, drawn.duration) = (0, Duration::ZERO);
        } else if drawn.coordinates || drawn.restores {
            // Both periods together take about as long as the one of other seeds.
            drawn.duration /= 4;
        }
        if is_narrow {
            drawn.other_disk = None;
        }
        match scenario {
            Scenario::Any => {}
            Scenario::Blinking => {
                drawn.crashes = 0.95;
                drawn.voters_crash = 0.2;
                drawn.fault = Span(50, 400);
                drawn.outage = Span(1, 10);
                drawn.network.slow = 0.2;
                drawn.network.slow_delay = Span(10, 100);
            }
            Scenario::Parted => {
                drawn.crashes = 0.1;
                drawn.fault = Span(100, 600);
                drawn.outage = Span(200, 800);
                drawn.weights[0] += 6;
            }
            Scenario::Behind => {
                drawn.outage = Span(200, 800);
                drawn.network.late = 0.1;
                drawn.network.slow_delay = Span(20, 400);
                drawn.think = Span(1, 10);
                drawn.snapshot_entries = random.random_range(5..=15);
                drawn.keep_entries = 0;
            }
            Scenario::Forwarding => {
                drawn.founders = drawn.founders.max(3);
                (drawn.clients, drawn.named, drawn.crashes) = (2 * drawn.clients, 0.0, 0.2);
                (drawn.fault, drawn.outage) = (Span(100, 600), Span(200, 600));
                (drawn.think, drawn.timeout) = (Span(5, 60), Span(500, 2_000));
                (drawn.snapshot_entries, drawn.keep_entries) = (random.random_range(3..=8), 0);
            }
            Scenario::Restored => {
                drawn.founders = 3;
                drawn.crashes = 0.3;
                drawn.fault = Span(100, 800);
                drawn.outage = Span(200, 800);
                drawn.think = Span(1, 20);
                drawn.other_disk = Some(Span(400, 1_200));
            }
        }
        if let Focus::Liveness(members) | Focus::Interruptions(members) = focus {
            (drawn.founders, drawn.duration) = (members, Duration::ZERO);
        }
        if focus == Focus::LateSnapshots {
            (drawn.founders, drawn.crashes) = (3, 0.1);
            (drawn.network.loss, drawn.network.slow, drawn.network.told) = (0.0, 0.0, 1.0);
            (drawn.network.late, drawn.network.slow_delay) = (0.15, Span(50, 600));
            (drawn.fault, drawn.outage) = (Span(100, 400), Span(100, 300));
        }
        drawn
    }
}
