//! The background thread that maintains a log of real files.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::error::Error;
use crate::maintenance::{Done, Maintenance, lock};
use crate::shared::{Shared, State};

/// How often the manifest records the durable end of the log.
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
            let mut marked = Instant::now();
            while !ends.load(Ordering::Acquire) {
                // The lock is not fair: back-to-back steps would starve a writer.
                while shared.blocked_writers.load(Ordering::Relaxed) > 0 {
                    thread::sleep(Duration::from_micros(100));
                }
                let began = Instant::now();
                let done = if marked.elapsed() >= MARK_EVERY {
                    marked = began;
                    lock(&tasks).mark_periodically().map(|()| Done::Step)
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
                    // A full disk is retried later. Writers notice it themselves.
                    Ok(Done::Nothing) | Err(Error::Full { .. }) => thread::park_timeout(MARK_EVERY),
                    Err(error) => {
                        let error = shared.fail(error);
                        if let Some(handler) = shared.on_failure.get() {
                            handler(error);
                        }
                        thread::park_timeout(MARK_EVERY);
                    }
                }
            }
            // If this fails, the manifest only records an earlier frame as durable.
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

/// The pause after a step, as a multiple of its time. Clients need the disk and the processor too.
fn pause_factor(state: &State, has_readers: bool) -> u32 {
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
        // The thread stops after its current step, and has already reported any error.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}
