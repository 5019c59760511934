//! Per-node state: the node's settings, limits, clients and environment, and its knowledge of its
//! peers. A node has one `Context`, which constructors receive.
//!
//! Each `Limit` is a semaphore that clients share fairly. The other fields are mostly state that
//! one part of the node sets, and that requests or health checks read.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, SystemTime};

use config::NodeConfig;
pub use config::{DEFAULT_REQUEST_TIMEOUT, MAX_TIMEOUT};
use kv::RequestError;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::clients::{Limit, Registry, SlowLog};
use crate::limits::accountant::Accountant;
use crate::memory::{Calls, Memory};
use crate::node::clocks::Clocks;
use crate::node::environment::{Environment, System};
use crate::node::round_trips::RoundTrips;

/// Each byte of a value extends the timeout by this, because large writes are slow on a busy disk.
const TIME_PER_BYTE: Duration = Duration::from_micros(3);
/// If a link is slow or distant, a value of at least `LARGE_BYTES` gets `SLOW_TIME_PER_BYTE`
/// instead. That is enough to reach the leader and then a follower at 1 Mbit/s.
const LARGE_BYTES: usize = 32 << 10;
const SLOW_TIME_PER_BYTE: Duration = Duration::from_micros(24);
/// The maximum number of gRPC streams of one kind.
pub(crate) const MAX_STREAMS: usize = 65_536;

pub struct Context {
    pub config: NodeConfig,
    pub environment: Arc<dyn Environment>,
    pub clients: Arc<Registry>,
    pub slow_log: SlowLog,
    /// The other members' wall clocks.
    pub clocks: Clocks,
    pub distances: RoundTrips,
    memory: Memory,
    /// Decides whether memory, disk and quota have room for a client's write.
    pub accountant: Accountant,
    /// Caps the number of small calls in flight by the free memory, through the limits it tracks.
    pub calls: Calls,
    /// Limits lease renewals forwarded by other members, which may have far more memory than this
    /// node, and so admit more renewals than it can hold.
    pub forwarded_renewals: Limit,
    /// The watchers of all APIs.
    pub watchers: Limit,
    /// Limits watch streams and the calls that wait for a lock or an election, by available memory.
    pub waiters: Limit,
    /// When the node last began to close connections for memory, and their heap bytes at that time.
    pub(crate) closing: Mutex<Option<(Duration, u64)>>,
    /// Limits the other gRPC streams, such as lease renewals, which must work when memory is full.
    pub streams: Limit,
    /// The threads that encode and decode large messages.
    pub codec_threads: Limit,
    /// Limits concurrent backups, because each reads all keys.
    pub backups: Limit,
    /// Allows one rescan of all keys at a time, a step of a CASPaxos membership change.
    pub rescans: Limit,
    /// The status of the latest scrub, a check of all checksums of the store.
    pub scrub: Mutex<health::status::Scrub>,
    /// Whether the data directory has a backup that was taken before a repair or a recovery.
    pub keeps_safety_copy: AtomicBool,
    /// Whether the node could not restart with the certificate files that it has now.
    pub has_unusable_certificates: AtomicBool,
    /// Whether another replica has called this one since the process started.
    pub is_called: AtomicBool,
    /// Canceled when a stopping node gives up on its requests in flight, for lack of a quorum.
    pub abandoned: CancellationToken,
    /// Set if a peer has the data of an earlier cluster. Clients then get this advice instead of
    /// the error that asks for a restore.
    pub survivor_advice: OnceLock<String>,
    /// On a learner that has caught up at least once, the time up to which it has every write.
    pub complete_until: Mutex<Option<SystemTime>>,
}

/// The context of a real node.
impl From<NodeConfig> for Context {
    fn from(config: NodeConfig) -> Context {
        let system = System::new(config.memory_limit_bytes);
        Context::new(config, Arc::new(system))
    }
}

impl Default for Context {
    fn default() -> Context {
        NodeConfig::default().into()
    }
}

impl Context {
    pub fn new(config: NodeConfig, environment: Arc<dyn Environment>) -> Context {
        let (calls, clients) = (Calls::default(), Arc::default());
        Context {
            memory: Memory::new(config.deployment.memory_budget, &clients),
            config,
            forwarded_renewals: calls.track(Limit::with_unbounded_queue(u32::MAX as usize)),
            calls,
            clocks: Clocks::new(environment.clone()),
            environment,
            clients,
            slow_log: SlowLog::default(),
            distances: RoundTrips::default(),
            accountant: Accountant::default(),
            watchers: Limit::new(100_000),
            waiters: Limit::new(MAX_STREAMS),
            closing: Mutex::default(),
            streams: Limit::new(MAX_STREAMS),
            codec_threads: Limit::with_unbounded_queue(4),
            backups: Limit::new(2),
            rescans: Limit::new(1),
            scrub: Mutex::default(),
            keeps_safety_copy: AtomicBool::default(),
            has_unusable_certificates: AtomicBool::default(),
            is_called: AtomicBool::default(),
            abandoned: CancellationToken::new(),
            survivor_advice: OnceLock::new(),
            complete_until: Mutex::default(),
        }
    }

    pub fn memory(&self) -> &Memory {
        &self.memory
    }

    /// How long a command may take.
    pub fn timeout(&self) -> Duration {
        self.config.request_timeout.unwrap_or(DEFAULT_REQUEST_TIMEOUT)
    }

    /// How long a command with a value of this size may take.
    pub(crate) fn timeout_for(&self, bytes: usize) -> Duration {
        let is_slow = bytes >= LARGE_BYTES && self.distances.has_slow_link();
        let time_per_byte = if is_slow { SLOW_TIME_PER_BYTE } else { TIME_PER_BYTE };
        self.timeout() + time_per_byte * bytes as u32
    }

    /// Runs a request's task on the current event loop, until it ends or is abandoned. Its clients
    /// then see their reply channels close, which means that a write's outcome is unknown.
    pub(crate) fn spawn_request(&self, task: impl Future<Output = ()> + 'static) {
        actix::spawn(self.abandoned.clone().run_until_cancelled_owned(task));
    }

    pub(crate) fn random<const BYTES: usize>(&self) -> [u8; BYTES] {
        let mut bytes = [0; BYTES];
        self.environment.fill_random(&mut bytes);
        bytes
    }

    /// Runs work on a thread that may block. `held`, such as a permit, is dropped only when the
    /// work is done, even if the caller is canceled. It fails only if the node stops.
    pub async fn blocking<T: Send + 'static>(
        &self,
        held: impl Send + 'static,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, RequestError> {
        let (reply, result) = oneshot::channel();
        self.environment.spawn_blocking(Box::new(move || {
            let output = work();
            drop(held);
            let _ = reply.send(output);
        }));
        result.await.map_err(|_| RequestError::Stopping)
    }
}
