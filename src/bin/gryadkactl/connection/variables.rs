//! Decides how environment variables choose a `gryadkactl` command's cluster, if no option does.
//!
//! The first that is set wins: `GRYADKA_CLUSTER`, `GRYADKA_ENDPOINTS`, `ETCDCTL_ENDPOINTS`. A
//! command then exits unless the overridden variables name the same cluster, because one of them
//! may be the one that its user meant. Only a read may ignore etcdctl's variable.

use std::path::Path;
use std::time::Duration;

use cli::boxed;
use client::Security;
use config::{Cluster, EXIT_BAD_CONFIG};
use futures::future::select_ok;
use gryadka::process::fail;
use net::tls::Tls;
use tokio::time::{sleep, timeout};

use super::address::Address;
use super::credentials::Certificates;

pub const OUR_CLUSTER: &str = "GRYADKA_CLUSTER";
pub const OUR_ENDPOINTS: &str = "GRYADKA_ENDPOINTS";
pub const ETCDCTL_ENDPOINTS: &str = "ETCDCTL_ENDPOINTS";
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// What a command would do to a cluster that it reached by mistake.
#[derive(Clone, Copy, PartialEq)]
pub enum Effect {
    Reads,
    /// Changes the cluster, or replaces a saved copy of it.
    Writes,
    /// Replaces or discards much data, so it never uses the default endpoint.
    Destroys,
}

/// The variables that `source` overrides, and that must name the same cluster.
fn overridden(source: &str, effect: Effect) -> &'static [&'static str] {
    match (source, effect) {
        (OUR_CLUSTER, Effect::Reads) => &[OUR_ENDPOINTS],
        (OUR_CLUSTER, _) => &[OUR_ENDPOINTS, ETCDCTL_ENDPOINTS],
        (OUR_ENDPOINTS, Effect::Writes | Effect::Destroys) => &[ETCDCTL_ENDPOINTS],
        _ => &[],
    }
}

/// Exits unless the variables that `source` overrides name the same cluster as it does: they have
/// one of its addresses, or their nodes report its cluster ID within `wait`. `source` is the option
/// or variable that chose the nodes. `ours` returns their addresses, and is called only if an
/// overridden variable is set.
pub fn require_agreement(
    source: &str,
    ours: impl Fn() -> Vec<Address>,
    effect: Effect,
    wait: Duration,
) {
    for name in overridden(source, effect) {
        let (theirs, ours) = match Address::list_in(name) {
            Ok(theirs) if theirs.is_empty() => continue,
            Ok(theirs) => (theirs, ours()),
            Err(why) => {
                reject(format!("{source} and {name} may name different clusters ({name}: {why})"))
            }
        };
        if ours.iter().any(|our| theirs.iter().any(|their| their.is_at(&our.url()))) {
            continue;
        }
        let [our_id, their_id] = cluster_ids([&ours, &theirs], wait);
        if let Some(why) = conflict((source, our_id), (name, their_id)) {
            reject(why);
        }
    }
}

/// Says why two variables, each with the ID that its nodes report, are not known to agree.
fn conflict(ours: (&str, Option<String>), theirs: (&str, Option<String>)) -> Option<String> {
    let ((source, our_id), (name, their_id)) = (ours, theirs);
    let unknown = match (our_id, their_id) {
        (Some(ours), Some(theirs)) if ours == theirs => return None,
        (Some(ours), Some(theirs)) => {
            return Some(format!(
                "{source} names cluster {ours}, but {name} names cluster {theirs}"
            ));
        }
        (Some(_), None) => name,
        (None, _) => source,
    };
    Some(format!(
        "{source} and {name} may name different clusters: no node of {unknown} reports a cluster ID"
    ))
}

fn reject(why: String) -> ! {
    let remedy = "name the cluster with --cluster or --endpoints, or unset one of the variables";
    fail(EXIT_BAD_CONFIG, format!("{why}; nothing was changed; {remedy}"))
}

/// The addresses of the client listeners in a cluster file. Exits if the file is invalid.
pub fn addresses_in(file: &Path) -> Vec<Address> {
    addresses_of(&Cluster::load(file).unwrap_or_else(|error| fail(EXIT_BAD_CONFIG, error)))
}

pub fn addresses_of(cluster: &Cluster) -> Vec<Address> {
    cluster.endpoints().into_iter().filter_map(|(_, url)| url.parse().ok()).collect()
}

/// Asks both lists of nodes concurrently. It has its own thread, because the caller may or may not
/// be inside a runtime.
fn cluster_ids([ours, theirs]: [&[Address]; 2], wait: Duration) -> [Option<String>; 2] {
    let ask = || {
        let etcdctls = Certificates::of_etcdctl().unwrap_or_else(Certificates::without_files);
        let certificates = [Security::tls_of_process(), etcdctls.load().ok().flatten()];
        let certificates = Vec::from_iter(certificates.into_iter().flatten());
        let id = |addresses| cluster_id(addresses, &certificates, wait);
        // Dropping the system would wait for pending DNS lookups.
        let system = std::mem::ManuallyDrop::new(actix::System::new());
        system.block_on(async { futures::join!(id(ours), id(theirs)) }).into()
    };
    std::thread::scope(|scope| scope.spawn(ask).join().expect("a panic ends the process"))
}

/// The first cluster ID that a node reports, with any of the certificates. No login is sent,
/// because the node may belong to another cluster.
async fn cluster_id(addresses: &[Address], certificates: &[Tls], wait: Duration) -> Option<String> {
    let ask = async |url: String, tls: Option<&Tls>| {
        let security = Security { tls: tls.cloned(), token: None };
        loop {
            match boxed::cluster_id_at(&url, &security, wait).await {
                Some(id) => return Ok::<_, ()>(id),
                None => sleep(RETRY_AFTER).await,
            }
        }
    };
    let mut attempts = Vec::new();
    for address in addresses {
        for tls in certificates.iter().map(Some).chain([None]) {
            let url = address.resolve(tls.is_some()).url().to_owned();
            if url.starts_with("https:") == tls.is_some() {
                attempts.push(Box::pin(ask(url, tls)));
            }
        }
    }
    attempts.first()?;
    Some(timeout(wait, select_ok(attempts)).await.ok()?.ok()?.0)
}
