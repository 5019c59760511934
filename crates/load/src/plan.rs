//! The settings of a load run.

use std::fmt;
use std::io::Write;
use std::time::Duration;

use client::Endpoint;
use config::LoadFormat;

use crate::driver::Api;

/// The target, workload and output of a load run.
pub struct LoadPlan {
    /// The nodes to send requests to. There must be at least one.
    pub endpoints: Vec<Endpoint>,
    /// The protocol that clients use.
    pub api: Api,
    /// The output format, which also selects the workload.
    pub format: LoadFormat,
    /// The connections per node in the increments workload; at least 1.
    pub connections: usize,
    /// The number of clients in the counters workload; at least 1.
    pub clients: usize,
    /// The number of keys in the counters workload; at least 1.
    pub keys: usize,
    /// How long to run; `None` runs until stopped.
    pub duration: Option<Duration>,
    /// How long one request may take.
    pub request_timeout: Duration,
    /// Prints only the summary.
    pub quiet: bool,
    /// Whether the report keeps per-second counts, whose memory grows with the run's length.
    pub keeps_seconds: bool,
    /// Where the lines and the summary go.
    pub output: Box<dyn Write + Send>,
}

impl LoadPlan {
    /// Creates a plan with the upstream defaults: endless increments, one connection per node, and
    /// a timeout of one second.
    pub fn new(endpoints: Vec<Endpoint>, output: Box<dyn Write + Send>) -> LoadPlan {
        LoadPlan {
            endpoints,
            api: Api::EtcdV2,
            format: LoadFormat::Totals,
            connections: 1,
            clients: 3,
            keys: 9,
            duration: None,
            request_timeout: Duration::from_secs(1),
            quiet: false,
            keeps_seconds: false,
            output,
        }
    }

    /// The row names: nodes for the increments workload, and clients for the counters workload.
    pub(crate) fn row_names(&self) -> Vec<String> {
        match self.format {
            LoadFormat::Totals | LoadFormat::Perseus => {
                self.endpoints.iter().map(|endpoint| endpoint.name().to_owned()).collect()
            }
            LoadFormat::Counters => (1..=self.clients).map(|client| format!("c{client}")).collect(),
        }
    }
}

impl fmt::Debug for LoadPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LoadPlan")
            .field("endpoints", &self.endpoints)
            .field("format", &self.format)
            .field("duration", &self.duration)
            .finish_non_exhaustive()
    }
}
