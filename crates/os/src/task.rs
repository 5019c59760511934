//! Starts the tasks that run in the background, or for rare requests.

use std::pin::Pin;

use tokio::task::{JoinHandle, spawn_local};

/// Starts a task on this thread's event loop, as `actix::spawn` does.
///
/// The task is boxed, so that tokio's code for tasks is compiled once for each type of result, and
/// not once for each caller. That costs an allocation, so frequent requests do not use it.
pub fn spawn_background<T: 'static>(task: impl Future<Output = T> + 'static) -> JoinHandle<T> {
    let task: Pin<Box<dyn Future<Output = T>>> = Box::pin(task);
    spawn_local(task)
}
