//! Lets gRPC clients send an HTTP/2 `:authority` header that is not a valid host and port.
//!
//! Clients send a URL (etcd 3.4), `#initially=[...]` (etcd 3.5.0) or a list of addresses (gRPC's C
//! core). etcd ignores the field, as we do, but the h2 crate resets such streams and has no option
//! not to. So such a value is overwritten in place before h2 reads it. A valid one is kept for the
//! HTTP APIs, which compare it with `Origin`, unless it is split between two reads.
//!
//! Overwriting keeps both sides' HPACK tables (RFC 7541) in sync. Huffman coding does not lengthen
//! an address, so the replacement is no longer than the decoded value, and our table evicts nothing
//! that the client's still holds.

mod huffman;

use http::uri::Authority;

const MASK: u8 = b'x';
const PREFACE_BYTES: usize = 24;
const FRAME_HEADER_BYTES: usize = 9;
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;
const PRIORITY_BYTES: usize = 5;
/// The position of `:authority` in the static table.
const NAME_INDEX: u8 = 1;
const NAME: &[u8] = b":authority";
const HUFFMAN_NAME: &[u8] = b"\xb8\x3b\x53\x39\xec\x32\x7d\x7f";

/// A parser of incoming HTTP/2 frames that finds `:authority`. Reads may split a frame anywhere.
#[derive(Default)]
pub struct Frames {
    header: [u8; FRAME_HEADER_BYTES],
    /// How much of `header` has arrived.
    header_bytes: usize,
    /// Bytes until the next frame header.
    remaining: usize,
    has_fields: bool,
    awaits_pad_length: bool,
    /// The lengths in bytes of the priority data before this frame's fields, and the padding after.
    priority: usize,
    padding: usize,
    next: Part,
}

/// The parser's state: the part of an HPACK header block to which the next byte belongs.
#[derive(Clone, Copy, Default)]
enum Part {
    /// The first byte of a header field.
    #[default]
    Field,
    /// The continuation bytes of a table index. With `has_value`, a literal value follows them.
    LongIndex {
        has_value: bool,
    },
    /// The first byte of a string's length. `LongLength` covers its continuation bytes.
    Length(Text),
    LongLength {
        text: Text,
        length: usize,
        shift: u32,
    },
    /// A name that matches `:authority` so far, with the bytes that must follow.
    Name(&'static [u8]),
    /// A string with this many bytes left.
    Text(Text, usize),
    /// The rest of the block is left alone.
    Done,
}

/// Which string is being read: a field's name, the value of `:authority`, or any other value.
#[derive(Clone, Copy, PartialEq)]
enum Text {
    Name,
    Value,
    Authority,
}

impl Frames {
    pub fn before_preface() -> Frames {
        Frames { remaining: PREFACE_BYTES, ..Frames::default() }
    }

    /// Parses the connection's next bytes, and overwrites any invalid `:authority` value in them.
    pub fn mask(&mut self, mut bytes: &mut [u8]) {
        while !bytes.is_empty() {
            let step = if self.remaining == 0 {
                self.take_header(bytes)
            } else {
                let available = self.remaining.min(bytes.len());
                let step = self.take_payload(&mut bytes[..available]);
                self.remaining -= step;
                step
            };
            bytes = &mut bytes[step..];
        }
    }

    /// Returns how many of the bytes belong to the frame header.
    fn take_header(&mut self, bytes: &[u8]) -> usize {
        let step = bytes.len().min(FRAME_HEADER_BYTES - self.header_bytes);
        self.header[self.header_bytes..][..step].copy_from_slice(&bytes[..step]);
        self.header_bytes = (self.header_bytes + step) % FRAME_HEADER_BYTES;
        if self.header_bytes == 0 {
            self.begin_frame();
        }
        step
    }

    fn begin_frame(&mut self) {
        let [a, b, c, kind, flags, ..] = self.header;
        self.remaining = u32::from_be_bytes([0, a, b, c]) as usize;
        self.has_fields = kind == HEADERS || kind == CONTINUATION;
        let flags = if kind == HEADERS { flags } else { 0 };
        self.awaits_pad_length = flags & PADDED != 0;
        self.priority = if flags & PRIORITY != 0 { PRIORITY_BYTES } else { 0 };
        self.padding = 0;
        if kind == HEADERS {
            self.next = Part::Field;
        }
    }

    /// Processes payload bytes, and returns how many it consumed, which is at least one.
    fn take_payload(&mut self, bytes: &mut [u8]) -> usize {
        if std::mem::take(&mut self.awaits_pad_length) {
            self.padding = bytes[0].into();
            return 1;
        }
        if self.priority > 0 {
            self.priority -= 1;
            return 1;
        }
        let fields = self.remaining.saturating_sub(self.padding).min(bytes.len());
        match self.next {
            _ if !self.has_fields || fields == 0 => bytes.len(),
            Part::Done => bytes.len(),
            Part::Text(text, length) => {
                let step = length.min(fields);
                if text == Text::Authority {
                    bytes[..step].fill(MASK);
                }
                self.next = text.with(length - step);
                step
            }
            Part::Length(Text::Authority) if begins_with_valid_authority(&bytes[..fields]) => {
                self.next = Part::Done;
                1
            }
            part => {
                self.next = part.advance(&mut bytes[0]);
                1
            }
        }
    }
}

/// Whether the bytes begin with a whole HPACK string that is a host, with or without a port.
fn begins_with_valid_authority(bytes: &[u8]) -> bool {
    let (length, is_huffman) = (usize::from(bytes[0] & 0x7f), bytes[0] >= 0x80);
    let Some(value) = bytes.get(1..=length).filter(|_| length < 0x7f) else { return false };
    let text = if is_huffman { huffman::decode(value) } else { Some(value.to_vec()) };
    text.is_some_and(|text| !text.contains(&b'@') && Authority::try_from(text).is_ok())
}

/// The authority that the client sent, unless it has been overwritten.
pub fn authority_of(uri: &http::Uri) -> Option<&str> {
    uri.authority().map(Authority::as_str).filter(|text| text.bytes().any(|byte| byte != MASK))
}

impl Text {
    /// The parser's next state, given that `length` bytes of this string remain.
    fn with(self, length: usize) -> Part {
        match self {
            _ if length > 0 => Part::Text(self, length),
            Text::Name => Part::Length(Text::Value),
            Text::Value => Part::Field,
            Text::Authority => Part::Done,
        }
    }
}

impl Part {
    fn advance(self, byte: &mut u8) -> Part {
        let (low, is_high) = (usize::from(*byte & 0x7f), *byte >= 0x80);
        match self {
            Part::Field => Part::begin_field(*byte),
            Part::LongIndex { .. } if is_high => self,
            Part::LongIndex { has_value: true } => Part::Length(Text::Value),
            Part::LongIndex { has_value: false } => Part::Field,
            Part::Length(text) => {
                let name = if is_high { HUFFMAN_NAME } else { NAME };
                if text == Text::Authority {
                    // Clear the Huffman flag, as the value is overwritten with plain text.
                    *byte &= 0x7f;
                }
                match low {
                    0x7f => Part::LongLength { text, length: low, shift: 0 },
                    _ if text == Text::Name && low == name.len() => Part::Name(name),
                    _ => text.with(low),
                }
            }
            // h2 rejects a string this long.
            Part::LongLength { shift: 21.., .. } => Part::Done,
            Part::LongLength { text, length, shift } => match length + (low << shift) {
                length if is_high => Part::LongLength { text, length, shift: shift + 7 },
                length => text.with(length),
            },
            Part::Name(rest) if rest[0] != *byte => Text::Name.with(rest.len() - 1),
            Part::Name([_]) => Part::Length(Text::Authority),
            Part::Name(rest) => Part::Name(&rest[1..]),
            Part::Text(..) | Part::Done => self,
        }
    }

    /// Parses the first byte of a field (RFC 7541 §6), whose low bits hold an index or a size.
    fn begin_field(byte: u8) -> Part {
        // In order: an indexed field, a literal that enters the table, a table size update, and a
        // literal that does not enter the table.
        let (mask, has_value) = match byte {
            0x80.. => (0x7f, false),
            0x40.. => (0x3f, true),
            0x20.. => (0x1f, false),
            _ => (0x0f, true),
        };
        match byte & mask {
            index if index == mask => Part::LongIndex { has_value },
            _ if !has_value => Part::Field,
            0 => Part::Length(Text::Name),
            NAME_INDEX => Part::Length(Text::Authority),
            _ => Part::Length(Text::Value),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags, 0, 0, 0, 1], payload].concat()
    }

    /// A connection whose authorities have this Huffman flag and consist of this byte.
    fn connection(flag: u8, byte: u8) -> Vec<u8> {
        let short = [flag | 2, byte, byte];
        let long = [&[flag | 0x7f, 0x81, 1][..], &[byte; 256]].concat();
        // A size update, indexed fields, and literals that resemble an authority.
        let others =
            b"\x3f\xe1\x1f\x83\xff\x03\x45\x02\x41\x01\x0f\x01\x01\x41\x00\x0a:authorize\x01/";
        let huffman = [b"\x40\x88", HUFFMAN_NAME].concat();
        let mut frames = vec![frame(4, 0, b""), frame(0, 0, &frame(HEADERS, 4, b"\x41\x01/"))];
        frames.push(frame(HEADERS, 4, b"\x83\x41\x70"));
        for name in [&b"\x41"[..], b"\x01", b"\x11", b"\x00\x0a:authority", &huffman] {
            frames.push(frame(HEADERS, 4, &[name, &long, b"\x86"].concat()));
            let block = [others, name, &short].concat();
            for at in 0..=block.len() {
                let first = [b"\x03\x41\x01///", &block[..at], b"\x41\x01/"].concat();
                frames.push(frame(HEADERS, PADDED | PRIORITY, &first));
                frames.push(frame(CONTINUATION, 4, &block[at..]));
            }
        }
        frames.concat()
    }

    #[test]
    fn only_the_authority_changes_however_it_is_encoded_and_split() {
        let expected = connection(0, b'x');
        for size in (1..20).chain([300, usize::MAX]) {
            let (mut frames, mut bytes) = (Frames::default(), connection(0x80, 0xff));
            bytes.chunks_mut(size).for_each(|read| frames.mask(read));
            assert!(bytes == expected, "{size}");
        }
    }

    #[test]
    fn a_valid_authority_is_kept() {
        // The second is from RFC 7541, appendix C.4.1.
        let huffman = b"\x8c\xf1\xe3\xc2\xe5\xf2\x3a\x6b\xa0\xab\x90\xf4\xff";
        for (value, expected) in [
            (&b"\x07[::1]:8"[..], &b"\x07[::1]:8"[..]),
            (huffman, huffman),
            (b"\x08http://a", b"\x08xxxxxxxx"),
        ] {
            let mut bytes = frame(HEADERS, 4, &[b"\x41", value].concat());
            Frames::default().mask(&mut bytes);
            assert_eq!(bytes, frame(HEADERS, 4, &[b"\x41", expected].concat()));
        }
    }
}
