//! Builds the parts of a replica, and gives each the earlier ones that it needs.
//!
//! A *part* is a component with one job, such as reads, membership changes or repairs. `Replica`
//! dereferences to `Parts`, which `Replica::start` builds once. The table in `lib.rs` says what
//! each part's module does, and lists them in the order of their dependencies.

use std::sync::Arc;

use os::Throttle;
use tokio::sync::mpsc;

use crate::bootstrap::all_members::Bootstrap;
use crate::capacity::Capacity;
use crate::compaction::Compactor;
use crate::condition::InitialCondition;
use crate::core::Core;
use crate::discovery::Discovery;
use crate::discovery::reports::Reporter;
use crate::expiry::Expiry;
use crate::leadership::callbacks::ExpiryGuard;
use crate::leadership::check_quorum::QuorumMonitor;
use crate::leadership::failover::Failover;
use crate::leadership::placement::transfers::Placement;
use crate::membership::changes::MemberChanges;
use crate::membership::publication::Publisher;
use crate::peer_checks::PeerChecks;
use crate::reads::{Reads, WaitingRead};
use crate::repair::departure::Departure;
use crate::repair::digests::Digests;
use crate::repair::divergence::Divergence;
use crate::repair::fence::Fence;
use crate::repair::readmission::Readmission;
use crate::repair::stale_store::Announcer;
use crate::replication::Follower;
use crate::storage::incoming::Incoming;
use crate::tokens::TokenSharing;
use crate::transport::network::Network;
use crate::transport::thrifty::Thrifty;
use crate::trust::Trust;
use crate::trust::scrubs::ScrubStatus;
use crate::write::forwarding::Forwarder;
use crate::write::leader::Appender;
use crate::write::queues::Receivers;
use crate::write::submitter::Submitter;

/// Builds a part that has no state of its own, from handles to the parts that it needs.
macro_rules! connect {
    ($part:ident { $($needed:ident),+ }) => {
        std::sync::Arc::new($part { $($needed: $needed.clone()),+ })
    };
}
pub(super) use connect;

/// The parts to which a replica passes requests and calls, or whose tasks it runs.
pub struct Parts {
    pub(super) core: Arc<Core>,
    pub(super) thrifty: Arc<Thrifty>,
    pub(super) incoming: Arc<Incoming>,
    pub(super) capacity: Arc<Capacity>,
    pub(super) trust: Arc<Trust>,
    pub(super) scrub_status: Arc<ScrubStatus>,
    pub(super) discovery: Arc<Discovery>,
    pub(super) follower: Arc<Follower>,
    pub(super) compactor: Arc<Compactor>,
    pub(super) reads: Arc<Reads>,
    pub(super) placement: Arc<Placement>,
    pub(super) expiry_guard: Arc<ExpiryGuard>,
    pub(super) quorum_monitor: Arc<QuorumMonitor>,
    pub(super) appender: Arc<Appender>,
    pub(super) submitter: Arc<Submitter>,
    pub(super) expiry: Arc<Expiry>,
    pub(super) member_changes: Arc<MemberChanges>,
    pub(super) publisher: Arc<Publisher>,
    pub(super) divergence: Arc<Divergence>,
    pub(super) announcer: Arc<Announcer>,
    pub(super) departure: Arc<Departure>,
    pub(super) readmission: Arc<Readmission>,
    pub(super) digests: Arc<Digests>,
    pub(super) failover: Failover,
    pub(super) bootstrap: Arc<Bootstrap>,
    pub(super) tokens: Arc<TokenSharing>,
    pub(super) peer_checks: PeerChecks,
    pub(super) full_disk_warning: Throttle,
}

/// The receiving ends of the parts' queues, each for a task of its own.
pub struct Waiting {
    pub reads: mpsc::UnboundedReceiver<WaitingRead>,
    pub writes: Receivers,
}

impl Parts {
    pub(super) fn new(
        core: Core,
        network: &Network,
        initial: InitialCondition,
    ) -> (Parts, Waiting) {
        let (core, thrifty) = (Arc::new(core), network.thrifty.clone());
        let incoming = Arc::new(Incoming::new(core.state.clone(), core.blocking));
        let capacity = Arc::new(Capacity::new(core.clone()));
        let trust = Arc::new(Trust::new(core.clone(), initial));
        let scrub_status = Arc::new(ScrubStatus::new(core.clone()));
        let discovery = Arc::new(Discovery::new(core.clone(), trust.clone()));
        let reporter = Arc::new(Reporter::new(
            core.clone(),
            trust.clone(),
            scrub_status.clone(),
            discovery.clone(),
        ));
        let follower = Arc::new(Follower::new(core.clone(), capacity.clone(), incoming.clone()));
        let (reads, waiting_reads) = Reads::new(
            core.clone(),
            capacity.clone(),
            trust.clone(),
            follower.clone(),
            thrifty.clone(),
        );
        let reads = Arc::new(reads);
        let placement = Arc::new(Placement::new(&core, network));
        let expiry_guard = Arc::new(ExpiryGuard { core: core.clone() });
        let (appender, writes) = Appender::new(
            core.clone(),
            capacity.clone(),
            reads.clone(),
            placement.clone(),
            thrifty.clone(),
        );
        let appender = Arc::new(appender);
        let forwarder = connect!(Forwarder { core, capacity, follower });
        let submitter = connect!(Submitter { core, capacity, reads, appender, forwarder });
        let publisher = connect!(Publisher { core, trust, discovery, reads, placement, appender });
        let divergence = connect!(Divergence { core, trust, discovery, reporter });
        let fence = connect!(Fence { core, trust, discovery, reporter, divergence });
        let departure = Arc::new(Departure::new(core.clone(), reporter.clone(), placement.clone()));
        let retention = &network.retention;
        let parts = Parts {
            compactor: connect!(Compactor { core, retention, incoming }),
            failover: Failover::new(&core, network),
            quorum_monitor: connect!(QuorumMonitor {
                core,
                capacity,
                trust,
                placement,
                expiry_guard
            }),
            expiry: connect!(Expiry { core, reads, expiry_guard, submitter }),
            member_changes: Arc::new(MemberChanges::new(
                core.clone(),
                reads.clone(),
                placement.clone(),
            )),
            announcer: connect!(Announcer { core, trust, discovery, reporter, divergence, fence }),
            readmission: connect!(Readmission {
                core,
                scrub_status,
                discovery,
                reporter,
                reads,
                placement,
                departure
            }),
            digests: Arc::new(Digests::new(
                core.clone(),
                trust.clone(),
                scrub_status.clone(),
                reporter,
            )),
            bootstrap: connect!(Bootstrap { core, trust, discovery, publisher, fence }),
            tokens: Arc::new(TokenSharing::new(core.clone())),
            peer_checks: PeerChecks::new(core.clone(), trust.clone(), discovery.clone()),
            full_disk_warning: Throttle::default(),
            core,
            thrifty,
            incoming,
            capacity,
            trust,
            scrub_status,
            discovery,
            follower,
            reads,
            placement,
            expiry_guard,
            appender,
            submitter,
            publisher,
            divergence,
            departure,
        };
        (parts, Waiting { reads: waiting_reads, writes })
    }
}
