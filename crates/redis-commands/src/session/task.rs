//! What a `Session` asks the server to do for a command. The session itself does no I/O.

use bytes::Bytes;

use crate::command::handshake::{Login, Sentinel};
use crate::command::inspection::Inspection;
use crate::command::scan::Scan;
use crate::execution::request::Request;
use crate::protocol::reply::Reply;

/// The action that the caller must take for a command.
pub enum Action {
    /// Sends this reply.
    Reply(Reply),
    /// Sends `OK` and closes the connection.
    Quit,
    /// Checks the credentials, and calls [`Session::authenticated`](crate::Session::authenticated) if they are right.
    Auth(Login),
    /// Responds to `INFO` with these sections, or with the default ones if the list is empty.
    Info(Vec<Bytes>),
    /// Responds as a Sentinel.
    Sentinel(Sentinel),
    /// Authorizes and runs the request before handling the next command.
    Run(Request),
}

/// The action that a server takes for a command. It extends [`Action`], whose variants are frozen.
pub enum Task {
    Action(Action),
    /// Sends this reply if the node can serve requests.
    Ping(Reply),
    /// Responds to `ROLE`.
    Role,
    /// Authorizes the request, reads its key, and calls [`Session::watched`](crate::Session::watched) if both succeed.
    Watch(Request),
    /// Waits for all earlier commands, and calls [`Session::waited`](crate::Session::waited).
    Wait,
    Scan(Scan),
    /// Responds to `DBSIZE` with the number of keys that the scan selects.
    Count(Scan),
    /// Lists or closes connections, or accesses the slow log.
    Inspect(Inspection),
    /// Sends these replies with [`Reply::encode_push`].
    Push(Vec<Reply>),
    /// Sends this reply and closes the connection.
    Close(Reply),
}

impl From<Reply> for Task {
    fn from(reply: Reply) -> Task {
        Task::Action(Action::Reply(reply))
    }
}
