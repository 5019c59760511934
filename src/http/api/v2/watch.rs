//! `GET /v2/keys/{key}?wait=true`: the headers immediately, then one line per event.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use actix_web::body::{BodySize, MessageBody};
use actix_web::{HttpMessage, HttpRequest, HttpResponse};
use bytes::Bytes;
use kv::v2::Watch;
use service::V3;
use service::v2::subscription::{Notification, Subscription};
use service::v3::{Login, Requirement};

use crate::frontend::connection::activity::{Streaming, UNBUFFERED};
use crate::http::api::v2::json;
use crate::http::api::v2::response::{EtcdError, ResponseBuilder};
use crate::http::request::authorization::Authorization;
use crate::http::{ClientState, Connections};

pub async fn start(
    request: &HttpRequest,
    state: &ClientState,
    answerer: &ResponseBuilder,
    mut watch: Watch,
) -> Result<HttpResponse, EtcdError> {
    state.require_keyspace().await?;
    let streaming = Connections::begin_watch(request)?;
    watch.connection = Connections::id(request);
    let started = state.service.watch(watch).await?;
    let mut response = answerer.success(&started);
    response.insert_header(UNBUFFERED);
    let anonymous =
        || Some(state.service.v3()?.acting_for(Login::new(Requirement::Root, None, None)));
    let admitted = request.extensions().get::<V3>().cloned();
    Ok(response.body(Events {
        client: admitted.or_else(anonymous),
        subscription: started.value,
        authorization: request.conn_data().cloned().map(|check| (check, request.clone())),
        streaming,
        has_sent: false,
    }))
}

struct Events {
    subscription: Subscription,
    /// The access check, repeated for each event because the user may be removed during a watch.
    authorization: Option<(Authorization, HttpRequest)>,
    /// The caller's etcd login, which is checked for each event too.
    client: Option<V3>,
    streaming: Option<Streaming>,
    has_sent: bool,
}

impl Events {
    fn is_authorized(&self) -> bool {
        self.authorization.as_ref().is_none_or(|(check, request)| check.permits(request))
            && self.client.as_ref().is_none_or(|client| client.check_login().is_ok())
    }
}

impl MessageBody for Events {
    type Error = io::Error;

    fn size(&self) -> BodySize {
        BodySize::Stream
    }

    fn poll_next(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Bytes>>> {
        let is_between_events = self.subscription.is_between_events();
        let next = match ready!(self.subscription.poll_chunk(context, render)) {
            Some(chunk) => (!is_between_events || self.is_authorized()).then_some(Ok(chunk)),
            None if is_between_events => None,
            None => Some(Err(io::Error::other("the watcher is too slow"))),
        };
        self.has_sent |= next.is_some();
        if !self.has_sent {
            // The event may have been discarded after the protocol recorded it as sent.
            self.streaming.iter().for_each(Streaming::renew_id);
        }
        Poll::Ready(next)
    }
}

fn render(Notification { event, cursor, time, .. }: &Notification) -> Bytes {
    json::event(event, cursor.as_ref(), Some(*time)).into()
}
