//! The clocks, the randomness and the blocking threads of a simulated node.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::{Duration, Instant};

use config::{ApiConfig, MemoryBudget, NodeConfig};
use health::capacity::Measurement;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use redis_commands::pipeline::Pause;
use service::limits::admission::Admitter;
use service::node::context::Context;
use service::node::environment::Environment;

/// The true time since 1970 when a run begins.
pub const EPOCH: Duration = Duration::from_secs(1_800_000_000);
/// How long the system takes to deliver what was sent during a pause.
const BACKLOG: Duration = Duration::from_millis(5);
const LONGEST_BLOCKING_MS: u64 = 40;

pub struct Simulated {
    clock: Box<dyn Fn() -> Duration + Send + Sync>,
    paused_until_us: AtomicU64,
    random: Mutex<SmallRng>,
    pub blocking_jobs: AtomicU64,
    /// `None` for a node without a limit.
    pub memory: Mutex<Option<Measurement>>,
}

impl Simulated {
    pub fn new(seed: u64, clock: impl Fn() -> Duration + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Simulated {
            clock: Box::new(clock),
            paused_until_us: 0.into(),
            random: SmallRng::seed_from_u64(seed).into(),
            blocking_jobs: 0.into(),
            memory: None.into(),
        })
    }

    /// The limits of a node whose requests may take this long.
    pub fn admitter(self: &Arc<Self>, timeout: Duration, api: ApiConfig) -> Arc<Admitter> {
        let mut config =
            NodeConfig { api, request_timeout: Some(timeout), ..NodeConfig::default() };
        config.deployment.memory_budget = Some(MemoryBudget::MIN);
        Admitter::new(Context::new(config, self.clone()).into())
    }

    pub fn note_pause_until(&self, end: Duration) {
        self.paused_until_us.fetch_max(end.as_micros() as u64, Relaxed);
    }
}

impl Environment for Simulated {
    fn now(&self) -> Duration {
        (self.clock)()
    }

    fn latest_pause(&self, now: Duration) -> Option<Pause> {
        let resumed_at = Duration::from_micros(self.paused_until_us.load(Relaxed)).min(now);
        (!resumed_at.is_zero()).then_some(Pause { resumed_at, settled_at: resumed_at + BACKLOG })
    }

    fn unix_ms(&self) -> i64 {
        (EPOCH + self.now()).as_millis() as i64
    }

    /// Scripts take no time, so that a seed repeats itself.
    fn thread_clock(&self) -> fn() -> Instant {
        static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
        || *ORIGIN
    }

    fn memory(&self) -> Option<Measurement> {
        *self.memory.lock().unwrap()
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        self.random.lock().unwrap().fill(bytes);
    }

    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) {
        self.blocking_jobs.fetch_add(1, Relaxed);
        let delay_ms = self.random.lock().unwrap().random_range(0..LONGEST_BLOCKING_MS);
        tokio::task::spawn_local(async move {
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            work();
        });
    }
}
