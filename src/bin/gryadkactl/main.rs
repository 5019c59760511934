//! `gryadkactl`: the operator's tool. These files parse the command line, and the `cli` crate does
//! the work. Start at `Command` below; `connection` decides which cluster a command addresses.

mod chart;
mod commands;
mod connection;
mod etcdctl;
mod runtime;

use std::path::PathBuf;
use std::time::Duration;

use cli::{KeyCommand, is_stream, say};
use config::EXIT_BAD_CONFIG;
use gryadka::process::{self, fail, input_path, named_path};
use structopt::StructOpt;
use structopt::clap::{AppSettings, Shell};

#[global_allocator]
static ALLOCATOR: os::allocator::Allocator = os::allocator::Allocator;

#[derive(StructOpt)]
#[structopt(
    name = "gryadkactl",
    about = "Command-line client and administration tool for gryadka clusters.

It connects as etcdctl does, by default to 127.0.0.1:2379. On gryadka-etcd:

    gryadkactl status                  # the members, and what is wrong
    gryadkactl put color blue
    gryadkactl get color
    gryadkactl lock report -- date     # runs a command while it holds a lock
    gryadkactl history color           # lists the changes, with their revisions
    gryadkactl revert color --to 2 --yes --endpoints 127.0.0.1:2379
    gryadkactl du                      # which prefixes have the space
    gryadkactl backup today.backup

get, put, del, ls, watch, lock and elect use etcdctl's v3 keys, unless the
server has the v2 API on. `gryadkactl v3 get` and so on always use them.",
    after_help = "COMMANDS BY TASK:
    Use keys             get, put, cas, del, incr, ls, watch, v3
    Coordinate           lock, elect
    Undo                 history, revert
    Set up               deploy, check, certs, user, completions
    Inspect              status, top, du, clients, debug, scrub, log
    Change the cluster   acceptors, upgrade, chaos
    Back up and recover  backup, restore, abort-restore, recover
    Move data            import, import-etcd, export-etcd, compare

EXAMPLES:
    gryadkactl get --endpoints 127.0.0.1:2379,127.0.0.2:2379 color
    gryadkactl status --cluster cluster.json
        for the nodes of a cluster file, which the server `gryadka` uses

EXIT CODES:
    0  success
    1  failure: no node responded, or a file or the output could not be written
    2  invalid arguments or files
    3  key not found; for administrative commands: the operation was rejected
    4  compare failed, or incr found a value it cannot increment
    5  unknown outcome: the write may or may not take effect

ENVIRONMENT:
    GRYADKA_CACERT             trusted CA certificate, such as certs/ca.pem
    GRYADKA_TOKEN              authentication token
    GRYADKA_CERT, GRYADKA_KEY  client certificate and key, instead of a token
    GRYADKA_PLAINTEXT_TOKEN=1  send the token to other hosts even without TLS

    Without --cluster and --endpoints, GRYADKA_CLUSTER names the nodes, or else
    GRYADKA_ENDPOINTS. Every command fails if the two name different clusters.
    A command that writes also fails if ETCDCTL_ENDPOINTS names another one.

    Without --cluster, --endpoints and their variables, a command connects as
    etcdctl does: to ETCDCTL_ENDPOINTS or else 127.0.0.1:2379. ETCDCTL_CACERT,
    ETCDCTL_CERT, ETCDCTL_KEY, ETCDCTL_USER and ETCDCTL_PASSWORD supply the
    credentials that the options and the variables above leave out. For nodes
    that you name yourself, see docs/reference/gryadkactl.md.

    Commands that take --endpoints also take these options of etcdctl:
    --command-timeout, --debug, --insecure-transport=false, --auth-jwt-token,
    --insecure-skip-tls-verify, --keepalive-time and --keepalive-timeout."
)]
enum Command {
    /// Generate each node's deployment file from a cluster file
    #[structopt(after_help = "EXAMPLES:
    gryadkactl deploy configs/gryadka-cluster.json
        writes deployment/p1.json, deployment/p2.json and deployment/p3.json
    gryadkactl deploy configs/gryadka-redis-cluster.json a1 p2
        writes deployment/p2.json and deployment/a1/redis.conf
    gryadkactl deploy cluster.json --out /etc/gryadka
        writes all files into /etc/gryadka")]
    Deploy {
        /// The cluster file
        #[structopt(name = "CLUSTER.json", parse(from_os_str = input_path))]
        cluster: PathBuf,
        /// Nodes and acceptors to generate files for (default: all)
        #[structopt(name = "NAME")]
        names: Vec<String>,
        /// Output directory (default: deployment)
        #[structopt(long, name = "DIR", parse(try_from_str = named_path))]
        out: Option<PathBuf>,
    },
    Chart(chart::Arguments),
    Check(commands::check::Arguments),
    Certs(commands::certificates::Certificates),
    User(commands::user::Arguments),
    Status(commands::status::Status),
    Top(commands::status::Top),
    Du(commands::usage::Arguments),
    /// Get the value of a key
    Get {
        #[structopt(flatten)]
        options: commands::keys::KeyOptions,
        /// The key
        #[structopt(name = "KEY")]
        key: String,
        /// Write the exact bytes of the value to FILE; - is standard output
        #[structopt(
            short,
            long,
            value_name = "FILE",
            conflicts_with = "write",
            parse(from_os_str)
        )]
        output: Option<PathBuf>,
    },
    /// Set the value of a key
    #[structopt(setting = AppSettings::AllowNegativeNumbers, after_help = "EXAMPLES:
    gryadkactl put color green
    gryadkactl put --ttl 30s services/web/a host-a:80
    gryadkactl put photo @cat.jpg
    date | gryadkactl put now -")]
    Put {
        #[structopt(flatten)]
        options: commands::keys::KeyOptions,
        /// The key
        #[structopt(name = "KEY")]
        key: String,
        /// The value; @FILE reads it from a file, and - from standard input
        #[structopt(name = "VALUE")]
        value: String,
        /// Delete the key after this time, in whole seconds (default: never)
        #[structopt(long, value_name = "TIME", parse(try_from_str = commands::coordination::parse_ttl))]
        ttl: Option<Duration>,
    },
    /// Compare-and-swap: set KEY to NEW if its current value is OLD (v2 only)
    ///
    /// Like put without --ttl, this removes the key's TTL.
    #[structopt(setting = AppSettings::AllowNegativeNumbers)]
    Cas {
        #[structopt(flatten)]
        options: commands::keys::KeyOptions,
        /// The key
        #[structopt(name = "KEY")]
        key: String,
        /// The expected current value; @FILE reads it from a file, and - from standard input
        #[structopt(name = "OLD")]
        old: String,
        /// The new value; also accepts @FILE and -
        #[structopt(name = "NEW")]
        new: String,
    },
    /// Delete a key
    Del {
        #[structopt(flatten)]
        options: commands::keys::KeyOptions,
        /// The key
        #[structopt(name = "KEY")]
        key: String,
        /// Atomically delete the keys that start with KEY (v3 only)
        #[structopt(long, group = "many")]
        prefix: bool,
        /// Treat KEY as a directory and delete it with everything under it, one key at a time (v2
        /// only)
        #[structopt(long, group = "many")]
        recursive: bool,
        /// Skip the confirmation prompt
        #[structopt(long, requires = "many")]
        yes: bool,
    },
    /// List the v3 keys with a prefix, or the v2 keys under a directory
    ///
    /// v2 directories that are empty or have a TTL are listed too, with a trailing slash.
    Ls {
        #[structopt(flatten)]
        options: commands::keys::KeyOptions,
        /// The prefix or directory (default: all keys)
        #[structopt(name = "DIRECTORY")]
        directory: Option<String>,
        /// Include hidden keys, which have a path segment that starts with an underscore (v2 only)
        #[structopt(long)]
        all: bool,
        /// List at most N keys
        #[structopt(long, value_name = "N")]
        limit: Option<u64>,
    },
    /// Atomically increment an integer value; a missing key becomes 1 (v2 only)
    ///
    /// Like put without --ttl, this removes the key's TTL.
    Incr {
        #[structopt(flatten)]
        options: commands::keys::KeyOptions,
        /// The key
        #[structopt(name = "KEY")]
        key: String,
    },
    Watch(commands::coordination::Watch),
    Lock(commands::coordination::Lock),
    Elect(commands::coordination::Elect),
    V3(commands::v3::Command),
    History(commands::undo::History),
    #[structopt(usage = "gryadkactl revert [FLAGS] [OPTIONS] --prefix <PREFIX>... --to <WHEN>
    gryadkactl revert [FLAGS] [OPTIONS] <KEY> --to <WHEN>")]
    Revert(commands::undo::Revert),
    /// Print a node's internal state as JSON
    #[structopt(after_help = "EXAMPLES:
    gryadkactl debug all --cluster configs/gryadka-cluster.json
    gryadkactl debug key color --cluster configs/gryadka-cluster.json
        shows each acceptor's or replica's copy of a key, to find stale ones
    gryadkactl debug acceptors 127.0.0.1 8201
        shows one variable of the node at this admin address")]
    Debug {
        /// `all`, a variable that `all` lists, or `key`
        #[structopt(name = "VARIABLE")]
        variable: String,
        #[structopt(flatten)]
        options: commands::keys::DebugOptions,
    },
    Acceptors(commands::acceptors::Acceptors),
    Chaos(commands::chaos::Chaos),
    Log(commands::log::Log),
    Import(commands::import::Arguments),
    ImportEtcd(commands::import_etcd::Arguments),
    ExportEtcd(commands::backup::ExportEtcd),
    Backup(commands::backup::Backup),
    Restore(commands::backup::Restore),
    AbortRestore(commands::backup::AbortRestore),
    Compare(commands::compare::Arguments),
    Recover(commands::recover::Arguments),
    Clients(commands::clients::Arguments),
    Scrub(commands::scrub::Arguments),
    Upgrade(commands::upgrade::Command),
    /// Generate a shell completion script
    #[structopt(after_help = "EXAMPLES:
    gryadkactl completions bash > /etc/bash_completion.d/gryadkactl
    gryadkactl completions zsh > /usr/share/zsh/vendor-completions/_gryadkactl
    gryadkactl completions fish \\
        > /usr/share/fish/vendor_completions.d/gryadkactl.fish")]
    Completions {
        /// The shell
        #[structopt(name = "SHELL", possible_values = &["bash", "zsh", "fish"])]
        shell: Shell,
    },
}

impl Command {
    /// Whether `main` must set up this command's credentials. The other commands get theirs from
    /// [`connection::nodes::Nodes::settings`], or need none.
    fn connects_without_nodes(&self) -> bool {
        use Command::{Acceptors, Chaos, Check, Debug, Recover};
        matches!(self, Acceptors(_) | Chaos(_) | Check(_) | Debug { .. } | Recover(_))
    }
}

fn main() {
    gryadka::process::end_on_panic();
    // `lock` starts this binary again for its helper processes, which do their job here and exit.
    cli::run_if_lock_guard();
    // As in etcdctl, options may precede the command. Commands that this tool lacks get advice.
    let words = etcdctl::with_command_first(std::env::args_os().collect());
    if let Some(error) = etcdctl::redirection(&words) {
        fail(EXIT_BAD_CONFIG, error);
    }
    let words = commands::coordination::with_lossy_command(words);
    let command: Command = process::arguments_from(words, commands::v3::binary_key);
    if command.connects_without_nodes() {
        process::secure_connections();
    }
    match command {
        Command::Deploy { cluster, names, out } => {
            commands::deploy::run(cluster, &names, out.unwrap_or_else(|| "deployment".into()));
        }
        Command::Chart(arguments) => chart::run(arguments),
        Command::Check(arguments) => commands::check::run(arguments),
        Command::Certs(arguments) => commands::certificates::run(arguments),
        Command::User(arguments) => commands::user::run(arguments),
        Command::Status(arguments) => commands::status::status(arguments),
        Command::Top(arguments) => commands::status::top(arguments),
        Command::Du(arguments) => commands::usage::run(arguments),
        Command::Get { options, key, output: Some(path) } if is_stream(&path) => {
            commands::keys::perform(&options.raw(), KeyCommand::Get(key));
        }
        Command::Get { options, key, output: Some(path) } => {
            commands::keys::perform(&options, KeyCommand::Save(key, path));
        }
        Command::Get { options, key, output: None } => {
            commands::keys::perform(&options, KeyCommand::Get(key));
        }
        Command::Put { options, key, value, ttl } => {
            let put = KeyCommand::Put(key, commands::keys::value("VALUE", &value));
            commands::keys::perform_with_ttl(&options, put, ttl)
        }
        Command::Cas { options, key, old, new } => {
            if old == "-" && new == "-" {
                fail(EXIT_BAD_CONFIG, "error: only one of OLD and NEW can read standard input");
            }
            let (old, new) =
                (commands::keys::value("OLD", &old), commands::keys::value("NEW", &new));
            commands::keys::perform(&options, KeyCommand::Swap(key, old, new));
        }
        Command::Del { options, key: prefix, prefix: true, yes: is_confirmed, .. } => {
            commands::keys::perform(&options, KeyCommand::DeletePrefix { prefix, is_confirmed })
        }
        Command::Del { options, key, recursive: true, yes, .. } => {
            commands::keys::perform(
                &options,
                KeyCommand::DeleteAll { directory: key, is_confirmed: yes },
            );
        }
        Command::Del { options, key, .. } => {
            commands::keys::perform(&options, KeyCommand::Delete(key))
        }
        Command::Ls { options, directory, all, limit } => {
            let directory = directory.unwrap_or_default();
            commands::keys::perform(&options, KeyCommand::List { directory, all, limit });
        }
        Command::Incr { options, key } => {
            commands::keys::perform(&options, KeyCommand::Increment(key))
        }
        Command::Watch(arguments) => commands::coordination::watch(arguments),
        Command::Lock(arguments) => {
            commands::coordination::lock(arguments, commands::coordination::Keyspace::Served)
        }
        Command::Elect(arguments) => {
            commands::coordination::elect(arguments, commands::coordination::Keyspace::Served)
        }
        Command::V3(command) => commands::v3::run(command),
        Command::History(arguments) => commands::undo::history(arguments),
        Command::Revert(arguments) => commands::undo::revert(arguments),
        Command::Debug { variable, options } => commands::keys::debug(&options, &variable),
        Command::Acceptors(command) => commands::acceptors::run(command),
        Command::Chaos(command) => commands::chaos::run(command),
        Command::Log(command) => commands::log::run(command),
        Command::Import(arguments) => commands::import::run(arguments),
        Command::ExportEtcd(arguments) => commands::backup::run_export(arguments),
        Command::Backup(arguments) => commands::backup::run(arguments),
        Command::Restore(arguments) => commands::backup::run_restore(arguments),
        Command::AbortRestore(arguments) => commands::backup::run_abort(arguments),
        Command::ImportEtcd(arguments) => commands::import_etcd::run(arguments),
        Command::Clients(arguments) => commands::clients::run(arguments),
        Command::Scrub(arguments) => commands::scrub::run(arguments),
        Command::Upgrade(command) => commands::upgrade::run(command),
        Command::Compare(arguments) => commands::compare::run(arguments),
        Command::Recover(arguments) => commands::recover::run(arguments),
        Command::Completions { shell } => {
            let mut script = Vec::new();
            Command::clap().gen_completions_to("gryadkactl", shell, &mut script);
            say(String::from_utf8_lossy(&script).trim_end());
            runtime::end()
        }
    }
}
