//! Runs a connection's commands one after another, and decides when the connection ends.

use std::future::pending;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use resp::{Action, Parser, Reply, Request, Session};
use tokio::time::{Instant, sleep_until};

use super::login::{self, Login};
use super::quorum::OutageWatch;
use super::server::Server;
use super::socket::Socket;
use crate::http::Stream;
use crate::http::connection::connections::Connection;
use crate::http::connection::turns::next_turn;
use crate::http::outcome::Outcome;
use crate::kv::Refusal;
use crate::tls::Caller;

/// How long a client may take to log in, or to send a request or a large transaction.
/// Idle connections have no timeout, because pools keep them for hours.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a reply may wait for later ones of its pipeline, so that they share a write.
const MAX_REPLY_DELAY: Duration = Duration::from_millis(10);
/// How many pipelined commands run before other tasks do. Those such as `PING` never wait, and
/// with one thread a long pipeline of them would hold up consensus too.
const COMMANDS_PER_TURN: usize = 64;

const WRONG_PASSWORD: &str = "WRONGPASS invalid username-password pair or user is disabled.";
/// Clients recognize this wording, and continue without a password.
const NO_USERS: &str = "ERR AUTH <password> called without any password configured for the \
                        default user. Are you sure your configuration is correct?";
const REVOKED: &str = "NOAUTH this connection's user was removed or its token replaced";

/// Serves a client until either side closes the connection.
pub(crate) async fn serve(
    server: Rc<Server>,
    stream: Stream,
    slot: Connection,
    caller: Option<Caller>,
) {
    let certified = server.users.as_ref().zip(caller);
    let mut client = Client {
        login: certified.and_then(|(users, it)| Login::by_certificate(&users.borrow(), &it)),
        socket: Socket::new(stream),
        parser: Parser::default(),
        session: server.api.new_session(),
        outages: server.api.quorum.watch(),
        deadline: None,
        unsent_since: None,
        slot,
        server,
    };
    let closed = match client.run().await {
        Ok(()) => client.socket.close().await,
        Err(error) => Err(error),
    };
    if let Err(error) = closed {
        log::debug!("a Redis connection ended: {error}");
    }
}

struct Client {
    server: Rc<Server>,
    socket: Socket,
    /// Its place under the cap on connections.
    slot: Connection,
    parser: Parser,
    session: Session,
    login: Option<Login>,
    outages: OutageWatch,
    /// When the client must have sent what the node is waiting for.
    deadline: Option<Instant>,
    /// When the first command finished whose reply is being held back.
    unsent_since: Option<Instant>,
}

enum Next {
    Continue,
    Close,
}

impl Client {
    async fn run(&mut self) -> io::Result<()> {
        if self.slot.check().is_err() {
            self.close_with(Reply::error("ERR max number of clients reached")).await;
            return Ok(());
        }
        let mut pipelined = 0;
        loop {
            let is_authenticated = self.is_authenticated();
            let next = match self.parser.parse(&mut self.socket.input, is_authenticated) {
                Ok(Some(words)) => {
                    pipelined += usize::from(!self.socket.input.is_empty());
                    if pipelined == COMMANDS_PER_TURN {
                        pipelined = 0;
                        next_turn().await;
                    }
                    self.socket.make_room(is_authenticated).await?;
                    self.execute(words).await?
                }
                Ok(None) => self.receive().await?,
                Err(error) => self.close_with(error.reply()).await,
            };
            if let Next::Close = next {
                return Ok(());
            }
        }
    }

    fn is_authenticated(&self) -> bool {
        self.server.users.is_none() || self.login.is_some()
    }

    fn is_revoked(&self) -> bool {
        let login = self.login.as_ref().zip(self.server.users.as_ref());
        login.is_some_and(|(login, users)| login.user(&users.borrow()).is_none())
    }

    /// Sends the replies so far, and waits for more input.
    async fn receive(&mut self) -> io::Result<Next> {
        let is_sent = self.socket.try_send().await?;
        self.unsent_since = None;
        let is_authenticated = self.is_authenticated();
        let parsed_bytes = self.parser.held_bytes() + self.session.held_bytes();
        // The parser keeps requests small until the login.
        let holds_memory = is_authenticated
            && match self.socket.reserve_input(parsed_bytes).await {
                Ok(holds_memory) => holds_memory,
                Err(refusal) => return Ok(self.close_with(explain(&refusal).1).await),
            };
        let is_incomplete = !self.socket.input.is_empty() || self.parser.held_bytes() > 0;
        let is_awaited = is_incomplete || holds_memory || !is_authenticated;
        self.deadline =
            is_awaited.then(|| self.deadline.unwrap_or_else(|| Instant::now() + RECEIVE_TIMEOUT));
        let deadline = self.deadline;
        let expired = async {
            match deadline {
                Some(deadline) => sleep_until(deadline).await,
                None => pending().await,
            }
        };
        if is_authenticated {
            self.slot.set_busy(false);
        }
        let read_bytes = tokio::select! {
            biased;
            () = self.slot.dismissed() => 0,
            () = expired => {
                let awaited = if is_authenticated { "the rest of the request" } else { "AUTH" };
                let reply = Reply::error(format!("ERR timed out waiting for {awaited}"));
                return Ok(self.close_with(reply).await);
            }
            read = self.socket.read() => read?,
            () = self.outages.must_leave(), if is_sent && !is_incomplete => 0,
        };
        if is_authenticated {
            self.slot.set_busy(true);
        }
        Ok(if read_bytes == 0 { Next::Close } else { Next::Continue })
    }

    async fn execute(&mut self, words: Vec<Bytes>) -> io::Result<Next> {
        if self.is_revoked() {
            return Ok(self.close_with(Reply::error(REVOKED)).await);
        }
        let (is_authenticated, mut may_have_written) = (self.is_authenticated(), false);
        let api = &self.server.api;
        let reply = match self.session.handle(words, is_authenticated) {
            Action::Reply(reply) => reply,
            Action::Quit => return Ok(self.close_with(Reply::OK).await),
            Action::Auth(credentials) => self.log_in(credentials),
            Action::Info(sections) => api.identity.info(&sections, &api.metrics),
            Action::Sentinel(query) => {
                api.identity.sentinel(query, &api.quorum, &self.socket.stream).await
            }
            Action::Run(request) => {
                may_have_written = !request.is_read_only();
                self.commit(request).await
            }
        };
        // Neither failed logins nor the commands of an open transaction gain time.
        if self.is_authenticated() && self.session.held_bytes() == 0 {
            self.deadline = None;
        }
        if self.socket.push(reply, self.session.protocol()).await.is_err() {
            let error = match may_have_written {
                true => "UNKNOWN the command ran, but there is no memory for its reply",
                false => "TRYAGAIN there is no memory for the reply",
            };
            self.push_short(Reply::error(error)).await;
        }
        if !self.socket.input.is_empty() {
            let now = Instant::now();
            if now - *self.unsent_since.get_or_insert(now) >= MAX_REPLY_DELAY {
                self.unsent_since = None;
                self.socket.try_send().await?;
            }
        }
        Ok(Next::Continue)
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
            Ok(()) => self.server.api.queues.run(request).await,
        };
        let (outcome, reply) = match result {
            Ok(reply) if reply.is_error() => (Outcome::Refused, reply),
            Ok(reply) => (Outcome::Done, reply),
            Err(refusal) => explain(&refusal),
        };
        self.outages.record(matches!(outcome, Outcome::Failed | Outcome::Unknown));
        self.server.metrics.record(name, outcome, began.elapsed());
        reply
    }

    fn authorize(&self, request: &mut Request) -> Result<(), Reply> {
        let Some(users) = &self.server.users else { return Ok(()) };
        let users = users.borrow();
        let user = self.login.as_ref().and_then(|login| login.user(&users));
        login::authorize(request, user.ok_or_else(|| Reply::error(REVOKED))?)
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

    async fn close_with(&mut self, reply: Reply) -> Next {
        self.push_short(reply).await;
        Next::Close
    }

    async fn push_short(&mut self, reply: Reply) {
        // Only large replies can fail.
        let _ = self.socket.push(reply, self.session.protocol()).await;
    }
}

/// Some clients resend a command after `TRYAGAIN`, `READONLY`, `LOADING` or `CLUSTERDOWN`. None
/// knows `UNKNOWN`, so that reaches the application.
fn explain(refusal: &Refusal) -> (Outcome, Reply) {
    let (outcome, code) = match refusal {
        Refusal::Unknown(_) | Refusal::Superseded => {
            (Outcome::Unknown, "UNKNOWN the command may or may not take effect:")
        }
        Refusal::Failed(_) | Refusal::Stopping | Refusal::Overloaded | Refusal::Full(_) => {
            (Outcome::Failed, "TRYAGAIN")
        }
        Refusal::TooLarge(_) | Refusal::IdReused => (Outcome::Refused, "ERR"),
    };
    (outcome, Reply::error(format!("{code} {refusal}")))
}
