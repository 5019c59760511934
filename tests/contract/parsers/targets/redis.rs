//! A Redis connection's bytes, through the parser, the session, the commands and Lua.
//!
//! How the bytes are split must not matter, and only requests that may write do so.

use std::sync::Arc;
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use redis_commands::{
    Action, Batch, Budget, Interpreter, MAX_REPLY_BYTES, Parser, ProtocolError, ScriptCache,
    Session, State, escape_key, unescape_key,
};

use super::Target;

const SEEDS: [&str; 7] = [
    "*5\r\n$3\r\nSET\r\n$3\r\na/b\r\n$1\r\nv\r\n$2\r\nPX\r\n$3\r\n100\r\n*1\r\n$4\r\nPING\r\n",
    "HELLO 3 SETNAME n\r\nMULTI\r\nINCRBY k -5\r\nEXPIRE k 9 NX\r\nMGET k k\r\nEXEC\r\n",
    "SELECT 3\nWATCH k\nMULTI\nGETRANGE k -2 9\nEXEC\nSCAN 0 MATCH [a-c]*\nPSUBSCRIBE [-+]s*\n",
    "EVAL 'return cjson.encode({cjson.decode(ARGV[1]), bit.rol(1, 9)})' 0 '{\"\\u00e9\":[1e3,null]}'\n",
    "SCRIPT LOAD 'return 1'\nEVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0\n",
    "EVAL \"return {redis.call('set', KEYS[1], ARGV[1] / 3, 'GET'), pcall(error)}\" 1 \"\\xff\" 1\n",
    "EVAL \"return ARGV[1]:gsub('(%a+)[^%d]-%b()', '%1'):rep(2), unpack(ARGV, 1, 9)\" 0 'a (b)'\n",
];

pub fn target() -> Target {
    let scripts = Arc::<ScriptCache>::default();
    let mut lua = Interpreter::new(Budget::QUICK, scripts.clone(), Instant::now);
    let run = move |input: &[u8]| {
        let (requests, error) = parse(input, usize::MAX);
        assert_eq!(parse(input, 1), (requests.clone(), error));
        let mut session = Session::new(1, scripts.clone());
        for words in requests {
            handle(&mut session, words, &mut lua);
        }
        error.is_none()
    };
    Target { seeds: SEEDS.map(Vec::from).into(), run: Box::new(run) }
}

fn parse(input: &[u8], chunk: usize) -> (Vec<Vec<Bytes>>, Option<ProtocolError>) {
    let (mut parser, mut buffer, mut requests) = (Parser::default(), BytesMut::new(), Vec::new());
    for bytes in input.chunks(chunk) {
        buffer.extend_from_slice(bytes);
        while let Some(next) = parser.parse(&mut buffer, true).transpose() {
            match next {
                Ok(words) => requests.push(words),
                Err(error) => return (requests, Some(error)),
            }
        }
    }
    (requests, None)
}

fn handle(session: &mut Session, words: Vec<Bytes>, lua: &mut Interpreter) {
    if let Some(key) = words.get(1)
        && let Ok(name) = escape_key(key)
    {
        assert_eq!(unescape_key(name.as_str()).as_deref(), Some(&key[..]));
    }
    let redis_commands::Task::Action(Action::Run(request)) = session.task(words, true) else {
        return;
    };
    let may_write = request.key().is_some() && !request.is_read_only();
    let state = State { value: Some("7".into()), index: 1, ttl_ms: Some(1000), ..State::default() };
    let Ok(evaluation) = Batch::new(vec![request]).evaluate(&state, lua) else { return };
    assert!(may_write || evaluation.write.is_none());
    let mut encoded = BytesMut::new();
    evaluation.replies[0].encode(session.protocol(), &mut encoded);
    assert!(encoded.ends_with(b"\r\n") && encoded.len() <= MAX_REPLY_BYTES);
}
