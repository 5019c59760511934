//! `gryadkactl backup --follow`, and its metrics.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use actix_web::{App, HttpServer, web};
use cli::{ArchiveHealth, ControlError, Retention, boxed, is_stream};
use gryadka::process::parse_duration;
use structopt::StructOpt;

use crate::connection::settings::Settings;
use crate::runtime;

const KEEP: Duration = Duration::from_hours(24);
/// Unless `--full-every` is given, this many full backups are taken per `--keep` period.
const FULLS: u32 = 4;

#[derive(StructOpt)]
pub struct Options {
    /// With --follow, how far back the archive reaches at least (default: 24h)
    #[structopt(long, value_name = "TIME", requires = "follow", parse(try_from_str = parse_duration))]
    keep: Option<Duration>,
    /// With --follow, the time between full backups (default: a quarter of --keep)
    #[structopt(long, value_name = "TIME", requires = "follow", parse(try_from_str = parse_duration))]
    full_every: Option<Duration>,
    /// With --follow, serve Prometheus's /metrics at this address
    #[structopt(long, value_name = "IP:PORT", requires = "follow")]
    metrics: Option<SocketAddr>,
}

/// Keeps an archive until the process is stopped.
pub fn run(settings: &Settings, path: &Path, options: Options) -> ! {
    let keep = options.keep.unwrap_or(KEEP);
    let full_every = options.full_every.unwrap_or(keep / FULLS).max(Duration::from_secs(1));
    let follow = async {
        if is_stream(path) {
            return Err(ControlError::Arguments("--follow needs a directory".into()));
        }
        let health = ArchiveHealth::default();
        if let Some(address) = options.metrics {
            let served = serve(address, health.clone());
            served.map_err(|error| {
                ControlError::Arguments(format!("--metrics {address}: {error}"))
            })?;
        }
        boxed::follow(&settings.open().await?, path, Retention { keep, full_every }, &health).await
    };
    let interrupted = "stopped; run the command again to continue the archive";
    runtime::run(follow, ControlError::exit_status, interrupted)
}

fn serve(address: SocketAddr, health: ArchiveHealth) -> std::io::Result<()> {
    let app = move || {
        let health = health.clone();
        App::new().route("/metrics", web::get().to(move || std::future::ready(health.metrics())))
    };
    let server = HttpServer::new(app).workers(1).max_connections(64).disable_signals();
    actix::spawn(server.bind(address)?.run());
    Ok(())
}
