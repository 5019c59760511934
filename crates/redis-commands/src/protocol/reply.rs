//! Replies, and their encoding in RESP2 and RESP3.

use std::fmt::{Display, Write};

use bytes::{Bytes, BytesMut};

use crate::limits::WORD_OVERHEAD_BYTES;

/// The version of the protocol, as chosen by `HELLO`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Protocol {
    /// The initial protocol of every connection.
    #[default]
    Resp2,
    /// The protocol after `HELLO 3`, which adds maps, verbatim strings and a single null type.
    Resp3,
}

/// The response to a command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reply {
    /// One line, such as `OK`.
    Status(Bytes),
    /// One line that begins with a code, such as `ERR`.
    Error(Bytes),
    /// A signed integer, such as a counter's value or a number of keys.
    Integer(i64),
    /// A bulk string, which holds arbitrary bytes such as a key's value.
    Bulk(Bytes),
    /// A missing value.
    Null,
    /// A null array, as `EXEC` returns if a watched key has changed.
    NullArray,
    /// An array of replies, such as the results of a transaction's commands.
    Array(Vec<Reply>),
    /// Pairs of names and values. RESP2 encodes them as a flat array.
    Map(Vec<(Reply, Reply)>),
    /// Text for people; a bulk string in RESP2.
    Text(Bytes),
}

impl Reply {
    /// The status reply `+OK`, which acknowledges a command that returns nothing.
    pub const OK: Reply = Reply::Status(Bytes::from_static(b"OK"));

    /// An error. The text begins with its code.
    pub fn error(text: impl Into<String>) -> Reply {
        Reply::Error(text.into().into())
    }

    /// Creates a bulk string reply, which may hold arbitrary bytes.
    pub fn bulk(text: impl Into<Bytes>) -> Reply {
        Reply::Bulk(text.into())
    }

    /// Whether the reply as a whole is an error.
    pub fn is_error(&self) -> bool {
        matches!(self, Reply::Error(_))
    }

    /// An upper bound on the encoded length.
    pub fn size_bytes(&self) -> usize {
        let contents = match self {
            Reply::Status(text) | Reply::Error(text) | Reply::Bulk(text) | Reply::Text(text) => {
                text.len()
            }
            Reply::Integer(_) | Reply::Null | Reply::NullArray => 0,
            Reply::Array(items) => items.iter().map(Reply::size_bytes).sum(),
            Reply::Map(pairs) => pairs.iter().map(|(k, v)| k.size_bytes() + v.size_bytes()).sum(),
        };
        WORD_OVERHEAD_BYTES + contents
    }

    /// Appends the reply to `out`.
    pub fn encode(&self, protocol: Protocol, out: &mut BytesMut) {
        match (self, protocol) {
            (Reply::Status(text), _) => put_line(b'+', text, out),
            (Reply::Error(text), _) => put_line(b'-', text, out),
            (Reply::Integer(number), _) => put_header(':', number, out),
            (Reply::Bulk(text), _) | (Reply::Text(text), Protocol::Resp2) => {
                out.reserve(WORD_OVERHEAD_BYTES + text.len());
                put_header('$', text.len(), out);
                out.extend_from_slice(text);
                out.extend_from_slice(b"\r\n");
            }
            (Reply::Text(text), Protocol::Resp3) => {
                put_header('=', "txt:".len() + text.len(), out);
                for part in [&b"txt:"[..], text, b"\r\n"] {
                    out.extend_from_slice(part);
                }
            }
            (Reply::Null, Protocol::Resp2) => out.extend_from_slice(b"$-1\r\n"),
            (Reply::NullArray, Protocol::Resp2) => out.extend_from_slice(b"*-1\r\n"),
            (Reply::Null | Reply::NullArray, Protocol::Resp3) => out.extend_from_slice(b"_\r\n"),
            (Reply::Array(items), _) => {
                put_header('*', items.len(), out);
                items.iter().for_each(|item| item.encode(protocol, out));
            }
            (Reply::Map(pairs), _) => {
                match protocol {
                    Protocol::Resp2 => put_header('*', 2 * pairs.len(), out),
                    Protocol::Resp3 => put_header('%', pairs.len(), out),
                }
                for (name, value) in pairs {
                    name.encode(protocol, out);
                    value.encode(protocol, out);
                }
            }
        }
    }

    /// Appends an array that belongs to a subscription, which RESP3 marks as a push.
    pub fn encode_push(&self, protocol: Protocol, out: &mut BytesMut) {
        let start = out.len();
        self.encode(protocol, out);
        if protocol == Protocol::Resp3 {
            out[start] = b'>';
        }
    }
}

/// Quotes a client's argument for an error message, escaped and cut to 128 bytes.
pub(crate) fn quoted(word: &[u8]) -> String {
    format!("'{}'", word[..word.len().min(128)].escape_ascii())
}

/// Appends a one-line reply. Line breaks become spaces, or a script could forge the next reply.
fn put_line(kind: u8, text: &[u8], out: &mut BytesMut) {
    out.extend_from_slice(&[kind]);
    out.extend(text.iter().map(|&byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { byte }));
    out.extend_from_slice(b"\r\n");
}

fn put_header(kind: char, number: impl Display, out: &mut BytesMut) {
    write!(out, "{kind}{number}\r\n").expect("the buffer grows");
}
