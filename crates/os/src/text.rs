//! Turns the bytes of a file that a person saved into text. It is UTF-8, unless a byte order mark
//! says that it is UTF-16, which Windows PowerShell's `>` writes. The mark is not part of the text.

use std::borrow::Cow;
use std::io::{self, BufRead, BufReader, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

/// Decodes a whole file. Invalid text is an error of kind `InvalidData`.
pub fn decode(bytes: &[u8]) -> io::Result<Cow<'_, str>> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    if is_malformed { Err(invalid(encoding)) } else { Ok(text) }
}

/// Decodes a whole file, for formats that ignore parts of it. Invalid text becomes U+FFFD.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(bytes).0
}

/// Removes the mark from text that was copied out of a file, or that follows another file's text.
pub fn without_mark(text: &str) -> &str {
    Encoding::for_bom(text.as_bytes()).map_or(text, |(_, length)| &text[length..])
}

/// Decodes a stream into UTF-8. It yields all text before an invalid sequence, and then an error of
/// kind `InvalidData`.
pub fn reader(input: impl BufRead) -> impl BufRead {
    BufReader::new(Reader { input, decoder: UTF_8.new_decoder(), end: None })
}

/// Unlike `encoding_rs_io`, this does not replace invalid UTF-16 silently.
struct Reader<R> {
    input: R,
    decoder: Decoder,
    end: Option<DecoderResult>,
}

impl<R: BufRead> Read for Reader<R> {
    fn read(&mut self, output: &mut [u8]) -> io::Result<usize> {
        while self.end.is_none() {
            let bytes = self.input.fill_buf()?;
            let is_last = bytes.is_empty();
            let (result, read, written) =
                self.decoder.decode_to_utf8_without_replacement(bytes, output, is_last);
            self.input.consume(read);
            self.end =
                (is_last || matches!(result, DecoderResult::Malformed(..))).then_some(result);
            if written > 0 {
                return Ok(written);
            }
        }
        match self.end {
            Some(DecoderResult::Malformed(..)) => Err(invalid(self.decoder.encoding())),
            _ => Ok(0),
        }
    }
}

fn invalid(encoding: &'static Encoding) -> io::Error {
    let why = format!("the text is not valid {}; save it as UTF-8", encoding.name());
    io::Error::new(io::ErrorKind::InvalidData, why)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Decodes the bytes both whole and as a stream of single bytes, which must agree.
    fn decoded(bytes: &[u8]) -> Result<String, String> {
        let streamed = io::read_to_string(reader(BufReader::with_capacity(1, bytes)));
        let whole = decode(bytes).map(Cow::into_owned).map_err(|error| error.to_string());
        assert_eq!(streamed.map_err(|error| error.to_string()), whole);
        whole
    }

    #[test]
    fn a_mark_selects_the_encoding_and_is_dropped() {
        for bytes in [&b"\xd1\x8f"[..], b"\xef\xbb\xbf\xd1\x8f", b"\xff\xfeO\x04", b"\xfe\xff\x04O"]
        {
            assert_eq!(decoded(bytes).unwrap(), "я");
        }
        assert_eq!(decoded(b"").unwrap(), "");
        assert_eq!(["\u{feff}a", "a\u{feff}"].map(without_mark), ["a", "a\u{feff}"]);
    }

    #[test]
    fn invalid_text_is_an_error_that_names_the_encoding() {
        for (bytes, encoding) in [
            (&b"caf\xe9"[..], "UTF-8"),
            (b"\xff\xfea\0b", "UTF-16LE"),
            (b"\xfe\xff\xd8\0\0a", "UTF-16BE"),
        ] {
            let expected = format!("the text is not valid {encoding}; save it as UTF-8");
            assert_eq!(decoded(bytes), Err(expected));
        }
    }
}
