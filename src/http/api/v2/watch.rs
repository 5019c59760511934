//! `GET /v2/keys/{key}?wait=true`: the headers immediately, then one line per event.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use actix_web::body::{BodySize, MessageBody};
use actix_web::{HttpRequest, HttpResponse};
use bytes::Bytes;

use crate::actors::{Notification, Subscription};
use crate::http::api::v2_answer::{Answerer, EtcdError};
use crate::http::api::v2_json;
use crate::http::connection::activity::Streaming;
use crate::http::request::authorization::Authorization;
use crate::http::{ClientState, Connections};
use crate::kv::v2::Watch;

/// A large event stays shared between its watchers; each connection copies only a chunk.
const CHUNK_BYTES: usize = 16 << 10;

pub async fn start(
    request: &HttpRequest,
    state: &ClientState,
    answerer: &Answerer,
    mut watch: Watch,
) -> Result<HttpResponse, EtcdError> {
    state.require_keyspace().await?;
    let streaming = Connections::begin_watch(request)?;
    watch.connection = Connections::id(request);
    let started = state.service.watch(watch).await?;
    let mut response = answerer.success(&started);
    Ok(response.body(Events {
        subscription: started.value,
        unfinished: None,
        authorization: request.conn_data().cloned().map(|check| (check, request.clone())),
        _streaming: streaming,
    }))
}

struct Events {
    subscription: Subscription,
    /// An event, and how many of its bytes have been sent.
    unfinished: Option<(Arc<Notification>, usize)>,
    /// Repeated for each event, because a watch can outlive its user.
    authorization: Option<(Authorization, HttpRequest)>,
    _streaming: Option<Streaming>,
}

impl Events {
    fn is_authorized(&self) -> bool {
        self.authorization.as_ref().is_none_or(|(check, request)| check.permits(request))
    }
}

impl MessageBody for Events {
    type Error = Infallible;

    fn size(&self) -> BodySize {
        BodySize::Stream
    }

    fn poll_next(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Bytes, Infallible>>> {
        let (notification, start) = match self.unfinished.take() {
            Some(unfinished) => unfinished,
            None => match ready!(self.subscription.poll_next(context)) {
                Some(notification) if self.is_authorized() => (notification, 0),
                _ => return Poll::Ready(None),
            },
        };
        let line = notification.rendered(render);
        let end = line.len().min(start + CHUNK_BYTES);
        let chunk = line.slice(start..end);
        if end < line.len() {
            self.unfinished = Some((notification, end));
        }
        Poll::Ready(Some(Ok(chunk)))
    }
}

fn render(Notification { event, cursor, time, .. }: &Notification) -> Bytes {
    v2_json::event(event, cursor.as_ref(), Some(*time)).into()
}
