//! A thread that runs all blocking steps of one long job.
//!
//! Tokio would spread the steps over its blocking threads, and each thread retains the memory freed
//! on it. A snapshot would leave 20 MiB there, which could take a leader over its memory limit.

use std::sync::mpsc;
use std::{io, thread};

use tokio::sync::oneshot;

use super::snapshot::Blocking;

type Step = Box<dyn FnOnce() + Send>;

/// Runs steps in order. Its thread ends when it is dropped. In a simulation it has no thread.
pub struct Worker(Option<mpsc::Sender<Step>>);

impl Worker {
    pub fn start(name: &str, blocking: Blocking) -> io::Result<Worker> {
        if matches!(blocking, Blocking::AtOnce) {
            return Ok(Worker(None));
        }
        let (sender, steps) = mpsc::channel::<Step>();
        thread::Builder::new().name(name.into()).spawn(|| steps.into_iter().for_each(|it| it()))?;
        Ok(Worker(Some(sender)))
    }

    pub async fn run<T: Send + 'static>(
        &self,
        step: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let Some(steps) = &self.0 else { return step() };
        let (sender, result) = oneshot::channel();
        // If the thread has panicked, the step is dropped, and `result` fails.
        let _ = steps.send(Box::new(move || drop(sender.send(step()))));
        result.await.map_err(io::Error::other)?
    }
}

#[cfg(test)]
mod tests {
    use futures::future::try_join_all;

    use super::*;

    #[tokio::test]
    async fn all_steps_run_on_one_other_thread_unless_they_are_simulated() {
        for (blocking, is_inline) in [(Blocking::OnThreads, false), (Blocking::AtOnce, true)] {
            let worker = Worker::start("test", blocking).unwrap();
            let steps = (0..20).map(|_| worker.run(|| Ok(thread::current().id())));
            let mut threads = try_join_all(steps).await.unwrap();
            threads.dedup();
            assert_eq!((threads.len(), threads[0] == thread::current().id()), (1, is_inline));
        }
    }
}
