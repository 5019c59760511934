//! The peer API: batches of calls from other nodes. Start at `batch`. The submodules decode and
//! deduplicate batches, track replicas' connections, and serve inquiries outside the protocols.
//!
//! A batch goes to the node's CASPaxos acceptor or to its Raft replica. The *wire version* is the
//! version of a batch's encoding. The *feature level* is the version of the formats that the
//! cluster uses, and a sender whose wire version is too old for that level is rejected. `held` is
//! the batch's memory reservation, which is kept until its calls have been served.

pub(crate) mod connections;
mod decoding;
pub(crate) mod inquiries;
mod once;
pub(crate) mod way_back;

use std::fmt::Display;
use std::future::pending;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use actix::Recipient;
use actix_web::http::StatusCode;
use actix_web::http::header::HeaderName;
use actix_web::web;
use actix_web::{HttpRequest, HttpResponse, ResponseError};
use caspaxos::AcceptorId;
use futures::FutureExt;
use identity::FeatureLevel;
use net::chaos::Chaos;
use net::tls::Caller;
use peer::{
    Batch, BatchCalls, BatchReplies, BatchReservation, MAX_OVERSIZED_BYTES, MAX_REQUEST_BYTES,
    ServeAcceptor, ServeReplica, TRAFFIC, TYPED_ERRORS_HEADER, WIRE_VERSION, WRONG_NODE_HEADER,
    encode_replies, erase_error_kinds,
};
use raft::{Message, ReplicaId};
use service::clients::{Grant, Holder};
use service::node::clocks;
use service::node::context::Context;
use storage::Disk;
use tokio::task::spawn_local;

use crate::actors::overhear;
use crate::frontend::body;
use crate::operations::AcceptorAdmin;

const NOT_A_NODE: &str = "not a node certificate: it needs serverAuth in extendedKeyUsage and at least two entries in \
     subjectAltName, such as the node's name and address, and must not name a current or removed user\n";

/// The parts of a node that the peer API uses.
#[derive(Clone)]
pub struct PeerState {
    /// The node's settings and limits.
    pub context: Arc<Context>,
    /// The cluster's name.
    pub cluster: String,
    /// The node's name.
    pub node: String,
    /// The node's acceptor, if it runs one.
    pub acceptor: Option<(AcceptorId, Recipient<ServeAcceptor>)>,
    /// The node's replica, if it runs one.
    pub replica: Option<(ReplicaId, Recipient<ServeReplica>)>,
    /// Fault injection, which may be simulating a crash of this node.
    pub chaos: Chaos,
}

type SharedState = web::Data<PeerState>;

/// `POST /peer/v1/batch`: checks the sender, and passes its calls to the acceptor or the replica.
pub async fn batch(
    request: HttpRequest,
    payload: web::Payload,
    state: SharedState,
) -> HttpResponse {
    // With TLS, only a node may send a batch, and only in its own name.
    let caller = request.conn_data::<Caller>();
    if caller.is_some_and(|caller| !caller.is_any_node()) {
        return HttpResponse::Forbidden().body(NOT_A_NODE);
    }
    let max_bytes = state.replica.as_ref().map_or(MAX_REQUEST_BYTES, |_| MAX_OVERSIZED_BYTES);
    let (body, held) =
        match body::read_batch(&state.context, request.headers(), payload, max_bytes).await {
            Ok((body, mut memory)) => {
                // Let the next large batch be read, while this one's memory stays reserved.
                memory.release_large();
                (body, Some(memory))
            }
            Err(error) => return error.error_response(),
        };
    TRAFFIC.received_bytes.inc_by(body.len() as u64);
    // Any batch that can be decoded starts with its wire version.
    let version = body.first().copied().unwrap_or_default();
    let from = request.peer_addr().map_or(Ipv4Addr::UNSPECIFIED.into(), |address| address.ip());
    let (batch, held) = match decoding::decode(body, held, from).await {
        Ok(decoded) => decoded,
        Err(error) => return HttpResponse::BadRequest().body(format!("{error}\n")),
    };
    if caller.is_some_and(|caller| !caller.is_node(&batch.sender)) {
        let why = "its certificate does not name this node";
        return HttpResponse::Forbidden().body(format!("node {}: {why}\n", batch.sender));
    }
    if let Err(why) = check_level(&request, version) {
        return HttpResponse::BadRequest().body(format!("{why}\n"));
    }
    // Nodes exchange their wall clock readings, in order to report clock skew.
    let clock = request.headers().get(clocks::HEADER);
    let reading = clock.and_then(|it| clocks::ClockReading::parse(it.as_bytes(), None));
    note_calling_replica(&request, &state, &batch, reading);
    let mut response =
        once::respond(&request, process(request.clone(), state.clone(), version, batch, held))
            .await;
    if response.status() == StatusCode::MISDIRECTED_REQUEST {
        // Respond with 409 and a header, by which every release recognizes this rejection.
        *response.status_mut() = StatusCode::CONFLICT;
        response.headers_mut().insert(HeaderName::from_static(WRONG_NODE_HEADER), 1.into());
    }
    if reading.is_some() {
        response.headers_mut().insert(
            HeaderName::from_static(clocks::HEADER),
            state.context.environment.unix_ms().into(),
        );
    }
    response
}

/// Records the connection and the clock of another replica that calls this one.
fn note_calling_replica(
    request: &HttpRequest,
    state: &PeerState,
    batch: &Batch,
    reading: Option<clocks::ClockReading>,
) {
    if let BatchCalls::Replica { from, to, .. } = &batch.calls
        && from != to
        && batch.cluster == state.cluster
        && state.replica.as_ref().is_some_and(|(own, _)| own == to)
    {
        connections::note_caller(request, *from);
        state.context.is_called.store(true, Relaxed);
        // A follower seldom calls its leader, so take the sender's clock from incoming batches.
        if let Some(reading) = reading {
            state.context.clocks.note(clocks::replica_name(*from), reading);
        }
    }
}

/// Serves a batch within its timeout, and encodes the replies.
async fn process(
    request: HttpRequest,
    state: SharedState,
    version: u8,
    batch: Batch,
    held: BatchReservation,
) -> once::Response {
    let timeout = Duration::from_millis(batch.timeout_ms.into());
    let answer = async {
        silent_if_dead(&state.chaos).await;
        state.chaos.note_received(&batch.sender, batch.calls.count());
        let answer = serve(batch, held, &state, request.app_data()).await;
        silent_if_dead(&state.chaos).await;
        // Check again, because the feature level may have risen meanwhile. A sender that does not
        // support the new level must not act on the replies.
        check_level(&request, version).map_err(|why| (StatusCode::CONFLICT, why))?;
        answer.map_err(|why| (StatusCode::MISDIRECTED_REQUEST, why))
    };
    match tokio::time::timeout(timeout, answer).await {
        Ok(Ok(Some(mut replies))) => {
            // A sender without this header is an older release, which lacks some error kinds.
            if !request.headers().contains_key(TYPED_ERRORS_HEADER) {
                erase_error_kinds(&mut replies);
            }
            let body = encode_replies(version, replies);
            TRAFFIC.sent_bytes.inc_by(body.len() as u64);
            (StatusCode::OK, body.into())
        }
        Ok(Err((status, why))) => (status, format!("{why}\n").into()),
        Ok(Ok(None)) | Err(_) => once::UNANSWERED,
    }
}

/// Rejects a sender that does not support the store's feature level.
fn check_level(request: &HttpRequest, version: u8) -> Result<(), String> {
    let Some(disk) = request.app_data::<Disk>().filter(|_| version < WIRE_VERSION) else {
        return Ok(());
    };
    let level = disk.feature_level().map_err(|error| error.to_string())?;
    match level <= FeatureLevel::of_wire_version(version) {
        true => Ok(()),
        false => Err(format!("the cluster is at feature level {level}; upgrade the sending node")),
    }
}

/// Never returns during a simulated crash, so that the sender times out as after a real one.
async fn silent_if_dead(chaos: &Chaos) {
    if chaos.is_cut() {
        pending().await
    }
}

/// Passes the calls to the addressed actor. `Err` says why that actor does not run here. `Ok(None)`
/// means that there are no replies, although the calls may have been served.
async fn serve(
    batch: Batch,
    held: BatchReservation,
    state: &PeerState,
    acceptors: Option<&AcceptorAdmin>,
) -> Result<Option<BatchReplies>, String> {
    let Batch { cluster, sender, calls, .. } = batch;
    if cluster != state.cluster {
        return Err(format!(
            "node {sender} belongs to cluster {cluster:?}, node {} to {:?}; check the peers \
             of both deployment files",
            state.node, state.cluster
        ));
    }
    Ok(match calls {
        BatchCalls::Acceptor { to, calls } => {
            let acceptor = wanted("acceptor", &to, &state.acceptor, &sender, &state.node)?;
            // Show this node's proposer its rivals' ballots, which may have preempted its own.
            if let Some(acceptors) = acceptors {
                overhear(&calls, acceptors.shards().proposers);
            }
            ServeAcceptor::ask(acceptor, calls, held).await.map(BatchReplies::Acceptor)
        }
        BatchCalls::Replica { from, to, calls } => {
            let replica = wanted("replica", &to, &state.replica, &sender, &state.node)?;
            let turn = await_turn_of_renewals(&state.context, from, &calls).await;
            let served = replica.send(ServeReplica { from, calls, held }).map(Result::ok);
            let replies = match turn {
                // A separate task holds the renewals' permit even if the sender stops waiting.
                Some(turn) => spawn_local(served.inspect(|_| drop(turn))).await.ok().flatten(),
                None => served.await,
            };
            replies.map(BatchReplies::Replica)
        }
    })
}

/// Waits until there is memory for the lease renewals among the calls, and returns their permit, or
/// `None` if there are none. The permits are shared fairly among the sending members.
async fn await_turn_of_renewals(
    context: &Context,
    from: ReplicaId,
    calls: &[Message],
) -> Option<Grant> {
    let count =
        Some(calls.iter().filter(|it| it.call.is_renewal()).count()).filter(|count| *count > 0)?;
    let holder = Holder { client: from, connection: from };
    context.forwarded_renewals.take_for(holder, count).await.ok()
}

fn wanted<'a, Id: PartialEq + Display, Actor>(
    kind: &str,
    wanted: &Id,
    here: &'a Option<(Id, Actor)>,
    sender: &str,
    node: &str,
) -> Result<&'a Actor, String> {
    let here = match here {
        Some((id, actor)) if id == wanted => return Ok(actor),
        Some((id, _)) => id.to_string(),
        None => "none".to_owned(),
    };
    Err(format!(
        "node {sender} wants {kind} {wanted}, but node {node} runs {here}; check the {kind}s \
         of both deployment files"
    ))
}
