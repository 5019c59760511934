//! Notices that the whole process was paused, as by SIGSTOP, a suspended VM or heavy swapping.
//!
//! A request that waited through a pause looks new, although its client may have given up long ago.

use std::sync::LazyLock;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use redis_commands::pipeline::Pause;
use rustix::time::{ClockId, clock_gettime};
use tokio::sync::Notify;

const TICK: Duration = Duration::from_millis(250);
/// The shortest gap between ticks that counts as a pause.
const PAUSE_MS: u64 = 1000;
/// How long after a pause the kernel may take to deliver the data that was sent during it.
const BACKLOG: Duration = TICK;

static TICKED_MS: AtomicU64 = AtomicU64::new(0);
static RESUMED_MS: AtomicU64 = AtomicU64::new(0);
static SETTLED: Notify = Notify::const_new();

/// A moment, on a clock that also runs while the machine is suspended.
#[derive(Clone, Copy)]
pub struct BootInstant(u64);

impl BootInstant {
    pub fn now() -> BootInstant {
        BootInstant(now().as_millis() as u64)
    }

    /// Whether the process has been paused since this moment.
    pub fn precedes_pause(self) -> bool {
        resumed_ms(now_ms()) > self.0
    }

    /// Whether the process has been paused since this moment, or within `margin` before it.
    pub fn is_near_pause(self, margin: Duration) -> bool {
        let resumed = resumed_ms(now_ms());
        resumed > 0 && resumed + margin.as_millis() as u64 > self.0
    }
}

/// The time on the clock of [`BootInstant`].
pub fn now() -> Duration {
    LazyLock::force(&HAS_TICKS);
    boot_time()
}

fn boot_time() -> Duration {
    let time = clock_gettime(ClockId::Boottime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// The latest pause before `now`, if there was one.
pub fn latest(now: Duration) -> Option<Pause> {
    let resumed_at = Duration::from_millis(resumed_ms(now.as_millis() as u64));
    (!resumed_at.is_zero()).then_some(Pause { resumed_at, settled_at: resumed_at + BACKLOG })
}

/// Resolves one tick after the next pause ends, when the data sent during it has been delivered.
pub async fn settled() {
    SETTLED.notified().await;
}

/// Whether the thread that detects pauses has started. It is a dedicated thread, so that a busy
/// event loop is not mistaken for a pause.
static HAS_TICKS: LazyLock<bool> = LazyLock::new(|| {
    TICKED_MS.store(now_ms(), SeqCst);
    let ticks = || loop {
        std::thread::sleep(TICK);
        let now = now_ms();
        let previous = TICKED_MS.load(SeqCst);
        if now.saturating_sub(previous) > PAUSE_MS {
            RESUMED_MS.store(now, SeqCst);
        }
        TICKED_MS.store(now, SeqCst);
        if previous == RESUMED_MS.load(SeqCst) {
            SETTLED.notify_waiters();
        }
    };
    let started = std::thread::Builder::new().name("pauses".into()).spawn(ticks);
    started.inspect_err(|error| log::error!("pauses will go unnoticed: {error}")).is_ok()
});

/// When the latest pause ended, or 0. An overdue tick means that a pause is ending at `now`.
fn resumed_ms(now: u64) -> u64 {
    match *HAS_TICKS && now.saturating_sub(TICKED_MS.load(SeqCst)) > PAUSE_MS {
        true => now,
        false => RESUMED_MS.load(SeqCst),
    }
}

fn now_ms() -> u64 {
    boot_time().as_millis() as u64
}
