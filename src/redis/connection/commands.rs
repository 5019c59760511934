//! Runs the commands that concern the connection or the node, and records all outcomes.
//!
//! The connection's `Session` parses each command into a `Task`, and `perform` runs it. Commands on
//! keys and ready replies join the pipeline, and other tasks wait until it is empty. A *register*
//! is the cluster's key in which a Redis key is stored, and `serves_registers` says whether this
//! node can serve them. The last argument of `push` says whether the command may have written.

use std::io;
use std::time::{Duration, Instant};

use config::{Role, User};
use kv::RequestError;
use redis_commands::{Action, Protocol, Reply, Request, Scan, Task, WITHDRAWN};
use service::clients;

use super::{Client, Next};
use crate::frontend::connection::client_gone;
use crate::frontend::outcome::Outcome;
use crate::redis::accounting::Subject;
use crate::redis::errors::{REVOKED, explain};
use crate::redis::info::Info;
use crate::redis::inspection;
use crate::redis::login::{self, Login};

const WRONG_PASSWORD: &str = "WRONGPASS invalid username-password pair or user is disabled.";
/// Clients recognize this wording, and continue without a password.
const NO_USERS: &str = "ERR AUTH <password> called without any password configured for the \
                        default user. Are you sure your configuration is correct?";
/// The reply to `PING` on a node that cannot serve. Liveness probes treat `MASTERDOWN` as success,
/// and readiness probes as failure. The Go library rueidis panics unless the error names the
/// command in this way.
const NOT_SERVING: &str =
    "MASTERDOWN this node cannot serve commands; use another one (in reply to 'ping')";

impl Client {
    pub(super) async fn perform(&mut self, task: Task) -> io::Result<Next> {
        match task {
            Task::Action(Action::Run(request)) => self.enqueue(request).await?,
            Task::Action(Action::Reply(reply)) => self.enqueue_reply(reply).await?,
            Task::Ping(reply) => {
                let is_serving = self.server.api.service.serves_registers().await;
                self.enqueue_reply(if is_serving { reply } else { Reply::error(NOT_SERVING) })
                    .await?;
            }
            // Rare commands are boxed, to keep each connection's future small.
            task => {
                Box::pin(self.finish()).await?;
                let next = Box::pin(self.perform_alone(task)).await;
                return self.note_reply().await.map(|()| next);
            }
        }
        Ok(Next::Continue)
    }

    /// Runs a command after all earlier ones have ended, and appends its reply.
    async fn perform_alone(&mut self, task: Task) -> Next {
        let server = self.server.clone();
        let api = &server.api;
        let reply = match task {
            Task::Action(Action::Run(_) | Action::Reply(_)) | Task::Ping(_) => {
                unreachable!("these are queued")
            }
            Task::Action(Action::Quit) => return self.close_with(Reply::OK).await,
            Task::Close(reply) => return self.close_with(reply).await,
            Task::Action(Action::Auth(credentials)) => self.log_in(credentials),
            Task::Action(Action::Info(sections)) => {
                let (is_serving, is_sentinel) =
                    (api.service.serves_registers().await, self.session.is_sentinel());
                Info { api, is_serving, is_sentinel }.render(&sections)
            }
            Task::Action(Action::Sentinel(query)) => {
                api.discovery.sentinel(query, &self.socket.stream).await
            }
            Task::Role => {
                api.discovery.role(api.service.serves_registers().await, &self.socket.stream)
            }
            Task::Inspect(inspection) => {
                match self.with_user(|user| user.role == Role::Admin && user.keys.is_none()) {
                    Ok(is_admin) => {
                        // `None` means that there is no users file, so every client sees
                        // everything.
                        let limited = self.login.as_ref().filter(|_| is_admin == Some(false));
                        let context = self.server.api.service.context();
                        inspection::run(context, inspection, limited.map(Login::name))
                    }
                    Err(denial) => denial,
                }
            }
            Task::Wait => self.session.waited(self.pipeline.confirmed_replicas(api.write_quorum())),
            Task::Watch(request) => self.watch(request).await,
            Task::Scan(scan) => self.list("scan", scan).await,
            Task::Count(scan) => self.list("dbsize", scan).await,
            // The client has changed its subscriptions to Sentinel's announcements.
            Task::Push(confirmations) => {
                self.socket.push_messages(confirmations, self.session.protocol());
                let earlier = self.announcements.take();
                let subscribe = || earlier.unwrap_or_else(|| api.discovery.peers.subscribe());
                self.announcements = self.session.is_subscribed().then(subscribe);
                return Next::Continue;
            }
        };
        self.push(reply, self.session.protocol(), false).await;
        Next::Continue
    }

    /// Appends a reply, or an error if there is no memory for it.
    pub(super) async fn push(&mut self, reply: Reply, protocol: Protocol, may_have_written: bool) {
        if matches!(reply, Reply::Error(_) | Reply::Array(_)) {
            self.log_unmet_need();
        }
        if self.socket.push(reply, protocol).await.is_err() {
            Box::pin(self.push_no_memory(protocol, may_have_written)).await;
        }
    }

    /// Logs a script's use of an unsupported feature. Libraries often hide a script's error, as
    /// when they renew a lock in the background.
    fn log_unmet_need(&self) {
        let Some(error) = self.session.take_unmet_need() else { return };
        // Clear the key for the log line: the one recorded last may belong to another command.
        clients::note_key(&[]);
        let client = clients::LogSuffix;
        let line =
            format!("a Redis script{client} needs something that this server lacks: {error}");
        if self.server.api.script_warnings.is_due(&line) {
            log::warn!("{line} (docs/gryadka/redis-commands.md#scripts)");
        }
    }

    pub(super) async fn push_no_memory(&mut self, protocol: Protocol, may_have_written: bool) {
        let error = match may_have_written {
            true => "UNKNOWN the command ran, but there is no memory for its reply",
            false => "TRYAGAIN there is no memory for the reply",
        };
        // Ignore the result: only a large reply can fail, and this one is small.
        let _ = self.socket.push(Reply::error(error), protocol).await;
    }

    async fn watch(&mut self, mut request: Request) -> Reply {
        let began = Instant::now();
        let result = match (self.authorize(&mut request), request.key()) {
            (Ok(()), Some(key)) => {
                let state = self.server.api.queues.registers.read(key.clone()).await;
                state.map(|state| self.session.watched(&state))
            }
            (denied, _) => Ok(denied.expect_err("WATCH has a key")),
        };
        self.conclude(&Subject::of_read("watch", request.key()), began, result)
    }

    async fn list(&mut self, name: &'static str, scan: Scan) -> Reply {
        let (began, scans) = (Instant::now(), &self.server.api.scans);
        let result = match self.with_user(User::clone) {
            Err(denial) => Ok(denial),
            Ok(user) if name == "scan" => scans.scan(&scan, user.as_ref()).await,
            Ok(user) => tokio::select! {
                result = scans.count(&scan, user.as_ref()) => result,
                () = client_gone::until(|| self.has_gone()) => Ok(WITHDRAWN),
            },
        };
        self.conclude(&Subject::of_read(name, None), began, result)
    }

    /// Ends a command that ran outside of the pipeline, and returns its reply.
    pub(super) fn conclude(
        &mut self,
        subject: &Subject,
        began: Instant,
        result: Result<Reply, RequestError>,
    ) -> Reply {
        let took = began.elapsed();
        self.pipeline.on_other_reply(&result, took);
        self.record(subject, began + took, took, result)
    }

    /// Records the outcome of a command, and returns its reply.
    pub(super) fn record(
        &mut self,
        subject: &Subject,
        ended: Instant,
        took: Duration,
        result: Result<Reply, RequestError>,
    ) -> Reply {
        let (outcome, reply) = match result {
            Ok(reply) if reply == WITHDRAWN => (Outcome::Failed, reply),
            Ok(reply) if reply.is_error() => (Outcome::Refused, reply),
            Ok(reply) => (Outcome::Done, reply),
            Err(rejection) => explain(&rejection),
        };
        self.outages.record(matches!(outcome, Outcome::Failed | Outcome::Unknown));
        subject.note_key();
        self.server.metrics.record(subject.name, outcome, took);
        self.accounting.record(subject, outcome, ended, took);
        reply
    }

    /// Applies `action` to the logged-in user. Returns `Ok(None)` if the node has no users file,
    /// and the error reply for the client if that user has been revoked.
    fn with_user<T>(&self, action: impl FnOnce(&User) -> T) -> Result<Option<T>, Reply> {
        let Some(users) = &self.server.users else { return Ok(None) };
        let users = users.borrow();
        let user = self.login.as_ref().and_then(|login| login.user(&users));
        Ok(Some(action(user.ok_or_else(|| Reply::error(REVOKED))?)))
    }

    pub(super) fn authorize(&self, request: &mut Request) -> Result<(), Reply> {
        self.with_user(|user| login::authorize(request, user))?.unwrap_or(Ok(()))
    }

    /// Runs `AUTH`. As in Redis, a failed attempt leaves an earlier login in place.
    fn log_in(&mut self, credentials: redis_commands::Login) -> Reply {
        let name = credentials.user.as_deref();
        match &self.server.users {
            Some(users) => match Login::by_token(&users.borrow(), name, &credentials.password) {
                Some(login) => clients::identify(self.login.insert(login).name()),
                None => {
                    let name = name.and_then(|name| str::from_utf8(name).ok());
                    let known = name.filter(|name| users.borrow().0.contains_key(*name));
                    self.accounting.record_failed_login(known);
                    return Reply::error(WRONG_PASSWORD);
                }
            },
            None if name.is_none() => return Reply::error(NO_USERS),
            None if login::is_default(name) => {}
            None => return Reply::error(WRONG_PASSWORD),
        }
        self.session.authenticated(credentials)
    }
}
