//! Runs `CLIENT LIST`, `CLIENT KILL` and `SLOWLOG` on the Redis connections of this node.

use std::fmt::Write;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use os::lock;
use redis_commands::{ClientFilter, Inspection, Reply};
use service::clients;
use service::clients::slow_log::SlowCommand;
use service::clients::{RedisState, Session};
use service::node::context::Context;

use super::accounting::end_command;
use crate::frontend::outcome::Outcome;

/// Redis's user name for a client that has not logged in.
const DEFAULT_USER: &str = "default";

/// Runs the command. `only_user` limits a non-admin caller to its own connections and commands.
pub(super) fn run(context: &Context, inspection: Inspection, only_user: Option<&str>) -> Reply {
    let is_visible = |user: Option<&str>| only_user.is_none() || user == only_user;
    let select = |filters: &[ClientFilter]| {
        let mut sessions = context.clients.sessions();
        sessions.retain(|it| it.redis.get().is_some() && is_visible(it.account().user.as_deref()));
        sessions.retain(|it| filters.iter().all(|filter| passes(it, filter)));
        sessions
    };
    let slow =
        || context.slow_log.entries().into_iter().filter(|it| is_visible(it.user.as_deref()));
    match inspection {
        Inspection::List(filters) => {
            Reply::bulk(String::from_iter(select(&filters).iter().map(line)))
        }
        Inspection::SlowCommands(count) => Reply::Array(slow().take(count).map(entry).collect()),
        Inspection::CountSlowCommands => Reply::Integer(slow().count() as i64),
        _ if only_user.is_some() => Reply::error("NOPERM this command needs the role admin"),
        Inspection::ResetSlowCommands => {
            context.slow_log.reset();
            Reply::OK
        }
        Inspection::Kill(filters) => Reply::Integer(kill(select(&filters))),
        Inspection::KillOne(address) => match kill(select(&[ClientFilter::Address(address)])) {
            0 => Reply::error("ERR No such client"),
            _ => Reply::OK,
        },
    }
}

fn kill(mut sessions: Vec<Arc<Session>>) -> i64 {
    sessions.retain(|session| session.end());
    clients::update_audit(|entry| {
        let peers = Vec::from_iter(sessions.iter().map(|it| it.peer.to_string()));
        entry.set_target(format!("connections from [{}]", peers.join(", ")));
    });
    end_command("client kill", Outcome::Done, Duration::ZERO);
    sessions.len() as i64
}

fn passes(session: &Session, filter: &ClientFilter) -> bool {
    match filter {
        ClientFilter::Ids(ids) => ids.contains(&(session.id as i64)),
        ClientFilter::Address(address) => *address == session.peer.to_string(),
        ClientFilter::User(user) => {
            user == session.account().user.as_deref().unwrap_or(DEFAULT_USER)
        }
        ClientFilter::MinAge(seconds) => session.opened_at.elapsed().as_secs() as i64 >= *seconds,
        ClientFilter::Others => session.id != clients::holder().connection,
        ClientFilter::Nothing => false,
    }
}

fn line(session: &Arc<Session>) -> String {
    let RedisState { name, last_command, active_at } =
        lock(session.redis.get().expect("it is Redis's")).clone();
    let (age, idle) = (session.opened_at.elapsed().as_secs(), active_at.elapsed().as_secs());
    let mut line = format!(
        "id={} addr={} name={name} age={age} idle={idle} flags=N cmd={last_command} user=",
        session.id, session.peer
    );
    // Escape spaces and other special bytes, because clients split the line at spaces.
    for byte in session.account().user.as_deref().unwrap_or(DEFAULT_USER).bytes() {
        match byte.is_ascii_graphic() {
            true => line.push(byte.into()),
            false => write!(line, "\\x{byte:02x}").expect("a string grows"),
        }
    }
    line + "\n"
}

fn entry(slow: SlowCommand) -> Reply {
    let time = slow.ended_at.duration_since(UNIX_EPOCH).unwrap_or_default();
    let words = [Reply::bulk(slow.command)].into_iter().chain(slow.key.map(Reply::bulk));
    Reply::Array(vec![
        Reply::Integer(slow.id as i64),
        Reply::Integer(time.as_secs() as i64),
        Reply::Integer(slow.took.as_micros() as i64),
        Reply::Array(words.collect()),
        Reply::bulk(slow.peer.to_string()),
        Reply::bulk(slow.client_name),
    ])
}
