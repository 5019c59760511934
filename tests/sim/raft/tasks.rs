//! Spawns the simulation's own tasks.

use futures::FutureExt;
use tokio::task::JoinHandle;

/// Boxes the future, so that tokio's task code is compiled once for each type of result, rather than
/// once for each caller.
pub fn spawn_local<T: 'static>(work: impl Future<Output = T> + 'static) -> JoinHandle<T> {
    tokio::task::spawn_local(work.boxed_local())
}
