//! Converts data of the first release (commit 900dea8) to store format 5. Start at `Run`, below.
//!
//! Each member is translated on its own, with its promises, votes and uncommitted entries, so
//! to the protocols a migration is a restart of all nodes. The tool never decides which value
//! was chosen, and needs nothing from other hosts but the cluster id, which 900dea8 lacked.
//!
//! | module | job |
//! |---|---|
//! | `error`, `encoding` | messages; the version bytes of both releases |
//! | `source`, `target` | reading a copy of the fjall store; writing and verifying the new store |
//! | `configuration`, `acceptor`, `replica` | the old types and their translation |
//! | `directory`, `redis_server` | replacing data so that every step can be repeated |

mod acceptor;
mod configuration;
mod directory;
mod encoding;
mod error;
mod redis_server;
mod replica;
mod source;
mod target;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use config::{ConfigFile, Deployment, OldData};
use identity::ClusterId;
use structopt::StructOpt;

use crate::configuration::{KnownCluster, RedisAcceptor};
use crate::error::{Context, Result};

const EXIT_BAD_ARGUMENTS: u8 = 2;

/// Convert data of gryadka's first release (900dea8) to store format 5
///
/// Stop all nodes first and leave Redis servers running. Run it on every host, in the node's
/// working directory. The old data is kept. If interrupted, run the same command again.
#[derive(StructOpt)]
#[structopt(
    name = "gryadka-migrate",
    after_help = "EXAMPLES:
    gryadka-migrate --cluster-id $id deployment/p1.json
    gryadka-migrate --cluster-id $id raftkvd-1

EXIT CODES:
    0  migrated, now or earlier
    1  incomplete: fix the reported problem and run it again
    2  invalid arguments"
)]
struct Arguments {
    /// 16 random hexadecimal digits, the same on every host. Omit it to get a suggestion
    #[structopt(long, value_name = "ID")]
    cluster_id: Option<ClusterId>,
    /// A deployment file, a cluster file whose nodes are all on this host, or a data directory
    #[structopt(name = "PATH", required = true, parse(from_os_str))]
    paths: Vec<PathBuf>,
}

fn main() -> ExitCode {
    // A panic on one of the storage engine's threads must end the migration too.
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::abort();
    }));
    let Arguments { cluster_id, paths } = match Arguments::from_args_safe() {
        Ok(arguments) => arguments,
        Err(help) if !help.use_stderr() => help.exit(),
        Err(error) => {
            eprintln!("{error}");
            return EXIT_BAD_ARGUMENTS.into();
        }
    };
    let Some(id) = cluster_id else {
        eprintln!(
            "error: --cluster-id is required and must be the same on every host; if this is the \
             first host, use --cluster-id {:016x}",
            rand::random_range(1..=u64::MAX)
        );
        return EXIT_BAD_ARGUMENTS.into();
    };
    let mut run = Run { id, servers: BTreeSet::new(), has_failed: false };
    for path in paths {
        let result = run.path(&path);
        run.report(result);
    }
    if run.has_failed { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

/// One invocation. It continues after a failure, so one lost member does not block the rest.
struct Run {
    id: ClusterId,
    /// The Redis acceptors that were already visited, with their cluster name.
    servers: BTreeSet<(String, RedisAcceptor)>,
    has_failed: bool,
}

impl Run {
    fn report(&mut self, result: Result<()>) {
        if let Err(error) = result {
            eprintln!("error: {error}");
            self.has_failed = true;
        }
    }

    fn path(&mut self, path: &Path) -> Result<()> {
        if path.is_dir() {
            return self.directory(path);
        }
        match ConfigFile::load(path)? {
            ConfigFile::Node(node) => self.node(&node, Vec::new())?,
            ConfigFile::Cluster(cluster) => {
                for node in cluster.in_order() {
                    let result = self.node(node, Vec::from_iter(cluster.acceptors().clone()));
                    self.report(result);
                }
            }
        }
        Ok(())
    }

    /// Migrates a data directory without a node's file. It may hold only a proposer's
    /// configuration. If it holds nothing, `migrate_store` reports the missing store.
    fn directory(&self, path: &Path) -> Result<()> {
        let mut cluster = KnownCluster::new(self.id, None);
        let has_configuration = directory::read_configuration(path, &mut cluster)?;
        if !has_configuration || directory::has_store(path) {
            directory::migrate_store(path, &cluster)?;
        }
        directory::migrate_configuration(path, self.id)
    }

    /// Migrates one node and its Redis acceptors. `declared` is the cluster file's list, if any,
    /// which includes spare acceptors.
    fn node(&mut self, node: &Deployment, declared: configuration::Declared) -> Result<()> {
        // The old data is in the first release's default directory, and must be moved first.
        if let Some(misplaced @ OldData::Misplaced { .. }) = node.old_data() {
            return Err(misplaced.into());
        }
        let (actors, path) = (&node.actors, &node.data_dir);
        let mut cluster = KnownCluster::new(self.id, Some(node));
        cluster.declare(declared);
        directory::read_configuration(path, &mut cluster)?;
        if actors.acceptor.is_some() || actors.raft.is_some() {
            directory::migrate_store(path, &cluster)?;
        }
        if actors.proposer.is_none() {
            return Ok(());
        }
        directory::migrate_configuration(path, self.id)?;
        // Acceptors in Redis have no node of their own, so they are migrated with their proposers.
        redis_server::discover(&node.cluster, &mut cluster);
        for acceptor in cluster.redis_acceptors() {
            if !self.servers.insert((node.cluster.clone(), acceptor.clone())) {
                continue;
            }
            let result = redis_server::migrate(&node.cluster, &acceptor, &cluster);
            match result.context(format_args!("acceptor {}", acceptor.id)) {
                Err(error) if !cluster.has_member(&acceptor.id) => {
                    eprintln!("warning: skipped a server that is not a member: {error}");
                }
                result => self.report(result),
            }
        }
        Ok(())
    }
}
