use proptest::collection::vec;
use proptest::prelude::*;
use redis_protocol::{resp2, resp3};

use super::*;

/// Feeds `input` in chunks. Returns the requests, and the error that ended them.
fn parse(input: &[u8], chunk: usize) -> (Vec<Vec<Bytes>>, Option<ProtocolError>) {
    let (mut parser, mut buffer, mut requests) = (Parser::default(), BytesMut::new(), Vec::new());
    for bytes in input.chunks(chunk) {
        buffer.extend_from_slice(bytes);
        while let Some(next) = parser.parse(&mut buffer, true).transpose() {
            match next {
                Ok(words) => requests.push(words),
                Err(error) => {
                    assert_eq!(parser.parse(&mut BytesMut::from("PING\n"), true), Err(error));
                    return (requests, Some(error));
                }
            }
        }
    }
    (requests, None)
}

#[test]
fn bad_input_ends_the_connection_before_any_command() {
    use ProtocolError::*;
    let long_line = [b'a'; 64 << 10];
    let many_words = "a ".repeat(1025) + "\n";
    for (input, error) in [
        (&b"POST / HTTP/1.1\r\nHost: x\r\n\r\nDEL k\r\n"[..], Http),
        (b"GET /k HTTP/1.1\r\n", Http),
        (b"SET /'k HTTP/1.1\r\n", Http),
        (b"PRI * HTTP/2.0\r\n", Http),
        (b"Host: x\r\n", Http),
        (b"*1 / HTTP/1.1\r\n", BadCount),
        (b"\x16\x03\x01\r\nDEL k\r\n", Binary),
        (b"*1\r\n*1\r\n*1\r\n", NotBulk(b'*')),
        (b"*1025\r\n", TooManyWords),
        (many_words.as_bytes(), TooManyWords),
        (b"*11111111111111111111111111", BadCount),
        (b"*\n", BadCount),
        (b"*1\r\n$-1\r\n", BadLength),
        (b"*1\r\n$1\r\nabc", BadLength),
        (b"*2\r\n$1\r\na\r\n$2097152\r\n", TooLarge(MAX_REQUEST_BYTES)),
        (b"*1\r\n$9223372036854775807\r\n", TooLarge(MAX_REQUEST_BYTES)),
        (&long_line, TooLarge(64 << 10)),
        (b"GET \"k\r\n", UnbalancedQuotes),
        (b"GET 'k'x\r\n", UnbalancedQuotes),
    ] {
        for chunk in [1, usize::MAX] {
            assert_eq!(parse(input, chunk), (vec![], Some(error)), "{:.40}", input.escape_ascii());
        }
    }
    let anonymous = Parser::default().parse(&mut BytesMut::from("*1\r\n$20000\r\n"), false);
    assert_eq!(anonymous, Err(TooLarge(16 << 10)));
}

#[test]
fn inline_commands() {
    let (requests, error) =
        parse(b"\r\n*0\r\n*-1\r\n PING\nSET a\"\\x41\\n\" 'b \\'\\n' ''\r\n", 3);
    assert_eq!(requests, [vec!["PING"], vec!["SET", "aA\n", "b '\\n", ""]]);
    assert_eq!(error, None);
}

/// A parser that started again for each byte would not finish.
#[test]
fn a_large_request_may_trickle_in() {
    let word = format!("$1000\r\n{}\r\n", "v".repeat(1000));
    let (requests, _) = parse(format!("*1024\r\n{}", word.repeat(1024)).as_bytes(), 1);
    assert_eq!(requests[0].len(), 1024);
}

#[test]
fn encodings() {
    let map = Reply::Map(vec![(Reply::bulk("a"), Reply::Integer(i64::MIN))]);
    for (reply, in_resp2, in_resp3) in [
        (Reply::Null, "$-1\r\n", "_\r\n"),
        (Reply::NullArray, "*-1\r\n", "_\r\n"),
        (Reply::Text("hi".into()), "$2\r\nhi\r\n", "=6\r\ntxt:hi\r\n"),
        (Reply::error("A\r\n+OK"), "-A  +OK\r\n", "-A  +OK\r\n"),
        (
            map,
            "*2\r\n$1\r\na\r\n:-9223372036854775808\r\n",
            "%1\r\n$1\r\na\r\n:-9223372036854775808\r\n",
        ),
    ] {
        for (protocol, expected) in [(Protocol::Resp2, in_resp2), (Protocol::Resp3, in_resp3)] {
            let mut out = BytesMut::new();
            reply.encode(protocol, &mut out);
            assert_eq!(out, expected);
        }
    }
}

fn bytes() -> impl Strategy<Value = Bytes> {
    let byte = prop_oneof![any::<u8>(), proptest::sample::select(&b"\r\n*$012 '\""[..])];
    vec(byte, 0..20).prop_map(Bytes::from)
}

fn replies() -> impl Strategy<Value = Reply> {
    let leaf = prop_oneof![
        Just(Reply::Null),
        any::<i64>().prop_map(Reply::Integer),
        bytes().prop_map(Reply::Bulk),
        bytes().prop_map(Reply::Text),
        "[a-z\r\n]{0,9}".prop_map(Reply::error),
    ];
    leaf.prop_recursive(3, 16, 4, |inner| vec(inner, 0..4).prop_map(Reply::Array))
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn requests_survive_any_chunking(requests in vec(vec(bytes(), 1..5), 0..4), chunk in 1..40_usize) {
        let mut input = BytesMut::new();
        for words in &requests {
            let array = Reply::Array(words.iter().cloned().map(Reply::Bulk).collect());
            array.encode(Protocol::Resp2, &mut input);
        }
        prop_assert_eq!(parse(&input, chunk), (requests, None));
    }

    #[test]
    fn chunking_never_changes_the_result(parts in vec(bytes(), 0..4), chunk in 1..9_usize) {
        let input = parts.concat();
        prop_assert_eq!(parse(&input, chunk), parse(&input, usize::MAX));
    }

    #[test]
    fn a_reply_is_exactly_one_frame(reply in replies()) {
        let (mut two, mut three) = (BytesMut::new(), BytesMut::new());
        reply.encode(Protocol::Resp2, &mut two);
        reply.encode(Protocol::Resp3, &mut three);
        prop_assert_eq!(resp2::decode::decode(&two).unwrap().unwrap().1, two.len());
        prop_assert_eq!(resp3::decode::complete::decode(&three).unwrap().unwrap().1, three.len());
        prop_assert!(two.len().max(three.len()) <= reply.size_bytes());
    }
}
