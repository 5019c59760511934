//! Decodes HPACK's Huffman code (RFC 7541, appendix B), as far as a host name needs it.

/// `SYMBOLS[i]` lists the symbols whose codes have `i + 1` bits, in code order. The Huffman code is
/// canonical, so these lists determine every code.
const SYMBOLS: [&[u8]; 13] = [
    b"",
    b"",
    b"",
    b"",
    b"012aceiost",
    b" %-./3456789=A_bdfghlmnpru",
    b":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz",
    b"&*,;XZ",
    b"",
    b"!\"()?",
    b"'+|",
    b"#>",
    b"\0$@[]~",
];

/// Decodes a string. Returns `None` if it has a symbol outside `SYMBOLS`. h2 checks the padding.
pub fn decode(bytes: &[u8]) -> Option<Vec<u8>> {
    let bits =
        bytes.iter().flat_map(|byte| (0..8).rev().map(move |at| usize::from(byte >> at & 1)));
    // `length` bits of the current code have been read. `rank` is the position of that bit string
    // among all strings of its length that are not, and do not begin with, a code.
    let (mut text, mut length, mut rank) = (Vec::new(), 0, 0);
    for bit in bits {
        let symbols = SYMBOLS.get(length)?;
        rank = 2 * rank + bit;
        (length, rank) = match symbols.get(rank) {
            Some(symbol) => {
                text.push(*symbol);
                (0, 0)
            }
            None => (length + 1, rank - symbols.len()),
        };
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_decodes_the_examples_of_the_rfc() {
        let url = b"\x9d\x29\xad\x17\x18\x63\xc7\x8f\x0b\x97\xc8\xe9\xae\x82\xae\x43\xd3";
        assert_eq!(decode(url).unwrap(), b"https://www.example.com");
        let date = b"\xd0\x7a\xbe\x94\x10\x54\xd4\x44\xa8\x20\x05\x95\x04\x0b\x81\x66\xe0\x82\xa6\x2d\x1b\xff";
        assert_eq!(decode(date).unwrap(), b"Mon, 21 Oct 2013 20:13:21 GMT");
        assert_eq!(decode(b"\xff\xdf\xff\x3f").unwrap(), b"[]");
        assert_eq!(decode(b"\xff\xff"), None);
    }
}
