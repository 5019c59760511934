//! The threads that serve client connections, next to the main thread's consensus loop.
//!
//! Each runs an event loop of its own. A connection stays on the thread that it was placed on, so
//! its state needs no locks.

mod per_thread;

use std::io;
use std::sync::{Arc, LazyLock, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use config::Threads;
use os::{lock, spawn_background};
use prometheus::{CounterVec, IntGauge, IntGaugeVec, register_counter_vec, register_int_gauge_vec};
use service::consensus::handoff;
use service::node::context::Context;
use tokio::runtime::{Builder, Runtime, RuntimeMetrics};
use tokio::sync::mpsc;

pub use self::per_thread::PerThread;
use super::error::StartError;

/// How often the load of the threads is measured.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// A connection thread's stack size. It equals the main thread's, which may run the same handlers.
const STACK_BYTES: usize = 8 << 20;
/// How long a thread for blocking work may be idle before it exits. Each such thread holds about 2
/// MiB of freed memory. Jobs rotate among the threads, so with Tokio's default of 10 s, a few jobs
/// per second would keep all of them alive.
const BLOCKING_KEEP_ALIVE: Duration = Duration::from_millis(100);

static CONNECTIONS: LazyLock<IntGaugeVec> = LazyLock::new(|| {
    let help = "Open client sockets of a connection thread.";
    register_int_gauge_vec!("gryadka_thread_connections", help, &["thread"])
        .expect("it is registered once")
});

static BUSY_SECONDS: LazyLock<CounterVec> = LazyLock::new(|| {
    let help = "Time that a connection thread has spent working instead of waiting.";
    register_counter_vec!("gryadka_thread_busy_seconds_total", help, &["thread"])
        .expect("it is registered once")
});

type Job = Box<dyn FnOnce() + Send>;

/// The event loops that serve a listener's connections. Dropping the pool stops its threads, which
/// closes their connections.
pub struct Pool {
    /// Empty if the caller's event loop serves the connections.
    threads: Vec<mpsc::UnboundedSender<Job>>,
    balancer: Balancer,
}

impl Pool {
    /// Serves on the caller's event loop.
    pub fn local() -> Pool {
        Pool { threads: Vec::new(), balancer: Balancer::new(1, Vec::new()) }
    }

    /// Starts the threads that the setting or the available cores call for, and adds them to
    /// `handles`. Join them only after the actors have stopped, because the threads' blocking tasks
    /// may wait for an actor.
    pub fn start(
        context: &Arc<Context>,
        handles: &mut Vec<JoinHandle<()>>,
    ) -> Result<Pool, StartError> {
        let (node, setting) = (&context.config.deployment.node, context.config.deployment.threads);
        // This respects the affinity mask and cgroup quotas.
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let count = setting.unwrap_or(Threads::for_cores(cores)).get();
        let source = if setting.is_some() { "configured" } else { "default" };
        let role = match count {
            1 => "the consensus loop serves clients",
            _ => "they serve clients beside the consensus loop",
        };
        log::info!("{node}: threads: {count} ({source}, {cores} cores available); {role}");
        if count == 1 {
            return Ok(Pool::local());
        }
        let (mut threads, mut gauges, mut runtimes) = (Vec::new(), Vec::new(), Vec::new());
        for number in 1..=count {
            let (name, (sender, jobs)) = (format!("client-{number}"), mpsc::unbounded_channel());
            let (handle, runtime) = start_thread(context.clone(), &name, jobs)
                .map_err(|error| StartError::Thread { of: "client connections".into(), error })?;
            handles.push(handle);
            threads.push(sender);
            gauges.push(CONNECTIONS.with_label_values(&[&name]));
            runtimes.push((runtime, BUSY_SECONDS.with_label_values(&[&name])));
        }
        spawn_background(measure(runtimes));
        Ok(Pool { threads, balancer: Balancer::new(count, gauges) })
    }

    /// The number of threads in addition to the caller's.
    pub fn size(&self) -> usize {
        self.threads.len()
    }

    pub fn balancer(&self) -> Balancer {
        self.balancer.clone()
    }

    /// Runs `serve` as a task on each event loop, with its own queue. Returns the queues' senders,
    /// indexed by [`Placement::thread`].
    pub fn spawn_on_each<T: Send + 'static, F: Future<Output = ()> + 'static>(
        &self,
        capacity: usize,
        serve: impl Fn(mpsc::Receiver<T>) -> F + Send + Sync + 'static,
    ) -> Vec<mpsc::Sender<T>> {
        let serve = Arc::new(serve);
        let start = |index| {
            let (serve, (sender, queue)) = (serve.clone(), mpsc::channel(capacity));
            let job = move || drop(spawn_background(serve(queue)));
            match self.threads.get::<usize>(index) {
                // Ignore a failed send: only a panic ends a thread early, and it exits the process.
                Some(thread) => drop(thread.send(Box::new(job))),
                None => job(),
            }
            sender
        };
        (0..self.size().max(1)).map(start).collect()
    }
}

/// The runtime of an event loop that serves clients.
pub(super) fn new_runtime() -> io::Result<Runtime> {
    Builder::new_current_thread().enable_all().thread_keep_alive(BLOCKING_KEEP_ALIVE).build()
}

/// Starts an event loop that runs `jobs`, and exits when that channel closes.
fn start_thread(
    context: Arc<Context>,
    name: &str,
    mut jobs: mpsc::UnboundedReceiver<Job>,
) -> io::Result<(JoinHandle<()>, RuntimeMetrics)> {
    let (report, started) = std::sync::mpsc::channel();
    let thread = std::thread::Builder::new().name(name.to_owned()).stack_size(STACK_BYTES);

    let handle = thread.spawn(move || {
        let releasing = context.keep_releasing();
        let runtime = match new_runtime() {
            Ok(runtime) => runtime,
            Err(error) => return drop(report.send(Err(error))),
        };
        drop(report.send(Ok(runtime.metrics())));
        actix::System::with_tokio_rt(|| runtime).block_on(async {
            handoff::attach();
            spawn_background(releasing);
            while let Some(job) = jobs.recv().await {
                job();
            }
        });
    })?;
    Ok((handle, started.recv().map_err(io::Error::other)??))
}

/// Exports the busy time that each runtime records anyway, so measuring costs requests nothing.
async fn measure(runtimes: Vec<(RuntimeMetrics, prometheus::Counter)>) {
    let mut totals = vec![Duration::ZERO; runtimes.len()];
    loop {
        tokio::time::sleep(SAMPLE_INTERVAL).await;
        for ((runtime, counter), previous) in runtimes.iter().zip(&mut totals) {
            let total = runtime.worker_total_busy_duration(0);
            counter.inc_by(total.saturating_sub(std::mem::replace(previous, total)).as_secs_f64());
        }
    }
}

/// Gives each new connection to the thread with the fewest. All listeners of a pool share it.
#[derive(Clone)]
pub struct Balancer {
    connections: Arc<Mutex<Vec<usize>>>,
    gauges: Arc<[IntGauge]>,
}

impl Balancer {
    fn new(threads: usize, gauges: Vec<IntGauge>) -> Balancer {
        Balancer { connections: Arc::new(Mutex::new(vec![0; threads])), gauges: gauges.into() }
    }

    pub fn place(&self) -> Placement {
        let mut connections = lock(&self.connections);
        let thread = (0..connections.len()).min_by_key(|it| connections[*it]).unwrap_or(0);
        connections[thread] += 1;
        self.gauges.get(thread).inspect(|gauge| gauge.inc());
        Placement { thread, balancer: self.clone() }
    }
}

/// Counts a connection on its thread until it is dropped.
pub struct Placement {
    thread: usize,
    balancer: Balancer,
}

impl Placement {
    pub fn thread(&self) -> usize {
        self.thread
    }
}

impl Drop for Placement {
    fn drop(&mut self) {
        lock(&self.balancer.connections)[self.thread] -= 1;
        self.balancer.gauges.get(self.thread).inspect(|gauge| gauge.dec());
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn occasional_jobs_do_not_keep_the_threads_of_a_burst_alive() {
        thread_local!(static HELD: Cell<Option<Arc<Barrier>>> = const { Cell::new(None) });
        let runtime = new_runtime().unwrap();
        let burst = Arc::new(Barrier::new(16));
        for burst in vec![burst.clone(); 16] {
            runtime.spawn_blocking(move || {
                burst.wait();
                HELD.set(Some(burst));
            });
        }
        let have_ended = (0..600).any(|_| {
            runtime.block_on(runtime.spawn_blocking(|| ())).unwrap();
            std::thread::sleep(Duration::from_millis(100));
            Arc::strong_count(&burst) < 5
        });
        assert!(have_ended);
    }

    #[test]
    fn a_connection_goes_to_the_thread_with_the_fewest() {
        let balancer = Balancer::new(3, Vec::new());
        let mut open = Vec::from_iter((0..5).map(|_| balancer.place()));
        assert_eq!(Vec::from_iter(open.iter().map(Placement::thread)), [0, 1, 2, 0, 1]);
        open.retain(|placement| placement.thread() != 1);
        let later = [(); 3].map(|()| balancer.place());
        assert_eq!(later.each_ref().map(Placement::thread), [1, 1, 2]);
    }
}
