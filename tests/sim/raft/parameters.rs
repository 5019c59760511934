//! What one seed draws for itself: the cluster, the network, the clients.

use std::time::Duration;

use raft::{Bug, ShortcutBug};
use rand::Rng;
use rand::rngs::SmallRng;
use seeds::pick;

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

/// What a seed is about.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Scenario {
    Any,
    /// Replicas crash for moments, voters above all, so that what was sent
    /// before a crash arrives after it.
    Blinking,
    /// Replicas, the leader above all, are cut off and know nothing of it.
    Parted,
    /// Replicas stay away until the log they need is purged, and snapshots
    /// come late.
    Behind,
    /// Replicas come back with other disks, while some of the others are cut off.
    Restored,
    /// Clients wait through several leaders, while replies get lost and snapshots are frequent.
    Forwarding,
}

impl Scenario {
    const ALL: [Scenario; 6] = [
        Scenario::Any,
        Scenario::Blinking,
        Scenario::Parted,
        Scenario::Behind,
        Scenario::Restored,
        Scenario::Forwarding,
    ];

    /// A seed with a bug is about where it hurts.
    fn draw(random: &mut SmallRng, bug: Option<Bug>) -> Scenario {
        use ShortcutBug::{ClaimsOthersWrites, OverlooksSnapshots, ResendsEarly};
        let concerns_forwarding =
            [ResendsEarly, ClaimsOthersWrites, OverlooksSnapshots].map(ShortcutBug::is_planted);
        match bug {
            None if concerns_forwarding.contains(&true) => Scenario::Forwarding,
            None => *pick(random, &Self::ALL),
            Some(Bug::VoteNotDurable | Bug::RestartEndsTtls) => Scenario::Blinking,
            Some(Bug::SnapshotOverNewerState | Bug::SnapshotBypassesWatchers) => Scenario::Behind,
            Some(Bug::V3(mvcc::Bug::RestartLowersRevision)) => Scenario::Blinking,
            Some(Bug::V3(_)) => Scenario::Behind,
            Some(Bug::ReadWithoutReadIndex | Bug::ChecksHoldOnReceipt) => Scenario::Parted,
            Some(
                Bug::AppliedIndexApart
                | Bug::ForgetsRequests
                | Bug::HeartbeatsWithoutQuorum
                | Bug::LeadsUnreachable
                | Bug::RefreshKeepsDeadline
                | Bug::ExpiryFreesIndices
                | Bug::ChecksBatchOnReceipt
                | Bug::Reply(_)
                | Bug::FullDisksEndReads,
            ) => Scenario::Any,
            Some(Bug::OldCopyIsLetIn | Bug::EmptiedMemberIsLetIn | Bug::OtherClusterIsServed) => {
                Scenario::Restored
            }
        }
    }
}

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
    /// A majority is connected, and all else by chance, in one direction or both.
    Any,
}

impl LastingCut {
    const ALL: [LastingCut; 4] =
        [LastingCut::Bridge, LastingCut::Deaf, LastingCut::Mute, LastingCut::Any];

    /// Half of the seeds end without.
    fn draw(random: &mut SmallRng, bug: Option<Bug>) -> Option<LastingCut> {
        let is_cut = random.random_bool(0.5);
        match bug {
            Some(Bug::HeartbeatsWithoutQuorum) => {
                Some(*pick(random, &[LastingCut::Bridge, LastingCut::Mute]))
            }
            Some(Bug::LeadsUnreachable) => Some(LastingCut::Deaf),
            Some(_) => None,
            None => is_cut.then(|| *pick(random, &Self::ALL)),
        }
    }
}

/// The parameters of one seed.
#[derive(Clone, Debug)]
pub struct Parameters {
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
    pub fn draw(seed: u64, random: &mut SmallRng, bug: Option<Bug>) -> Parameters {
        let scenario = Scenario::draw(random, bug);
        let mut weights = [0; 9];
        weights.iter_mut().for_each(|weight| *weight = random.random_range(0..4));
        weights[0] += random.random_range(1..8);
        weights[1] += 1;
        let mut drawn = Parameters {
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
            other_disk: random.random_bool(0.2).then_some(Span(300, 1_500)),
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
            lasting_cut: LastingCut::draw(random, bug),
            fills_disks: match bug {
                None => random.random_bool(0.3),
                Some(bug) => bug == Bug::FullDisksEndReads,
            },
            coordinates: bug.map_or_else(|| random.random_bool(0.25), concerns_ttls),
            uses_v3: bug.map_or(seed % 5 == 4, |bug| bug.v3().is_some()),
            has_operator: bug.is_none() && seed % 10 == 4,
            restores: bug.map_or(seed % 5 == 2, concerns_restores),
            has_priorities: bug.is_none() && seed % 3 == 1,
            has_slow_disks: bug.is_none() && seed % 4 == 3,
        };
        if drawn.uses_v3 || bug.is_some_and(|bug| concerns_ttls(bug) || concerns_restores(bug)) {
            (drawn.clients, drawn.duration) = (0, Duration::ZERO);
        } else if drawn.coordinates || drawn.restores {
            // Both periods together take about as long as the one of other seeds.
            drawn.duration /= 4;
        }
        if bug.is_some() {
            // What it shows is not mixed with what other disks do.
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
        if ShortcutBug::OverlooksSnapshots.is_planted() {
            // A follower must miss a reply and some entries, and then see another leader.
            (drawn.founders, drawn.clients, drawn.crashes) = (3, 12, 0.0);
            (drawn.network.loss, drawn.network.slow, drawn.network.told) = (0.05, 0.0, 0.0);
            (drawn.change, drawn.duration) = (Span(100, 300), Duration::from_secs(4));
            (drawn.uses_v3, drawn.coordinates, drawn.restores) = (false, false, false);
            drawn.weights[0] += 6;
        }
        if bug == Some(Bug::SnapshotOverNewerState) {
            // A late snapshot must find its replica running, and further ahead.
            (drawn.founders, drawn.crashes) = (3, 0.1);
            (drawn.network.loss, drawn.network.slow, drawn.network.told) = (0.0, 0.0, 1.0);
            (drawn.network.late, drawn.network.slow_delay) = (0.15, Span(50, 600));
            (drawn.fault, drawn.outage) = (Span(100, 400), Span(100, 300));
        }
        drawn
    }
}

fn concerns_ttls(bug: Bug) -> bool {
    matches!(bug, Bug::RestartEndsTtls | Bug::RefreshKeepsDeadline | Bug::ExpiryFreesIndices)
}

fn concerns_restores(bug: Bug) -> bool {
    matches!(bug, Bug::ChecksHoldOnReceipt | Bug::ChecksBatchOnReceipt)
}
