//! The threads that serve client connections beside the consensus loop.
//!
//! Each runs an event loop of its own. A connection stays on the thread that it was placed on, so
//! its state needs no locks.

mod balance;
mod per_thread;

use std::io;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use prometheus::{CounterVec, IntGauge, IntGaugeVec, register_counter_vec, register_int_gauge_vec};
use tokio::runtime::RuntimeMetrics;
use tokio::sync::mpsc;

use self::balance::{Balance, Ticket};
pub use self::per_thread::PerThread;
use super::error::StartError;
use crate::actors::handoff;
use crate::config::Threads;

/// How often the load of the threads is measured.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// As much as the main thread has, where the same handlers run with one thread.
const STACK_BYTES: usize = 8 << 20;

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

/// The event loops that serve a listener's connections. Dropping it ends its threads, which closes
/// their connections.
pub struct Pool {
    /// Empty if the caller's loop serves.
    threads: Vec<mpsc::UnboundedSender<Job>>,
    balancer: Balancer,
}

impl Pool {
    /// Serves on the caller's event loop.
    pub fn local() -> Pool {
        Pool { threads: Vec::new(), balancer: Balancer::new(1, Vec::new()) }
    }

    /// Starts the threads that the setting or the available cores call for, and adds them to
    /// `handles`. Join them only after the actors have stopped: their blocking tasks may wait for
    /// an actor.
    pub fn start(
        node: &str,
        setting: Option<Threads>,
        handles: &mut Vec<JoinHandle<()>>,
    ) -> Result<Pool, StartError> {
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
            let (handle, runtime) = start_thread(&name, jobs)
                .map_err(|error| StartError::Thread { of: "client connections".into(), error })?;
            handles.push(handle);
            threads.push(sender);
            gauges.push(CONNECTIONS.with_label_values(&[&name]));
            runtimes.push((runtime, BUSY_SECONDS.with_label_values(&[&name])));
        }
        let balancer = Balancer::new(count, gauges);
        actix::spawn(balancer.clone().measure(runtimes));
        Ok(Pool { threads, balancer })
    }

    /// The number of threads beside the caller's.
    pub fn size(&self) -> usize {
        self.threads.len()
    }

    pub fn balancer(&self) -> Balancer {
        self.balancer.clone()
    }

    /// Runs `serve` as a task on each loop, and returns the queues that lead there, indexed by
    /// [`Placement::thread`].
    pub fn spawn_on_each<T: Send + 'static, F: Future<Output = ()> + 'static>(
        &self,
        capacity: usize,
        serve: impl Fn(mpsc::Receiver<T>) -> F + Send + Sync + 'static,
    ) -> Vec<mpsc::Sender<T>> {
        let serve = Arc::new(serve);
        let start = |index| {
            let (serve, (sender, queue)) = (serve.clone(), mpsc::channel(capacity));
            let job = move || drop(actix::spawn(serve(queue)));
            match self.threads.get::<usize>(index) {
                // A thread ends early only by a panic, which ends the process.
                Some(thread) => drop(thread.send(Box::new(job))),
                None => job(),
            }
            sender
        };
        (0..self.size().max(1)).map(start).collect()
    }
}

/// Starts an event loop that runs `jobs`, and ends with them.
fn start_thread(
    name: &str,
    mut jobs: mpsc::UnboundedReceiver<Job>,
) -> io::Result<(JoinHandle<()>, RuntimeMetrics)> {
    let (report, started) = std::sync::mpsc::channel();
    let thread = std::thread::Builder::new().name(name.to_owned()).stack_size(STACK_BYTES);
    let handle = thread.spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = match runtime {
            Ok(runtime) => runtime,
            Err(error) => return drop(report.send(Err(error))),
        };
        drop(report.send(Ok(runtime.metrics())));
        actix::System::with_tokio_rt(|| runtime).block_on(async {
            handoff::attach();
            while let Some(job) = jobs.recv().await {
                job();
            }
        });
    })?;
    Ok((handle, started.recv().map_err(io::Error::other)??))
}

/// Chooses a thread for each new connection. All listeners of a pool share it.
#[derive(Clone)]
pub struct Balancer(Arc<(Mutex<Balance>, Vec<IntGauge>)>);

impl Balancer {
    fn new(threads: usize, gauges: Vec<IntGauge>) -> Balancer {
        Balancer(Arc::new((Mutex::new(Balance::new(threads)), gauges)))
    }

    pub fn place(&self) -> Placement {
        let ticket = self.balance().place(Instant::now());
        self.count(ticket.thread, 1);
        Placement { ticket, balancer: self.clone() }
    }

    fn balance(&self) -> MutexGuard<'_, Balance> {
        self.0.0.lock().expect("a panic exits the process")
    }

    fn count(&self, thread: usize, change: i64) {
        if let Some(gauge) = self.0.1.get(thread) {
            gauge.add(change);
        }
    }

    /// Reads the busy time that each runtime records anyway, so requests pay nothing for it.
    async fn measure(self, runtimes: Vec<(RuntimeMetrics, prometheus::Counter)>) {
        let mut totals = vec![Duration::ZERO; runtimes.len()];
        loop {
            let began = Instant::now();
            tokio::time::sleep(SAMPLE_INTERVAL).await;
            for (thread, (runtime, counter)) in runtimes.iter().enumerate() {
                let total = runtime.worker_total_busy_duration(0);
                let busy = total.saturating_sub(std::mem::replace(&mut totals[thread], total));
                counter.inc_by(busy.as_secs_f64());
                self.balance().observe(thread, busy, began.elapsed());
            }
        }
    }
}

/// Counts a connection on its thread until it is dropped.
pub struct Placement {
    ticket: Ticket,
    balancer: Balancer,
}

impl Placement {
    pub fn thread(&self) -> usize {
        self.ticket.thread
    }
}

impl Drop for Placement {
    fn drop(&mut self) {
        self.balancer.balance().release(self.ticket);
        self.balancer.count(self.ticket.thread, -1);
    }
}
