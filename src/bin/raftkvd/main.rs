//! `raftkvd`: a member of a Raft cluster, configured by its command line alone. Its basic options
//! come from etcd's raftexample. `main` turns the `Arguments` into a `Deployment`, the node
//! configuration that `gryadka` reads from a file, and runs it.

mod rebuild;

use std::env;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};

use config::raftkv::CommandLine;
use config::{
    AutoCompaction, Deployment, EXIT_BAD_CONFIG, ElectionTimes, Listen, MemoryBudget, NodeConfig,
    Threads, TlsFiles, raftkv,
};
use gryadka::node::preflight;
use gryadka::process;
use kv::floor::Bump;
use os::address::{BadUrl, HttpUrl};
use structopt::StructOpt;

#[global_allocator]
static ALLOCATOR: os::allocator::Allocator = os::allocator::Allocator;

/// Run a member of a Raft cluster.
///
/// Data is stored in raftkvd-ID, under the working directory. --cluster and --join set the initial
/// membership; after a restart the stored membership applies.
///
/// Listening on a non-loopback address requires TLS and --users, or --insecure.
#[derive(Clone, StructOpt)]
#[structopt(
    name = "raftkvd",
    after_help = "EXAMPLES:
    raftkvd
        runs a single-node cluster that serves clients at http://127.0.0.1:9121
    raftkvd --id 2 --port 22380 --cluster \\
      http://127.0.0.1:12379,http://127.0.0.1:22379,http://127.0.0.1:32379
        runs the second of three members on this machine
    curl -d http://127.0.0.1:42379 http://127.0.0.1:12380/4
    raftkvd --id 4 --join --port 42380 --cluster \\
      1=http://127.0.0.1:12379,4=http://127.0.0.1:42379
        adds a fourth member and starts it
    raftkvd --id 2 --port 22380 --rebuild http://127.0.0.1:12380 --cluster \\
      http://127.0.0.1:12379,http://127.0.0.1:22379,http://127.0.0.1:32379
        replaces member 2, whose data is corrupt, with a new member

EXIT CODES:
    0   clean shutdown, or removed from the cluster
    1   failed to run
    2   invalid or unusable arguments
    69  self-repair has failed too often
    70  a consensus or storage invariant was violated
    74  disk failure"
)]
struct Arguments {
    /// Member ID, 1 or greater (default: 1)
    #[structopt(long, value_name = "ID", parse(try_from_str = raftkv::parse_id))]
    id: Option<u64>,
    /// Member name, which its certificate must contain (default: raftkvd-ID)
    #[structopt(long, value_name = "NAME", parse(try_from_str = raftkv::parse_name))]
    name: Option<String>,
    /// Comma-separated peer URLs, in member ID order or as ID=URL. This member listens at its
    /// own URL, or on all interfaces if that URL has a hostname other than localhost (default:
    /// http://127.0.0.1:9021)
    #[structopt(long, value_name = "URLS")]
    cluster: Option<String>,
    /// Client listen address; 0.0.0.0 means all interfaces (default: 127.0.0.1)
    #[structopt(long, value_name = "IP", parse(try_from_str = raftkv::parse_host))]
    host: Option<IpAddr>,
    /// Client port (default: 9121)
    #[structopt(long, value_name = "PORT", parse(try_from_str = raftkv::parse_port))]
    port: Option<NonZeroU16>,
    /// Also serve the dashboard and the admin API on this port of --host, with the same TLS and
    /// users as clients (default: off)
    #[structopt(long, value_name = "PORT", parse(try_from_str = raftkv::parse_port))]
    dashboard_port: Option<NonZeroU16>,
    /// Join an existing cluster instead of bootstrapping one. Add the member to that cluster
    /// before or after starting it
    #[structopt(long)]
    join: bool,
    /// Delete this member's data, replace it in the cluster with a new member ID, and start as
    /// that member. URL is another member's client URL
    #[structopt(long, value_name = "URL", parse(try_from_str = tcp_url))]
    rebuild: Option<HttpUrl>,
    /// After permanent quorum loss, create a single-member cluster from this member's data and
    /// exit. Then restart without this flag
    #[structopt(long, requires = "yes-i-lose", conflicts_with_all = &["join", "rebuild"])]
    force_new_cluster: bool,
    /// Confirm that writes stored only on other members are lost
    #[structopt(long, requires = "force-new-cluster")]
    yes_i_lose: bool,
    /// Skip at least N indices and revisions, even if the clock requires fewer; with 0, nothing is
    /// skipped and fencing tokens may be reused
    #[structopt(long, value_name = "N", requires = "force-new-cluster", parse(try_from_str = gryadka::recovery::parse_index_bump))]
    bump_index: Option<u64>,
    /// Skip exactly N, so that they can stay within 32 bits; fencing tokens are reused unless N
    /// exceeds the number of later writes
    #[structopt(
        long,
        value_name = "N",
        requires = "force-new-cluster",
        conflicts_with = "bump-index"
    )]
    #[structopt(parse(try_from_str = gryadka::recovery::parse_index_bump))]
    exact_bump: Option<u64>,
    /// Reject clients until `gryadkactl restore` has finished. Give it to every node of a new
    /// cluster; remove it once the cluster is restored
    #[structopt(long, conflicts_with = "force-new-cluster")]
    await_restore: bool,
    /// periodic, revision, or fit, which takes no retention and keeps as much v3 history as fits
    /// (default: fit, or periodic if a retention is set)
    #[structopt(long, value_name = "MODE")]
    auto_compaction_mode: Option<String>,
    /// The v3 history to keep: hours or a duration such as 30m, or a number of revisions.
    /// 0 keeps everything
    #[structopt(long, value_name = "AMOUNT")]
    auto_compaction_retention: Option<String>,
    /// Do not store the parent directories of v2 writes, so that a directory vanishes with its
    /// last key. Give it to every member
    #[structopt(long)]
    implicit_directories: bool,
    /// The healthy member with the highest priority leads; one with 0 only if no other can
    /// (default: 1)
    #[structopt(long, value_name = "N")]
    leader_priority: Option<u32>,
    /// Milliseconds without a leader before an election, from 300 to 50000. For distant members,
    /// use ten round trips (default: 300)
    #[structopt(long, value_name = "MS", parse(try_from_str = parse_election_timeout))]
    election_timeout: Option<u64>,
    /// Write a JSON line for each change and failed login to this file, or to standard output for -
    /// (default: GRYADKA_AUDIT_LOG, else none)
    #[structopt(long, value_name = "PATH")]
    audit_log: Option<PathBuf>,
    /// Memory for requests, responses and events in transit, at least 64 (default: half of
    /// the memory limit, at most 1024)
    #[structopt(long, value_name = "MIB")]
    memory_budget_mib: Option<MemoryBudget>,
    /// Threads that serve clients, 1 to 64; 1 runs everything on one event loop (default:
    /// GRYADKA_THREADS, else one less than the cores, at most 8)
    #[structopt(long, value_name = "N")]
    threads: Option<Threads>,
    /// Replace a store that is corrupt, missing or stale with the others' data (default:
    /// GRYADKA_SELF_REPAIR, else true)
    #[structopt(long, value_name = "BOOL", require_equals = true)]
    self_repair: Option<Option<bool>>,
    /// Log format: text or json (default: text)
    #[structopt(long, value_name = "FORMAT")]
    log_format: Option<process::LogFormat>,
    /// TLS certificate. Enables TLS on all listeners; --cluster URLs must use https
    #[structopt(long, value_name = "FILE", requires_all = &["key-file", "trusted-ca-file"], parse(from_os_str))]
    cert_file: Option<PathBuf>,
    /// TLS private key
    #[structopt(long, value_name = "FILE", requires = "cert-file", parse(from_os_str))]
    key_file: Option<PathBuf>,
    /// Trusted CA certificate
    #[structopt(long, value_name = "FILE", requires = "cert-file", parse(from_os_str))]
    trusted_ca_file: Option<PathBuf>,
    /// Users file, written by `gryadkactl user`; enables authentication
    #[structopt(long, value_name = "FILE", parse(from_os_str))]
    users: Option<PathBuf>,
    /// Allow non-loopback addresses without TLS or authentication
    #[structopt(long)]
    insecure: bool,
    /// Store data in DIR (default: raftkvd-ID)
    #[structopt(long, value_name = "DIR", parse(from_os_str))]
    data_dir: Option<PathBuf>,
}

impl Arguments {
    /// Adds the settings that do not depend on which member this is.
    fn tune(&self, node: &mut Deployment) -> Result<(), String> {
        node.memory_budget = self.memory_budget_mib;
        node.threads = process::threads(self.threads, None);
        node.await_restore = self.await_restore;
        // A repair restarts the process, so `--rebuild` would replace the member again.
        node.self_repair = process::self_repair(self.self_repair, true) && self.rebuild.is_none();
        let admin = self.dashboard_port.map(|port| dashboard_address(&node.listen, port));
        node.listen.admin = admin.transpose()?;

        let raft = &mut node.actors.raft.as_mut().expect("raftkvd runs a replica").settings;
        let retention = self.auto_compaction_retention.as_deref();
        let setting = AutoCompaction::parse(self.auto_compaction_mode.as_deref(), retention);
        raft.auto_compaction = Some(setting.map_err(|why| format!("auto-compaction: {why}"))?);
        raft.implicit_directories = self.implicit_directories;
        raft.priority = self.leader_priority;
        if let Some(max) = self.election_timeout {
            raft.election_ms = ElectionTimes { min: max / 2, max };
            raft.heartbeat_ms = raft.heartbeat_ms.max(max / 10);
        }
        Ok(())
    }

    /// Fills in the defaults of etcd's raftexample. If clap knew them, it would silently use the
    /// default for an option that is given without a value.
    fn command_line(self, program: &'static str) -> CommandLine {
        let files = self.cert_file.zip(self.key_file).zip(self.trusted_ca_file);
        CommandLine {
            tls: files.map(|((cert, key), ca)| TlsFiles { cert, key, ca }),
            users: self.users,
            insecure: self.insecure,
            program,
            id: self.id.unwrap_or(1),
            cluster: self.cluster.unwrap_or_else(|| "http://127.0.0.1:9021".to_owned()),
            host: self.host.unwrap_or(Ipv4Addr::LOCALHOST.into()),
            port: self.port.map_or(9121, NonZeroU16::get),
            join: self.join,
            data_dir: self.data_dir,
        }
    }
}

fn parse_election_timeout(text: &str) -> Result<u64, &'static str> {
    let milliseconds = text.parse().ok().filter(|it| (300..=50_000).contains(it));
    milliseconds.ok_or("expected a whole number from 300 to 50000")
}

/// Returns `raftexample` if the binary was called by that name, and otherwise `raftkvd`. The
/// default data directory is named after the result, so a renamed binary must not change it.
fn program() -> &'static str {
    let called = env::args_os().next().unwrap_or_default();
    match Path::new(&called).file_name() {
        Some(name) if name == "raftexample" => "raftexample",
        _ => "raftkvd",
    }
}

/// Returns the address for `--dashboard-port`. It has the client listener's IP address, so the
/// security check for non-loopback addresses covers it too.
fn dashboard_address(listen: &Listen, port: NonZeroU16) -> Result<SocketAddr, String> {
    let client = listen.client.expect("raftkvd serves clients");
    let address = SocketAddr::new(client.ip(), port.get());
    match address == client || listen.peer == Some(address) {
        true => Err(format!("--dashboard-port: this member uses {address}; use another port")),
        false => Ok(address),
    }
}

fn tcp_url(text: &str) -> Result<HttpUrl, BadUrl> {
    text.parse().and_then(HttpUrl::over_tcp)
}

fn main() {
    gryadka::process::end_on_panic();
    let arguments: Arguments = process::arguments();
    process::start_log(arguments.log_format.unwrap_or_default());
    let line = arguments.clone().command_line(program());
    let tuned = |mut deployment| {
        arguments.tune(&mut deployment).unwrap_or_else(|why| process::fail(EXIT_BAD_CONFIG, why));
        deployment
    };
    let deployment = raftkv::deployment(line.clone());
    let mut deployment =
        tuned(deployment.unwrap_or_else(|why| process::fail(EXIT_BAD_CONFIG, why)));
    deployment.node = arguments.name.clone().unwrap_or(deployment.node);
    process::start_audit_log(arguments.audit_log.as_deref());
    if let Some(cluster) = &arguments.rebuild {
        let rebuilt = actix::System::new().block_on(rebuild::run(line, &deployment, cluster));
        deployment = tuned(rebuilt.unwrap_or_else(|error| process::fail(1, error)));
    }
    if arguments.force_new_cluster && arguments.yes_i_lose {
        let bump = arguments.bump_index.map_or(Bump::DEFAULT, Bump::AtLeast);
        let bump = arguments.exact_bump.map_or(bump, Bump::Exactly);
        let found = actix::System::new().block_on(async {
            preflight(&deployment)?;
            gryadka::recovery::recover(&deployment, bump, |it| log::warn!("{it}"))
        });
        let (cluster, others) = found.unwrap_or_else(|error| process::fail(1, error));
        let others = if others.is_empty() { "none".into() } else { others.join(", ") };
        log::warn!(
            "this is now the only member of the new cluster {cluster}; removed members: {others}; \
             start it without --force-new-cluster"
        );
        gryadka::recovery::describe_loss(&deployment).iter().for_each(|loss| log::warn!("{loss}"));
        // Exit instead of serving. A restart with these flags would lose any writes served now.
        return;
    }
    let mut config = NodeConfig::new(deployment);
    // raftexample's instructions start one member and then three, in the same directories. The
    // first member's data is then a cluster of one, so its start must fail.
    config.member.exits_if_wrongly_alone = true;
    // `false`: do not exit when standard input closes.
    process::run_node(program(), config, false);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_procfile_starts_three_members_of_one_cluster() {
        let procfile = include_str!("../../../configs/Procfile");
        let lines: Vec<&str> = procfile.lines().filter(|line| !line.starts_with('#')).collect();
        assert_eq!(lines.len(), 3);
        for (id, line) in (1..).zip(lines) {
            let command = line.strip_prefix(&format!("raftexample{id}: bin/")).unwrap();
            let arguments = Arguments::from_iter_safe(command.split(' ')).unwrap();
            let node = raftkv::deployment(arguments.command_line("raftexample")).unwrap();
            let raft = node.actors.raft.unwrap();
            assert_eq!((raft.id, raft.members.len()), (id, 3));
            let port = |address: Option<std::net::SocketAddr>| u64::from(address.unwrap().port());
            assert_eq!(port(node.listen.client), id * 10_000 + 2_380);
            assert_eq!(port(node.listen.peer), id * 10_000 + 2_379);
        }
    }

    #[test]
    fn without_arguments_it_is_a_cluster_of_one() {
        let arguments = Arguments::from_iter_safe(["raftkvd"]).unwrap();
        let node = raftkv::deployment(arguments.command_line("raftkvd")).unwrap();
        assert_eq!(node.listen.client, Some("127.0.0.1:9121".parse().unwrap()));
        assert_eq!(node.listen.peer, Some("127.0.0.1:9021".parse().unwrap()));
        assert_eq!(node.data_dir, Path::new("raftkvd-1"));
        assert_eq!(node.listen.admin, None);
        let dashboard = |port| dashboard_address(&node.listen, NonZeroU16::new(port).unwrap());
        assert_eq!(dashboard(8200), Ok("127.0.0.1:8200".parse().unwrap()));
        assert!(dashboard(9121).is_err() && dashboard(9021).is_err());
    }
}
