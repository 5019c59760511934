//! The commands that look at the server's connections: `CLIENT LIST`, `CLIENT KILL` and `SLOWLOG`.

use bytes::Bytes;

use crate::command::words::{Rejection, integer, is};

/// A parsed `CLIENT LIST`, `CLIENT KILL` or `SLOWLOG` command.
#[derive(PartialEq, Eq, Debug)]
pub enum Inspection {
    /// Lists the connections that pass all filters.
    List(Vec<ClientFilter>),
    /// Closes the connections that pass all filters, and returns their number.
    Kill(Vec<ClientFilter>),
    /// Closes the connection from this `ip:port`, or fails if there is none.
    KillOne(Bytes),
    /// Returns at most this many slow commands.
    SlowCommands(usize),
    /// Returns the number of slow commands.
    CountSlowCommands,
    /// Forgets the slow commands.
    ResetSlowCommands,
}

/// A condition on a connection.
#[derive(PartialEq, Eq, Debug)]
pub enum ClientFilter {
    /// The connection has one of these IDs.
    Ids(Vec<i64>),
    /// The client has this `ip:port`.
    Address(Bytes),
    /// The connection belongs to this user.
    User(Bytes),
    /// The connection is at least this many seconds old.
    MinAge(i64),
    /// Matches every connection except the caller's.
    Others,
    /// Matches nothing. Used for client types that this server does not have.
    Nothing,
}

impl Inspection {
    /// Parses the words after `CLIENT`; `None` for another subcommand.
    pub(crate) fn of_client(subcommand: &[u8], rest: &[Bytes]) -> Result<Option<Self>, Rejection> {
        Ok(Some(match (&subcommand.to_ascii_lowercase()[..], rest) {
            (b"list", []) => Inspection::List(Vec::new()),
            (b"list", [name, kind]) if is(name, "type") => {
                Inspection::List(Vec::from_iter(of_type(kind)?))
            }
            (b"list", [name, ids @ ..]) if is(name, "id") && !ids.is_empty() => {
                let ids = ids.iter().map(|id| integer(id)).collect::<Result<_, _>>()?;
                Inspection::List(vec![ClientFilter::Ids(ids)])
            }
            (b"list", _) => return Err(syntax_error()),
            (b"kill", []) => return Err(Rejection::Arity("client|kill")),
            (b"kill", [address]) => Inspection::KillOne(address.clone()),
            (b"kill", pairs) => Inspection::Kill(kill_filters(pairs)?),
            _ => return Ok(None),
        }))
    }

    pub(crate) fn of_slow_log(subcommand: &[u8], rest: &[Bytes]) -> Result<Self, Rejection> {
        match (&subcommand.to_ascii_lowercase()[..], rest) {
            (b"get", []) => Ok(Inspection::SlowCommands(10)),
            (b"get", [count]) => match integer(count) {
                Ok(count @ -1..) => {
                    Ok(Inspection::SlowCommands(count.try_into().unwrap_or(usize::MAX)))
                }
                _ => Err(Rejection::argument("ERR count should be greater than or equal to -1")),
            },
            (b"len", []) => Ok(Inspection::CountSlowCommands),
            (b"reset", []) => Ok(Inspection::ResetSlowCommands),
            (b"get", _) => Err(Rejection::Arity("slowlog|get")),
            (b"len", _) => Err(Rejection::Arity("slowlog|len")),
            (b"reset", _) => Err(Rejection::Arity("slowlog|reset")),
            _ => Err(Rejection::subcommand("SLOWLOG", subcommand, "GET, LEN and RESET")),
        }
    }
}

fn kill_filters(words: &[Bytes]) -> Result<Vec<ClientFilter>, Rejection> {
    let (mut filters, mut skips_caller) = (Vec::new(), true);
    for pair in words.chunks(2) {
        let [name, value] = pair else { return Err(syntax_error()) };
        match &name.to_ascii_lowercase()[..] {
            b"id" => filters.push(ClientFilter::Ids(vec![integer(value)?])),
            b"addr" => filters.push(ClientFilter::Address(value.clone())),
            b"user" => filters.push(ClientFilter::User(value.clone())),
            b"maxage" => filters.push(ClientFilter::MinAge(integer(value)?)),
            b"type" => filters.extend(of_type(value)?),
            b"skipme" if is(value, "yes") || is(value, "no") => skips_caller = is(value, "yes"),
            _ => return Err(syntax_error()),
        }
    }
    filters.extend(skips_caller.then_some(ClientFilter::Others));
    Ok(filters)
}

/// Returns the filter for a client type. `normal` needs none, as every connection has that type.
fn of_type(kind: &[u8]) -> Result<Option<ClientFilter>, Rejection> {
    match &kind.to_ascii_lowercase()[..] {
        b"normal" => Ok(None),
        b"master" | b"replica" | b"slave" | b"pubsub" => Ok(Some(ClientFilter::Nothing)),
        _ => Err(Rejection::argument("ERR Unknown client type")),
    }
}

fn syntax_error() -> Rejection {
    Rejection::argument("ERR syntax error")
}
