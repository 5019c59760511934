//! The key commands (`gryadkactl get`, `put` and so on), and `gryadkactl debug`.
//!
//! `main` parses a key command and calls `perform`, and `cli::boxed` does the work. A command's
//! `Effect` is the harm that it could do to the wrong cluster, and decides how strictly the cluster
//! must be named.

use std::fs::File;
use std::io::{Read, stdin};
use std::num::NonZeroU16;
use std::time::Duration;

use bytes::Bytes;
use cli::{ClusterHandle, ControlError, KeyCommand, KeyError, KeyFormat, Timeouts, boxed};
use client::Endpoint;
use config::{Cluster, EXIT_BAD_CONFIG};
use futures::future::LocalBoxFuture;
use gryadka::process::{fail, parse_duration};
use mvcc::MAX_REQUEST_BYTES;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use structopt::StructOpt;

use crate::connection::cluster_file::ClusterFile;
use crate::connection::credentials::variable;
use crate::connection::hints;
use crate::connection::nodes::Nodes;
use crate::connection::settings::{Settings, admin_urls};
use crate::connection::variables::Effect;
use crate::runtime;

#[derive(StructOpt)]
pub struct Target {
    #[structopt(flatten)]
    nodes: Nodes,
    #[structopt(
        long,
        help = "Total timeout, including retries on other nodes (default: 10s) \
                [env: GRYADKA_TIMEOUT=]",
        value_name = "TIME",
        parse(try_from_str = parse_duration)
    )]
    timeout: Option<Duration>,
}

#[derive(StructOpt)]
pub struct KeyOptions {
    #[structopt(flatten)]
    target: Target,
    /// Output format: simple (default; adds a newline to text values), raw (exact bytes), json
    /// or table. In json, v2 keys have U+FFFD for invalid UTF-8, and v3 keys are in base64
    #[structopt(short = "w", long, alias = "write-out", value_name = "FORMAT")]
    write: Option<KeyFormat>,
}

#[derive(StructOpt)]
pub struct DebugOptions {
    #[structopt(flatten)]
    cluster: ClusterFile,
    /// For `debug key`, the key. Then, optionally, the admin address as IP PORT (default: the
    /// nodes in the cluster file)
    #[structopt(name = "ADDRESS")]
    address: Vec<String>,
}

impl KeyOptions {
    /// Returns these options with the output format `raw`.
    pub fn raw(self) -> KeyOptions {
        KeyOptions { write: Some(KeyFormat::Raw), ..self }
    }
}

impl Target {
    pub fn settings(&self, effect: Effect) -> Settings {
        self.nodes.settings_with(effect, Timeouts::within(self.timeout()))
    }

    /// The timeout from the options, else from `GRYADKA_TIMEOUT`, else from etcdctl's variable.
    /// That variable applies only if no option or `GRYADKA_` variable names the nodes.
    fn timeout(&self) -> Duration {
        let etcdctls = self.nodes.follows_etcdctl().then_some("ETCDCTL_COMMAND_TIMEOUT");
        let ours = self
            .timeout
            .or(self.nodes.command_timeout())
            .or_else(|| duration_variable("GRYADKA_TIMEOUT"));
        ours.or_else(|| duration_variable(etcdctls?)).unwrap_or(DEFAULT_REQUEST_TIMEOUT)
    }
}

/// The time in an environment variable, if that is set. Exits if it is invalid.
pub fn duration_variable(name: &str) -> Option<Duration> {
    let invalid = |why| fail(EXIT_BAD_CONFIG, format!("{name}: {why}"));
    Some(parse_duration(&variable(name)?).unwrap_or_else(invalid))
}

fn cluster(file: &ClusterFile) -> Cluster {
    Cluster::load(&file.choose(Effect::Reads)).unwrap_or_else(|error| fail(EXIT_BAD_CONFIG, error))
}

/// Reads a value argument: the text itself, a file for `@FILE`, or standard input for `-`.
///
/// This must not be a structopt parser: those run twice, and a pipe can be read only once.
pub fn value(name: &str, given: &str) -> Bytes {
    read_value(given).unwrap_or_else(|why| {
        fail(EXIT_BAD_CONFIG, format!("error: Invalid value for '<{name}>': {why}"))
    })
}

fn read_value(given: &str) -> Result<Bytes, String> {
    let source: Box<dyn Read> = match given.strip_prefix('@') {
        Some(path) => Box::new(File::open(path).map_err(|error| format!("{path}: {error}"))?),
        None if given == "-" => Box::new(stdin()),
        None => return Ok(given.to_owned().into()),
    };
    let mut value = Vec::new();
    // Read one byte over the limit, so that an oversized value is rejected, not truncated.
    let read = source.take(MAX_REQUEST_BYTES as u64 + 1).read_to_end(&mut value);
    read.map_err(|error| format!("{given}: {error}"))?;
    match value.len() > MAX_REQUEST_BYTES {
        true => Err(format!("the value exceeds {MAX_REQUEST_BYTES} bytes")),
        false => Ok(value.into()),
    }
}

const DEFAULT_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs a key command and exits.
pub fn perform(options: &KeyOptions, command: KeyCommand) -> ! {
    perform_with_ttl(options, command, None)
}

/// Runs a key command and exits. A put makes its key expire after `ttl`, if that is given.
pub fn perform_with_ttl(options: &KeyOptions, command: KeyCommand, ttl: Option<Duration>) -> ! {
    let effect = match command {
        KeyCommand::Get(_) | KeyCommand::Save(..) | KeyCommand::List { .. } => Effect::Reads,
        KeyCommand::Put(..)
        | KeyCommand::Swap(..)
        | KeyCommand::Delete(_)
        | KeyCommand::Increment(_) => Effect::Writes,
        KeyCommand::DeleteAll { .. } | KeyCommand::DeletePrefix { .. } => Effect::Destroys,
    };
    let format = options.write.unwrap_or(KeyFormat::Simple);
    let perform =
        async |cluster: &ClusterHandle| boxed::perform(cluster, command, format, ttl).await;
    let hint = async |cluster: &ClusterHandle, key: &str| boxed::hint_at_v3(cluster, key).await;
    let interrupted = "interrupted; the outcome is unknown";
    run_with_hint(&options.target, effect, perform, hint, interrupted)
}

/// Runs a key command and exits. If the key is missing, `hint` may report that the other keyspace
/// (v2 or v3) has it. `interrupted` is the message for Ctrl-C.
pub fn run_with_hint(
    target: &Target,
    effect: Effect,
    command: impl AsyncFnOnce(&ClusterHandle) -> Result<(), KeyError>,
    hint: impl AsyncFnOnce(&ClusterHandle, &str) -> Option<String>,
    interrupted: &str,
) -> ! {
    let settings = target.settings(effect);
    let explained = async {
        let cluster = open(&settings, effect).await;
        let cluster = cluster.map_err(|error| (error.exit_status(), error.to_string()))?;
        let Err(error) = command(&cluster).await else { return Ok(()) };
        let hint = match &error {
            KeyError::Absent(key) => hint(&cluster, key).await.map(|hint| format!(", but {hint}")),
            _ => None,
        };
        Err((error.exit_status(), format!("{error}{}", hint.unwrap_or_default())))
    };
    runtime::run_boxed(Box::pin(explained), interrupted)
}

/// Opens the cluster. The future is boxed, so that it is not compiled again for each command.
fn open(
    settings: &Settings,
    effect: Effect,
) -> LocalBoxFuture<'_, Result<ClusterHandle, KeyError>> {
    Box::pin(async move {
        if effect != Effect::Destroys {
            return Ok(settings.handle().await);
        }
        settings.open_destructive().await.map_err(|error| match error {
            ControlError::Refused(mismatch) => KeyError::Failed(mismatch),
            error => error.into(),
        })
    })
}

/// Prints a node's internal state, and exits.
pub fn debug(options: &DebugOptions, variable: &str) -> ! {
    let (mut path, mut address) = (String::new(), &options.address[..]);
    if variable == "key" {
        let Some((key, rest)) = address.split_first() else {
            fail(EXIT_BAD_CONFIG, "give the key: gryadkactl debug key KEY")
        };
        let key = utf8_percent_encode(key, NON_ALPHANUMERIC);
        (path, address) = (format!("/copies?key={key}"), rest);
    }
    let path = match variable {
        "key" => path,
        "all" => "/debug".to_owned(),
        name => format!("/debug/{}", utf8_percent_encode(name, NON_ALPHANUMERIC)),
    };
    let urls: Vec<String> = match address {
        [] => admin_urls(&cluster(&options.cluster)),
        [ip, port] => match port.parse::<NonZeroU16>() {
            Ok(port) => match authority(ip, port).parse::<Endpoint>() {
                Ok(endpoint) => vec![endpoint.url().to_owned()],
                Err(error) => fail(EXIT_BAD_CONFIG, error),
            },
            Err(_) => fail(EXIT_BAD_CONFIG, format!("{port:?} is not a port; use 1 to 65535")),
        },
        _ => fail(EXIT_BAD_CONFIG, "give the admin listener as IP PORT"),
    };
    let shown = async {
        if urls.is_empty() {
            return Err(KeyError::Silent(
                "no node of the cluster file has an admin listener".into(),
            ));
        }
        let cluster = ClusterHandle::at(urls);
        hints::expect_listeners(&cluster, "admin");
        // On Raft, each node knows only its own copy, so `debug key` asks all of them.
        boxed::debug(&cluster, &path, variable == "key").await
    };
    runtime::run(shown, KeyError::exit_status, "interrupted")
}

fn authority(host: &str, port: NonZeroU16) -> String {
    match host.parse::<std::net::Ipv6Addr>() {
        Ok(address) => format!("[{address}]:{port}"),
        Err(_) => format!("{host}:{port}"),
    }
}
