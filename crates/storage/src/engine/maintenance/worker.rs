//! The storage engine's background thread. Simulated stores run without it.
//!
//! It calls `Maintenance::tidy` for one bounded step at a time, such as preallocating space or
//! *cleaning* (compacting) a file, and pauses in between. Once a second it *marks*: it records in
//! the manifest file how far the log is durable. It skips `tidy` while the log is *displaced*,
//! which means that its directory was deleted, moved or mounted over.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::engine::append::{Shared, State};
use crate::engine::error::Error;
use crate::engine::file_system::displacement::DirectoryChecks;
use crate::engine::maintenance::{Done, Maintenance, lock};

/// How often the manifest records the durable end of the log, and how often the thread checks that
/// the log is still at its path.
const MARK_EVERY: Duration = Duration::from_secs(1);

/// How often the thread checks whether the read snapshots that block cleaning have ended.
const POLL_VIEWS_EVERY: Duration = Duration::from_millis(10);

/// A handle to the thread, which stops when this is dropped.
pub struct Worker {
    is_ending: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Worker {
    pub fn start(shared: Arc<Shared>, tasks: Arc<Mutex<Maintenance>>) -> std::io::Result<Worker> {
        let is_ending = Arc::new(AtomicBool::new(false));
        let ends = is_ending.clone();
        let run = move || {
            let (mut marked, mut sightings) = (Instant::now(), DirectoryChecks::default());
            while !ends.load(Ordering::Acquire) {
                // Let blocked writers take the lock first. It is unfair, so they could starve.
                while shared.blocked_writers.load(Ordering::Relaxed) > 0 {
                    thread::sleep(Duration::from_micros(100));
                }
                let began = Instant::now();
                let done = if marked.elapsed() >= MARK_EVERY {
                    marked = began;
                    if let Some(is_displaced) = sightings.judge(shared.is_in_place().ok()) {
                        shared.displacement.set(is_displaced);
                    }
                    lock(&tasks).mark_periodically().map(|()| Done::Step)
                } else if shared.displacement.is_displaced() {
                    shared.check().map(|()| Done::Nothing)
                } else {
                    lock(&tasks).tidy()
                };
                if let Ok(Done::Step | Done::UrgentStep) = done {
                    lock(&tasks).note(began.elapsed());
                }
                match done {
                    Ok(Done::UrgentStep) => {}
                    Ok(Done::Blocked) => thread::park_timeout(POLL_VIEWS_EVERY),
                    Ok(Done::Step) => {
                        let has_readers = shared.has_readers.swap(false, Ordering::Relaxed);
                        let factor = pause_factor(&shared.lock(), has_readers);
                        thread::park_timeout(MARK_EVERY.min(began.elapsed() * factor));
                    }
                    // Retry later if the disk is full. Writers detect a full disk on their own.
                    Ok(Done::Nothing) | Err(Error::Full { .. }) => thread::park_timeout(MARK_EVERY),
                    // The open files may be the only copy now, so they must stay readable.
                    Err(_) if shared.check().is_ok() && shared.notice_lost_files() => {}
                    Err(error) => {
                        let error = shared.fail(error);
                        if let Some(handler) = shared.on_failure.get() {
                            handler(error);
                        }
                        thread::park_timeout(MARK_EVERY);
                    }
                }
            }
            // Record the log's durable end once more. A failure only leaves the older record there.
            let _ = lock(&tasks).mark();
        };
        let thread = thread::Builder::new().name("log upkeep".into()).spawn(run)?;
        Ok(Worker { is_ending, thread: Some(thread) })
    }

    /// Wakes the thread, so that it checks immediately for work.
    pub fn wake(&self) {
        self.thread.iter().for_each(|thread| thread.thread().unpark());
    }
}

/// How long to pause after a step, as a multiple of its duration, to leave disk and CPU to clients.
/// With 19, maintenance takes 5% of the time; with 2, a third.
fn pause_factor(state: &State, has_readers: bool) -> u32 {
    // `idle_marks` counts the marks since the last commit.
    let has_writers = state.idle_marks == 0;
    match has_readers {
        // Only readers are active and no defragmentation was requested, so there is no hurry.
        true if !has_writers && state.cleans_upto.is_none() => 19,
        false if state.is_idle() => 0,
        _ => 2,
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.is_ending.store(true, Ordering::Release);
        self.wake();
        // Wait for the current step to end. The thread has already reported any error.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}
