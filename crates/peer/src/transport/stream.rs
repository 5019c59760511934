//! A raw byte stream (without HTTP) to the peer listener of another node.

use std::io;
use std::time::Duration;

use awc::error::ConnectError;
use awc::http::Uri;
use client::{Security, handshake_settings, tls_generation};
use net::tcp::connect_timeout;
use net::tcp::connect_timeout::lookup_limit;
use net::tcp::destination::Destination;
use net::tcp::progress::{Progress, SocketHandle, WatchedSocket};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::UnixStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};

/// A stream of bytes in both directions.
pub trait Io: AsyncRead + AsyncWrite + Unpin {}

impl<T: AsyncRead + AsyncWrite + Unpin> Io for T {}

/// A connection over TCP or a Unix socket, with or without TLS.
pub struct PeerStream {
    io: Box<dyn Io>,
    socket: SocketHandle,
    server: Option<VerifiedServer>,
}

/// What the other end has presented in the TLS handshake.
struct VerifiedServer {
    chain: Vec<CertificateDer<'static>>,
    name: ServerName<'static>,
    time: UnixTime,
    /// The version of this process's certificates under which it was last verified.
    generation: Option<u64>,
}

impl PeerStream {
    /// Connects without TLS. The timeout is `nearby_limit`, or longer if the host is known to be
    /// far away. With the scheme `unix` or `unixs`, `HOST:PORT` names a socket in the working
    /// directory.
    pub async fn connect(
        uri: &Uri,
        destination: &Destination,
        nearby_limit: Duration,
    ) -> Result<PeerStream, ConnectError> {
        if matches!(uri.scheme_str(), Some("unix" | "unixs")) {
            let path = uri.authority().map_or("", |it| it.as_str());
            let io = Box::new(UnixStream::connect(path).await.map_err(ConnectError::Io)?);
            return Ok(PeerStream { io, socket: SocketHandle::default(), server: None });
        }
        let host = uri.host().unwrap_or_default();
        let port = uri.port_u16().unwrap_or(if PeerStream::needs_tls(uri) { 443 } else { 80 });
        let connecting = destination.connect(host, port, lookup_limit(nearby_limit));
        let socket = connect_timeout::connect_within(nearby_limit, host, port, connecting).await?;
        let socket = WatchedSocket::new(socket);
        Ok(PeerStream { socket: socket.handle(), io: Box::new(socket), server: None })
    }

    /// Whether the scheme asks for [`Self::with_tls`].
    pub fn needs_tls(uri: &Uri) -> bool {
        matches!(uri.scheme_str(), Some("https" | "unixs"))
    }

    /// Begins TLS, with the certificates of the process.
    pub async fn with_tls(self, uri: &Uri) -> Result<PeerStream, ConnectError> {
        let (config, host) = handshake_settings(uri).ok_or(ConnectError::SslIsNotSupported)?;
        let name = ServerName::try_from(host)
            .map_err(|error| ConnectError::Io(io::Error::other(error)))?;
        let generation = tls_generation();
        let handshake = TlsConnector::from(config).connect(name.clone(), self.io);
        let io = Box::new(handshake.await.map_err(ConnectError::Io)?);
        let chain = io.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
        let server = Some(VerifiedServer { chain, name, time: UnixTime::now(), generation });
        Ok(PeerStream { io, socket: self.socket, server })
    }

    /// Whether no reload of the certificates has withdrawn trust from the other end.
    pub fn is_trusted(&mut self) -> bool {
        let Some(VerifiedServer { chain, name, time, generation }) = &mut self.server else {
            return true;
        };
        let current = tls_generation();
        std::mem::replace(generation, current) == current
            || Security::tls_of_process().is_some_and(|tls| tls.trusts(chain, name, *time))
    }

    /// Makes `progress` track this connection.
    pub fn report_to(&self, progress: &Progress) {
        progress.attach(&self.socket);
    }

    /// The byte stream, inside TLS if that is in use.
    pub fn io(&mut self) -> &mut dyn Io {
        &mut *self.io
    }
}
