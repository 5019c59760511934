//! Adds commands to the node's latency histogram.

use std::cell::RefCell;
use std::time::Duration;

use foldhash::HashMap;
use prometheus::Histogram;

use crate::frontend::Metrics;
use crate::frontend::outcome::Outcome;

/// The histograms that one thread has used, by command and outcome.
pub(super) struct CommandMetrics {
    node: Metrics,
    histograms: RefCell<HashMap<[&'static str; 2], Histogram>>,
}

impl CommandMetrics {
    pub fn new(node: Metrics) -> Self {
        CommandMetrics { node, histograms: RefCell::default() }
    }

    pub fn record(&self, command: &'static str, outcome: Outcome, took: Duration) {
        let labels = ["redis", command, outcome.label()];
        let mut histograms = self.histograms.borrow_mut();
        let histogram = histograms.entry([command, outcome.label()]);
        histogram.or_insert_with(|| self.node.latency(labels)).observe(took.as_secs_f64());
        self.node.warn_if_slow(labels, took);
    }
}
