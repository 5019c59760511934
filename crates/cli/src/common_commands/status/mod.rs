//! `gryadkactl status`: collects a `Report` from each node (`probe.rs`), waits until the nodes are
//! ready, and prints the reports (`table.rs`). Start at `show`.

mod acceptors;
pub(crate) mod clients;
pub(crate) mod debug;
mod links;
mod probe;
pub(crate) mod repair;
mod report;
pub(crate) mod summary;
mod survey;
mod table;
pub(crate) mod top;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use client::Endpoint;
use config::{Cluster, Deployment};
use futures::future::join_all;

use self::acceptors::note_acceptors;
use self::probe::{status_at, status_of};
pub(crate) use self::report::Report;
use crate::error::ControlError;
use crate::output::format::Format;
use crate::output::{is_output_closed, redraw, say};

const POLL: Duration = Duration::from_millis(200);
/// How many more times `--wait` polls when all nodes are ready but some still report problems.
const SETTLING_POLLS: u32 = 10;
/// How long the members may take to notice that one of them has crashed.
const DETECTION_TIME: Duration = Duration::from_millis(2500);

/// How to show the status.
#[derive(Clone, Copy)]
pub struct StatusOptions {
    /// How long to wait until all nodes are ready.
    pub within: Duration,
    /// The interval at which to repeat.
    pub watch: Option<Duration>,
    /// The output format.
    pub format: Format,
    /// Whether lines about the whole cluster follow the table.
    pub has_summary: bool,
    /// Whether to find the other members and the largest prefix, unlike a health check.
    pub discovers: bool,
    /// How long a node may take to respond.
    pub timeout: Duration,
}

/// Prints the status of each node in a cluster file. Fails if a node is not ready or rejects
/// writes, or if the nodes belong to different clusters.
pub async fn show_status_of(cluster: &Cluster, options: StatusOptions) -> Result<(), ControlError> {
    let nodes: Vec<&Deployment> = cluster.in_order().collect();
    let survey = async || {
        let mut statuses =
            join_all(nodes.iter().map(|node| status_of(node, options.timeout))).await;
        note_acceptors(&nodes, &mut statuses, options.timeout).await;
        summary::note_copies(&nodes, &mut statuses);
        statuses
    };
    show(survey, options).await
}

/// Prints the status of the nodes at these client addresses and of the other members, as
/// [`show_status_of`] does.
pub async fn show_status_at(
    endpoints: &[Endpoint],
    options: StatusOptions,
) -> Result<(), ControlError> {
    let StatusOptions { timeout, discovers, .. } = options;
    let survey = async || {
        let given = endpoints.iter().map(|it| status_at(it.name(), it.url(), timeout));
        match discovers {
            true => survey::with_other_members(endpoints, given, timeout).await,
            false => join_all(given).await,
        }
    };
    show(survey, options).await
}

/// Polls until the nodes are ready and no repair or other problem is pending, or `within` has
/// passed. It also waits briefly while the summary still counts a crashed node as serving. It then
/// prints the reports, and either repeats (`watch`) or returns the first reason to fail.
async fn show(
    survey: impl AsyncFn() -> Vec<Report>,
    StatusOptions { within, watch, format, has_summary, discovers, .. }: StatusOptions,
) -> Result<(), ControlError> {
    let (began, mut settling_polls) = (Instant::now(), 0);
    loop {
        let mut statuses = survey().await;
        let away = statuses.iter().filter(|it| it.ready == Some(false));
        let waits_for = Vec::from_iter(away.map(|it| it.node.clone()));
        let is_settling = settling_polls < SETTLING_POLLS && summary::has_problems(&statuses);
        settling_polls += u32::from(waits_for.is_empty() && is_settling);
        // With one node and no `--wait`, this is a health check, which ignores repairs and
        // corruption. A failure could get the node stopped while it still serves and the quorum
        // needs it.
        let is_health_check = statuses.len() == 1 && within.is_zero();
        let mut checked = statuses.iter().filter(|_| !is_health_check);
        let is_repairing = checked.clone().any(|it| it.status.repair.is_in_progress);
        let damaged = checked.find(|it| it.status.repair.scrub.damage.is_some());
        let damaged = damaged.map(|it| it.node.clone());
        let is_healing = is_settling || is_repairing || damaged.is_some();
        let prints_summary_once = has_summary && watch.is_none() && matches!(format, Format::Table);
        let is_summary_stale = prints_summary_once && summary::counts_dead_node(&statuses);
        if (!waits_for.is_empty() || is_healing) && began.elapsed() < within
            || is_summary_stale && began.elapsed() < DETECTION_TIME
        {
            tokio::time::sleep(POLL).await;
            continue;
        }
        if discovers && has_summary {
            survey::note_largest_prefix(&mut statuses).await;
        }
        let mismatch = cluster_mismatch(&statuses);
        let mut lines = table::render(&statuses, format, has_summary);
        if let Some(pause) = watch {
            lines.extend(mismatch.filter(|_| matches!(format, Format::Table)));
            redraw(&lines);
            if is_output_closed() {
                return Ok(());
            }
            tokio::time::sleep(pause).await;
            continue;
        }
        say(&lines.join("\n"));
        if let Some(mismatch) = mismatch {
            return Err(ControlError::NotNow(mismatch));
        }
        let failure = match waits_for[..] {
            [] if is_repairing => Some("a repair is under way".into()),
            [] => summary::why_writes_fail(&statuses, !within.is_zero())
                .or(damaged.map(|node| format!("the store of {node} is damaged"))),
            _ => Some(format!("not ready: {}", waits_for.join(", "))),
        };
        return failure.map_or(Ok(()), |why| Err(ControlError::NotNow(why)));
    }
}

fn cluster_mismatch(statuses: &[Report]) -> Option<String> {
    let mut clusters: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for status in statuses {
        if let Some(id) = &status.cluster_id {
            clusters.entry(id).or_default().push(&status.node);
        }
    }
    let each = clusters.iter().map(|(id, nodes)| format!("{id} ({})", nodes.join(", ")));
    (clusters.len() > 1).then(|| {
        format!(
            "cluster ID mismatch: the nodes belong to clusters {}; stop the nodes of the \
             obsolete cluster",
            each.collect::<Vec<_>>().join(" and ")
        )
    })
}
