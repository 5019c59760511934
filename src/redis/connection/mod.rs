//! Reads a connection's commands, and decides when the connection ends. Start at `Client::run`,
//! which parses each command and passes it to `execute`. Commands on keys join the `Pipeline`,
//! where consecutive ones on the same key form a *group* that commits as one request. When the
//! input runs out, `advance` starts the next commit. When all have started, `receive` waits for the
//! next event.
//!
//! A *renewal* is a command that only lengthens a TTL, as for a lock; it may overtake queued
//! groups. The node also poses as a Redis Sentinel, and its *announcements* tell subscribers that a
//! node is down.

mod commands;
mod in_flight;
mod interruptions;
mod pipelining;
mod read_ahead;

use std::future::pending;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use net::tls::Caller;
use redis_commands::pipeline::Pipeline;
use redis_commands::{Parser, Reply, Session};
use service::clients;
use service::node::quorum_monitor::OutageWatch;
use tokio::sync::broadcast::Receiver;
use tokio::time::{Instant, sleep_until};

use self::in_flight::{InFlight, Tag};
use self::interruptions::{Interruption, Interruptions};
use self::read_ahead::ReadAhead;
use super::accounting::Accounting;
use super::errors::{REVOKED, explain};
use super::login::Login;
use super::peers::Announcement;
use super::server::Server;
use super::socket::Socket;
use crate::frontend::Stream;
use crate::frontend::connection::client_gone::{Since, Ticks};
use crate::frontend::connection::connections::Connection;
use crate::frontend::connection::read_scheduler::next_turn;

/// How long a client may take to log in, or to send a request or a large transaction.
/// Idle connections have no timeout, because pools keep them for hours.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a reply may wait for later ones of its pipeline, so that they share a write.
const MAX_REPLY_DELAY: Duration = Duration::from_millis(10);
/// How many pipelined commands run before the task yields. Commands such as `PING` never wait, so
/// on a single thread a long pipeline of them would stall consensus too.
const COMMANDS_PER_TURN: usize = 64;

/// Serves a client until either side closes the connection.
pub(crate) async fn serve(
    server: Rc<Server>,
    stream: Stream,
    slot: Connection,
    caller: Option<Caller>,
) {
    let certified = server.users.as_ref().zip(caller);
    let login = certified.and_then(|(users, it)| Login::by_certificate(&users.borrow(), &it));
    login.iter().for_each(|login| clients::identify(login.name()));
    let context = server.api.service.context();
    let accounting = Accounting::start(context.clone());
    let mut client = Client {
        login,
        socket: Socket::new(context.clone(), stream),
        parser: Parser::default(),
        session: server.api.new_session(accounting.session().id),
        interruptions: interruptions::watch(accounting.session().clone()),
        ticks: Ticks::default(),
        accounting,
        outages: server.api.service.quorum.watch(),
        announcements: None,
        since: Since::now(),
        deadline: None,
        unsent_since: None,
        pipeline: Pipeline::new(server.api.node.clone()),
        in_flight: InFlight::default(),
        has_parsed_ahead: false,
        read_ahead: ReadAhead::default(),
        slot,
        server,
    };
    let closed = match client.run().await {
        Ok(()) => client.socket.close().await,
        Err(error) => {
            client.pipeline.on_client_gone();
            Err(error)
        }
    };
    if let Err(error) = closed {
        log::debug!("a Redis connection ended: {error}");
    }
}

struct Client {
    server: Rc<Server>,
    socket: Socket,
    /// The connection's slot under the listener's limit, from which it can be evicted.
    slot: Connection,
    parser: Parser,
    /// The Redis protocol state, such as the selected database and an open transaction.
    session: Session,
    accounting: Accounting,
    interruptions: Interruptions,
    /// The timer for checking whether the client has gone while a write is in flight.
    ticks: Ticks,
    login: Option<Login>,
    /// Says when the connection should close because this node cannot serve.
    outages: OutageWatch,
    /// The source of Sentinel announcements, while the client has subscriptions.
    announcements: Option<Receiver<Announcement>>,
    /// When the connection was accepted or last got a reply, taken as its next command's send time.
    since: Since,
    /// When the client must have logged in, or sent the rest of an incomplete request.
    deadline: Option<Instant>,
    /// When the oldest reply that is being held back became ready.
    unsent_since: Option<Instant>,
    pipeline: Pipeline<Tag>,
    in_flight: InFlight,
    /// Whether a command has been parsed, but waits for earlier commands to be started or finished.
    has_parsed_ahead: bool,
    /// The memory reserved for queued groups.
    read_ahead: ReadAhead,
}

/// Whether the client has abandoned its commands: it has closed the socket, and a grace period has
/// passed after `since`. The grace period is for tools such as `nc -N`, which close their side
/// right after sending, but still wait for the replies.
///
/// A true result is recorded in `pipeline`, so it stays true. The pipeline then cancels writes that
/// would delete a key or shorten its TTL, because a late one could free another client's lock.
fn has_gone(pipeline: &Pipeline<Tag>, socket: &Socket, since: Since) -> bool {
    if socket.has_closed() && since.is_old() {
        pipeline.on_client_gone();
    }
    pipeline.has_client_gone()
}

async fn sleep_if(until: Option<Instant>) {
    match until {
        Some(until) => sleep_until(until).await,
        None => pending().await,
    }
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
                    self.has_parsed_ahead = true;
                    let next = self.execute(words).await?;
                    self.has_parsed_ahead = false;
                    next
                }
                Ok(None) if self.pipeline.has_unstarted() => self.advance().await?,
                Ok(None) => self.receive().await?,
                Err(error) => self.close_with(error.reply()).await,
            };
            if let Next::Close = next {
                return Box::pin(self.finish()).await;
            }
        }
    }

    /// Reads input that has already arrived, since it may add to the open group or hold a renewal.
    /// If there is none, starts to commit the next group.
    async fn advance(&mut self) -> io::Result<Next> {
        let parsed_bytes = self.parsed_bytes() + self.pipeline.open_bytes();
        if !self.socket.read_now(parsed_bytes) {
            self.pipeline.on_input_added();
            self.start_group().await?;
        }
        Ok(Next::Continue)
    }

    fn parsed_bytes(&self) -> usize {
        self.parser.held_bytes() + self.session.held_bytes()
    }

    fn has_gone(&self) -> bool {
        has_gone(&self.pipeline, &self.socket, self.since)
    }

    fn is_authenticated(&self) -> bool {
        self.server.users.is_none() || self.login.is_some()
    }

    fn is_revoked(&self) -> bool {
        let login = self.login.as_ref().zip(self.server.users.as_ref());
        login.is_some_and(|(login, users)| login.user(&users.borrow()).is_none())
    }

    /// Sends the replies so far, and waits for input, a finished command, an announcement or a
    /// reason to close: eviction, the receive timeout, or an outage while the client is idle.
    async fn receive(&mut self) -> io::Result<Next> {
        let is_incomplete = !self.socket.input.is_empty() || self.parser.held_bytes() > 0;
        // Commands carry no send time. The pipeline infers it from the moments at which no input
        // was waiting, in order to cancel writes that have been delayed for too long.
        let asks_again = self.pipeline.on_waiting(|| is_incomplete || self.socket.has_input());
        let is_sent = self.socket.try_send().await?;
        self.unsent_since = None;
        let is_authenticated = self.is_authenticated();
        // `is_idle` means that no command is in flight, and `is_sent` that no reply is buffered.
        // Announcements and closing for an outage wait for both, so that they follow all replies.
        let (parsed_bytes, is_idle) = (self.parsed_bytes(), !self.pipeline.has_started());
        // Reserve memory for a large request. Before a login, the parser allows only small ones.
        let holds_memory = is_authenticated
            && match self.socket.reserve_input(parsed_bytes).await {
                Ok(holds_memory) => holds_memory,
                Err(rejection) => return Ok(self.close_with(explain(&rejection).1).await),
            };
        // The timeout runs only while the client has yet to log in or to complete a request, or
        // while a large open transaction holds reserved memory, which others may need.
        let is_awaited = is_incomplete || holds_memory || !is_authenticated;
        self.deadline =
            is_awaited.then(|| self.deadline.unwrap_or_else(|| Instant::now() + RECEIVE_TIMEOUT));
        let expired = sleep_if(self.deadline);
        if is_authenticated && is_idle {
            // Client pools keep thousands of idle connections, more than the ordinary limit allows.
            // So count this one against the separate, larger limit for watchers, if it has room.
            self.slot.join_watchers_if_free();
            self.slot.set_busy(false);
        }
        let announced = async {
            match &mut self.announcements {
                Some(announcements) if is_sent && is_idle => announcements.recv().await,
                Some(_) | None => pending().await,
            }
        };
        // A branch that yields 0 closes the connection, like the end of the stream.
        let read_bytes = tokio::select! {
            biased;
            () = self.slot.dismissed() => 0,
            Some(interruption) = self.interruptions.next() => match interruption {
                Interruption::Ended => 0,
                Interruption::Settled => return Ok(Next::Continue),
            },
            () = expired => {
                let awaited = if is_authenticated { "the rest of the request" } else { "AUTH" };
                let reply = Reply::error(format!("ERR timed out waiting for {awaited}"));
                return Ok(self.close_with(reply).await);
            }
            ended = self.in_flight.next() => {
                return self.write_replies(Some(ended)).await.map(|()| Next::Continue);
            }
            read = self.socket.read() => read?,
            // This node has lost its quorum or is stopping, so send an idle client elsewhere.
            () = self.outages.must_leave(), if is_sent && is_idle && !is_incomplete => 0,
            // The pipeline has asked for another call of `on_waiting` after this delay.
            () = sleep_if(asks_again.map(|after| Instant::now() + after)) => return Ok(Next::Continue),
            announcement = announced => {
                // The client has missed announcements. Close, so that it reconnects to catch up.
                let Ok(announcement) = announcement else { return Ok(Next::Close) };
                self.announce(&announcement);
                return Ok(Next::Continue);
            }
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
        // Some commands read the script cache immediately, and clients pipeline them right after a
        // `SCRIPT LOAD`. So earlier loads must finish first.
        if self.pipeline.loads_script() && self.session.may_need_loaded_scripts(&words) {
            Box::pin(self.await_scripts()).await?;
        }
        let may_rename = words.first().is_some_and(|name| {
            ["client", "hello"].iter().any(|it| name.eq_ignore_ascii_case(it.as_bytes()))
        });
        self.session.set_time(self.server.api.queues.registers.unix_ms());
        let task = self.session.task(words, self.is_authenticated());
        let next = self.perform(task).await?;
        if may_rename {
            self.accounting.set_name(self.session.name());
        }
        // Neither failed logins nor the commands of an open transaction extend the deadline.
        if self.is_authenticated() && self.session.held_bytes() == 0 {
            self.deadline = None;
        }
        Ok(next)
    }

    /// Runs after each appended reply, and sends replies that have been held back for too long.
    async fn note_reply(&mut self) -> io::Result<()> {
        // Record a disconnect before resetting `since`. Otherwise the reply to a read or `MULTI`
        // would restart the grace period (see `has_gone`) of a write that follows it.
        self.has_gone();
        self.since = Since::now();
        // If more commands are waiting, their replies may share this write, but only for
        // `MAX_REPLY_DELAY`. If none are, nothing is held back.
        if !self.socket.input.is_empty() || self.has_parsed_ahead || self.pipeline.has_unstarted() {
            let now = Instant::now();
            if now - *self.unsent_since.get_or_insert(now) >= MAX_REPLY_DELAY {
                self.unsent_since = None;
                self.socket.try_send().await?;
            }
        }
        Ok(())
    }

    fn announce(&mut self, announcement: &Announcement) {
        for (channel, text) in self.server.api.discovery.announce(announcement, &self.socket.stream)
        {
            self.socket
                .push_messages(self.session.messages(channel, &text), self.session.protocol());
        }
    }

    /// Appends a last reply, after those of all earlier commands.
    async fn close_with(&mut self, reply: Reply) -> Next {
        if Box::pin(self.finish()).await.is_ok() {
            self.push(reply, self.session.protocol(), false).await;
        }
        Next::Close
    }
}
