//! The settings of a Helm release, and the addresses and credentials that follow from them.
//!
//! The chart's scripts pass these settings as options to every `gryadkactl chart` command. An
//! `Ordinal` is a pod's number in the StatefulSet.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cli::helm_rollout::{Kind, Ordinal};
use client::{Operator, OperatorError, Security, secure};
use config::{Role, secret_text};
use net::tls::{Files, Tls};
use structopt::StructOpt;
use tokio::process::Command;

use super::attempts::Result;
use crate::connection::variables::{ETCDCTL_ENDPOINTS, OUR_CLUSTER, OUR_ENDPOINTS};

/// The most replicas that the chart allows.
pub const MAX_REPLICAS: Ordinal = 7;
/// The timeout of a request that needs no more than a quorum.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(StructOpt)]
pub struct Release {
    #[structopt(long)]
    pub name: String,
    #[structopt(long)]
    pub namespace: String,
    #[structopt(long, possible_values = &["raft", "caspaxos"])]
    protocol: String,
    #[structopt(long, possible_values = &["http", "https"])]
    scheme: String,
    #[structopt(long)]
    pub replicas: Ordinal,
    #[structopt(long, parse(try_from_str))]
    pub restores: bool,
    #[structopt(long, parse(try_from_str))]
    pub forgets_users: bool,
    /// Where the ConfigMap is mounted
    #[structopt(long)]
    pub files: PathBuf,
    /// Where the Secrets `tls` and `passwords` are mounted
    #[structopt(long)]
    secrets: PathBuf,
    #[structopt(long)]
    pub volume: PathBuf,
    /// A directory that the pod's containers share
    #[structopt(long)]
    pub scratch: PathBuf,
}

/// A user from the chart's value `auth.users`, with its role and the key prefix that it may access.
pub struct User {
    pub name: String,
    pub role: Role,
    pub prefix: String,
}

pub fn failed(path: &Path) -> impl Fn(std::io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}

impl Release {
    pub fn is_raft(&self) -> bool {
        self.protocol == "raft"
    }

    /// Returns the protocol and security features. Users are enabled if the passwords' Secret is
    /// mounted, whatever the Helm values say.
    pub fn kind(&self) -> Kind {
        let (has_tls, has_users) = (self.scheme == "https", self.passwords().is_dir());
        Kind { is_raft: self.is_raft(), has_tls, has_users }
    }

    pub fn pod(&self, n: Ordinal) -> String {
        format!("{}-{n}", self.name)
    }

    /// Returns the number of the pod with this name, which is the inverse of [`Release::pod`].
    pub fn ordinal(&self, pod: &str) -> Option<Ordinal> {
        (0..MAX_REPLICAS).find(|n| self.pod(*n) == pod)
    }

    pub fn host(&self, n: Ordinal) -> String {
        format!("{}.{}.{}.svc", self.pod(n), self.name, self.namespace)
    }

    pub fn url(&self, n: Ordinal) -> String {
        format!("{}://{}:2379", self.scheme, self.host(n))
    }

    pub fn peer_url(&self, n: Ordinal) -> String {
        format!("{}://{}:2380", self.scheme, self.host(n))
    }

    /// The client Service's URL, which leads only to pods that are ready.
    pub fn service(&self) -> String {
        format!("{}://{}-client.{}.svc:2379", self.scheme, self.name, self.namespace)
    }

    pub fn tls(&self) -> PathBuf {
        self.secrets.join("tls")
    }

    pub fn passwords(&self) -> PathBuf {
        self.secrets.join("passwords")
    }

    /// Reads a password from the Secret, without a byte order mark or line ends.
    pub fn password(&self, key: &str) -> Result<String> {
        let path = self.passwords().join(key);
        let bytes = fs::read(&path).unwrap_or_default();
        match secret_text(&os::text::decode(&bytes).map_err(failed(&path))?) {
            "" => Err(format!("the Secret in auth.existingSecret has no key {key}")),
            password => Ok(password.into()),
        }
    }

    /// The password as gryadka 0.6.0 and earlier set it, with any byte order mark or carriage
    /// return. A cluster that such a version set up may still expect this form.
    pub fn verbatim_password(&self, key: &str) -> String {
        let text = fs::read_to_string(self.passwords().join(key));
        let text = text.or_else(|_| self.password(key)).unwrap_or_default();
        text.trim_end_matches('\n').into()
    }

    /// Reads `auth.users` from the ConfigMap. A line has a name, a role and a JSON-quoted prefix.
    pub fn users(&self) -> Result<Vec<User>> {
        let path = self.files.join("users");
        let parse = |line: &str| {
            let (name, rest) = line.split_once(' ')?;
            let (role, prefix) = rest.split_once(' ')?;
            let prefix = serde_json::from_str(prefix).ok()?;
            Some(User { name: name.into(), role: role.parse().ok()?, prefix })
        };
        let text = fs::read_to_string(&path).map_err(failed(&path))?;
        let lines = text.lines().filter(|line| !line.is_empty());
        lines.map(|line| parse(line).ok_or(format!("auth.users: {line:?} is invalid"))).collect()
    }

    fn tls_files(&self) -> Option<Files> {
        let file = |name| self.tls().join(name);
        // Always offer a certificate on Raft: a pod with the old Helm values may still require one.
        let own = self.is_raft().then(|| (file("tls.crt"), file("tls.key")));
        // Skip TLS without a CA file: after a TLS change, a hook has new Secrets but old settings.
        let is_mounted = self.kind().has_tls && file("ca.crt").exists();
        is_mounted.then(|| Files { authorities: file("ca.crt"), own })
    }

    /// Makes this process's outgoing connections use the Helm release's certificates.
    pub fn secure(&self) -> Result {
        let tls = self.tls_files().map(Tls::load).transpose().map_err(|error| error.to_string())?;
        secure(Security { tls, token: None });
        Ok(())
    }

    /// Returns root's login token for a node. The previous password is tried too, because a node
    /// may still have it after the Secret changes.
    async fn token(&self, url: &str) -> Result<Option<String>> {
        if !self.kind().has_users {
            return Ok(None);
        }
        let mut passwords = vec![self.password("root")?, self.verbatim_password("root")];
        if let Ok(previous) = self.password("root-previous") {
            passwords.extend([previous, self.verbatim_password("root-previous")]);
        }
        passwords.dedup();
        let mut password = &passwords[0];
        for next in &passwords[1..] {
            if rejects_login(url, "root", password).await != Some(true) {
                break;
            }
            password = next;
        }
        Ok(Some(Security::login_token("root", password)))
    }

    pub async fn as_root(&self, url: &str) -> Result<Operator> {
        Ok(Operator::new(url).on_behalf_of(self.token(url).await?.as_deref()))
    }

    /// Builds a `gryadkactl` command with root's credentials, and these pods as its endpoints.
    pub async fn gryadkactl(&self, pods: impl IntoIterator<Item = Ordinal>) -> Result<Command> {
        let mut command = Command::new(std::env::current_exe().map_err(|it| it.to_string())?);
        let urls = Vec::from_iter(pods.into_iter().map(|n| self.url(n)));
        command.kill_on_drop(true);
        if !urls.is_empty() {
            // The pod's own variables may name other pods, which need not be running.
            command.env_remove(OUR_CLUSTER).env_remove(ETCDCTL_ENDPOINTS);
            command.env(OUR_ENDPOINTS, urls.join(","));
        }
        if let Some(Files { authorities, own }) = self.tls_files() {
            command.env("GRYADKA_CACERT", authorities);
            command.envs(
                own.into_iter().flat_map(|it| [("GRYADKA_CERT", it.0), ("GRYADKA_KEY", it.1)]),
            );
        }
        if let Some(token) = self.token(&self.service()).await? {
            command.env("GRYADKA_TOKEN", token).env("GRYADKA_PLAINTEXT_TOKEN", "1");
        }
        Ok(command)
    }

    /// Runs `gryadkactl` against these pods. It prints its own errors.
    pub async fn run(&self, pods: impl IntoIterator<Item = Ordinal>, words: &[&str]) -> Result {
        let status = self.gryadkactl(pods).await?.args(words).status().await;
        match status.map_err(|error| error.to_string())?.success() {
            true => Ok(()),
            false => Err(format!("`gryadkactl {}` has failed", words.join(" "))),
        }
    }
}

/// Whether a node responds to this client with 401. `None` after any other error.
pub async fn requires_login(node: &Operator) -> Option<bool> {
    match node.get("/v2/members", REQUEST_TIMEOUT).await {
        Ok(_) => Some(false),
        Err(OperatorError::Refused { status: 401, .. }) => Some(true),
        Err(_) => None,
    }
}

/// Whether a node responds to this login with 401. `None` after any other error.
pub async fn rejects_login(url: &str, name: &str, password: &str) -> Option<bool> {
    let header = Security::login_token(name, password);
    requires_login(&Operator::new(url).on_behalf_of(Some(&header))).await
}

/// Whether a node passes `/readyz`, which needs no credentials.
pub async fn is_ready(url: &str) -> bool {
    Operator::new(url).download("/readyz", REQUEST_TIMEOUT, |_| Ok(())).await.is_ok()
}
