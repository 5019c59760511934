//! Reads and changes the CASPaxos configuration, in the JSON format of the upstream Gryadka JS. A
//! change is one *step* to new acceptor lists and quorum sizes. Some steps are safe only after a
//! *rescan*, which reads every key so that a quorum of the current acceptors holds it.
//!
//! A request that names an acceptor's address could make a node connect to any host. So an address
//! is rejected with `UnknownPlace`, unless it is in the node's deployment (settings) file or has
//! been in the configuration. Only `POST /configuration` on the admin listener, and Raft's member
//! changes, introduce new addresses.

use std::collections::BTreeMap;

use actix_web::http::StatusCode;
use actix_web::{HttpResponse, web};
use caspaxos::{
    AcceptorAddress, AcceptorId, Configuration, ConfigurationStep, Epoch, MAX_ACCEPTORS, Quorum,
    ReconfigurationError, UnsafeConfiguration,
};
use config::{RedisAddress, parse_acceptor_id};
use os::address::HttpUrl;
use os::spawn_background;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::frontend::body;
use crate::http::api::gryadka_js::{Refused, refuse};
use crate::http::{ApiResult, ClientState, Configurations, State};
use crate::operations::{AcceptorAdmin, Location};

/// The largest body of `POST /configuration`: two lists of [`MAX_ACCEPTORS`], each
/// with its name and a host name of 253 bytes.
const MAX_BYTES: usize = 128 << 10;

/// `GET /configuration`.
pub async fn read(state: State) -> HttpResponse {
    match &state.configuration {
        Configurations::Fixed(configuration) => HttpResponse::Ok().json(configuration),
        Configurations::Acceptors { acceptors, .. } => HttpResponse::Ok().json(describe(acceptors)),
    }
}

/// Returns the configuration in Gryadka JS's format.
pub(crate) fn describe(acceptors: &AcceptorAdmin) -> Value {
    let configuration = acceptors.configuration();
    let quorum = |quorum: &Quorum| {
        let nodes = quorum.acceptors.iter().map(|id| node(id, configuration.addresses.get(id)));
        json!({ "nodes": nodes.collect::<Vec<_>>(), "quorum": quorum.size })
    };
    json!({
        "proposerId": acceptors.proposer(),
        "configVersion": configuration.epoch,
        "prepare": quorum(&configuration.prepare),
        "accept": quorum(&configuration.accept),
        "settled": configuration.is_settled(),
        "rescanNeeded": !configuration.held.is_empty(),
        "repairing": configuration.repairing().map(|target| target.id),
    })
}

/// Returns an acceptor as a node in Gryadka JS's format, with its ID added.
pub fn node(id: &AcceptorId, address: Option<&AcceptorAddress>) -> Value {
    match address.and_then(|address| address.0.parse().ok()) {
        Some(Location::Redis { address, is_transient: false }) => {
            json!({ "id": id, "host": address.host, "port": address.port })
        }
        Some(Location::Redis { address, is_transient: true }) => {
            json!({ "id": id, "host": address.host, "port": address.port, "isTransient": true })
        }
        Some(Location::Peer(url)) => json!({ "id": id, "peer": url }),
        None => json!({ "id": id }),
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", expecting = "an object with configVersion, prepare and accept")]
struct Posted {
    config_version: u64,
    prepare: PostedQuorum,
    accept: PostedQuorum,
    /// Whether the caller has rescanned every key under `config_version`. If this is absent and the
    /// step requires a rescan, this node performs it. Gryadka JS's control node, which reads the
    /// keys of its own Redis servers, omits the field.
    rescanned: Option<bool>,
    /// Whether to give up the acceptor under repair, even if the lists stay as they are.
    #[serde(default)]
    ends_repair: bool,
}

#[derive(Deserialize)]
#[serde(expecting = "an object with nodes and quorum")]
struct PostedQuorum {
    nodes: Vec<PostedNode>,
    quorum: usize,
}

/// An acceptor in a request: `{"host", "port"}` for a Redis server or `{"peer"}` for a node, with
/// an ID if it is new. A Redis server without an ID is named `HOST:PORT`, because Gryadka JS has no
/// IDs.
#[derive(Clone, Deserialize)]
#[serde(
    rename_all = "camelCase",
    deny_unknown_fields,
    expecting = "an object with id and host and port, or with id and peer"
)]
pub struct PostedNode {
    id: Option<String>,
    host: Option<String>,
    port: Option<u16>,
    #[serde(default)]
    is_transient: bool,
    peer: Option<HttpUrl>,
}

impl PostedNode {
    /// Returns the acceptor's ID, and its address if the request has one.
    pub fn resolve(
        self,
        known: &BTreeMap<AcceptorId, AcceptorAddress>,
    ) -> Result<(AcceptorId, Option<AcceptorAddress>), String> {
        let location = match (self.host, self.port, self.peer) {
            (None, None, None) => None,
            (None, None, Some(url)) => {
                Some(Location::Peer(url.over_tcp().map_err(|bad| bad.to_string())?))
            }
            (Some(host), Some(port), None) => {
                let address = RedisAddress::checked(&host, port)?;
                Some(Location::Redis { address, is_transient: self.is_transient })
            }
            _ => return Err("a node has either host and port, or peer".into()),
        };
        let is_there = |(_, known): &(_, &AcceptorAddress)| {
            location.as_ref().is_some_and(|location| is_at(known, location))
        };
        let id = match (self.id, &location, known.iter().find(is_there)) {
            (Some(id), _, _) => parse_acceptor_id(&id)?,
            (None, Some(_), Some((id, _))) => id.clone(),
            (None, Some(Location::Redis { address: RedisAddress { host, port }, .. }), None) => {
                let id = parse_acceptor_id(&format!("{host}:{port}"));
                let id = id.map_err(|why| {
                    format!(
                        "a node without an id is named after its address, which is not a valid \
                         name; give it an id: {why}"
                    )
                })?;
                if known.contains_key(&id) {
                    return Err(format!(
                        "acceptor {id} already exists at another address; give the new one a \
                         different id"
                    ));
                }
                id
            }
            (None, Some(Location::Peer(_)), None) => {
                return Err(
                    "a node at a peer that is not known yet needs an id, the acceptor's name"
                        .into(),
                );
            }
            (None, None, _) => return Err("a node needs an id, host and port, or peer".into()),
        };
        if location.is_none() && !known.contains_key(&id) {
            return Err(format!(
                "acceptor {id} is not known yet; say where it is, with host and port or with peer"
            ));
        }
        Ok((id, location.as_ref().map(AcceptorAddress::from)))
    }
}

/// Rejects an address that this node does not already know. A caller must not be able to make the
/// node connect to arbitrary addresses, which the caller may not be allowed to reach.
pub(crate) fn check_known(
    acceptors: &AcceptorAdmin,
    id: &AcceptorId,
    address: &AcceptorAddress,
) -> Result<(), Refused> {
    let known = acceptors.known_addresses();
    let location = address.0.parse::<Location>();
    if let Ok(location) = &location
        && known.iter().any(|known| is_at(known, location))
    {
        return Ok(());
    }
    let place = match location {
        Ok(Location::Redis { address, .. }) => format!("redis {address}"),
        Ok(Location::Peer(_)) | Err(_) => address.0.to_string(),
    };
    let why = format!(
        "the address {place} of acceptor {id} is not known here: it is neither in a configuration \
         used since this node started nor among the peers of its deployment file; add the \
         acceptor by POST /configuration on the admin listener (gryadkactl acceptors grow)"
    );
    Err(Refused { status: StatusCode::FORBIDDEN, code: "UnknownPlace", why })
}

fn is_at(address: &AcceptorAddress, location: &Location) -> bool {
    address.0.parse().is_ok_and(|known: Location| known.is_same_server(location))
}

/// `POST /configuration` on the admin listener: applies one step to the version that the caller
/// has read. A new acceptor may have any address.
pub async fn change(payload: web::Payload, state: State) -> ApiResult {
    make_step(payload, &state, |_, _, _| Ok(())).await
}

/// `POST /configuration` on the client listener. A new acceptor must have an address that this
/// node already knows.
pub async fn change_among_known(payload: web::Payload, state: State) -> ApiResult {
    make_step(payload, &state, check_known).await
}

async fn make_step(
    payload: web::Payload,
    state: &ClientState,
    check: impl Fn(&AcceptorAdmin, &AcceptorId, &AcceptorAddress) -> Result<(), Refused>,
) -> ApiResult {
    let body = body::read(state.context(), payload, MAX_BYTES).await?;
    let Configurations::Acceptors { acceptors, .. } = &state.configuration else {
        let why = "the members of a Raft cluster change by POST /ID and DELETE /ID";
        return Ok(refuse(StatusCode::BAD_REQUEST, "BadRequest", why));
    };
    let malformed = |why: &dyn std::fmt::Display| {
        let why = format!("the body is not a configuration: {why}");
        Ok(refuse(StatusCode::BAD_REQUEST, "BadRequest", why))
    };
    let posted: Posted = match serde_json::from_slice(&body) {
        Ok(posted) => posted,
        Err(error) => return malformed(&error),
    };
    let known = acceptors.configuration();
    // Check the version first: the posted acceptors may be known only to another version.
    let (expected, found) = (Epoch(posted.config_version), known.epoch);
    if expected != found {
        let error = UnsafeConfiguration::Mismatch { expected, found };
        return Ok(refuse_step(&error.into()));
    }
    let (says_nothing, ends_repair) = (posted.rescanned.is_none(), posted.ends_repair);
    let step = match step(posted, &known) {
        Ok(step) => step,
        Err(why) => return malformed(&why),
    };
    if let Some(refused) =
        step.addresses.iter().find_map(|(id, address)| check(acceptors, id, address).err())
    {
        return Ok(refused.answer());
    }
    let step = if ends_repair { step.ending_repair() } else { step };
    let acceptors = acceptors.clone();
    // Spawn a task, so that the step survives a disconnect. The client can repeat its request.
    let made = spawn_background(async move {
        let step = match says_nothing && needs_rescan(&known, &step) {
            true => {
                let _only =
                    acceptors.context().rescans.try_take(1).ok_or(ReconfigurationError::Busy)?;
                acceptors.rescan_all(step.from).await?;
                ConfigurationStep { is_rescanned: true, ..step }
            }
            false => step,
        };
        acceptors.reconfigure(step).await.map(|_| describe(&acceptors))
    });
    Ok(match made.await.unwrap_or(Err(ReconfigurationError::Unknown)) {
        Ok(shown) => HttpResponse::Ok().json(shown),
        Err(error) => refuse_step(&error),
    })
}

/// Whether a step is safe only after every key has been rescanned.
fn needs_rescan(known: &Configuration, step: &ConfigurationStep) -> bool {
    // `Hidden` means that the new quorums could miss a chosen value.
    matches!(known.after(step.clone()), Err(UnsafeConfiguration::Hidden { .. }))
}

fn refuse_step(error: &ReconfigurationError) -> HttpResponse {
    let (status, code) = class(error);
    refuse(status, code, error)
}

fn step(posted: Posted, known: &Configuration) -> Result<ConfigurationStep, String> {
    let mut addresses = BTreeMap::new();
    let mut quorum = |posted: PostedQuorum| {
        if posted.nodes.len() > MAX_ACCEPTORS {
            return Err(format!("a list has {MAX_ACCEPTORS} nodes at most"));
        }
        let mut acceptors = Vec::with_capacity(posted.nodes.len());
        for node in posted.nodes {
            let (id, address) = node.resolve(&known.addresses)?;
            // A step never changes the address of a known acceptor.
            if let Some(address) = address.filter(|_| !known.addresses.contains_key(&id)) {
                addresses.insert(id.clone(), address);
            }
            acceptors.push(id);
        }
        Ok::<_, String>(Quorum { acceptors, size: posted.quorum })
    };
    let (prepare, accept) = (quorum(posted.prepare)?, quorum(posted.accept)?);
    let from = Epoch(posted.config_version);
    Ok(ConfigurationStep {
        from,
        prepare,
        accept,
        addresses,
        is_rescanned: posted.rescanned.unwrap_or(false),
    })
}

fn class(error: &ReconfigurationError) -> (StatusCode, &'static str) {
    match error {
        ReconfigurationError::Unsafe(UnsafeConfiguration::Mismatch { .. }) => {
            (StatusCode::BAD_REQUEST, "ConfigVersionMismatch")
        }
        ReconfigurationError::Unsafe(_) => (StatusCode::BAD_REQUEST, "UnsafeConfiguration"),
        ReconfigurationError::Busy => (StatusCode::BAD_REQUEST, "ConcurrentRequestError"),
        ReconfigurationError::NotEmpty(_) => (StatusCode::CONFLICT, "AcceptorNotEmpty"),
        ReconfigurationError::OtherCluster { .. } | ReconfigurationError::Foreign(_) => {
            (StatusCode::CONFLICT, "OtherCluster")
        }
        ReconfigurationError::Unreachable(_) => {
            (StatusCode::SERVICE_UNAVAILABLE, "AcceptorUnreachable")
        }
        ReconfigurationError::NoQuorum(_) | ReconfigurationError::Unfinished { .. } => {
            (StatusCode::SERVICE_UNAVAILABLE, "NoQuorum")
        }
        ReconfigurationError::Failed | ReconfigurationError::NotFounded => {
            (StatusCode::SERVICE_UNAVAILABLE, "PrepareError")
        }
        ReconfigurationError::Unknown => (StatusCode::GATEWAY_TIMEOUT, "CommitError"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolved(posted: &str) -> Result<String, String> {
        let redis = |port: u16| AcceptorAddress(format!("redis://redis:{port}").into());
        let known = [("a1", redis(6379)), ("redis:6381", redis(6380))];
        let known = known.map(|(id, address)| (AcceptorId::from(id), address)).into();
        let node: PostedNode = serde_json::from_str(posted).unwrap();
        node.resolve(&known).map(|(id, _)| id.to_string())
    }

    #[test]
    fn a_redis_without_an_id_is_the_known_one_there_or_called_by_its_address() {
        for (posted, id) in [
            (r#"{"host":"redis","port":6379}"#, "a1"),
            (r#"{"host":"redis","port":6380}"#, "redis:6381"),
            (r#"{"host":"redis","port":6382}"#, "redis:6382"),
            (r#"{"id":"a4","host":"redis","port":6382}"#, "a4"),
        ] {
            assert_eq!(resolved(posted), Ok(id.to_owned()));
        }
        for (posted, why) in [
            // That name is another server's.
            (
                r#"{"host":"redis","port":6381}"#,
                "acceptor redis:6381 already exists at another address",
            ),
            (r#"{"host":"::1","port":0}"#, "0 is not a port"),
            (r#"{"peer":"http://redis:8101"}"#, "a node at a peer"),
            (r#"{}"#, "a node needs an id"),
        ] {
            assert!(resolved(posted).unwrap_err().contains(why), "{posted}");
        }
        let long = format!(r#"{{"host":"{}","port":6382}}"#, "h".repeat(70));
        assert!(resolved(&long).unwrap_err().contains("give it an id"));
    }
}
