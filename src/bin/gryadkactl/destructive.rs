//! Makes a command that replaces or discards data print its target cluster first.

use std::io::{IsTerminal, stdin};

use futures::future::select_ok;
use gryadka::client::{Operator, Security};
use gryadka::ctl::{ClusterHandle, ControlError, boxed, confirm, warn};

use super::address::Address;
use super::credentials::Certificates;
use super::settings::{ETCDCTL_ENDPOINTS, Settings};

impl Settings {
    /// Connects to the cluster, and [announces](announce) its ID before data is destroyed.
    pub async fn open_destructive(&self) -> Result<ClusterHandle, ControlError> {
        let cluster = self.handle().await;
        announce(&cluster, self.source).await?;
        Ok(cluster)
    }
}

/// Checks that the nodes form one cluster, and prints its ID. `source` is the option or variable
/// that named them. If it is a `GRYADKA_` variable and `ETCDCTL_ENDPOINTS` may name another
/// cluster, warns, and at a terminal asks for confirmation.
pub async fn announce(cluster: &ClusterHandle, source: &str) -> Result<(), ControlError> {
    let theirs = Address::list_in(ETCDCTL_ENDPOINTS);
    let may_differ = source.starts_with("GRYADKA_")
        && !theirs.as_ref().is_ok_and(|theirs| {
            theirs.is_empty()
                || theirs.iter().any(|it| cluster.urls().iter().any(|url| it.is_at(url)))
        });
    let theirs = theirs.ok().filter(|_| may_differ).unwrap_or_default();
    let ours = async {
        boxed::check(cluster).await.map_err(ControlError::Refused)?;
        Ok::<_, ControlError>(boxed::cluster_id(cluster).await)
    };
    let (id, their_id) = futures::join!(ours, id_of_etcdctl(&theirs, cluster));
    let id = id?;
    let name =
        id.as_ref().map_or("a cluster whose ID is unknown".into(), |id| format!("cluster {id}"));
    warn(format!("using {name} at {}, from {source}", cluster.urls().join(", ")));
    if !may_differ || id.is_some() && id == their_id {
        return Ok(());
    }
    let other = their_id.map_or("other nodes".into(), |id| format!("cluster {id}"));
    warn(format!("warning: {ETCDCTL_ENDPOINTS} names {other}, but {source} overrides it"));
    if stdin().is_terminal() {
        let agreed = confirm(format!("continue with {name}?")).await;
        agreed.map_err(|error| ControlError::Arguments(error.to_string()))?;
    }
    Ok(())
}

/// The ID of the cluster that etcdctl would reach. No login is sent to it.
async fn id_of_etcdctl(addresses: &[Address], ours: &ClusterHandle) -> Option<String> {
    addresses.first()?;
    let certificates = Certificates::of_etcdctl();
    let has_tls = certificates.is_some();
    let tls = certificates.unwrap_or_else(Certificates::without_files).load().ok().flatten();
    let security = Security { tls, token: None };
    let read = async |address: &Address| {
        let node = Operator::new(address.resolve(has_tls).url()).with_security(&security);
        node.cluster_id(ours.timeouts().dial).await.ok().flatten().ok_or(())
    };
    Some(select_ok(addresses.iter().map(|address| Box::pin(read(address)))).await.ok()?.0)
}
