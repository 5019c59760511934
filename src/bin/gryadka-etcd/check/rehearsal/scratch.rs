//! The rehearsal's private directory, which is removed however the rehearsal ends.

use std::fs::{self, File};
use std::path::PathBuf;

use futures::future::select_all;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use crate::data_directory::layout::{Layout, create_private, failed, remove};

const INTERRUPTED: &str = "the rehearsal was interrupted";

pub struct Scratch {
    pub path: PathBuf,
    is_interrupted: watch::Receiver<bool>,
    /// Keeps a second rehearsal out.
    _lock: File,
}

impl Scratch {
    /// Creates the directory, without the files of a rehearsal that was killed. From now on, a stop
    /// signal does not end the process, but interrupts the rehearsal.
    pub fn create(layout: &Layout) -> Result<Scratch, String> {
        let (path, member) = (layout.rehearsal(), layout.member());
        let lock = File::open(&member).map_err(failed(&member))?;
        lock.try_lock().map_err(|error| format!("another rehearsal may be running: {error}"))?;
        let scratch = Scratch { path, is_interrupted: watch_signals(), _lock: lock };
        remove(&scratch.path).and_then(|()| create_private(&scratch.path))?;
        Ok(scratch)
    }

    /// Runs `work` until it ends, or a signal arrives while it waits.
    pub async fn until_interrupted(
        &self,
        work: impl Future<Output = Result<(), String>>,
    ) -> Result<(), String> {
        let mut is_interrupted = self.is_interrupted.clone();
        tokio::select! {
            biased;
            _ = is_interrupted.wait_for(|it| *it) => Err(INTERRUPTED.into()),
            result = work => result,
        }
    }

    /// Fails after a signal. Work that never waits must call this.
    pub fn check_interruption(&self) -> Result<(), String> {
        if *self.is_interrupted.borrow() { Err(INTERRUPTED.into()) } else { Ok(()) }
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.path) {
            os::terminal::warn(format!(
                "warning: {} was not removed: {error}",
                self.path.display()
            ));
        }
    }
}

/// Installs the handlers, and waits for a signal on another thread, because this one will be busy.
fn watch_signals() -> watch::Receiver<bool> {
    let (sender, receiver) = watch::channel(false);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build();
    let runtime = runtime.expect("an event loop");
    let kinds =
        [SignalKind::interrupt, SignalKind::terminate, SignalKind::hangup, SignalKind::quit];
    let mut signals = {
        let _context = runtime.enter();
        kinds.map(|kind| signal(kind()).expect("a signal handler"))
    };
    std::thread::spawn(move || {
        runtime.block_on(select_all(signals.iter_mut().map(|it| Box::pin(it.recv()))));
        sender.send_replace(true);
    });
    receiver
}
