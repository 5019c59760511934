//! Runs one command of a connection.
//!
//! Many libraries release a lock with a plain `DEL`, which frees the next holder's lock if it runs
//! late. So a write is withdrawn once its client has gone, the process has been paused, or its time
//! is up. Writes that were waiting behind a command that timed out are withdrawn too.

use std::sync::atomic::Ordering::Relaxed;

use futures::FutureExt;
use resp::{Action, Reply, Request, Scan, State, Task, WITHDRAWN};
use tokio::time::Instant;

use super::{Client, Next};
use crate::actors::Service;
use crate::actors::pauses::BACKLOG;
use crate::config::User;
use crate::http::connection::presence;
use crate::http::outcome::Outcome;
use crate::kv::Refusal;
use crate::redis::errors::{REVOKED, explain};
use crate::redis::info::Info;
use crate::redis::login::{self, Login};

const WRONG_PASSWORD: &str = "WRONGPASS invalid username-password pair or user is disabled.";
/// Clients recognize this wording, and continue without a password.
const NO_USERS: &str = "ERR AUTH <password> called without any password configured for the \
                        default user. Are you sure your configuration is correct?";
/// Liveness probes take this code for a server that runs, and readiness probes for a failure.
const NOT_SERVING: &str = "MASTERDOWN this node cannot serve commands; use another one";

impl Client {
    /// Does what a command asks for, and appends its reply.
    pub(super) async fn perform(&mut self, task: Task) -> Next {
        let (server, mut may_have_written) = (self.server.clone(), false);
        let api = &server.api;
        // What is rare is boxed, to keep the future of each connection small.
        let reply = match task {
            Task::Action(Action::Run(request)) => {
                may_have_written = !request.is_read_only();
                self.commit(request).await
            }
            Task::Action(Action::Reply(reply)) => reply,
            Task::Action(Action::Quit) => return self.close_with(Reply::OK).await,
            Task::Close(reply) => return self.close_with(reply).await,
            Task::Action(Action::Auth(credentials)) => self.log_in(credentials),
            Task::Action(Action::Info(sections)) => {
                let (is_serving, is_sentinel) =
                    (api.service.serves_registers().await, self.session.is_sentinel());
                Info { api, is_serving, is_sentinel }.render(&sections)
            }
            Task::Action(Action::Sentinel(query)) => {
                Box::pin(api.discovery.sentinel(query, &self.socket.stream)).await
            }
            Task::Ping(reply) if api.service.serves_registers().await => reply,
            Task::Ping(_) => Reply::error(NOT_SERVING),
            Task::Role => {
                api.discovery.role(api.service.serves_registers().await, &self.socket.stream)
            }
            Task::Watch(request) => Box::pin(self.watch(request)).await,
            Task::Scan(scan) => Box::pin(self.list("scan", scan)).await,
            Task::Count(scan) => Box::pin(self.list("dbsize", scan)).await,
            Task::Push(confirmations) => {
                self.socket.push_messages(confirmations, self.session.protocol());
                let earlier = self.announcements.take();
                let subscribe = || earlier.unwrap_or_else(|| api.discovery.peers.subscribe());
                self.announcements = self.session.is_subscribed().then(subscribe);
                return Next::Continue;
            }
        };
        if self.socket.push(reply, self.session.protocol()).await.is_err() {
            let error = match may_have_written {
                true => "UNKNOWN the command ran, but there is no memory for its reply",
                false => "TRYAGAIN there is no memory for the reply",
            };
            self.push_short(Reply::error(error)).await;
        }
        Next::Continue
    }

    /// Runs a command, a script or a transaction.
    async fn commit(&mut self, mut request: Request) -> Reply {
        let (name, began) = (request.name(), Instant::now());
        self.socket.shrink_input(request.size_bytes());
        let result = match self.authorize(&mut request) {
            Err(denial) => Ok(denial),
            Ok(()) if self.outages.is_failing() => {
                Err(Refusal::Failed("this node cannot serve commands; use another one".into()))
            }
            Ok(()) => self.run_unless_abandoned(request, began).await,
        };
        self.conclude(name, began, result)
    }

    async fn run_unless_abandoned(
        &self,
        mut request: Request,
        began: Instant,
    ) -> Result<Reply, Refusal> {
        let may_write = request.key().is_some() && !request.is_read_only();
        if may_write {
            let since =
                self.fresh_since.filter(|it| !it.is_near_pause(BACKLOG) && !self.has_gone());
            let Some(since) = since else { return Ok(WITHDRAWN) };
            let deadline = began + Service::timeout_for(request.size_bytes());
            let has_gone = self.has_gone.clone();
            request.withdraw_when(move || {
                has_gone.load(Relaxed) || Instant::now() > deadline || since.precedes_pause()
            });
        }
        // The request may be committing for other connections too, so it must run to its end.
        let watch = presence::until(|| self.has_gone()).then(|()| std::future::pending());
        tokio::select! {
            biased;
            result = self.server.api.queues.run(request) => result,
            never = watch, if may_write => never,
        }
    }

    /// Once the client has gone, the rest of its pipeline is abandoned too.
    pub(super) fn has_gone(&self) -> bool {
        if self.socket.has_closed() && self.since.is_old() {
            self.has_gone.store(true, Relaxed);
        }
        self.has_gone.load(Relaxed)
    }

    async fn watch(&mut self, mut request: Request) -> Reply {
        let began = Instant::now();
        let result = match (self.authorize(&mut request), request.key()) {
            (Ok(()), Some(key)) => {
                let state = self.server.api.service.read_register(key.clone()).await;
                state.map(|it| {
                    self.session.watched(&State { value: it.value, index: it.index, ttl_ms: None })
                })
            }
            (denied, _) => Ok(denied.expect_err("WATCH has a key")),
        };
        self.conclude("watch", began, result)
    }

    async fn list(&mut self, name: &'static str, scan: Scan) -> Reply {
        let (began, scans) = (Instant::now(), &self.server.api.scans);
        let result = match self.with_user(User::clone) {
            Err(denial) => Ok(denial),
            Ok(user) if name == "scan" => scans.scan(&scan, user.as_ref()).await,
            Ok(user) => tokio::select! {
                result = scans.count(&scan, user.as_ref()) => result,
                () = presence::until(|| self.has_gone()) => Ok(WITHDRAWN),
            },
        };
        self.conclude(name, began, result)
    }

    /// Records the outcome of a command, and returns its reply.
    fn conclude(
        &mut self,
        name: &'static str,
        began: Instant,
        result: Result<Reply, Refusal>,
    ) -> Reply {
        let took = began.elapsed();
        if took >= Service::timeout() / 2
            && (result.is_err() || result == Ok(WITHDRAWN))
            && self.socket.has_input()
        {
            self.fresh_since = None;
        }
        let (outcome, reply) = match result {
            Ok(reply) if reply == WITHDRAWN => (Outcome::Failed, reply),
            Ok(reply) if reply.is_error() => (Outcome::Refused, reply),
            Ok(reply) => (Outcome::Done, reply),
            Err(refusal) => explain(&refusal),
        };
        self.outages.record(matches!(outcome, Outcome::Failed | Outcome::Unknown));
        self.server.metrics.record(name, outcome, took);
        reply
    }

    /// Gives `None` if everybody may do everything. The error is the reply.
    fn with_user<T>(&self, action: impl FnOnce(&User) -> T) -> Result<Option<T>, Reply> {
        let Some(users) = &self.server.users else { return Ok(None) };
        let users = users.borrow();
        let user = self.login.as_ref().and_then(|login| login.user(&users));
        Ok(Some(action(user.ok_or_else(|| Reply::error(REVOKED))?)))
    }

    fn authorize(&self, request: &mut Request) -> Result<(), Reply> {
        self.with_user(|user| login::authorize(request, user))?.unwrap_or(Ok(()))
    }

    /// As in Redis, a failed attempt leaves an earlier login in place.
    fn log_in(&mut self, credentials: resp::Login) -> Reply {
        let name = credentials.user.as_deref();
        match &self.server.users {
            Some(users) => match Login::by_token(&users.borrow(), name, &credentials.password) {
                Some(login) => self.login = Some(login),
                None => return Reply::error(WRONG_PASSWORD),
            },
            None if name.is_none() => return Reply::error(NO_USERS),
            None if login::is_default(name) => {}
            None => return Reply::error(WRONG_PASSWORD),
        }
        self.session.authenticated(credentials)
    }
}
