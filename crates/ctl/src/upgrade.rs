//! Shows and raises the feature level of a cluster, and raises its index floor.

use std::time::{Duration, Instant};

use futures::future::join_all;
use serde_json::{Value, json};

use super::output::say;
use super::{ControlError, require_one_cluster};
use client::{ClusterPin, Endpoint, Operator, OperatorError};
use identity::FeatureLevel;

const UPGRADE: &str = "/v2/admin/upgrade";
/// Longer than a configuration step may take. Retries begin within this time too.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Leaves time to try another node when one hangs.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// What `/version` says about a node.
struct Release {
    version: String,
    supports: FeatureLevel,
}

async fn release_of(endpoint: &Endpoint) -> Result<Release, String> {
    let shown = Operator::new(endpoint.url()).get("/version", TIMEOUT).await;
    let shown = shown.map_err(|error| error.to_string())?;
    let wire = shown["wire"].as_u64().and_then(|wire| wire.try_into().ok());
    let (version, wire) = shown["gryadka"].as_str().zip(wire).ok_or("not a gryadka node")?;
    Ok(Release {
        version: version.escape_debug().to_string(),
        supports: FeatureLevel::of_wire_version(wire),
    })
}

/// Prints the release of each node and the feature level of the cluster.
pub async fn show_upgrade(endpoints: &[Endpoint]) -> Result<(), ControlError> {
    let pin = require_one_cluster(endpoints.iter().map(Endpoint::url)).await?;
    let releases = join_all(endpoints.iter().map(release_of)).await;
    let mut upgraded = Vec::new();
    for (endpoint, release) in endpoints.iter().zip(&releases) {
        let name = endpoint.name();
        match release {
            Ok(Release { version, supports }) => {
                say(&format!("{name}: release {version}, supports feature level {supports}"));
                upgraded.extend((*supports > FeatureLevel::BASE).then(|| endpoint.clone()));
            }
            Err(why) => say(&format!("{name}: {why}")),
        }
    }
    let is_complete = releases.iter().all(Result::is_ok);
    if !upgraded.is_empty() {
        let shown = ask(&upgraded, &pin, UPGRADE, None).await?;
        say(&format!("the cluster is at feature level {}", shown["featureLevel"]));
    } else if is_complete {
        say(&format!("the cluster is at feature level {}", FeatureLevel::BASE));
    }
    is_complete.then_some(()).ok_or(ControlError::NotNow("not all nodes responded".into()))
}

/// Raises the feature level to the newest of this release, if every node supports it. The
/// cluster checks its members too, but it does not know the nodes that only run a proposer.
pub async fn finish_upgrade(endpoints: &[Endpoint]) -> Result<(), ControlError> {
    let level = FeatureLevel::NEWEST;
    let pin = require_one_cluster(endpoints.iter().map(Endpoint::url)).await?;
    let releases = join_all(endpoints.iter().map(release_of)).await;
    for (name, release) in endpoints.iter().map(Endpoint::name).zip(releases) {
        let Release { version, supports } = release.map_err(|why| {
            ControlError::NotNow(format!("{name}: {why}; every node must be running"))
        })?;
        if supports < level {
            return Err(ControlError::Refused(format!(
                "{name} runs release {version}, which does not support feature level {level}; \
                 upgrade it first"
            )));
        }
    }
    let shown = ask(endpoints, &pin, UPGRADE, Some(json!({ "featureLevel": level }))).await?;
    say(&format!("the cluster is at feature level {}", shown["featureLevel"]));
    Ok(())
}

/// The index that a server has reached, which its live keys may not show.
pub(super) async fn reached_index(server: &Operator) -> Result<Option<u64>, OperatorError> {
    match server.get(UPGRADE, TIMEOUT).await {
        Ok(shown) => Ok(shown["index"].as_u64()),
        Err(OperatorError::Refused { status: 401..=404, .. }) => server.etcd_index(TIMEOUT).await,
        Err(error) => Err(error),
    }
}

/// Makes all later changes get indices above `index`. Warns if the server is etcd or a release
/// that cannot do so, or if it refuses and the indices are its own (`is_same_cluster`).
pub(super) async fn raise_index_floor(
    endpoints: &[Endpoint],
    pin: &ClusterPin,
    index: u64,
    is_same_cluster: bool,
) -> Result<(), ControlError> {
    let releases = join_all(endpoints.iter().map(release_of)).await;
    let is_able = |release: &Release| release.supports >= FeatureLevel::INDEX_FLOOR;
    match retry(endpoints, pin, "/v2/admin/index-floor", Some(json!({ "index": index }))).await {
        Ok(_) => Ok(()),
        Err(OperatorError::Refused { status: 404, .. })
            if !releases.iter().flatten().any(is_able) =>
        {
            eprintln!("warning: this server cannot raise its indices; earlier ones may be reused");
            Ok(())
        }
        Err(error @ OperatorError::Refused { status: 403 | 404 | 409, .. }) if is_same_cluster => {
            eprintln!("warning: indices were not raised: {error}");
            Ok(())
        }
        Err(error @ OperatorError::Refused { status: 403 | 404 | 409, .. }) => {
            Err(ControlError::Refused(format!(
                "indices cannot continue above those of the backup: {error}. No key was written. \
                 To restore anyway and let indices be reused, add --bump-index 0"
            )))
        }
        Err(error) => Err(error.into()),
    }
}

/// A kind of server, by what it can store.
pub(super) enum Server {
    Etcd,
    Raft,
    /// No explicit directories.
    Caspaxos,
    /// Either protocol at feature level 1: no explicit directories and no TTLs.
    BaseLevel,
}

pub(super) async fn identify(
    endpoints: &[Endpoint],
    pin: &ClusterPin,
) -> Result<Server, ControlError> {
    let version = ask(endpoints, pin, "/version", None).await?;
    if version.get("gryadka").is_none() {
        return Ok(Server::Etcd);
    }
    let is_raised = match retry(endpoints, pin, UPGRADE, None).await {
        Err(OperatorError::Refused { status: 404, .. }) => false,
        shown => shown?["featureLevel"].as_u64() > Some(FeatureLevel::BASE.number().into()),
    };
    Ok(match (is_raised, version["protocol"] == "raft") {
        (false, _) => Server::BaseLevel,
        (true, true) => Server::Raft,
        (true, false) => Server::Caspaxos,
    })
}

pub(super) async fn ask(
    endpoints: &[Endpoint],
    pin: &ClusterPin,
    path: &str,
    body: Option<Value>,
) -> Result<Value, ControlError> {
    retry(endpoints, pin, path, body).await.map_err(|error| match error {
        OperatorError::Refused { status: 409, message, .. } => ControlError::Refused(message),
        error => error.into(),
    })
}

/// Sends a request that is safe to repeat to the nodes in turn, while they are unavailable.
pub(super) async fn retry(
    endpoints: &[Endpoint],
    pin: &ClusterPin,
    path: &str,
    body: Option<Value>,
) -> Result<Value, OperatorError> {
    let (began, mut unknown) = (Instant::now(), None);
    for endpoint in endpoints.iter().cycle() {
        let node = Operator::new(endpoint.url()).with_pin(pin);
        let identified = node.cluster_id(PROBE_TIMEOUT).await;
        let is_sent = identified.is_ok() && body.is_some();
        let result = match (identified, &body) {
            (Err(error), _) => Err(error),
            (Ok(_), Some(body)) => node.post(path, body, TIMEOUT).await,
            (Ok(_), None) => node.get(path, TIMEOUT).await,
        };
        let Err(error) = result else { return result };
        let status = match &error {
            OperatorError::Refused { status, .. } => *status,
            OperatorError::Silent { .. } => 504,
        };
        if status == 504 && is_sent {
            let why = format!("{error}; the outcome is unknown, run the command again");
            unknown = Some(OperatorError::Silent { url: endpoint.name().into(), why });
        }
        if !matches!(status, 429 | 503 | 504) || began.elapsed() >= TIMEOUT {
            return Err(unknown.unwrap_or(error));
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
    Err(OperatorError::Silent { url: path.into(), why: "no node to send it to".into() })
}
