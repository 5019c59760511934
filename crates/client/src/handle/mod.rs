//! A client that is `Send` and `Clone`. A thread owns the connections, locks and watchers, and the
//! handles only pass calls to it. `keys.rs` has the calls on keys.

mod keys;
mod lock;
mod watch;

use std::rc::Rc;
use std::sync::Arc;
use std::{io, thread};

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::task::LocalSet;

pub use self::lock::LockHandle;
pub use self::watch::WatchHandle;
use crate::Connection;
use crate::connection::pool::Pool;

/// The most requests on keys that are in flight at once, each on a connection of its own.
const MAX_REQUESTS: usize = 64;
const HAS_PANICKED: &str = "the client's thread has panicked";

type Job = Box<dyn FnOnce(Rc<Pool>) -> LocalBoxFuture<'static, ()> + Send>;

/// A client for keys, watches and locks that any number of tasks and threads can share.
///
/// Its methods are those of [`Connection`], and must be called within a tokio runtime with timers.
/// Up to 64 requests run at once, and further ones wait before their timeout begins. A write may
/// take effect even if its future is dropped.
///
/// ```
/// use std::time::Duration;
///
/// use client::{Connection, Handle};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// // No node listens on this port.
/// let store = Handle::spawn(|| Connection::new("http://127.0.0.1:1", Duration::from_secs(5)))?;
/// let clone = store.clone();
/// let error = tokio::spawn(async move { clone.set("color", "green").await }).await?.unwrap_err();
/// assert!(error.may_pass() && !error.is_unknown());
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Handle {
    jobs: mpsc::UnboundedSender<Job>,
    requests: Arc<Semaphore>,
}

impl Handle {
    /// Starts the client's thread, which calls `connect` once. All requests, locks and watches use
    /// the nodes and settings of that connection. The thread ends when the last handle is dropped.
    pub fn spawn(connect: impl FnOnce() -> Connection + Send + 'static) -> io::Result<Handle> {
        let (jobs, mut queued) = mpsc::unbounded_channel::<Job>();
        // If the thread cannot start, no runtime must be dropped here, which panics in a task.
        let (give_runtime, runtime) = oneshot::channel::<Runtime>();
        thread::Builder::new().name("gryadka-client".into()).spawn(move || {
            let Ok(runtime) = runtime.blocking_recv() else { return };
            let tasks = LocalSet::new();
            tasks.spawn_local(async move {
                let pool = Rc::new(Pool::new(connect()));
                while let Some(job) = queued.recv().await {
                    tokio::task::spawn_local(job(pool.clone()));
                }
            });
            runtime.block_on(tasks);
        })?;
        give_runtime.send(Builder::new_current_thread().enable_all().build()?).expect(HAS_PANICKED);
        Ok(Handle { jobs, requests: Arc::new(Semaphore::new(MAX_REQUESTS)) })
    }

    /// Runs `job` as a task of the client's thread.
    fn start(&self, job: impl AsyncFnOnce(Rc<Pool>) + Send + 'static) {
        let job: Job = Box::new(move |pool| async move { job(pool).await }.boxed_local());
        self.jobs.send(job).expect(HAS_PANICKED);
    }

    /// Runs `work` to its end on the client's thread, and returns its result.
    async fn request<T: Send + 'static>(
        &self,
        work: impl AsyncFnOnce(&mut Connection) -> T + Send + 'static,
    ) -> T {
        let permit = self.requests.clone().acquire_owned().await.expect("it is never closed");
        let (reply, result) = oneshot::channel();
        self.start(async move |pool| {
            // The caller may have stopped waiting.
            let _ = reply.send(pool.lend(work).await);
            drop(permit);
        });
        result.await.expect(HAS_PANICKED)
    }
}
