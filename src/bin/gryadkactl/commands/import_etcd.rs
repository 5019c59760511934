//! `gryadkactl import-etcd`: copies a running etcd's v3 keys and leases to a cluster or a file.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::slice;

use cli::{ControlError, EtcdSource, FileKind, Merge, RestoreOptions, Timeouts, boxed, say};
use client::Security;
use kv::floor::Bump;
use structopt::StructOpt;

use super::bump::BumpOptions;
use crate::connection::address::{Address, needs_tls};
use crate::connection::credentials::{Certificates, ask_for_password, variable};
use crate::connection::nodes::{Nodes, may_be_etcdctls};
use crate::connection::variables::Effect;
use crate::runtime;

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
    3  the cluster is not empty (see --merge), cannot store the keys, lacks
       writes that etcd received during the import, or requires no logins
       although etcd does (see --allow-open)")]
pub struct Arguments {
    #[structopt(flatten)]
    nodes: Nodes,
    /// Import into this gryadka or raftkvd node instead
    #[structopt(long, value_name = "HOST:PORT", conflicts_with = "endpoints")]
    into: Option<Address>,
    /// Save a backup file instead of importing; - is standard output
    #[structopt(long, value_name = "FILE", parse(from_os_str))]
    #[structopt(conflicts_with_all = &["into", "endpoints", "merge", "allow-open"])]
    #[structopt(conflicts_with_all = &["bump-index", "exact-bump"])]
    output: Option<PathBuf>,
    /// Allow a non-empty cluster, and keep or replace the keys that already exist
    #[structopt(long, value_name = "keep|replace")]
    merge: Option<Merge>,
    #[structopt(flatten)]
    bump: BumpOptions,
    /// Write keys from a store that requires logins into a cluster that does not
    #[structopt(long)]
    allow_open: bool,
    #[structopt(flatten)]
    source: Source,
}

#[derive(StructOpt)]
struct Source {
    /// The CA certificate of etcd (default: ETCDCTL_CACERT)
    #[structopt(long, value_name = "FILE", parse(from_os_str))]
    source_cacert: Option<PathBuf>,
    /// A client certificate for etcd (default: ETCDCTL_CERT and ETCDCTL_KEY)
    #[structopt(long, value_name = "FILE", parse(from_os_str))]
    #[structopt(requires = "source-key")]
    source_cert: Option<PathBuf>,
    /// The private key of that certificate
    #[structopt(long, value_name = "FILE", parse(from_os_str), requires = "source-cert")]
    source_key: Option<PathBuf>,
    /// An etcd user who may read all keys
    #[structopt(long, env = "ETCDCTL_USER", hide_env_values = true, value_name = "NAME:PASSWORD")]
    source_user: Option<String>,
    /// The client URL of an etcd member
    #[structopt(name = "SOURCE")]
    address: Address,
}

impl Source {
    /// Connects to etcd. The `--source-*` options take precedence over etcdctl's variables
    /// (`theirs`). An address without a scheme uses TLS if an option names a certificate, or if
    /// etcdctl's variables set up TLS and a probe shows that etcd needs it.
    async fn connect(self) -> Result<EtcdSource, ControlError> {
        let invalid = |why: &dyn Display| ControlError::Arguments(why.to_string());
        let (own, address) = (self.source_cert.zip(self.source_key), &self.address);
        let has_option = self.source_cacert.is_some() || own.is_some();
        // `resolve(true)` defaults to https, so only an explicit `http://` is rejected.
        if has_option && address.resolve(true).url().starts_with("http:") {
            return Err(invalid(
                &"use https://SOURCE with --source-cacert, and http://SOURCE without",
            ));
        }
        let theirs = Certificates::of_etcdctl();
        let is_etcdctls = may_be_etcdctls(&[address.url()]);
        let may_need_tls = theirs.is_some();
        let theirs = theirs.unwrap_or_else(Certificates::without_files);
        let certificates = Certificates {
            // etcdctl's variable may turn verification off only if the source may be in the cluster
            // that its variables describe (`is_etcdctls`), and no option names a CA.
            skips_verification: theirs.skips_verification
                && is_etcdctls
                && self.source_cacert.is_none(),
            // Omit etcdctl's certificate if the source has its own CA, which may reject it.
            own: own.or(theirs.own.filter(|_| self.source_cacert.is_none())),
            authority: self.source_cacert.or(theirs.authority),
        };
        let tls = match certificates.load() {
            loaded if has_option || address.url().starts_with("https:") => {
                loaded.map_err(|it| invalid(&it))?
            }
            Ok(Some(tls)) if may_need_tls => {
                let timeout = Timeouts::default().request;
                (needs_tls(slice::from_ref(address), &tls, timeout).await == Some(true))
                    .then_some(tls)
            }
            // Nothing demands TLS, so etcdctl's files need not be loadable.
            Ok(_) | Err(_) => None,
        };
        let login = self
            .source_user
            .filter(|user| !user.is_empty())
            .map(|user| login(user, is_etcdctls))
            .transpose()?;
        let login = login.as_ref().map(|(name, password)| (name.as_str(), password.as_str()));
        let endpoint = address.resolve(tls.is_some());
        boxed::connect_to_etcd(&endpoint, &Security { tls, token: None }, login).await
    }
}

/// Parses `NAME[:PASSWORD]`. `ETCDCTL_PASSWORD` applies only if `is_etcdctls`, which means that the
/// source may be the cluster that etcdctl's variables describe.
fn login(user: String, is_etcdctls: bool) -> Result<(String, String), ControlError> {
    if let Some((name, password)) = user.split_once(':') {
        return Ok((name.into(), password.into()));
    }
    let missing =
        "--source-user must be NAME:PASSWORD, unless ETCDCTL_PASSWORD is set for the source";
    let password =
        variable("ETCDCTL_PASSWORD").filter(|_| is_etcdctls).or_else(|| ask_for_password().ok());
    Ok((user, password.ok_or_else(|| ControlError::Arguments(missing.into()))?))
}

/// Imports, and exits.
pub fn run(Arguments { nodes, into, output, merge, bump, allow_open, source }: Arguments) -> ! {
    let done = async {
        if let Some(path) = output {
            let save =
                async |path: &Path| boxed::back_up_etcd(&source.connect().await?, path).await;
            let keys = FileKind::Backup.save(&path, save).await?;
            super::backup::report(&path, &format!("{keys} keys"));
            return Ok(());
        }
        // etcdctl's variables describe the source here, so the target must not use them.
        let nodes = nodes.or_only("--into", into).ignoring_etcdctl();
        let target = nodes.settings(Effect::Destroys).open_destructive().await?;
        // The *bump* is how many revision numbers the target skips, so that none is reused.
        let bump = bump.given().or(Some(Bump::DEFAULT));
        let options = RestoreOptions { merge, bump, allows_open: allow_open, ..<_>::default() };
        let written = boxed::import_etcd(&source.connect().await?, &target, options).await?;
        say(&format!("{written} keys written"));
        Ok(())
    };
    runtime::run(done, ControlError::exit_status, "interrupted; run the same command again")
}
