//! `gryadkactl import-etcd`.

use std::path::{Path, PathBuf};

use gryadka::client::{Endpoint, Security};
use gryadka::ctl::{ControlError, EtcdSource, FileKind, Merge, boxed, say};
use gryadka::kv::DEFAULT_INDEX_BUMP;
use gryadka::tls::{Files, Tls};
use structopt::StructOpt;

use super::nodes::{Address, Nodes, Prefer};

/// Import the v3 keys and leases of a running etcd into a Raft cluster
///
/// Stop etcd's writers first. Keys keep their bytes, revisions, versions and leases, and new
/// revisions continue above etcd's. History, users and v2 keys are not copied. An empty cluster
/// rejects clients until the import has finished.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl import-etcd --cluster raft.json 127.0.0.1:2379
    gryadkactl import-etcd https://etcd-1:2379 --source-cacert ca.crt --output etcd.backup
        saves a file for `gryadkactl restore` instead

EXIT CODES:
    0  all keys were copied, and no write was missed
    1  incomplete, or etcd is still being written: run the command again
    2  invalid arguments or certificates
    3  the cluster is not empty (see --merge), cannot store the keys, or lacks
       writes that etcd received during the import")]
pub struct Arguments {
    #[structopt(flatten)]
    nodes: Nodes,
    /// Import into this gryadka or raftkvd node instead
    #[structopt(long, value_name = "HOST:PORT", conflicts_with = "endpoints")]
    into: Option<Address>,
    /// Save a backup file instead of importing; - is standard output
    #[structopt(long, value_name = "FILE", parse(from_os_str))]
    #[structopt(conflicts_with_all = &["into", "endpoints", "merge", "bump-index"])]
    output: Option<PathBuf>,
    /// Allow a non-empty cluster, and keep or replace the keys that already exist
    #[structopt(long, value_name = "keep|replace")]
    merge: Option<Merge>,
    /// Continue revisions N above etcd's (default: 1000000000)
    #[structopt(long, value_name = "N", parse(try_from_str = gryadka::ctl::parse_index_bump))]
    bump_index: Option<u64>,
    #[structopt(flatten)]
    source: Source,
}

#[derive(StructOpt)]
struct Source {
    /// The CA certificate of etcd
    #[structopt(long, value_name = "FILE", parse(from_os_str))]
    source_cacert: Option<PathBuf>,
    /// A client certificate for etcd
    #[structopt(long, value_name = "FILE", parse(from_os_str))]
    #[structopt(requires_all = &["source-cacert", "source-key"])]
    source_cert: Option<PathBuf>,
    /// The private key of that certificate
    #[structopt(long, value_name = "FILE", parse(from_os_str), requires = "source-cert")]
    source_key: Option<PathBuf>,
    /// An etcd user who may read all keys
    #[structopt(long, env = "ETCDCTL_USER", hide_env_values = true, value_name = "NAME:PASSWORD")]
    source_user: Option<String>,
    /// The client URL of an etcd member
    #[structopt(name = "SOURCE")]
    endpoint: Endpoint,
}

impl Source {
    async fn connect(self) -> Result<EtcdSource, ControlError> {
        let invalid = |why: &str| ControlError::Arguments(why.into());
        if self.source_cacert.is_some() != self.endpoint.url().starts_with("https:") {
            return Err(invalid(
                "use https://SOURCE with --source-cacert, and http://SOURCE without",
            ));
        }
        let own = self.source_cert.zip(self.source_key);
        let tls = self.source_cacert.map(|authorities| Tls::load(Files { authorities, own }));
        let tls = tls.transpose().map_err(|error| invalid(&error.to_string()))?;
        let login = self.source_user.as_ref().map(|user| {
            user.split_once(':').ok_or_else(|| invalid("--source-user must be NAME:PASSWORD"))
        });
        boxed::connect_to_etcd(&self.endpoint, &Security { tls, token: None }, login.transpose()?)
            .await
    }
}

/// Imports, and exits.
pub fn run(Arguments { nodes, into, output, merge, bump_index, source }: Arguments) -> ! {
    let done = async {
        if let Some(path) = output {
            let save =
                async |path: &Path| boxed::back_up_etcd(&source.connect().await?, path).await;
            let keys = FileKind::Backup.save(&path, save).await?;
            super::backup::report(&path, &format!("{keys} keys"));
            return Ok(());
        }
        let nodes = nodes.or_only(into).ignoring_etcdctl();
        nodes.require_named();
        let target = nodes.endpoints(Prefer::ClusterFile);
        let bump = bump_index.unwrap_or(DEFAULT_INDEX_BUMP);
        let written = boxed::import_etcd(&source.connect().await?, &target, merge, bump).await?;
        say(&format!("{written} keys written"));
        Ok(())
    };
    super::run(done, ControlError::exit_status, "interrupted; run the same command again")
}
