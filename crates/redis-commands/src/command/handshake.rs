//! The Redis commands with which clients set up a connection (`HELLO`, `AUTH`, `CLIENT`) and find a
//! server (`SENTINEL`). A node responds to `SENTINEL` itself. The connection's `Session` calls
//! these parsers.

use bytes::Bytes;

use crate::command::words::{Rejection, is, parse_integer};
use crate::limits::MAX_CLIENT_NAME_BYTES;
use crate::protocol::reply::{Protocol, Reply, quoted};

/// The Redis version that this server emulates. Clients use it to choose their commands.
pub const REDIS_VERSION: &str = "7.0.15";

/// Credentials from `AUTH` or `HELLO`, for the caller to check.
pub struct Login {
    /// The user name, or `None` for the one-argument form `AUTH password`.
    pub user: Option<Bytes>,
    /// The password as the client sent it, which has not been verified yet.
    pub password: Bytes,
    /// The settings of the `HELLO` that carried this login. They apply only if the login succeeds.
    pub(crate) hello: Option<Hello>,
}

/// A query in Sentinel's discovery protocol. The argument is the master's name.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Sentinel {
    /// `SENTINEL MASTERS`, which asks for a description of every master.
    Masters,
    /// `SENTINEL MASTER`, which asks for a description of the named master.
    Master(Bytes),
    /// `SENTINEL GET-MASTER-ADDR-BY-NAME`, which asks for the named master's host and port.
    MasterAddress(Bytes),
    /// `SENTINEL SENTINELS`, which asks for the other Sentinels that monitor the named master.
    Sentinels(Bytes),
    /// `SENTINEL REPLICAS` or `SLAVES`, which asks for the named master's replicas.
    Replicas(Bytes),
}

impl Sentinel {
    pub(crate) fn parse(subcommand: &[u8], rest: &[Bytes]) -> Result<Sentinel, Rejection> {
        let question = match &subcommand.to_ascii_lowercase()[..] {
            b"masters" if rest.is_empty() => return Ok(Sentinel::Masters),
            b"masters" => return Err(Rejection::Arity("sentinel|masters")),
            b"master" => Sentinel::Master,
            b"get-master-addr-by-name" => Sentinel::MasterAddress,
            b"sentinels" => Sentinel::Sentinels,
            b"replicas" | b"slaves" => Sentinel::Replicas,
            _ => return Err(Rejection::subcommand("SENTINEL", subcommand, "only discovery")),
        };
        match rest {
            [name] => Ok(question(name.clone())),
            _ => Err(Rejection::Arity("sentinel")),
        }
    }
}

/// The settings that `HELLO` asks for.
#[derive(Default)]
pub(crate) struct Hello {
    protocol: Option<Protocol>,
    name: Option<Bytes>,
}

impl Hello {
    pub(crate) fn parse(arguments: &[Bytes]) -> Result<(Hello, Option<Login>), Rejection> {
        let (mut hello, mut login) = (Hello::default(), None);
        let Some((version, mut options)) = arguments.split_first() else {
            return Ok((hello, None));
        };
        hello.protocol = Some(match parse_integer(version) {
            Some(2) => Protocol::Resp2,
            Some(3) => Protocol::Resp3,
            Some(_) => return Err(Rejection::argument("NOPROTO unsupported protocol version")),
            None => {
                let text = "ERR Protocol version is not an integer or out of range";
                return Err(Rejection::argument(text));
            }
        });
        loop {
            options = match options {
                [] => return Ok((hello, login)),
                [option, user, password, rest @ ..] if is(option, "auth") => {
                    let (user, password) = (Some(user.clone()), password.clone());
                    login = Some(Login { user, password, hello: None });
                    rest
                }
                [option, name, rest @ ..] if is(option, "setname") => {
                    hello.name = Some(client_name(name)?);
                    rest
                }
                [option, ..] => {
                    let text = format!("ERR Syntax error in HELLO option {}", quoted(option));
                    return Err(Rejection::argument(text));
                }
            };
        }
    }
}

/// The settings of one connection that `HELLO` and `CLIENT` read and change.
pub(crate) struct Client {
    id: i64,
    pub protocol: Protocol,
    /// The connection name that the client has set, or empty if it has set none.
    pub name: Bytes,
}

impl Client {
    pub fn new(id: u64) -> Client {
        Client { id: id as i64, protocol: Protocol::default(), name: Bytes::new() }
    }

    /// Applies the settings of a `HELLO`, and returns its reply.
    pub(crate) fn greet(&mut self, hello: Hello) -> Reply {
        self.protocol = hello.protocol.unwrap_or(self.protocol);
        if let Some(name) = hello.name {
            self.name = name;
        }
        let fields = [
            ("server", Reply::bulk("redis")),
            ("version", Reply::bulk(REDIS_VERSION)),
            ("proto", Reply::Integer(if self.protocol == Protocol::Resp3 { 3 } else { 2 })),
            ("id", Reply::Integer(self.id)),
            ("mode", Reply::bulk("standalone")),
            ("role", Reply::bulk("master")),
            ("modules", Reply::Array(Vec::new())),
        ];
        Reply::Map(fields.map(|(name, value)| (Reply::bulk(name), value)).into())
    }

    /// Runs the `CLIENT` subcommands that concern only this connection, such as `SETNAME`.
    pub fn run(&mut self, subcommand: &[u8], rest: &[Bytes]) -> Result<Reply, Rejection> {
        match (&subcommand.to_ascii_lowercase()[..], rest) {
            (b"id", []) => Ok(Reply::Integer(self.id)),
            (b"getname", []) if self.name.is_empty() => Ok(Reply::Null),
            (b"getname", []) => Ok(Reply::Bulk(self.name.clone())),
            (b"setname", [name]) => {
                self.name = client_name(name)?;
                Ok(Reply::OK)
            }
            // Accept the library's name and version, but discard them: nothing displays them.
            (b"setinfo", [field, _]) if is(field, "lib-name") || is(field, "lib-ver") => {
                Ok(Reply::OK)
            }
            (b"setinfo", [field, _]) => {
                Err(Rejection::argument(format!("ERR Unrecognized option {}", quoted(field))))
            }
            (b"id", _) => Err(Rejection::Arity("client|id")),
            (b"getname", _) => Err(Rejection::Arity("client|getname")),
            (b"setname", _) => Err(Rejection::Arity("client|setname")),
            (b"setinfo", _) => Err(Rejection::Arity("client|setinfo")),
            _ => Err(Rejection::subcommand(
                "CLIENT",
                subcommand,
                "ID, GETNAME, SETNAME, SETINFO, LIST and KILL",
            )),
        }
    }
}

fn client_name(name: &Bytes) -> Result<Bytes, Rejection> {
    if name.len() > MAX_CLIENT_NAME_BYTES {
        let text = format!("ERR the client name is longer than {MAX_CLIENT_NAME_BYTES} bytes");
        return Err(Rejection::argument(text));
    }
    if !name.iter().all(u8::is_ascii_graphic) {
        let text = "ERR Client names cannot contain spaces, newlines or special characters.";
        return Err(Rejection::argument(text));
    }
    Ok(name.clone())
}
