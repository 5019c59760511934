//! The admin listener's fault injection routes: real or simulated crashes, and the *connection
//! matrix*, which gives the loss probability and the delay of messages between each pair of nodes.
//!
//! `/chaos`, `/chaos/kill` and `/chaos/revive` act on this node alone. The dashboard calls
//! `/chaos/cluster`, for which this node calls those routes on the cluster's nodes.

use actix_web::http::header::AUTHORIZATION;
use actix_web::{HttpRequest, HttpResponse, web};
use client::OperatorError;
use kv::RequestError;
use net::chaos::{Chaos, ChaosError, ConnectionMatrix};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, json};

use crate::frontend::body;
use crate::http::{ApiError, ApiResult, ClientState, State};
use crate::operations::chaos::{ChaosControl, ControlError};

/// The body limit for a matrix. The largest valid matrix is far smaller.
const MAX_MATRIX_BYTES: usize = 1 << 20;
const MAX_KILL_BYTES: usize = 1 << 10;

impl From<ChaosError> for ApiError {
    fn from(error: ChaosError) -> Self {
        match error {
            ChaosError::IsOff | ChaosError::NotFromThere(_) => {
                ApiError::Forbidden(error.to_string())
            }
            ChaosError::Stranger(_) => ApiError::Malformed(error.to_string()),
            ChaosError::Outdated { .. } => ApiError::Conflict(error.to_string()),
        }
    }
}

impl From<ControlError> for ApiError {
    fn from(error: ControlError) -> Self {
        match error {
            ControlError::Arguments(why) => ApiError::Malformed(why),
            ControlError::Node(OperatorError::Refused { message, .. }) => {
                ApiError::Forbidden(message)
            }
            ControlError::Node(OperatorError::Silent { .. }) | ControlError::Unavailable(_) => {
                RequestError::Failed(error.to_string()).into()
            }
        }
    }
}

/// Returns this node's fault injector, if the caller may use it.
fn admitted<'a>(request: &HttpRequest, state: &'a ClientState) -> ApiResult<&'a Chaos> {
    state.chaos.check(request.peer_addr().map(|address| address.ip()))?;
    Ok(&state.chaos)
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> ApiResult<T> {
    serde_json::from_slice(body).map_err(|error| ApiError::Malformed(error.to_string()))
}

/// `GET /chaos`: the active matrix, and the message counts since it was installed.
pub async fn read(request: HttpRequest, state: State) -> ApiResult {
    let chaos = admitted(&request, &state)?;
    let (matrix, messages) = match chaos.matrix()? {
        None => (None, Map::new()),
        Some((matrix, counts)) => {
            let names = matrix.nodes().iter().map(|node| node.name.clone());
            let messages = names.zip(counts).map(|(name, counts)| (name, json!(counts))).collect();
            (Some(matrix), messages)
        }
    };
    Ok(HttpResponse::Ok().json(json!({
        "node": state.node,
        "killed": chaos.is_cut(),
        "matrix": matrix,
        "messages": messages,
    })))
}

/// `PUT /chaos`: installs a matrix, whose version must be higher than the previous one's.
pub async fn install(request: HttpRequest, payload: web::Payload, state: State) -> ApiResult {
    let chaos = admitted(&request, &state)?;
    let matrix: ConnectionMatrix =
        parse(&body::read(state.context(), payload, MAX_MATRIX_BYTES).await?)?;
    let version = matrix.version;
    chaos.install(matrix)?;
    log::warn!("fault injection: connection matrix {version} is active");
    Ok(HttpResponse::NoContent().finish())
}

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, default)]
struct Kill {
    /// Whether the process really aborts, instead of simulating a crash.
    process: bool,
}

/// `POST /chaos/kill`: simulates a crash by disconnecting the node from its peers and clients.
/// With `{"process": true}`, the process aborts.
pub async fn kill(request: HttpRequest, payload: web::Payload, state: State) -> ApiResult {
    let chaos = admitted(&request, &state)?;
    let body = body::read(state.context(), payload, MAX_KILL_BYTES).await?;
    let kill: Kill = match body.is_empty() {
        true => Kill::default(),
        false => parse(&body)?,
    };
    if kill.process {
        log::warn!("fault injection: aborting the process");
        std::process::abort();
    }
    chaos.cut(true)?;
    log::warn!("fault injection: simulating a crash");
    Ok(HttpResponse::NoContent().finish())
}

/// `POST /chaos/revive`: ends a simulated crash.
pub async fn revive(request: HttpRequest, state: State) -> ApiResult {
    admitted(&request, &state)?.cut(false)?;
    log::warn!("fault injection: the simulated crash has ended");
    Ok(HttpResponse::NoContent().finish())
}

/// A cluster-wide fault injection command from the dashboard.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
enum Order {
    /// Messages from one node to another are lost with this probability, and delayed.
    Edit {
        from: String,
        to: String,
        drop: String,
        delay: String,
    },
    /// Partitions the nodes into groups, written as `a,b / c`.
    Partition(String),
    Isolate(String),
    Kill(String),
    Revive(String),
    Heal,
}

/// Returns a controller for all nodes, if the caller may inject faults.
fn control(request: &HttpRequest, state: &ClientState) -> ApiResult<ChaosControl> {
    admitted(request, state)?;
    match &state.chaos_nodes[..] {
        [] => Err(ApiError::NotFound(
            "the deployment names no chaos_nodes; gryadkactl deploy writes them where all nodes \
             allow chaos and have an admin listener"
                .into(),
        )),
        places => {
            let authorization = request.headers().get(AUTHORIZATION);
            let authorization = authorization.and_then(|given| given.to_str().ok());
            Ok(ChaosControl::of(places, authorization))
        }
    }
}

/// `GET /chaos/cluster`: the newest matrix on any node, and the nodes that simulate a crash. If the
/// caller may not inject faults, the response has an empty list of nodes and the reason.
pub async fn of_cluster(request: HttpRequest, state: State) -> ApiResult {
    Ok(HttpResponse::Ok().json(match control(&request, &state) {
        Ok(control) => {
            let (matrix, killed) = futures::join!(control.newest(), control.killed());
            let mut shown = json!(matrix?);
            shown["killed"] = json!(killed);
            shown
        }
        Err(why) => json!({ "nodes": [], "why": why.to_string() }),
    }))
}

/// `POST /chaos/cluster`: applies a fault injection command to the whole cluster.
pub async fn order(request: HttpRequest, payload: web::Payload, state: State) -> ApiResult {
    let control = control(&request, &state)?;
    let done = match parse(&body::read(state.context(), payload, MAX_KILL_BYTES).await?)? {
        Order::Edit { from, to, drop, delay } => {
            // The last argument is `is_delay`.
            control.edit(&from, &to, &drop, false).await?;
            control.edit(&from, &to, &delay, true).await
        }
        Order::Partition(groups) => control.partition(&groups).await,
        Order::Isolate(node) => control.isolate(&node).await,
        // `false` only simulates the crash.
        Order::Kill(node) => control.kill(&node, false).await,
        Order::Revive(node) => control.revive(&node).await,
        Order::Heal => control.heal().await,
    };
    Ok(HttpResponse::Ok().json(json!({ "message": done? })))
}
