//! Tracks which address an HTTP client has connected to.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use actix_rt::net::TcpStream;
use actix_tls::connect::ConnectError;

use crate::dns::Responder;

/// The address that a client's latest connection reached. Clones share it.
#[derive(Clone, Default)]
pub struct Destination(Rc<RefCell<Option<Reached>>>);

struct Reached {
    host: String,
    address: SocketAddr,
    is_confirmed: bool,
}

impl Destination {
    pub async fn connect(
        &self,
        host: &str,
        port: u16,
        lookup_limit: Duration,
    ) -> Result<TcpStream, ConnectError> {
        let socket =
            crate::dns::connect(host, port, lookup_limit).await.map_err(|error| match error {
                crate::dns::ConnectError::Unresolved(error) => ConnectError::Resolver(error.into()),
                crate::dns::ConnectError::Io(error) => ConnectError::Io(error),
            })?;
        let address = socket.peer_addr().map_err(ConnectError::Io)?;
        self.0.replace(Some(Reached { host: host.into(), address, is_confirmed: false }));
        Ok(socket)
    }

    /// Reports to the resolver whether the expected server responded at that address.
    pub fn report(&self, responder: Responder) {
        if let Some(Reached { host, address, is_confirmed }) = &mut *self.0.borrow_mut() {
            let was_confirmed = std::mem::replace(is_confirmed, responder == Responder::Expected);
            if !(was_confirmed && *is_confirmed) {
                crate::dns::report(host, *address, responder);
            }
        }
    }
}
