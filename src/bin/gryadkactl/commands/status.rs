//! `gryadkactl status` and `top`: show the nodes' health, and their live request rates and latency.

use std::time::{Duration, Instant};

use cli::{ControlError, Format, StatusOptions, boxed};
use gryadka::process::parse_duration;
use structopt::StructOpt;

use crate::connection::nodes::Nodes;
use crate::connection::settings::{Chosen, admin_urls};
use crate::connection::variables::Effect;
use crate::runtime;

/// Show the health of all members, and what is wrong
///
/// One endpoint is enough, because the command finds the other members. It names slow disks and
/// links, and the largest v3 prefix if space is short. A container's health check should pass
/// --no-discovery.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl status --endpoints 127.0.0.1:2379
    gryadkactl status --cluster configs/gryadka-cluster.json
    gryadkactl status --cluster cluster.json --wait 30s
        waits until all nodes are ready
    gryadkactl status --cluster cluster.json --watch 1s
        refreshes every second until Ctrl-C

EXIT CODES:
    0  all nodes are ready and healthy
    1  a node is not reached or not ready, has an alarm, a full disk or a corrupt
       store, or is being repaired; or the nodes belong to different clusters
    2  invalid arguments or files")]
pub struct Status {
    #[structopt(flatten)]
    nodes: Nodes,
    /// Wait up to this long for all nodes to be ready
    #[structopt(long, value_name = "TIME", parse(try_from_str = parse_duration))]
    wait: Option<Duration>,
    /// Refresh at this interval
    #[structopt(long, value_name = "TIME", parse(try_from_str = parse_duration))]
    watch: Option<Duration>,
    /// Output format: table or json (default: table)
    #[structopt(short = "w", long, alias = "write-out", value_name = "FORMAT")]
    write: Option<Format>,
    /// Omit the lines about the whole cluster, as does GRYADKA_NO_SUMMARY=1
    #[structopt(long)]
    no_summary: bool,
}

/// Show each member's request rate, latency, sync time and round trip
///
/// `rtt ms` is the round trip to the farthest voter, or on CASPaxos to a quorum. A figure is `-` if
/// there is no recent one. The exit code is 1 if the last sample lacks a member.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl top --endpoints 127.0.0.1:2379
    gryadkactl top --cluster configs/gryadka-cluster.json --every 10s --count 6
        prints six samples per node over one minute")]
pub struct Top {
    #[structopt(flatten)]
    nodes: Nodes,
    /// Sampling interval (default: 1s)
    #[structopt(long, value_name = "TIME", parse(try_from_str = parse_duration))]
    every: Option<Duration>,
    /// Exit after N samples
    #[structopt(long, value_name = "N")]
    count: Option<u64>,
}

/// Shows the status, and exits.
pub fn status(Status { nodes, wait, watch, write, no_summary }: Status) -> ! {
    let is_omitted =
        std::env::var_os("GRYADKA_NO_SUMMARY").is_some_and(|it| !it.is_empty() && it != "0");
    let settings = nodes.waiting(wait.unwrap_or_default()).settings(Effect::Reads);
    let options = StatusOptions {
        within: wait.unwrap_or_default(),
        watch,
        format: write.unwrap_or(Format::Table),
        has_summary: !no_summary && !is_omitted,
        discovers: settings.discovers,
        timeout: settings.timeouts.dial,
    };
    let shown = async {
        match &settings.nodes {
            Chosen::Addresses(_) => {
                let began = Instant::now();
                let endpoints = settings.endpoints(options.within).await;
                // If `--wait` was given, pass on at least 1 ms. A wait of zero would give a single
                // node only a health check, which ignores repairs and corruption.
                let left = options.within.saturating_sub(began.elapsed());
                let within = left.max(options.within.min(Duration::from_millis(1)));
                boxed::show_status_at(&endpoints, StatusOptions { within, ..options }).await
            }
            Chosen::Cluster(cluster) => {
                settings.report(settings.nodes.urls().iter().map(String::as_str).collect());
                boxed::show_status_of(cluster, options).await
            }
        }
    };
    runtime::run(shown, ControlError::exit_status, "interrupted")
}

/// Shows the samples, and exits.
pub fn top(Top { nodes, every, count }: Top) -> ! {
    let every = every.unwrap_or(Duration::from_secs(1));
    let settings = nodes.settings(Effect::Reads);
    let shown = async {
        match &settings.nodes {
            Chosen::Addresses(_) => boxed::show_top_at(&settings.open().await?, every, count).await,
            Chosen::Cluster(cluster) => {
                boxed::show_top_of(&settings.open_at(admin_urls(cluster)).await?, every, count)
                    .await
            }
        }
    };
    runtime::run(shown, ControlError::exit_status, "interrupted")
}
