//! Tells the replica of this node which other replicas have a connection to it open.

use std::cell::RefCell;

use actix_web::HttpRequest;

use crate::raft::{Connection, Replica, ReplicaId};

/// Every connection has one, which is dropped with it.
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
