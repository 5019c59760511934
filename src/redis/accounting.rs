//! Records each Redis command for its client, for `SLOWLOG` and for the audit log.
//!
//! A Redis key is stored in a *register*, one key of the cluster, whose name encodes the Redis key
//! and its database number. The functions of `clients` act on the current connection's session.

use std::cell::Cell;
use std::sync::{Arc, Mutex};
use std::time::SystemTime;
use std::time::{Duration, Instant};

use kv::Key;
use os::lock;
use redis_commands::{KEY_PREFIX, KeyChange, Observer, Request};
use service::clients;
use service::clients::audit::Action;
use service::clients::{RedisState, RequestSummary, Session, audit, slow_log};
use service::node::context::Context;

use crate::frontend::outcome::Outcome;

/// A command's name and key, kept until its outcome is recorded. Dropping it earlier records a
/// write as having an unknown outcome.
pub struct Subject {
    pub name: &'static str,
    register: Option<Key>,
    /// `None` if the command only reads, or is already in the audit log.
    action: Cell<Option<Action>>,
    /// Receives what a write really did to its key. It is set only if the audit log is on.
    observer: Option<Observer>,
}

impl Subject {
    pub fn of(request: &mut Request) -> Subject {
        let action = if request.is_deletion() { Action::Delete } else { Action::Write };
        let (name, register) = (request.name(), request.key().cloned());
        let action = (!request.is_read_only()).then_some(action);
        let observer = (action.is_some() && audit::is_on()).then(|| request.observe());
        Subject { name, register, action: action.into(), observer }
    }

    pub fn of_read(name: &'static str, register: Option<&Key>) -> Subject {
        Subject { name, register: register.cloned(), action: None.into(), observer: None }
    }

    pub fn may_write(&self) -> bool {
        self.action.get().is_some()
    }

    /// Sets the key that the following log lines name.
    pub fn note_key(&self) {
        let register = self.register.as_ref().map_or("", Key::as_str);
        clients::note_key(register.strip_prefix(KEY_PREFIX).unwrap_or(register).as_bytes());
    }

    /// The database number and the key, as the client wrote them.
    fn key(&self) -> Option<(u8, Vec<u8>)> {
        redis_commands::locate_key(self.register.as_ref()?.as_str())
    }

    fn end(&self, outcome: Outcome, took: Duration) {
        if let Some(action) = self.action.take().filter(|_| audit::is_on())
            && let Some((database, key)) = self.key()
        {
            // Use the observed change after an error reply too: a script may write and then fail.
            let has_reply = matches!(outcome, Outcome::Done | Outcome::Refused);
            let change = self.observer.as_ref().filter(|_| has_reply).and_then(Observer::get);
            let arrived = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().saturating_sub(took);
            let action = match change {
                Some(KeyChange::Unchanged) | None => action,
                Some(change) if change.is_deletion_at(arrived.as_millis() as u64) => Action::Delete,
                Some(_) => Action::Write,
            };
            clients::update_audit(|entry| {
                entry.add(action, &key, &[]);
                entry.changed = change.map(|it| it != KeyChange::Unchanged);
                if database != 0 {
                    entry.set_target(format!("database {database}"));
                }
            });
        }
        end_command(self.name, outcome, took);
    }
}

impl Drop for Subject {
    fn drop(&mut self) {
        if self.action.get().is_some() {
            self.end(Outcome::Unknown, Duration::ZERO);
        }
    }
}

/// One connection's handle for recording its commands.
pub(super) struct Accounting {
    context: Arc<Context>,
    session: Arc<Session>,
}

impl Accounting {
    pub fn start(context: Arc<Context>) -> Accounting {
        let session =
            clients::current_session().expect("a listener serves each client in its scope");
        let state =
            RedisState { name: String::new(), last_command: "NULL", active_at: Instant::now() };
        session.redis.get_or_init(|| Mutex::new(state));
        Accounting { context, session }
    }

    pub fn session(&self) -> &Arc<Session> {
        &self.session
    }

    fn state(&self) -> &Mutex<RedisState> {
        self.session.redis.get().expect("it was set at the start")
    }

    pub fn set_name(&self, name: &[u8]) {
        lock(self.state()).name = String::from_utf8_lossy(name).into();
    }

    pub fn record(&self, subject: &Subject, outcome: Outcome, ended: Instant, took: Duration) {
        if took >= slow_log::THRESHOLD {
            let key = subject.key();
            self.context.slow_log.add(subject.name, key.as_ref().map(|(_, key)| &key[..]), took);
        }
        subject.end(outcome, took);
        let mut state = lock(self.state());
        (state.last_command, state.active_at) = (subject.name, ended);
    }

    /// Audits a failed login. Pass `user` only if it exists: an unknown name may be a password.
    pub fn record_failed_login(&self, user: Option<&str>) {
        user.into_iter().for_each(clients::note_login_attempt);
        clients::update_audit(|entry| {
            entry.login_failed = true;
            user.iter().for_each(|name| entry.set_target(format!("user {name}")));
        });
        end_command("auth", Outcome::Refused, Duration::ZERO);
    }
}

pub(super) fn end_command(operation: &'static str, outcome: Outcome, took: Duration) {
    clients::end_request(RequestSummary {
        api: "redis",
        operation,
        outcome: outcome.label(),
        took,
    });
}
