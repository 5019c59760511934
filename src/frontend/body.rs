//! Reads the bodies and parses the paths of HTTP requests, with limits on size and time.
//!
//! A body above `SMALL_BYTES` first needs a `Reservation` from one of the node's memory budgets. A
//! `Transfer` tracks the client's speed while such a body arrives.

use std::cell::Cell;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use actix_web::http::header::{CONTENT_LENGTH, HeaderMap, TRANSFER_ENCODING};
use actix_web::web::{Bytes, BytesMut, Payload};
use futures::StreamExt;
use kv::{Key, MAX_VALUE_BYTES, RequestError};
use os::address::HttpUrl;
use percent_encoding::percent_decode_str;
use service::clients;
use service::clients::Transfer;
use service::memory::{Budget, Reservation, SMALL_BYTES};
use service::node::context::Context;
use tokio::time::{Instant, timeout};

use crate::frontend::ApiError;

/// The memory that is reserved for a body besides its bytes: the buffers of its connection.
const OVERHEAD_BYTES: usize = 64 << 10;

/// How long a body may take, unless it keeps arriving.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout restarts whenever this much of a client's body arrives within it: 0.4 Mbit/s.
const CLIENT_PROGRESS_BYTES: usize = 512 << 10;
/// The required progress for a batch from another node. It is lower, because the cluster cannot
/// work without those batches.
const NODE_PROGRESS_BYTES: usize = 64 << 10;
/// The largest body of `POST /{id}`, which adds a member. It holds a URL, whose host name has up to
/// 253 bytes.
pub const MAX_URL_BYTES: usize = 1024;
/// How long a body may wait for memory.
pub const MEMORY_TIMEOUT: Duration = Duration::from_secs(7);

/// The largest body of a form: a value may triple when it is percent-encoded.
pub const MAX_FORM_BYTES: usize = 3 * MAX_VALUE_BYTES + 64 * 1024;

/// The largest body of JSON with a value in it.
pub const MAX_JSON_BYTES: usize = MAX_VALUE_BYTES + 64 * 1024;

/// A body may arrive in this many chunks (or reads) of any size. Further chunks must average
/// [`CHUNK_BYTES`], because each takes as much work as a whole small body.
const FREE_CHUNKS: usize = 1024;
const CHUNK_BYTES: usize = 32;

/// Reads an operator's body of up to `limit` bytes.
pub async fn read(context: &Context, payload: Payload, limit: usize) -> Result<Bytes, ApiError> {
    read_reserved(context, &HeaderMap::new(), payload, limit).await.map(|(body, _)| body)
}

/// Reads a body of up to `limit` bytes. A large one waits until there is memory for all of it.
/// Keep the reservation while the request waits and runs.
pub async fn read_reserved(
    context: &Context,
    headers: &HeaderMap,
    payload: Payload,
    limit: usize,
) -> Result<(Bytes, Reservation), ApiError> {
    read_steadily(
        context,
        &context.memory().requests,
        headers,
        payload,
        limit,
        CLIENT_PROGRESS_BYTES,
    )
    .await
}

/// Reads a batch from another node within the peers' memory budget. It may arrive more slowly.
pub async fn read_batch(
    context: &Context,
    headers: &HeaderMap,
    payload: Payload,
    limit: usize,
) -> Result<(Bytes, Reservation), ApiError> {
    read_steadily(context, &context.memory().peers, headers, payload, limit, NODE_PROGRESS_BYTES)
        .await
}

/// Fails when fewer than `progress_bytes` arrive within [`PROGRESS_TIMEOUT`].
async fn read_steadily(
    context: &Context,
    budget: &Arc<Budget>,
    headers: &HeaderMap,
    payload: Payload,
    limit: usize,
    progress_bytes: usize,
) -> Result<(Bytes, Reservation), ApiError> {
    let received = Cell::new(0);
    let mut reading = pin!(read_all(context, budget, headers, payload, limit, &received));
    loop {
        let before = received.get();
        match timeout(PROGRESS_TIMEOUT, &mut reading).await {
            Ok(result) => return result,
            Err(_) if received.get() >= before + progress_bytes => {}
            Err(_) => return Err(ApiError::TooSlow(PROGRESS_TIMEOUT.as_secs())),
        }
    }
}

/// Reads the whole body, and keeps the number of bytes read so far in `received`.
async fn read_all(
    context: &Context,
    budget: &Arc<Budget>,
    headers: &HeaderMap,
    mut payload: Payload,
    limit: usize,
    received: &Cell<usize>,
) -> Result<(Bytes, Reservation), ApiError> {
    let (mut body, mut memory) = (Blocks::default(), budget.nothing());
    let (mut chunks, mut transfer) = (0, None);
    let announced = announced_length(headers).map(|length| length.min(limit));
    while let Some(chunk) = payload.next().await {
        let broken = |error| ApiError::Malformed(format!("the body is broken: {error}"));
        let chunk = chunk.map_err(broken)?;
        let length = body.length + chunk.len();
        if length > limit {
            return Err(ApiError::TooLarge(format!("the body is larger than {limit} bytes")));
        }
        chunks += 1;
        if chunks > FREE_CHUNKS + length / CHUNK_BYTES {
            return Err(ApiError::TooFragmented { pieces: chunks, length });
        }
        // Reserve as early as possible, so that a body that must wait holds little.
        if transfer.is_none() && length.max(announced.unwrap_or(0)) > SMALL_BYTES {
            memory = reserve(context, budget, announced.unwrap_or(limit)).await?;
            transfer = Some(Transfer::begin());
        }
        transfer.iter().for_each(|transfer| transfer.advance(chunk.len()));
        body.push(chunk);
        received.set(length);
    }
    clients::note_bytes(body.length);
    memory.shrink_to(OVERHEAD_BYTES + body.length);
    Ok((body.join(), memory))
}

/// Waits for the memory of a large body. During the wait, the connection's buffers hold the start
/// of the body. For a client, those bytes are charged to the `backlog` budget, as for a gRPC call.
async fn reserve(
    context: &Context,
    budget: &Arc<Budget>,
    body_bytes: usize,
) -> Result<Reservation, RequestError> {
    let (bytes, buffered_bytes) = (OVERHEAD_BYTES + body_bytes, body_bytes.min(OVERHEAD_BYTES));
    let (mut memory, mut waiting) = (budget.nothing(), context.memory().backlog.nothing());
    if memory.try_resize_or_borrow(bytes) {
        return Ok(memory);
    }
    if clients::current_session().is_some() && !waiting.try_resize_or_borrow(buffered_bytes) {
        return Err(waiting.budget().reject());
    }
    budget.reserve(bytes, Instant::now() + MEMORY_TIMEOUT).await
}

fn announced_length(headers: &HeaderMap) -> Option<usize> {
    let length = headers.get(CONTENT_LENGTH).filter(|_| !headers.contains_key(TRANSFER_ENCODING));
    length?.to_str().ok()?.trim().parse().ok()
}

/// An incoming body, in blocks of a fixed size. A single growing buffer would take twice the
/// body's length, and the allocator would keep as much again for the earlier allocations.
#[derive(Default)]
struct Blocks {
    blocks: Vec<BytesMut>,
    length: usize,
}

impl Blocks {
    const BYTES: usize = 64 << 10;

    fn push(&mut self, mut chunk: Bytes) {
        self.length += chunk.len();
        while !chunk.is_empty() {
            let room = self.blocks.last().map_or(0, |last| Self::BYTES - last.len());
            if room == 0 {
                // Most bodies are small, so the first block is only as large as the first chunk.
                let capacity = if self.blocks.is_empty() { chunk.len() } else { Self::BYTES };
                self.blocks.push(BytesMut::with_capacity(capacity.min(Self::BYTES)));
                continue;
            }
            let last = self.blocks.last_mut().expect("it has room");
            last.extend_from_slice(&chunk.split_to(room.min(chunk.len())));
        }
    }

    fn join(mut self) -> Bytes {
        if self.blocks.len() <= 1 {
            return self.blocks.pop().unwrap_or_default().freeze();
        }
        let mut whole = BytesMut::with_capacity(self.length);
        self.blocks.into_iter().for_each(|block| whole.extend_from_slice(&block));
        whole.freeze()
    }
}

/// Rejects a value that exceeds the size limit.
pub fn check_value(value: &[u8]) -> Result<(), ApiError> {
    if value.len() > MAX_VALUE_BYTES {
        return Err(ApiError::TooLarge(format!(
            "the value is larger than {MAX_VALUE_BYTES} bytes"
        )));
    }
    Ok(())
}

/// Undoes percent-encoding; a `%` without two hex digits is rejected.
pub fn percent_decode(text: &str) -> Result<Vec<u8>, ApiError> {
    let bytes = text.as_bytes();
    let mut escapes = memchr::memchr_iter(b'%', bytes).peekable();
    if escapes.peek().is_none() {
        return Ok(bytes.to_vec());
    }
    for position in escapes {
        let digits = bytes.get(position + 1..position + 3);
        if !digits.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit)) {
            return Err(ApiError::Malformed(
                "a % is not followed by two hex digits; write %25 for the sign itself".into(),
            ));
        }
    }
    Ok(percent_decode_str(text).collect())
}

/// Parses a client's key name. Names that the v2 API would normalize to a different name are
/// rejected, because that API could neither find nor delete a record written under them.
pub fn key(name: &str) -> Result<Key, ApiError> {
    let key = Key::try_from(name)?;
    if name.split('/').any(|part| matches!(part, "" | "." | "..")) {
        return Err(ApiError::Malformed(
            "a key must not contain an empty, '.' or '..' path segment".into(),
        ));
    }
    if key.is_reserved() {
        return Err(ApiError::Malformed("keys that begin with a NUL byte are reserved".into()));
    }
    Ok(key)
}

/// Undoes percent-encoding of a path, which must be UTF-8.
pub fn decode_path(text: &str) -> Result<String, ApiError> {
    String::from_utf8(percent_decode(text)?)
        .map_err(|_| ApiError::Malformed("the key is not UTF-8".into()))
}

/// Parses the URL in a body, ignoring surrounding whitespace and a trailing slash.
pub fn peer_url(context: &Context, body: &[u8]) -> Result<String, ApiError> {
    let text = String::from_utf8_lossy(body);
    let text = text.trim();
    let url: Result<HttpUrl, _> = text.strip_suffix('/').unwrap_or(text).parse();
    let url = if context.config.api.unix_peer_urls { url } else { url.and_then(HttpUrl::over_tcp) };
    url.map(|url| peer::peer_url(context, &url.to_string()))
        .map_err(|bad| ApiError::Malformed(format!("the body: {bad}")))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use actix_web::FromRequest;
    use actix_web::test::TestRequest;

    use super::*;

    #[test]
    fn a_body_is_what_came() {
        for sizes in [&[][..], &[5], &[100_000], &[0, 65_536, 1, 65_535, 200_000, 3]] {
            let mut blocks = Blocks::default();
            let chunks: Vec<Bytes> = sizes
                .iter()
                .enumerate()
                .map(|(number, size)| vec![number as u8; *size].into())
                .collect();
            chunks.iter().for_each(|chunk| blocks.push(chunk.clone()));
            assert!(blocks.blocks.iter().all(|block| block.capacity() <= 2 * Blocks::BYTES));
            assert_eq!(blocks.join(), chunks.concat());
        }
    }

    #[actix::test]
    async fn large_bodies_wait_for_memory_and_small_ones_do_not() {
        tokio::time::pause();
        let budget = &Arc::new(Budget::new("test", 200 << 10, Arc::default()));
        let read = async |length: usize| {
            let request = TestRequest::default().insert_header((CONTENT_LENGTH, length));
            let (request, mut payload) = request.set_payload(vec![b'x'; length]).to_http_parts();
            let payload = Payload::from_request(&request, &mut payload).await.expect("it has one");
            read_steadily(
                &Context::default(),
                budget,
                request.headers(),
                payload,
                1 << 20,
                CLIENT_PROGRESS_BYTES,
            )
            .await
        };
        let held = budget.try_reserve(140 << 10).unwrap();
        assert_eq!(read(SMALL_BYTES).await.unwrap().0.len(), SMALL_BYTES);
        let rejected = read(SMALL_BYTES + 1).await.err();
        assert_matches!(rejected, Some(ApiError::Refused(RequestError::Overloaded)));
        let mut waiting = Box::pin(read(2 * SMALL_BYTES));
        assert!(futures::poll!(&mut waiting).is_pending());
        drop(held);
        let (body, _memory) = waiting.await.unwrap();
        assert_eq!(budget.used_bytes(), OVERHEAD_BYTES + body.len());
    }

    fn smallest_context() -> Context {
        let mut config = config::NodeConfig::default();
        config.deployment.memory_budget = Some(config::MemoryBudget::MIN);
        config.into()
    }

    #[actix::test]
    async fn a_clients_body_waits_only_while_the_backlog_has_room_for_its_buffers() {
        let node = smallest_context();
        let backlog = &node.memory().backlog;
        let budget = &Arc::new(Budget::new("test", 120 << 10, Arc::default()));
        let session = clients::Session::open(&node.clients, ([10, 0, 0, 1], 1).into());
        let ask = |session| Box::pin(clients::scope(session, reserve(&node, budget, 20 << 10)));
        let held = ask(Some(session.clone())).await.unwrap();
        let mut waiting = vec![ask(Some(session.clone()))];
        while futures::poll!(waiting.last_mut().unwrap()).is_pending() {
            assert!(waiting.len() * (20 << 10) <= backlog.limit_bytes());
            waiting.push(ask(Some(session.clone())));
        }
        assert!(waiting.len() > 1200, "{}", waiting.len());
        assert!(futures::poll!(ask(None)).is_pending(), "another node's batch may always wait");
        drop((waiting, held));
        assert_eq!(backlog.used_bytes(), 0);
    }

    #[test]
    fn percent_decoding_is_strict() {
        for (text, decoded) in [("a%20b", "a b"), ("%C3%A9/x", "é/x"), ("+", "+"), ("%25", "%")] {
            assert_eq!(decode_path(text).unwrap(), decoded);
        }
        for bad in ["%", "%4", "%zz", "a%2", "%ff", "%%41"] {
            assert!(decode_path(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn the_smallest_memory_budget_holds_the_largest_requests() {
        let context = smallest_context();
        let memory = context.memory();
        let largest = [3 * kv::MAX_VALUE_BYTES, peer::MAX_REQUEST_BYTES];
        for (share, bytes) in [&memory.requests, &memory.peers].into_iter().zip(largest) {
            assert!(share.limit_bytes() / 4 * 3 > bytes + (128 << 10), "{}", share.name());
        }
    }
}
