//! Decoding a request takes a small multiple of its size, however many items it holds. The tests
//! count the bytes that their own thread allocates, so they do not depend on the machine.

use std::assert_matches;
use std::sync::Arc;
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use etcd_proto as pb;
use etcd_proto::request_op::Request::{RequestPut, RequestRange, RequestTxn};
use etcd_proto::{Code, Compare, Error, RangeRequest, RequestOp, TxnRequest};
use mvcc::RequestLimits;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use redis_commands::{
    Action, Batch, Budget, Interpreter, Parser, Reply, ScriptCache, Session, State,
};
use service::v3::decoding::{Request, from_json, from_protobuf};

use super::{config, mutants, targets};

const LIMITS: RequestLimits = RequestLimits::DEFAULT;
/// Enough for an ordinary transaction, or for the 1,024 words of a Redis request.
const FIXED_BYTES: usize = 64 << 10;
const MULTIPLE: usize = 8;
/// A watch's filter takes four bytes, in a vector that is copied whenever it doubles.
const WATCH_MULTIPLE: usize = 12;

fn peak_bytes(run: impl FnOnce()) -> usize {
    allocation_counter::measure(run).bytes_max as usize
}

fn assert_bounded(input: &[u8], multiple: usize, run: impl FnOnce()) {
    let (peak, size) = (peak_bytes(run), input.len());
    let start = input[..size.min(100)].escape_ascii();
    assert!(peak <= multiple * size + FIXED_BYTES, "{peak} bytes for the {size} of {start}...");
}

/// Each case tries every shape of request, so a few sizes are enough.
fn few_cases() -> ProptestConfig {
    ProptestConfig { cases: config().cases.div_ceil(128), max_shrink_iters: 0, ..config() }
}

/// The shape of the dashboard's request for changes.
#[derive(prost::Message, serde::Deserialize)]
struct Flattened {
    #[prost(message, required, tag = "1")]
    #[serde(flatten)]
    range: RangeRequest,
}

fn check<T: Request>(input: &[u8], is_json: bool, multiple: usize) {
    let bytes = Bytes::copy_from_slice(input);
    assert_bounded(input, multiple, || match is_json {
        true => drop(from_json::<T>(input, LIMITS)),
        false => drop(from_protobuf::<T>(bytes, LIMITS)),
    });
}

/// Decodes the input as each request that has a list, and as others with each type of field.
fn check_v3(input: &[u8], is_json: bool) {
    check::<TxnRequest>(input, is_json, MULTIPLE);
    check::<pb::WatchRequest>(input, is_json, WATCH_MULTIPLE);
    check::<pb::MemberAddRequest>(input, is_json, MULTIPLE);
    check::<pb::MemberUpdateRequest>(input, is_json, MULTIPLE);
    check::<RangeRequest>(input, is_json, MULTIPLE);
    check::<pb::AuthUserAddRequest>(input, is_json, MULTIPLE);
    check::<Flattened>(input, is_json, MULTIPLE);
}

/// Wraps `value` in protobuf fields with these numbers, outermost first.
fn wrapped(numbers: &[u32], value: &[u8]) -> Vec<u8> {
    numbers.iter().rev().fold(value.to_vec(), |inner, number| {
        let mut outer = Vec::new();
        prost::encoding::bytes::encode(*number, &inner, &mut outer);
        outer
    })
}

fn repeated(item: &str, bytes: usize) -> String {
    vec![item; bytes / (item.len() + 1)].join(",")
}

/// JSON values of about this size that are costly to build or to quote.
fn json_values(bytes: usize) -> Vec<String> {
    let nested = format!(r#"{{"requestTxn":{{"compare":[{}]}}}}"#, repeated("{}", 200));
    let items = ["{}", "0", r#""""#, r#"{"key":"YQ=="}"#, &nested];
    let names = Vec::from_iter((0..bytes / 8).map(|number| format!(r#""{number:x}":0"#)));
    let others = [
        format!("{{{}}}", names.join(",")),
        "[".repeat(bytes / 2) + &"]".repeat(bytes / 2),
        r#"[{"request_txn":{"success":"#.repeat(bytes / 300) + "[]" + &"}}]".repeat(bytes / 300),
        format!("\"{}\"", "\x7f".repeat(bytes)),
        format!("\"\\n{}\"", "\x7f".repeat(bytes)),
    ];
    items.iter().map(|item| format!("[{}]", repeated(item, bytes))).chain(others).collect()
}

/// Runs one connection's input, and returns the reply to its last request on a key.
fn run_redis(input: &[u8], scripts: &Arc<ScriptCache>, lua: &mut Interpreter) -> Option<Reply> {
    let (mut parser, mut buffer) = (Parser::default(), BytesMut::from(input));
    let (mut session, mut last) = (Session::new(1, scripts.clone()), None);
    let state = State { value: None, index: 1, ttl_ms: None, ..State::default() };
    while let Ok(Some(words)) = parser.parse(&mut buffer, true) {
        if let redis_commands::Task::Action(Action::Run(request)) = session.task(words, true) {
            last = Batch::new(vec![request]).evaluate(&state, lua).ok()?.replies.pop();
        }
    }
    last
}

fn redis_array(words: &[&str]) -> String {
    let bulks = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len()));
    format!("*{}\r\n{}", words.len(), String::from_iter(bulks))
}

proptest! {
    #![proptest_config(few_cases())]

    #[test]
    fn grpc(bytes in 16_000..32_000_usize) {
        let many_empty = wrapped(&[4], &wrapped(&[1], b"").repeat(60));
        for path in [&[][..], &[1], &[2, 4], &[3, 4, 2, 4], &[2, 4].repeat(31)] {
            for number in 1..=5 {
                for value in [&b""[..], b"\x1a\x01k", &many_empty, &vec![1; bytes]] {
                    let field = wrapped(&[number], value);
                    check_v3(&wrapped(path, &field.repeat(bytes.div_ceil(field.len()))), false);
                }
            }
        }
        // Lists that are each within the limit, with few enough items in total.
        check_v3(&wrapped(&[2], &many_empty).repeat(60), false);
    }

    #[test]
    fn gateway(bytes in 16_000..32_000_usize) {
        let fields = ["compare", "success", "peerURLs", "limit", "key", "name", "sort_order"];
        let fields = fields.iter().chain(&["serializable", "newer"]);
        let others = [
            "@",
            "{@:0}",
            r#"{"failure":[{"request_txn":{"compare":@}}]}"#,
            r#"{"create_request":{"filters":@}}"#,
        ];
        for place in fields.map(|name| format!(r#"{{"{name}":@}}"#)).chain(others.map(Into::into)) {
            for value in json_values(bytes) {
                check_v3(place.replace('@', &value).as_bytes(), true);
            }
        }
    }

    #[test]
    fn v2_and_gryadkas_json_routes(bytes in 30_000..60_000_usize) {
        let targets::Target { seeds, mut run } = targets::by_name("forms").unwrap();
        seeds.iter().for_each(|seed| assert!(run(seed)));
        let mut send = |head: &str, body: &str| {
            // As in etcd, a response quotes the value or the failed comparison, with six bytes
            // for a control character.
            let is_quoted = body.starts_with("value=\x01") || body.starts_with("prevValue=\x01");
            let multiple = if is_quoted { 3 * MULTIPLE } else { MULTIPLE };
            let input = format!("{head}\naccept:*/*\n{body}").into_bytes();
            assert_bounded(&input, multiple, || _ = run(&input));
        };
        for item in ["a&", "&", "value=&", "\x7f", "\x01", "+", "%ff", "a/"] {
            let text = item.repeat(bytes / item.len());
            for name in ["", "value=", "prevValue=", "ttl=", "cursor=", "consistency="] {
                send("PUT /v2/keys/k", &format!("{name}{text}"));
                send(&format!("PUT /v2/keys/k?{name}{text}"), "");
                send(&format!("PUT /k?{name}{text}"), "");
            }
        }
        for value in json_values(bytes) {
            for place in [
                "@",
                r#"{"name":@,"key":"k"}"#,
                r#"{"name":"read","key":@}"#,
                r#"{"name":"write","key":"k","params":@}"#,
                r#"{"name":"write","key":"k","params":{"ver":@,"val":0}}"#,
                r#"{"name":"write","key":"k","params":{"ver":9,"val":@}}"#,
                r#"{"name":"write","key":"k","params":{"ver":0,"val":0},"other":@}"#,
            ] {
                send("POST /change", &place.replace('@', &value));
                send("POST /register-change", &place.replace('@', &value));
            }
            let fields = value.strip_prefix('{').unwrap_or("\"a\":0}");
            let body = r#"{"name":"write","key":"k","params":{"ver":0,"val":0},"#;
            send("POST /change", &format!("{body}{fields}"));
        }
    }

    #[test]
    fn redis(count in 2000..30_000_usize) {
        let scripts = Arc::<ScriptCache>::default();
        let mut lua = Interpreter::new(Budget::FULL, scripts.clone(), Instant::now);
        run_redis(b"EVAL 'return #ARGV' 0\n", &scripts, &mut lua).unwrap();
        for command in [&["MGET"][..], &["DEL"], &["SUBSCRIBE"], &["EVAL", "return #ARGV", "0"]] {
            for (word, count) in [("", count), ("k", count), ("k", 1000)] {
                let words = [command, &vec![word; count]].concat();
                let inline = words.join(" ").replace("return #ARGV", "'return #ARGV'") + "\n";
                for input in [redis_array(&words), inline].map(String::into_bytes) {
                    // The limit on words, and not the size, bounds what a short request takes.
                    let peak = peak_bytes(|| _ = run_redis(&input, &scripts, &mut lua));
                    assert!(peak <= 2 * input.len() + 4 * FIXED_BYTES, "{peak} for {command:?}");
                }
            }
        }
        let input = format!("MULTI\n{}EXEC\n", "INCR k\n".repeat(10 * count)).into_bytes();
        assert_bounded(&input, MULTIPLE, || _ = run_redis(&input, &scripts, &mut lua));
    }
}

#[test]
fn a_scripts_input_takes_no_more_than_the_scripts_memory() {
    let scripts = Arc::<ScriptCache>::default();
    // The clock stands still, so that the time limit never comes first.
    static START: std::sync::LazyLock<Instant> = std::sync::LazyLock::new(Instant::now);
    let mut lua = Interpreter::new(Budget::FULL, scripts.clone(), || *START);
    let json = format!("[{}]", repeated("[[0]]", 1 << 20));
    let input = redis_array(&["EVAL", "return #cjson.decode(ARGV[1])", "0", &json]);
    let mut reply = None;
    let peak = peak_bytes(|| reply = run_redis(input.as_bytes(), &scripts, &mut lua));
    assert!(peak <= (16 << 20) + 4 * input.len(), "{peak}");
    assert_matches!(reply, Some(Reply::Error(_)));
}

#[test]
fn json_accepts_every_spelling_that_etcds_gateway_does() {
    let parse = |text: &str| from_json::<RangeRequest>(text.as_bytes(), LIMITS);
    let expected =
        RangeRequest { range_end: "a".into(), limit: 2, sort_order: 2, ..Default::default() };
    for text in [
        r#"{"range_end":"YQ==","limit":"2","sort_order":"DESCEND"}"#,
        r#"{"rangeEnd":"YQ","limit":2,"sortOrder":2,"key":null,"newer":1}"#,
        r#"{"range_end":"YQ==","limit":2.0,"sort_order":2.0,"revision":"0.0"}"#,
        r#"{"range_end":"YQ==","limit":"0.2e1","sort_order":2,"revision":-0e3}"#,
    ] {
        assert_eq!(parse(text), Ok(expected.clone()));
    }
    assert_eq!(parse(" "), Ok(RangeRequest::default()));
    assert_eq!(parse(r#"{"key":"1e10"}"#).unwrap().key, b"\xd5\xed\x74"[..]);
    let numbers = [r#"{"limit":2.5}"#, r#"{"limit":"inf"}"#, r#"{"limit":9007199254740993.0}"#];
    let others = ["{", "{}{}", "[]", r#"{"key":"*"}"#, r#"{"sort_order":"UP"}"#];
    for text in numbers.into_iter().chain(others) {
        assert_eq!(parse(text).unwrap_err().code(), Code::InvalidArgument, "{text}");
    }
}

#[test]
fn these_are_all_the_lists_in_requests() {
    let proto = ["rpc", "lock", "election"].map(|name| {
        let root = env!("CARGO_MANIFEST_DIR");
        std::fs::read_to_string(format!("{root}/crates/etcd-proto/proto/{name}.proto")).unwrap()
    });
    let messages = proto.iter().flat_map(|file| file.split("\nmessage "));
    let with_lists = messages.filter(|it| it.contains("  repeated ") || it.contains("  map<"));
    let names = with_lists.filter_map(|it| it.split(' ').next()?.strip_suffix("Request"));
    assert_eq!(Vec::from_iter(names), ["Txn", "WatchCreate", "MemberAdd", "MemberUpdate"]);
}

fn both_ways<T: Request + serde::Serialize>(
    sent: &T,
    limits: RequestLimits,
) -> [Result<T, Error>; 2] {
    let json = serde_json::to_vec(sent).unwrap();
    [from_protobuf(sent.encode_to_vec().into(), limits), from_json(&json, limits)]
}

fn operation(request: pb::request_op::Request) -> RequestOp {
    RequestOp { request: Some(request) }
}

fn reads(count: usize) -> Vec<RequestOp> {
    vec![operation(RequestRange(RangeRequest { key: "k".into(), ..Default::default() })); count]
}

fn txn(success: Vec<RequestOp>) -> TxnRequest {
    TxnRequest { success, ..Default::default() }
}

fn transactions() -> impl Strategy<Value = TxnRequest> {
    let key = || prop_oneof![30 => Just("k"), 1 => Just("")].prop_map(Bytes::from);
    let compare = move || vec(key().prop_map(|key| Compare { key, ..Default::default() }), 0..4);
    let put = |key| operation(RequestPut(pb::PutRequest { key, ..Default::default() }));
    let leaf = prop_oneof![
        30 => Just(reads(1).remove(0)),
        5 => key().prop_map(put),
        1 => Just(RequestOp::default()),
    ];
    let of = move |operation: BoxedStrategy<RequestOp>| {
        (compare(), vec(operation.clone(), 0..4), vec(operation, 0..4))
            .prop_map(|(compare, success, failure)| TxnRequest { compare, success, failure })
    };
    let nest = move |inner| of(inner).prop_map(|txn| operation(RequestTxn(txn)));
    of(leaf.prop_recursive(3, 30, 4, nest).boxed())
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn counting_changes_no_verdict(sent in transactions(), ops in select(&[2, 4, 6, 128][..])) {
        let limits = RequestLimits { ops, ..LIMITS };
        for received in both_ways(&sent, limits) {
            assert!(received.iter().all(|received| *received == sent));
            assert_eq!(received.and_then(|it| limits.check_txn(&it)), limits.check_txn(&sent));
        }
    }

    #[test]
    fn json_is_read_like_its_tree_of_values(input in mutants(vec![
        br#" { "compare" : [ {"key":"YQ==","version":1} , {"k\u0065y":"Yg","result":"LESS"} ],
            "x":[{"]":"\"}"},-1.5e3,true],"success":[],"success":[{"requestTxn":{"failure":[]}}]} "#
            .to_vec(),
    ])) {
        let received = from_json::<TxnRequest>(&input, LIMITS);
        if let Ok(Ok(expected)) = serde_json::from_slice(&input).map(serde_json::from_value) {
            assert_eq!(received, Ok(expected));
        }
    }
}

#[test]
fn a_request_at_a_limit_is_accepted_and_a_larger_one_is_told_the_limit() {
    let nest = |inner| txn(vec![operation(RequestTxn(inner))]);
    let deep = |levels| (1..levels).fold(txn(reads(1)), |inner, _| nest(inner));
    let wide = |count| txn(vec![operation(RequestTxn(txn(reads(count)))); 64]);
    for (largest, larger, error) in [
        (txn(reads(128)), txn(reads(129)), Error::TooManyOps),
        (nest(txn(reads(127))), nest(txn(reads(128))), Error::TooManyOps),
        (deep(32), deep(33), Error::TxnTooDeep),
        (deep(32), deep(60), Error::TxnTooDeep),
        (wide(63), wide(64), Error::TooManyNestedOps),
    ] {
        assert_eq!(both_ways(&largest, LIMITS), [Ok(largest.clone()), Ok(largest)]);
        assert_eq!(both_ways(&larger, LIMITS), [Err(error.clone()), Err(error)]);
    }
    let raised = RequestLimits { ops: 5000, ..LIMITS };
    assert!(both_ways(&txn(reads(5000)), raised).iter().all(Result::is_ok));

    let add = |url: &str, count| {
        let request =
            pb::MemberAddRequest { peer_ur_ls: vec![url.into(); count], is_learner: true };
        both_ways(&request, LIMITS).map(Result::err)
    };
    assert_eq!(add("http://a:1", 64), [None, None]);
    assert_eq!(add("", 65), [Some(Error::MemberBadUrls), Some(Error::MemberBadUrls)]);
    for error in add("http://a:1", 65) {
        assert!(error.unwrap().to_string().ends_with("may have 64 peer URLs"));
    }
}
