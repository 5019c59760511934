use proptest::prelude::*;
use tokio::io::duplex;

use super::*;

const MAX_BYTES: usize = 10;

/// Sends a request to a server that writes `response` in pieces of this size, and then closes.
fn receive(response: &[u8], piece: usize) -> io::Result<Response> {
    const REQUEST: &[u8] = b"POST /a/b HTTP/1.1\r\nhost: h:1\r\ncontent-length: 2\r\n\r\nhi";
    let (mut client, mut server) = duplex(piece);
    let serving = async move {
        let mut request = [0; REQUEST.len()];
        server.read_exact(&mut request).await.unwrap();
        assert_eq!(request, REQUEST);
        // The client stops reading at an error.
        let _ = server.write_all(response).await;
    };
    let request = Request::new("POST", "h:1", ["/a", "/b"], "hi".into());
    let asking = async move { exchange(&mut client, request, MAX_BYTES).await };
    futures::executor::block_on(futures::future::join(asking, serving)).0
}

const CHUNKED: &str = "HTTP/1.1 200 OK\r\nTransfer-Encoding: Chunked\r\n\r\n";

#[test]
fn every_framing_is_read_however_it_is_split() {
    let chunks = format!("{CHUNKED}2;x=y\r\nhe\r\n3\r\nllo\r\n0\r\n");
    for (text, body, keeps_connection) in [
        ("HTTP/1.1 200 OK\r\nContent-Length: 5\r\nempty:\r\n\r\nhello", "hello", true),
        ("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\na", "a", true),
        ("HTTP/1.1 204 No Content\r\n\r\n", "", true),
        (&format!("{chunks}\r\n"), "hello", true),
        (&format!("{chunks}trailer: 1\r\n\r\n"), "hello", true),
        ("HTTP/1.1 502\r\nConnection: x, Close\r\ncontent-length: 0\r\n\r\n", "", false),
        ("HTTP/1.0 200 OK\r\ncontent-length: 1\r\n\r\na", "a", false),
        ("HTTP/1.1 200 OK\r\n\r\n0123456789", "0123456789", false),
    ] {
        for piece in 1..=text.len() {
            let response = receive(text.as_bytes(), piece).unwrap();
            assert_eq!(response.body, body, "{text:?} by {piece}");
            assert_eq!(response.keeps_connection, keeps_connection, "{text:?} by {piece}");
        }
    }
}

#[test]
fn a_connection_with_bytes_after_the_response_is_not_used_again() {
    let response = receive(b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\nN: 7\r\n\r\nab", 100).unwrap();
    assert_eq!((response.number("n"), response.keeps_connection), (Some(7), false));
}

#[test]
fn a_response_that_breaks_off_is_an_error() {
    for text in [
        "HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhello",
        &format!("{CHUNKED}5\r\nhello\r\n0\r\n\r\n"),
    ] {
        for length in 0..text.len() {
            let error = receive(&text.as_bytes()[..length], 100).err().unwrap();
            assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof, "{length} of {text:?}");
        }
    }
}

#[test]
fn a_response_that_is_invalid_or_too_large_is_an_error() {
    let long = "x".repeat(2 * MAX_HEAD_BYTES);
    for text in [
        "SSH-2.0-OpenSSH\r\n",
        "HTTP/1.1 200 OK\r\ncontent-length: -1\r\n\r\n",
        "HTTP/1.1 200 OK\r\ncontent-length: 11\r\n\r\n",
        "HTTP/1.1 200 OK\r\n\r\n01234567890",
        &format!("HTTP/1.1 200 OK\r\nlong: {long}"),
        &format!("{CHUNKED}6\r\nabcdef\r\n5\r\n"),
        &format!("{CHUNKED}ffffffffffffffff\r\n"),
        &format!("{CHUNKED}1\r\nabc"),
        &format!("{CHUNKED}1;{long}"),
    ] {
        let error = receive(text.as_bytes(), READ_BYTES).err().unwrap().to_string();
        assert!(error.starts_with("invalid HTTP response"), "{error}: {text:.80}");
    }
}

proptest! {
    #[test]
    fn a_damaged_response_never_exceeds_the_limit(at in 0..70_usize, byte: u8, piece in 1..80_usize) {
        let mut text = format!("{CHUNKED}4\r\nabcd\r\n6\r\nefghij\r\n0\r\n\r\n").into_bytes();
        text[at] = byte;
        if let Ok(response) = receive(&text, piece) {
            prop_assert!(response.body.len() <= MAX_BYTES);
        }
    }
}
