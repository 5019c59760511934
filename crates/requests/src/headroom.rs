//! How close the process is to its memory limit, and which clients may still add data.
//!
//! The decisions rest on measured memory, so every kind of data counts. They are all made before
//! a write is replicated, so replicas never differ in what they apply.
//!
//! | file | job |
//! |---|---|
//! | `stages` | turns measurements into a stage; no I/O |
//! | `sampler` | the thread that measures |
//! | `allocator` | returns freed memory to the system |
//! | `census` | what a request adds, and which kind of data grows; no I/O |

mod allocator;
pub mod census;
pub(crate) mod disk_room;
mod sampler;
mod stages;

use std::net::IpAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use disk::{MemoryGauge, MemoryStage};
use kv::Refusal;
use node_status::MemoryUse;
use raft::lock;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

pub use self::allocator::release_freed_memory;
use self::census::{Census, Counts};
pub use self::disk_room::disk_room_bytes;
use crate::clients::{self, Allowance, DECAY_INTERVAL, Registry};

/// What a node tells its peers about its memory.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct MemoryReport {
    stage: u8,
    /// What its top client has added lately.
    top_bytes: u64,
}

/// The state of one node's memory.
#[derive(Default)]
pub struct Headroom {
    pub gauge: Arc<MemoryGauge>,
    /// The size of the data by its counts, which falls as soon as data is removed.
    estimated_bytes: Arc<AtomicU64>,
    /// The lowest stage that some majority is within, plus one. It is 0 while that is unknown.
    quorum_stage: AtomicU8,
    /// The amounts of the top client here, and of the top client of the other nodes.
    top_bytes: AtomicU64,
    peers_top_bytes: AtomicU64,
    has_additions: AtomicBool,
    causes: Mutex<Causes>,
}

#[derive(Default)]
struct Causes {
    census: Census,
    /// It is remembered after it has disconnected.
    top_client: Option<(IpAddr, Option<String>)>,
    decayed_at: Option<Instant>,
}

impl Headroom {
    /// Measures the memory now, and then on a thread until the node is gone.
    pub fn start_measuring(&self) -> std::io::Result<()> {
        sampler::start(&self.gauge, self.estimated_bytes.clone())
    }

    /// How often each thread should call [`release_freed_memory`].
    pub fn release_interval(&self) -> Duration {
        match self.gauge.stage() {
            MemoryStage::Ample => Duration::from_secs(3),
            MemoryStage::Low => Duration::from_secs(1),
            _ => Duration::from_millis(200),
        }
    }

    /// Keeps releasing the freed memory of the thread that polls it.
    pub async fn keep_releasing(self: Arc<Self>) {
        loop {
            sleep(self.release_interval()).await;
            release_freed_memory();
        }
    }

    /// Counts what a request of the current client may add, and rejects it if need be.
    pub(crate) fn admit(&self, bytes: u64) -> Result<(), Refusal> {
        if bytes == 0 {
            return Ok(());
        }
        let is_admitted = !self.limits_clients() || clients::may_grow(self.allowance(), bytes);
        self.count(bytes);
        if is_admitted {
            return Ok(());
        }
        clients::note_rejection("memory for stored data");
        let why = "no space is left in memory for the clients that add the most data";
        Err(Refusal::Full(why.into()))
    }

    /// Counts what the current client has added.
    pub(crate) fn count(&self, bytes: u64) {
        clients::note_growth(bytes);
        // Reading first keeps the cache line shared between the threads.
        if !self.has_additions.load(Relaxed) {
            self.has_additions.store(true, Relaxed);
        }
    }

    pub(crate) fn limits_clients(&self) -> bool {
        let quorum = self.quorum_stage.load(Relaxed).checked_sub(1).map(MemoryStage::from_number);
        stages::limits_clients(self.gauge.stage(), quorum)
    }

    fn allowance(&self) -> Allowance {
        Allowance {
            top_bytes: self.top_bytes.load(Relaxed).max(self.peers_top_bytes.load(Relaxed)),
            limit_bytes: self.gauge.limit_bytes().unwrap_or(u64::MAX),
        }
    }

    /// Updates what is growing, and who adds the most.
    pub fn survey(&self, counts: Counts, registry: &Registry) {
        self.estimated_bytes.store(counts.estimated_bytes(), Relaxed);
        let mut causes = lock(&self.causes);
        causes.census.update(counts);
        if causes.decayed_at.is_none_or(|at| at.elapsed() >= DECAY_INTERVAL) {
            causes.decayed_at = Some(Instant::now());
            registry.decay_growth();
            self.top_bytes.store(clients::decayed(self.top_bytes.load(Relaxed)), Relaxed);
        }
        if let Some(top) = registry.top_adder() {
            let bytes = top.growth.total.bytes();
            if self.top_bytes.fetch_max(bytes, Relaxed) < bytes {
                causes.top_client = Some((top.address, top.user.clone()));
            }
        }
    }

    pub fn report(&self) -> MemoryReport {
        MemoryReport { stage: self.gauge.stage() as u8, top_bytes: self.top_bytes.load(Relaxed) }
    }

    /// Whether the peers' reports could change a decision. A quiet node with room asks for none.
    pub fn needs_reports(&self) -> bool {
        self.has_additions.swap(false, Relaxed)
            && self.top_bytes.load(Relaxed) >= clients::MODEST_BYTES
            || self.gauge.stage() > MemoryStage::Ample
            || self.limits_clients()
    }

    /// Takes the report of each voter or acceptor, including this node if it is one.
    pub fn note_reports(&self, reports: &[Option<MemoryReport>]) {
        let stages = reports.iter().map(|it| it.map(|it| MemoryStage::from_number(it.stage)));
        let quorum = stages::of_majority(stages);
        self.quorum_stage.store(quorum.map_or(0, |stage| stage as u8 + 1), Relaxed);
        let top_bytes = reports.iter().flatten().map(|it| it.top_bytes).max();
        self.peers_top_bytes.store(top_bytes.unwrap_or(0), Relaxed);
    }

    /// What can be added until the first clients are rejected.
    pub fn room_bytes(&self) -> Option<u64> {
        let tight_bytes = self.gauge.limit_bytes()? / 100 * MemoryStage::Tight.percent();
        Some(tight_bytes.saturating_sub(self.gauge.used_bytes()))
    }

    /// Whether the node warns about its memory.
    pub fn is_low(&self) -> bool {
        self.gauge.stage() >= MemoryStage::Low
    }

    pub fn describe(&self) -> Option<MemoryUse> {
        let is_low = self.is_low();
        let causes = lock(&self.causes);
        // A modest client must not be blamed for what arrives through another node.
        let is_top = self.top_bytes.load(Relaxed)
            >= (self.allowance().top_bytes / 2).max(clients::MODEST_BYTES);
        let top_client = causes.top_client.as_ref().filter(|_| is_low && is_top);
        Some(MemoryUse {
            used_bytes: self.gauge.used_bytes(),
            limit_bytes: self.gauge.limit_bytes()?,
            is_low,
            limits_clients: is_low && self.limits_clients(),
            is_full: self.gauge.is_full(),
            growing: causes.census.growing().filter(|_| is_low).map(str::to_owned),
            top_client: top_client.map(|(address, _)| address.to_string()),
            top_user: top_client.and_then(|(_, user)| user.clone()),
        })
    }
}
