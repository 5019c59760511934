//! Reports to this node's replica which other replicas have an open connection to it.

use std::cell::RefCell;

use actix_web::HttpRequest;
use raft::{Connection, Replica, ReplicaId};

/// The replica that calls on a connection, if any. It is dropped with the connection.
#[derive(Default)]
pub struct CallingReplica(RefCell<Option<Connection>>);

/// Records that the connection of this request carries the calls of a replica.
pub fn note_caller(request: &HttpRequest, from: ReplicaId) {
    if let Some(CallingReplica(connection)) = request.conn_data()
        && connection.borrow().as_ref().is_none_or(|it| it.caller() != from)
        && let Some(replica) = request.app_data::<Replica>()
    {
        connection.replace(Some(replica.note_connection(from)));
    }
}
