//! The tasks that look after a node's memory. They return freed memory to the system, measure the
//! node's data, and warn when memory is low. They also ask the other voters for their free memory
//! whenever the accountant needs that to decide whether to accept new data.
//!
//! The *accountant* tracks the node's memory and disk usage, and admits or rejects clients' writes.
//! *Voters* are Raft's voters or CASPaxos's acceptors.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use net::chaos::Chaos;
use os::allocator::release_freed_memory;
use os::spawn_background;
use peer::InquiryClient;
use raft::Replica;
use service::Service;
use service::limits::accountant::CapacityReport;
use service::node::context::Context;
use storage::Disk;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::voters::{Voter, Voters};

/// How often the other members are polled, and the longest pause between local measurements.
const INTERVAL: Duration = Duration::from_millis(500);
/// How often an unchanged warning about low memory is repeated.
const REMINDER_INTERVAL: Duration = Duration::from_secs(600);
/// How long memory must be ample before the shortage is logged as over.
const CALM_TIME: Duration = Duration::from_secs(10);
const PROMPT_RELEASE_INTERVAL: Duration = Duration::from_millis(100);
/// How long after its start a member may still be replaying and compacting its store.
const SETTLING_TIME: Duration = Duration::from_secs(5);

/// The memory budget for catching up: at most a quarter of the available memory. Unlike the budget
/// for messages in transit, it does not shrink as the stored data grows.
pub fn catch_up_bytes(context: &Context) -> u64 {
    let limit_bytes = context.accountant.account().memory.available_bytes().unwrap_or(u64::MAX);
    context.memory().total_bytes().min(limit_bytes / 4)
}

/// The parts of a node that hold data or know its peers.
pub struct MemoryWatch {
    pub context: Arc<Context>,
    pub voters: Voters,
    pub disk: Option<Disk>,
    pub chaos: Chaos,
}

impl MemoryWatch {
    /// Starts the tasks on the current event loop.
    pub fn start(self) {
        spawn_background(self.context.clone().keep_releasing());
        if let Some(replica) = self.replica() {
            let context = self.context.clone();
            spawn_background(release_promptly(replica.clone()));
            spawn_background(async move {
                loop {
                    sleep(context.release_interval()).await;
                    replica.run_on_storage_thread(release_freed_memory).await;
                }
            });
        }
        let watch = Rc::new(self);
        spawn_background(watch.clone().keep_counting());
        spawn_background(watch.run());
    }

    /// Periodically measures the memory that the stored data takes.
    async fn keep_counting(self: Rc<Self>) {
        let mut budget_bytes = 0;
        loop {
            if budget_bytes != catch_up_bytes(&self.context) {
                budget_bytes = catch_up_bytes(&self.context);
                self.replica().inspect(|it| it.state().set_memory_budget(budget_bytes));
            }
            match self.voters.services.iter().find_map(Service::v3) {
                Some(v3) => v3.count_data(),
                None => {
                    let ttls = self.voters.services.iter().map(|it| it.ttl_counts().tracked).sum();
                    self.context.count_registers(self.disk.as_ref(), ttls)
                }
            };
            sleep(self.context.survey_interval().min(INTERVAL)).await;
        }
    }

    /// Periodically gives the accountant the voters' reports, and logs any shortage.
    async fn run(self: Rc<Self>) {
        let context = &self.context;
        let mut peers = BTreeMap::new();
        let mut warned = None;
        loop {
            if context.accountant.needs_reports() {
                context.accountant.note_reports(&self.gather(&mut peers));
            } else {
                peers.values_mut().for_each(Peer::forget);
            }
            self.warn(&mut warned);
            self.disk.iter().for_each(service::clients::audit::note_store);
            sleep(INTERVAL).await;
        }
    }

    fn replica(&self) -> Option<Replica> {
        self.voters.services.iter().find_map(Service::v3).map(|v3| v3.replica().clone())
    }

    /// Returns each voter's latest report without waiting, so a hung member delays nothing.
    fn gather(&self, peers: &mut BTreeMap<String, Peer>) -> Vec<Option<CapacityReport>> {
        let mut known = std::mem::take(peers);
        let reports = self.voters.list().into_iter().map(|voter| match voter {
            Voter::Own => Some(self.context.accountant.report()),
            Voter::External => None,
            Voter::Peer(url) => {
                let peer = known.remove(&url).unwrap_or_else(|| {
                    let client = InquiryClient::new(&self.context, &url, self.chaos.clone());
                    Peer { client: client.into(), request: None, report: None }
                });
                peers.entry(url).or_insert(peer).refresh()
            }
        });
        reports.collect()
    }

    fn warn(&self, warned: &mut Option<Warned>) {
        let node = &self.voters.deployment.node;
        let Some(memory) = self.context.accountant.describe() else { return };
        // The compaction mode `fit` discards v3 history to make room; the other modes keep it.
        let keeps_history =
            self.voters.services.iter().filter_map(Service::v3).any(|v3| !v3.fits_history());
        let Some(warning) = memory.warning(keeps_history) else {
            if warned.take_if(|it| it.seen_at.elapsed() >= CALM_TIME).is_some() {
                log::info!("{node}: its memory has room again");
            }
            return;
        };
        let now = Instant::now();
        let severity = if memory.is_full { 2 } else { u8::from(memory.limits_clients) };
        warned.take_if(|it| severity > it.severity || now >= it.logged_at + REMINDER_INTERVAL);
        let warned = warned.get_or_insert_with(|| Warned {
            severity,
            causes: BTreeSet::new(),
            logged_at: now,
            seen_at: now,
        });
        warned.seen_at = now;
        // Warn once per kind of growing data, because each kind has its own remedy.
        if warned.causes.insert(memory.growing) {
            log::warn!("{node}: {warning}");
        }
    }
}

/// Returns freed memory to the system at short intervals during a start or a compaction. Both free
/// many buffers. With a long history, those would add a third to the memory in use until the
/// regular release.
async fn release_promptly(replica: Replica) {
    let started_at = Instant::now();
    loop {
        let v3 = replica.state().v3_status();
        // A compaction is in progress until the old versions have been reclaimed.
        if started_at.elapsed() < SETTLING_TIME || v3.reclaimed < v3.compacted {
            release_freed_memory();
        }
        sleep(PROMPT_RELEASE_INTERVAL).await;
    }
}

/// The warnings logged since the latest reminder, or since the shortage last became worse.
struct Warned {
    /// 0 if memory is low, 1 if the heaviest writers are rejected, and 2 if memory is full.
    severity: u8,
    causes: BTreeSet<Option<String>>,
    logged_at: Instant,
    seen_at: Instant,
}

struct Peer {
    client: Rc<InquiryClient>,
    request: Option<JoinHandle<Option<CapacityReport>>>,
    report: Option<CapacityReport>,
}

impl Peer {
    /// Returns the peer's latest report, and keeps one request in flight.
    fn refresh(&mut self) -> Option<CapacityReport> {
        if let Some(finished) = self.request.take_if(|request| request.is_finished()) {
            self.report = finished.now_or_never().and_then(Result::ok).flatten();
        }
        let client = self.client.clone();
        self.request.get_or_insert_with(|| spawn_background(async move { client.room().await }));
        self.report
    }

    /// Discards the peer's report and request in flight, so that no stale report is used later.
    fn forget(&mut self) {
        (self.request, self.report) = (None, None);
    }
}
