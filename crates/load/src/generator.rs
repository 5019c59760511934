//! Runs a load: its clients, its clock and its output.
//!
//! The `LoadGenerator` actor runs the clients as tasks on its own thread, and shares the counters
//! with them. Its mailbox holds nothing but [`Stop`], so no message delays the per-second output.
//!
//! The plan's `LoadFormat` selects both the output and the workload. With `Counters`, clients race
//! for shared keys on random nodes, and each *row* of results is a client. Otherwise
//! (*increments*), each connection increments a key of its own on one node, and each row is a node.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::time::{Duration, Instant};

use actix::prelude::*;
use client::Endpoint;
use config::LoadFormat;
use futures::channel::oneshot;
use rand::rngs::SmallRng;
use tokio::task::JoinHandle;

use super::counters::CounterClient;
use super::lines::{header, line};
use super::{Counts, LoadPlan, LoadReport, SharedTally, Tally, increments};
use crate::driver::Client;

/// Runs a [`LoadPlan`], printing one line per second and a summary at the end.
pub struct LoadGenerator {
    plan: LoadPlan,
    started: Instant,
    /// The number of full seconds that have been reported so far.
    second: u64,
    tally: SharedTally,
    clients: Vec<JoinHandle<()>>,
    /// For each node or client, whether its last second with any results had only failures.
    silent: Vec<bool>,
    /// The writes of each row in each second, if the plan sets `keeps_seconds`.
    seconds: Vec<Vec<u64>>,
    output_error: Option<io::ErrorKind>,
    report: Option<oneshot::Sender<LoadReport>>,
}

/// Ends the run; the summary and the report follow.
#[derive(Message, Debug, Clone, Copy)]
#[rtype(result = "()")]
pub struct Stop;

/// A run that was started. Dropping it ends the run.
#[derive(Debug)]
pub struct LoadHandle {
    address: Addr<LoadGenerator>,
    report: oneshot::Receiver<LoadReport>,
}

impl LoadHandle {
    /// Ends the run.
    pub fn stop(&self) {
        self.address.do_send(Stop);
    }

    /// Waits for the run to end. Returns `None` if its arbiter stopped first. Do not call it again
    /// after it has returned.
    pub async fn report(&mut self) -> Option<LoadReport> {
        (&mut self.report).await.ok()
    }
}

impl Drop for LoadHandle {
    fn drop(&mut self) {
        self.stop();
    }
}

impl LoadGenerator {
    /// Starts a run on this arbiter.
    pub fn start_on(arbiter: &ArbiterHandle, plan: LoadPlan) -> LoadHandle {
        let (sender, report) = oneshot::channel();
        let new = move |_: &mut Context<LoadGenerator>| LoadGenerator::new(plan, sender);
        LoadHandle { address: LoadGenerator::start_in_arbiter(arbiter, new), report }
    }

    fn new(plan: LoadPlan, report: oneshot::Sender<LoadReport>) -> LoadGenerator {
        let names = plan.row_names();
        let silent = vec![false; names.len()];
        let tally = Tally::new(names);
        LoadGenerator {
            plan,
            started: Instant::now(),
            second: 0,
            tally: Rc::new(RefCell::new(tally)),
            clients: Vec::new(),
            silent,
            seconds: Vec::new(),
            output_error: None,
            report: Some(report),
        }
    }

    fn spawn_increments(&self) -> Vec<JoinHandle<()>> {
        let per_node = self.plan.connections;
        let client = |index: usize| {
            let row = index / per_node;
            let client = self.client(&self.plan.endpoints[row]);
            let key = increments::key_of(index);
            actix::spawn(increments::run(client, key, self.tally.clone(), row))
        };
        (0..self.plan.endpoints.len() * per_node).map(client).collect()
    }

    fn spawn_counters(&self) -> Vec<JoinHandle<()>> {
        let client = |row: usize| {
            let endpoints = self.plan.endpoints.iter();
            let nodes = endpoints.map(|endpoint| self.client(endpoint)).collect();
            let rng = rand::make_rng::<SmallRng>();
            let client = CounterClient::new(nodes, self.plan.keys, rng);
            actix::spawn(client.run(self.tally.clone(), row))
        };
        (0..self.plan.clients).map(client).collect()
    }

    fn client(&self, endpoint: &Endpoint) -> Client {
        Client::new(self.plan.api, endpoint.url(), self.plan.request_timeout)
    }

    /// Schedules a wake-up for the next full second or the end of the run. Times are measured from
    /// the start, so that delays do not accumulate.
    fn sleep(&mut self, ctx: &mut Context<Self>) {
        let next_second = Duration::from_secs(self.second + 1);
        let wake_after = self.plan.duration.unwrap_or(next_second).min(next_second);
        let pause = wake_after.saturating_sub(self.started.elapsed());
        ctx.run_later(pause, Self::wake);
    }

    fn wake(&mut self, ctx: &mut Context<Self>) {
        if self.started.elapsed() >= Duration::from_secs(self.second + 1) {
            self.second += 1;
            self.print_second();
        }
        let next_second = Duration::from_secs(self.second + 1);
        // After a late wake-up, keep going until every full second of the run has been printed.
        let has_passed = |duration| self.started.elapsed() >= duration && next_second > duration;
        let is_over = self.plan.duration.is_some_and(has_passed);
        if is_over || self.output_error.is_some() {
            ctx.stop();
        } else {
            self.sleep(ctx);
        }
    }

    fn print_second(&mut self) {
        let rows = self.tally.borrow_mut().take_second();
        if self.plan.keeps_seconds {
            self.seconds.push(rows.iter().map(|row| row.writes).collect());
        }
        if !self.plan.quiet {
            let now = jiff::ZonedDateTime::now().datetime();
            let text = line(self.plan.format, self.second, &rows, now) + &self.changes(&rows);
            self.print(&text);
        }
    }

    /// Returns a line for each node that has stopped or resumed responding. The counters workload
    /// gets none, because its rows are clients.
    fn changes(&mut self, rows: &[Counts]) -> String {
        let nodes = match self.plan.format {
            LoadFormat::Totals | LoadFormat::Perseus => &self.plan.endpoints[..],
            LoadFormat::Counters => &[],
        };
        let mut lines = String::new();
        for ((node, row), silent) in nodes.iter().zip(rows).zip(&mut self.silent) {
            let is_silent = match (row.writes, row.errors()) {
                // No iteration ended in this second, so the state is unchanged.
                (0, 0) => *silent,
                (writes, _) => writes == 0,
            };
            if is_silent != *silent {
                *silent = is_silent;
                let what = if is_silent { "does not answer" } else { "answers again" };
                lines += &format!("# {} {what}\n", node.name());
            }
        }
        lines
    }

    fn print(&mut self, text: &str) {
        let output = &mut self.plan.output;
        let written = output.write_all(text.as_bytes()).and_then(|()| output.flush());
        if let Err(error) = written {
            self.output_error = Some(error.kind());
        }
    }
}

impl Actor for LoadGenerator {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        if !self.plan.quiet {
            self.print(&header(&self.plan));
        }
        self.started = Instant::now();
        self.clients = match self.plan.format {
            LoadFormat::Totals | LoadFormat::Perseus => self.spawn_increments(),
            LoadFormat::Counters => self.spawn_counters(),
        };
        self.sleep(ctx);
    }

    fn stopped(&mut self, _: &mut Context<Self>) {
        for client in &self.clients {
            client.abort();
        }
        let mut report = self.tally.borrow().report(self.started.elapsed());
        if self.output_error.is_none() {
            self.print(&report.summary(self.plan.format));
        }
        report.output_error = self.output_error;
        report.seconds = std::mem::take(&mut self.seconds);
        if let Some(sender) = self.report.take() {
            // The send fails only if the `LoadHandle` was dropped, so that nobody wants the report.
            let _ = sender.send(report);
        }
    }
}

impl Handler<Stop> for LoadGenerator {
    type Result = ();

    fn handle(&mut self, _: Stop, ctx: &mut Context<Self>) {
        ctx.stop();
    }
}
