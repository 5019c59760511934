//! Decompresses requests. Responses are never compressed, which every gRPC client accepts.

use std::io::Read;

use bytes::Bytes;
use etcd_proto::{Code, Error};
use flate2::bufread::GzDecoder;

/// Decompresses a message, or stops and returns `None` as soon as it exceeds `max_bytes`.
pub fn inflate(mut compressed: &[u8], max_bytes: usize) -> Result<Option<Bytes>, Error> {
    let invalid = |why: &dyn std::fmt::Display| {
        Error::new(
            Code::Internal,
            format!("grpc: failed to decompress the received message: {why}"),
        )
    };
    let mut message = Vec::with_capacity(max_bytes + 1);
    let mut decoder = GzDecoder::new(&mut compressed).take(max_bytes as u64 + 1);
    if decoder.read_to_end(&mut message).map_err(|error| invalid(&error))? > max_bytes {
        return Ok(None);
    }
    drop(decoder);
    if !compressed.is_empty() {
        return Err(invalid(&"other data follows it"));
    }
    // Free the spare capacity, because decoded keys and values keep this allocation alive.
    message.shrink_to_fit();
    Ok(Some(message.into()))
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::bufread::GzEncoder;

    use super::*;

    #[test]
    fn empty_blocks_inflate_to_nothing() {
        let header = b"\x1f\x8b\x08\0\0\0\0\0\0\xff".as_slice();
        // Four blocks with fixed codes each, then a final one, a checksum and a length.
        let blocks = b"\x02\x08\x20\x80\x00".repeat(400_000);
        assert_eq!(inflate(&[header, &blocks, &[3], &[0; 9]].concat(), 0), Ok(Some(Bytes::new())));
    }

    #[test]
    fn only_a_whole_message_within_the_limit_is_accepted() {
        let (message, mut compressed) = (vec![7; 100_000], Vec::new());
        GzEncoder::new(&message[..], Compression::fast()).read_to_end(&mut compressed).unwrap();
        assert_eq!(inflate(&compressed, 99_999), Ok(None));
        assert_eq!(inflate(&compressed, 100_000), Ok(Some(message.into())));
        let mut corrupt = compressed.clone();
        corrupt[compressed.len() - 5] ^= 1;
        for bad in [&compressed[..compressed.len() - 1], &corrupt, &compressed.repeat(2), b""] {
            assert_eq!(inflate(bad, 100_000).unwrap_err().code(), Code::Internal);
        }
    }
}
