//! Listening sockets: TCP and Unix domain.

use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};

pub enum Socket {
    Tcp(TcpListener),
    /// A Unix socket and its path. Dropping the socket removes the file.
    Unix(UnixListener, PathBuf),
}

impl Socket {
    /// Binds a Unix socket. An existing file is replaced only if it is a socket without a listener.
    pub fn bind_unix(path: &Path) -> io::Result<Socket> {
        let is_socket = fs::symlink_metadata(path).is_ok_and(|it| it.file_type().is_socket());
        let is_refused = |error: io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
        if is_socket && std::os::unix::net::UnixStream::connect(path).is_err_and(is_refused) {
            fs::remove_file(path)?;
        }
        Ok(Socket::Unix(UnixListener::bind(path)?, path.to_owned()))
    }

    /// Accepts a connection. A client of a Unix socket is given a loopback address.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        match self {
            Socket::Tcp(listener) => listener.accept().await,
            Socket::Unix(listener, _) => {
                Ok((as_tcp(listener.accept().await?.0)?, (Ipv4Addr::LOCALHOST, 0).into()))
            }
        }
    }

    /// Whether connections are waiting to be accepted. Asks the kernel, because the event loop's
    /// readiness information may be stale.
    pub fn has_backlog(&self) -> bool {
        let listener = match self {
            Socket::Tcp(listener) => PollFd::new(listener, PollFlags::IN),
            Socket::Unix(listener, _) => PollFd::new(listener, PollFlags::IN),
        };
        poll(&mut [listener], Some(&Timespec::default())) == Ok(1)
    }

    /// Returns the socket's URL, with the actual port if the system chose it.
    pub fn url(&self, is_tls: bool) -> String {
        let secure = if is_tls { "s" } else { "" };
        match self {
            Socket::Tcp(listener) => {
                let address = listener.local_addr().map(|it| it.to_string());
                format!("http{secure}://{}", address.unwrap_or_default())
            }
            Socket::Unix(_, path) => format!("unix{secure}://{}", path.display()),
        }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        if let Socket::Unix(_, path) = self {
            let _ = fs::remove_file(path);
        }
    }
}

/// Wraps a Unix stream as a `TcpStream`, so that the servers need only one type. Both use the same
/// system calls. Setting TCP options on it fails, which the servers tolerate.
pub fn as_tcp(stream: UnixStream) -> io::Result<TcpStream> {
    TcpStream::from_std(OwnedFd::from(stream.into_std()?).into())
}
