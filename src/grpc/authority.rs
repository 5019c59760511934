//! Accepts the invalid `:authority` that some of etcd's Go clients send.
//!
//! 3.4 sends `http://HOST:PORT` on maintenance calls and 3.5.0 sends `#initially=[...]`. etcd
//! ignores the field, as we do, but the h2 crate resets such streams and has no option not to.
//! So the value is overwritten in place before h2 reads it.
//!
//! This keeps HPACK (RFC 7541) in step. Go uses Huffman coding only to shorten a string, so the
//! replacement is never longer than the decoded value, and our table evicts nothing that the
//! client's still holds.

const PREFACE_BYTES: usize = 24;
const HEADERS: u8 = 1;
const PADDED_OR_PRIORITY: u8 = 0x28;
/// Go sends `:method`, `:scheme`, `:path` and `:authority`, in this order.
const AUTHORITY_POSITION: u8 = 4;
/// A literal field with the name `:authority`.
const AUTHORITY: u8 = 0x41;

/// The position in a sequence of frames, which reads may split anywhere.
#[derive(Default)]
pub struct Frames {
    header: Vec<u8>,
    /// Bytes until the next frame header.
    remaining: usize,
    /// How many fields of this frame have begun.
    fields: u8,
    /// `None` if the rest of the frame is left alone.
    next: Option<Part>,
}

/// What the next byte of a header block belongs to.
#[derive(Clone, Copy)]
enum Part {
    Field,
    LongIndex,
    Length,
    LongLength { length: usize, shift: u32 },
    Value { length: usize },
}

impl Frames {
    pub fn before_preface() -> Frames {
        Frames { remaining: PREFACE_BYTES, ..Frames::default() }
    }

    /// Overwrites the authorities in the connection's next bytes.
    pub fn mask(&mut self, bytes: &mut [u8]) {
        let mut at = 0;
        while at < bytes.len() {
            if self.remaining == 0 {
                self.push_header(bytes[at]);
                at += 1;
                continue;
            }
            let step = if self.next.is_some() { 1 } else { self.remaining.min(bytes.len() - at) };
            self.next = self.next.and_then(|part| self.advance(part, &mut bytes[at]));
            (at, self.remaining) = (at + step, self.remaining - step);
        }
    }

    fn push_header(&mut self, byte: u8) {
        self.header.push(byte);
        if let [a, b, c, kind, flags, _, _, _, _] = self.header[..] {
            self.remaining = u32::from_be_bytes([0, a, b, c]) as usize;
            self.next = (kind == HEADERS && flags & PADDED_OR_PRIORITY == 0).then_some(Part::Field);
            self.fields = 0;
            self.header.clear();
        }
    }

    /// Follows only the encodings that Go uses, and gives up on others.
    fn advance(&mut self, part: Part, byte: &mut u8) -> Option<Part> {
        self.fields += u8::from(matches!(part, Part::Field));
        let is_authority = self.fields == AUTHORITY_POSITION;
        let (low, continues) = (usize::from(*byte & 0x7f), *byte >= 0x80);
        let value = |length| match length {
            0 => (!is_authority).then_some(Part::Field),
            _ => Some(Part::Value { length }),
        };
        match part {
            // Clears the Huffman flag.
            Part::Length if is_authority => *byte &= 0x7f,
            Part::Value { .. } if is_authority => *byte = b'x',
            _ => {}
        }
        match part {
            Part::Field if is_authority => (*byte == AUTHORITY).then_some(Part::Length),
            Part::Field => match *byte {
                0xff => Some(Part::LongIndex),
                // A field from the table.
                0x80.. => Some(Part::Field),
                // A name from the table and a literal value.
                0x41..=0x7e => Some(Part::Length),
                _ => None,
            },
            Part::LongIndex => (!continues).then_some(Part::Field),
            Part::Length if low == 0x7f => Some(Part::LongLength { length: low, shift: 0 }),
            Part::Length => value(low),
            Part::LongLength { length, shift } if !continues => value(length + (low << shift)),
            Part::LongLength { length, shift } => {
                (shift == 0).then_some(Part::LongLength { length: length + low, shift: 7 })
            }
            Part::Value { length } => value(length - 1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(kind: u8, payload: &[u8]) -> Vec<u8> {
        [&(payload.len() as u32).to_be_bytes()[1..], &[kind, 4, 0, 0, 0, 1], payload].concat()
    }

    /// A connection whose authorities have this Huffman flag and consist of this byte.
    fn connection(flag: u8, byte: u8) -> Vec<u8> {
        let short = [b"\x83\x86\x45\x02/A\x41", &[flag | 2, byte, byte][..], b"\x41\x01/"].concat();
        let long = [&b"\x83\x87\xff\x03\x41"[..], &[flag | 0x7f, 0x81, 1], &[byte; 256]].concat();
        let data = frame(0, &frame(HEADERS, b"\x83\x86\x84\x41\x01/"));
        let indexed = frame(HEADERS, b"\x83\x86\xc0\xbf\x41\x01/");
        let truncated = frame(HEADERS, b"\x83\x86\x84\x41\x70");
        [frame(4, b""), frame(HEADERS, &short), truncated, data, indexed, frame(HEADERS, &long)]
            .concat()
    }

    #[test]
    fn only_the_authority_changes_however_reads_are_split() {
        for size in 1..400 {
            let (mut frames, mut bytes) = (Frames::default(), connection(0x80, b'/'));
            bytes.chunks_mut(size).for_each(|read| frames.mask(read));
            assert_eq!(bytes, connection(0, b'x'), "{size}");
        }
    }
}
