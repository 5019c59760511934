//! Splits a connection's bytes into requests: arrays of bulk strings, or inline commands.
//!
//! `redis-protocol`'s decoder does not suit untrusted input: it recurses into nested arrays, has
//! no limits, and starts again whenever more bytes arrive. This parser checks each length before
//! it waits for the bytes, and keeps its position.

use bytes::{Buf, Bytes, BytesMut};

use crate::command::words::parse_integer;
use crate::limits::{MAX_ANONYMOUS_REQUEST_BYTES, MAX_INLINE_BYTES, MAX_REQUEST_BYTES, MAX_WORDS};
use crate::protocol::reply::Reply;

/// The longest header line: a type byte, a 64-bit number and a line break.
const MAX_HEADER_BYTES: usize = 23;

/// Why a connection must close.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ProtocolError {
    /// The input is HTTP. A web page can make a browser send it, with commands in the body.
    #[error("this port serves Redis's protocol, not HTTP")]
    Http,
    /// The input is binary. A browser can send a TLS handshake that contains commands.
    #[error("control character in an inline command; is the client using TLS?")]
    Binary,
    /// The number of words is malformed.
    #[error("invalid multibulk length")]
    BadCount,
    /// The length of a word is malformed or wrong.
    #[error("invalid bulk length")]
    BadLength,
    /// An element of a request is not a bulk string.
    #[error("expected '$', got '{}'", .0.escape_ascii())]
    NotBulk(u8),
    /// An inline command ends within quotes.
    #[error("unbalanced quotes in request")]
    UnbalancedQuotes,
    /// The request has too many words.
    #[error("the request has more than {MAX_WORDS} words")]
    TooManyWords,
    /// The request exceeds this many bytes.
    #[error("the request is larger than {0} bytes")]
    TooLarge(usize),
}

impl ProtocolError {
    /// The error reply to send before closing the connection.
    pub fn reply(&self) -> Reply {
        Reply::error(format!("ERR Protocol error: {self}"))
    }
}

/// An incremental parser for one connection's requests.
#[derive(Default)]
pub struct Parser {
    words: Vec<Bytes>,
    held_bytes: usize,
    /// How many words the current array still lacks.
    missing: usize,
    /// The length of the next word, once its header is consumed.
    announced: Option<usize>,
    /// How many bytes of an inline command have already been searched for a line break.
    scanned: usize,
    error: Option<ProtocolError>,
}

impl Parser {
    /// Consumes and returns the next request, which has at least one word, or consumes part of an
    /// incomplete one and returns `None`. Words are copied, so stored values do not pin the buffer.
    ///
    /// # Errors
    /// After an error, every call returns it again.
    pub fn parse(
        &mut self,
        input: &mut BytesMut,
        is_authenticated: bool,
    ) -> Result<Option<Vec<Bytes>>, ProtocolError> {
        if let Some(error) = self.error {
            return Err(error);
        }
        let limit = if is_authenticated { MAX_REQUEST_BYTES } else { MAX_ANONYMOUS_REQUEST_BYTES };
        self.request(input, limit).inspect_err(|error| self.error = Some(*error))
    }

    /// The size of the consumed words of an incomplete request.
    pub fn held_bytes(&self) -> usize {
        self.held_bytes
    }

    fn request(
        &mut self,
        input: &mut BytesMut,
        limit: usize,
    ) -> Result<Option<Vec<Bytes>>, ProtocolError> {
        // As in Redis, empty requests are skipped.
        while self.missing == 0 {
            if input.first() == Some(&b'*') {
                let Some(count) = header(input, ProtocolError::BadCount)? else { return Ok(None) };
                if count > MAX_WORDS as i64 {
                    return Err(ProtocolError::TooManyWords);
                }
                self.missing = count.max(0) as usize;
                self.words.reserve_exact(self.missing.min(16));
            } else {
                let words = self.inline(input, limit.min(MAX_INLINE_BYTES))?;
                if words.as_ref().is_none_or(|words| !words.is_empty()) {
                    return Ok(words);
                }
            }
        }
        while self.missing > 0 {
            let Some(word) = self.word(input, limit)? else { return Ok(None) };
            self.held_bytes += word.len();
            self.words.push(word);
            self.missing -= 1;
        }
        self.held_bytes = 0;
        Ok(Some(std::mem::take(&mut self.words)))
    }

    fn word(&mut self, input: &mut BytesMut, limit: usize) -> Result<Option<Bytes>, ProtocolError> {
        let length = match (self.announced, input.first()) {
            (Some(length), _) => length,
            (None, None) => return Ok(None),
            (None, Some(b'$')) => match header(input, ProtocolError::BadLength)? {
                Some(length) => usize::try_from(length).map_err(|_| ProtocolError::BadLength)?,
                None => return Ok(None),
            },
            (None, Some(other)) => return Err(ProtocolError::NotBulk(*other)),
        };
        if length > limit.saturating_sub(self.held_bytes) {
            return Err(ProtocolError::TooLarge(limit));
        }
        self.announced = Some(length);
        let Some(end) = input.get(length..length + 2) else { return Ok(None) };
        if end != b"\r\n" {
            return Err(ProtocolError::BadLength);
        }
        let word = Bytes::copy_from_slice(&input[..length]);
        input.advance(length + 2);
        self.announced = None;
        Ok(Some(word))
    }

    fn inline(
        &mut self,
        input: &mut BytesMut,
        limit: usize,
    ) -> Result<Option<Vec<Bytes>>, ProtocolError> {
        let window = &input[..input.len().min(limit)];
        let is_stop = |byte: &u8| byte.is_ascii_control() && !matches!(byte, b'\t' | b'\r');
        let Some(offset) = window.iter().skip(self.scanned).position(is_stop) else {
            self.scanned = window.len();
            return if self.scanned < limit {
                Ok(None)
            } else {
                Err(ProtocolError::TooLarge(limit))
            };
        };
        let end = std::mem::take(&mut self.scanned) + offset;
        if window[end] != b'\n' {
            return Err(ProtocolError::Binary);
        }
        if is_http(&window[..end]) {
            return Err(ProtocolError::Http);
        }
        let words = split(&window[..end])?;
        input.advance(end + 1);
        Ok(Some(words))
    }
}

/// Consumes a line such as `*3` or `$5`, and returns its number.
fn header(input: &mut BytesMut, error: ProtocolError) -> Result<Option<i64>, ProtocolError> {
    let Some(end) = input.iter().take(MAX_HEADER_BYTES).position(|byte| *byte == b'\n') else {
        return if input.len() < MAX_HEADER_BYTES { Ok(None) } else { Err(error) };
    };
    let number = input[1..end].strip_suffix(b"\r").and_then(parse_integer).ok_or(error)?;
    input.advance(end + 1);
    Ok(Some(number))
}

/// Whether a line looks like HTTP, with any method: `SET /key HTTP/1.1` would be a valid command.
fn is_http(line: &[u8]) -> bool {
    let words = || line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    let first = words().next().unwrap_or_default();
    words().next_back().is_some_and(|last| last.starts_with(b"HTTP/"))
        || first.eq_ignore_ascii_case(b"post")
        || first.eq_ignore_ascii_case(b"host:")
}

/// Splits an inline command, with the quoting of `redis-cli`.
fn split(mut rest: &[u8]) -> Result<Vec<Bytes>, ProtocolError> {
    let mut words = Vec::new();
    loop {
        rest = rest.trim_ascii_start();
        if rest.is_empty() {
            return Ok(words);
        }
        if words.len() == MAX_WORDS {
            return Err(ProtocolError::TooManyWords);
        }
        let is_end = |byte: &u8| byte.is_ascii_whitespace() || matches!(byte, b'"' | b'\'');
        let (plain, tail) = rest.split_at(rest.iter().position(is_end).unwrap_or(rest.len()));
        let mut word = plain.to_vec();
        rest = match tail {
            [quote @ (b'"' | b'\''), quoted @ ..] => {
                unquote(*quote, quoted, &mut word).ok_or(ProtocolError::UnbalancedQuotes)?
            }
            _ => tail,
        };
        words.push(word.into());
    }
}

/// Appends the text up to the closing quote to `word`, and returns what follows.
fn unquote<'a>(quote: u8, mut rest: &'a [u8], word: &mut Vec<u8>) -> Option<&'a [u8]> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16).map(|digit| digit as u8);
    loop {
        let (byte, length) = match (quote, rest) {
            (_, []) => return None,
            (b'"', [b'\\', b'x', high, low, ..]) if digit(high).and(digit(low)).is_some() => {
                (digit(high)? * 16 + digit(low)?, 4)
            }
            (b'"', [b'\\', b'n', ..]) => (b'\n', 2),
            (b'"', [b'\\', b'r', ..]) => (b'\r', 2),
            (b'"', [b'\\', b't', ..]) => (b'\t', 2),
            (b'"', [b'\\', b'b', ..]) => (0x08, 2),
            (b'"', [b'\\', b'a', ..]) => (0x07, 2),
            (b'"', [b'\\', byte, ..]) | (_, [b'\\', byte @ b'\'', ..]) => (*byte, 2),
            (_, [byte, tail @ ..]) if *byte == quote => {
                return tail.first().is_none_or(u8::is_ascii_whitespace).then_some(tail);
            }
            (_, [byte, ..]) => (*byte, 1),
        };
        word.push(byte);
        rest = &rest[length..];
    }
}
