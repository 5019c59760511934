//! Measures the memory on a thread of its own, which no busy event loop can delay.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};
use std::{io, thread};

use disk::{MemoryGauge, MemoryStage};

use super::allocator::release_freed_memory;
use super::stages::{Sample, Stages};
use crate::memory::machine;

/// The next sample is taken before growth at this rate could use up the memory.
const FASTEST_BYTES_PER_MS: u64 = 1 << 20;
const MIN_PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// The limit takes several files to read, so it is kept for this many pauses, within this time.
const PAUSES_PER_LIMIT: u32 = 8;
const MAX_LIMIT_AGE: Duration = Duration::from_secs(2);

/// Starts a thread that ends once nobody else holds the gauge.
pub fn start(gauge: &Arc<MemoryGauge>, estimated_bytes: Arc<AtomicU64>) -> io::Result<()> {
    let mut sampler = Sampler {
        groups: machine::groups(Path::new("/")),
        stages: Stages::default(),
        estimated_bytes,
        limit: None,
    };
    sampler.publish(gauge);
    let gauge = Arc::downgrade(gauge);
    let run = move || {
        while let Some(pause) = gauge.upgrade().map(|gauge| sampler.publish(&gauge)) {
            thread::sleep(pause.unwrap_or(MAX_PAUSE));
        }
    };
    thread::Builder::new().name("memory".into()).spawn(run).map(drop)
}

struct Sampler {
    groups: Vec<PathBuf>,
    stages: Stages,
    estimated_bytes: Arc<AtomicU64>,
    /// The limit, and when it was read.
    limit: Option<(u64, Instant)>,
}

impl Sampler {
    /// Returns the time until the next sample. If nothing can be read, the gauge stays as it is.
    fn publish(&mut self, gauge: &MemoryGauge) -> Option<Duration> {
        if gauge.stage() >= MemoryStage::Tight {
            release_freed_memory();
        }
        let mut sample = self.measure()?;
        if self.stages.clone().update(sample) > gauge.stage() {
            // Neither freed memory nor an outdated limit may raise the stage.
            release_freed_memory();
            self.limit = None;
            sample = self.measure()?;
        }
        gauge.set(self.stages.update(sample), sample.used_bytes, sample.limit_bytes);
        let room_bytes = sample.limit_bytes.saturating_sub(sample.used_bytes);
        let pause =
            Duration::from_millis(room_bytes / FASTEST_BYTES_PER_MS).clamp(MIN_PAUSE, MAX_PAUSE);
        self.limit
            .take_if(|(_, at)| at.elapsed() + pause >= MAX_LIMIT_AGE.min(PAUSES_PER_LIMIT * pause));
        Some(pause)
    }

    fn measure(&mut self) -> Option<Sample> {
        let root = Path::new("/");
        let used_bytes = machine::used_bytes(root)?;
        if self.limit.is_none() {
            self.limit =
                Some((machine::available_bytes(root, &self.groups, used_bytes)?, Instant::now()));
        }
        let estimated_bytes = self.estimated_bytes.load(Relaxed);
        Some(Sample { used_bytes, limit_bytes: self.limit?.0.max(1), estimated_bytes })
    }
}
