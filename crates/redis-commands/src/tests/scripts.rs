use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::*;

/// These make the calls that redlock, redis-py, redis-semaphore, ShedLock and
/// rate-limiter-flexible make.
#[test]
fn lock_scripts_fit_the_quick_budget_indefinitely() {
    let mut server = Server::with(Budget::QUICK, frozen_clock);
    for _ in 0..500 {
        server.check_scripts(
            "for _, k in ipairs(KEYS) do if redis.call('exists', k) == 1 then return 0 end end \
             for _, k in ipairs(KEYS) do redis.call('set', k, ARGV[1], 'PX', ARGV[2]) end \
             return #KEYS => :1
            if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end \
             return redis.call('pexpire', KEYS[1], ARGV[2] + redis.call('pttl', KEYS[1])) => :1
            return redis.call('pttl', KEYS[1]) => :10000
            redis.pcall('SELECT', 0) return redis.call('get', KEYS[1]) == ARGV[1] \
             and redis.pcall('del', KEYS[1]) => :1
            redis.call('set', KEYS[1], 0, 'EX', ARGV[2], 'NX') \
             return {redis.call('incrby', KEYS[1], 2), redis.call('ttl', KEYS[1])} => *2 :2 :5000
            return redis.call('del', KEYS[1]) => :1",
        );
    }
}

#[test]
fn conversions() {
    Server::new().check_scripts(
        "return {3.99, -3.99, true, false, {{}}, {ok = 'A'}, nil, 1} => *6 :3 :-3 :1 $-1 *1 *0 +A
        return => $-1
        return 1, 2 => :1
        return redis.call('get', KEYS[1]) == false => :1
        return redis.call('mget', KEYS[1]) => *1 $-1
        return redis.call('echo', 10 / 2) => $1 5
        return redis.call('echo', 0.1) => $19 0.10000000000000001
        return redis.call('echo', 2 ^ 53) => $16 9007199254740992
        return redis.call('echo', 1e17) => $5 1e+17
        return redis.call('echo', 2 ^ -20) => $19 9.5367431640625e-07
        return redis.call('echo', -1 / 0) => $4 -inf
        return redis.call('set', unpack({KEYS[1], 'a'})).ok => $2 OK
        return redis.status_reply('A\\r\\nB') => +A  B
        return redis.error_reply('HELD by another') => -HELD by another
        return redis.error_reply('held') => -ERR held
        return redis.sha1hex(false) => $40 da39a3ee5e6b4b0d3255bfef95601890afd80709
        return redis.sha1hex('') => $40 da39a3ee5e6b4b0d3255bfef95601890afd80709
        return redis.pcall('nosuch').err => $...
        return redis.call() => -ERR Please specify at least one argument...
        return redis.call('set', KEYS[1], {}) => -ERR Lua redis lib command arguments must be...
        return {pcall(redis.call, 'incr', KEYS[1])} => *2 $-1 $43 ERR value is not an integer...
        return {xpcall(function() error('a', 0) end, string.upper)} => *2 $-1 $1 A
        error({err = 'MINE x'}) => -MINE x script: ...
        error() => -ERR unknown error...
        return ( => -ERR Error compiling script (new function): user_script:1: ...
        local t = {3, 1} table.insert(t, 2) table.insert(t, 1, 9) table.remove(t, 2) \
         table.sort(t) return table.concat(t, ('-'):rep(2)) => $7 1--2--9",
    );
}

#[test]
fn failing_scripts_keep_their_writes_and_refused_ones_do_not() {
    let mut server = Server::new();
    server.check_scripts(
        "redis.call('incr', KEYS[1]) error('stop') => -ERR user_script:1: stop script: ...
        redis.call('incr', KEYS[1]) pcall(redis.pcall, 'get', 'j') => -ERR this server supports one...
        redis.call('incr', KEYS[1]) redis.call('hset', KEYS[1], 1, 1) => -ERR Unknown Redis command...
        redis.call('incr', KEYS[1]) redis.call('dbsize') => -ERR 'dbsize' is not supported...
        redis.call('incr', KEYS[1]) while true do end => -ERR the script exceeded...
        redis.call('incr', KEYS[1]) return {map = {}} => -ERR scripts cannot return RESP3...",
    );
    server.check("EVAL \"redis.call('del', 'k')\" 0 => -ERR this server...\n GET k => $1 1");
}

#[test]
fn what_only_redis_has_changes_nothing_even_if_the_script_catches_it() {
    let mut server = Server::new();
    let lacking = "_G load loadstring coroutine collectgarbage cmsgpack struct string.dump ('').dump \
        ('').gfind math.random table.foreach redis.setresp cjson.new pairs(redis) unpack({},2^31) \
        redis.pcall('hset',KEYS[1],1,1) redis.pcall('TIME') redis.pcall('expire',KEYS[1],1,'gt') \
        cjson.decode(('['):rep(99)) ('a'):rep(300):find(('a?'):rep(300))";
    for expression in lacking.split_whitespace() {
        let source =
            format!("redis.call('incr', KEYS[1]) pcall(function() return {expression} end)");
        assert!(server.eval(&source).starts_with("-ERR"), "{expression}");
        assert_eq!(server.state, State::default(), "{expression}");
    }
    // Libraries probe for the commands of later releases, which Redis 7.0 lacks too.
    server.check_scripts(
        "redis.pcall('delex', KEYS[1]) return {redis.call('incr', KEYS[1]), redis.nosuch} => *1 :1",
    );
}

/// The replies are those of Redis 7.0.15.
#[test]
fn json_bits_and_logs() {
    Server::with(Budget::QUICK, frozen_clock).check_scripts(
        r#"return cjson.encode({1, 2.5, nil, {}, true, cjson.null}) => $25 [1,2.5,null,{},true,null]
        return cjson.encode({a = '/\127\1', b = 1e15, c = 0.1, [1.5] = true}) => $51 {"a":"\/\u007f\u0001","1.5":true,"c":0.1,"b":1e+15}
        return cjson.encode(1700000000123456) => $19 1.7000000001235e+15
        return cjson.encode({[20] = 1}) => -ERR Cannot serialise table: excessively sparse array...
        return cjson.encode(0 / 0) => -ERR Cannot serialise number: must not be NaN or Inf...
        local t = {} t[1] = t return cjson.encode(t) => -ERR cjson nests at most...
        local t = cjson.decode(' {"a": [007, 0x10, null], "b": {}} ') return {t.a[1], t.a[2], t.a[3] == cjson.null, #t.b} => *4 :7 :16 :1 :0
        return cjson.decode([["\ud83d\ude00\u00e9\t!"]]) == '😀é\t!' => :1
        return cjson.decode(cjson.encode('\255\0"')) == '\255\0"' => :1
        for _, bad in ipairs({'', '01ab-c', '[1,]', '{"a" 1}', '1 2', [["\ud83d"]], [["\u1]]}) do assert(not pcall(cjson.decode, bad), bad) end => $-1
        return {bit.band(7, '14', 12), bit.bor(1, 2), bit.bxor(5, 1), bit.bnot(0), bit.tobit(2 ^ 32 + 2.5)} => *5 :4 :3 :4 :-1 :2
        return {bit.lshift(1, 33), bit.rshift(-1, 28), bit.arshift(-16, 2), bit.rol(2 ^ 31, 1), bit.ror(2, 1), bit.bswap(1)} => *6 :2 :15 :-4 :1 :1 :16777216
        return bit.tohex(-1, -4) .. bit.tohex(255) => $12 FFFF000000ff
        return {(pcall(bit.band, 'x')), (pcall(bit.lshift, 1)), (pcall(redis.log, 9, 'x'))} => *3 $-1 $-1 $-1
        redis.log(redis.LOG_WARNING, 'taken', 1, {}) return type(redis) => $5 table"#,
    );
}

#[test]
fn scripts_leave_nothing_behind() {
    let mut server = Server::new();
    let missing =
        "os io debug package require dofile loadfile getfenv setfenv newproxy print module";
    for name in missing.split_whitespace() {
        let reply = server.eval(&format!("return {name}"));
        assert!(reply.contains(&format!("nonexistent global variable '{name}'")), "{reply}");
    }
    server.check_scripts(
        "leaked = 1 => -ERR user_script:1: Attempt to modify a readonly table...
        redis = 1 => -ERR user_script:1: Attempt to modify a readonly table...
        redis.call = 1 => -ERR user_script:1: Attempt to modify a readonly table...
        rawset(redis, 'call', 1) => -ERR...
        table.insert(math, 1) => -ERR...
        setmetatable(string, {}) => -ERR...
        return {getmetatable(''), getmetatable(redis)} => *2 $-1 $-1
        KEYS[1], ARGV.x = 'j', 1 setmetatable(ARGV, {__index = error}) => $-1
        return {KEYS[1], ARGV.x} => *1 $1 k
        return setmetatable({}, {__index = function() while true do end end}) => *0",
    );
    let bytecode = mlua::Lua::new().load("return 1").into_function().unwrap().dump(false);
    let reply = server.send(vec!["EVAL".into(), bytecode.into(), "0".into()]);
    assert!(reply.starts_with("-ERR Error compiling script"), "{reply}");
}

#[test]
fn limits_cannot_be_evaded() {
    const SPARSE: &str = "local t = {1, 1, 1, 1, [5] = 1, [10] = 1, [20] = 1, [40] = 1, [80] = 1, \
        [160] = 1, [320] = 1, [640] = 1, [1280] = 1, [2560] = 1, [5120] = 1, [10240] = 1}";
    let (mut full, mut quick) = (Server::new(), Server::with(Budget::QUICK, frozen_clock));
    for source in [
        "while true do end",
        "local function f() return f() end f()",
        "while true do pcall(function() while true do end end) end",
        "local function spin() while true do end end while true do xpcall(spin, spin) end",
        "local function f() while true do pcall(f) end end f()",
        "local s = 'x' while true do s = s .. s end",
        "pcall(function() local s = 'x' while true do s = s .. s end end) return 1",
        "pcall(string.rep, 'x', 1e9) return 1",
        "pcall(string.find, ('a'):rep(40), ('a*'):rep(40) .. 'b') return 1",
        "return ('a'):rep(5e4):match('.-b')",
        "return ('('):rep(5e4):find('%b()')",
        "return ('a'):rep(5e4):gsub('', ('%0'):rep(1e3))",
        "local s, t = ('x'):rep(1e6), {} for i = 1, 99 do t[i] = s end return table.concat(t)",
        "table.insert({}, -1e9, 1)",
        "local t = {} for i = 1, 40 do t = {t, t} end pcall(cjson.encode, t)",
        "local s, t = ('x'):rep(1e6), {} for i = 1, 99 do t[i] = s end pcall(cjson.encode, t)",
        "pcall(cjson.decode, '[' .. ('[],'):rep(1e6))",
        &format!("{SPARSE} while true do table.sort(t, rawequal) table.remove(t, 1) end"),
        "local s = ('x'):rep(1e7) redis.pcall('echo', s, s, s, s, s, s, s, s)",
    ] {
        assert!(full.eval(source).starts_with("-ERR the script exceeded its"), "{source}");
        assert_eq!(quick.eval(source), "too long", "{source}");
        assert_eq!((full.eval("return 1"), quick.eval("return 1")), (":1".into(), ":1".into()));
    }
    full.check_scripts(
        "return string.rep('', 1e9) => $0
        return unpack({}, -2 ^ 31, 2 ^ 31 - 1) => -ERR...
        return unpack({}, 0 / 0, 1) => -ERR...
        return unpack({}, 1, 1e9) => -ERR...
        return unpack({}, 1, 7000) => $-1
        return select('#', pcall(unpack, {}, 1, 7000)) => :7001
        return redis.call(('x'):rep(7000):byte(1, -1)) => -ERR a command in a script has...
        return ('a'):rep(3e5):find(('a?'):rep(3e5)) => -ERR pattern too complex...
        local function f() return 1 + f() end f() => -ERR user_script:1: stack overflow...
        local function f() return (('a'):gsub('a', f)) end f() => -ERR...
        local t = {} setmetatable(t, {__index = function() return t.x end}) return t.x => -ERR...
        local t = {} t[1] = t return t => -ERR the script's reply is cyclic...
        local t = {} for i = 1, 30 do t = {t, t} end return t => -ERR the reply would be larger...
        error(('x'):rep(3e6)) => -ERR the reply would be larger...",
    );
    let nested = format!("return {}1", "(".repeat(60_000));
    assert!(full.eval(&nested).starts_with("-ERR Error compiling script"));
    assert_eq!(quick.eval(&nested), "too long");
    assert!(full.eval(&" ".repeat(70_000)).starts_with("-ERR the script is larger"));
}

#[test]
fn time_ends_a_script_and_cuts_a_batch() {
    fn fast_clock() -> Instant {
        static READINGS: AtomicU32 = AtomicU32::new(0);
        frozen_clock() + Duration::from_millis(10) * READINGS.fetch_add(1, Ordering::Relaxed)
    }
    let mut server = Server::with(Budget::FULL, fast_clock);
    server.check_scripts("for i = 1, 1e4 do end => -ERR the script exceeded its time limit...");

    let batch = Batch::new(vec![request("EVAL \"return redis.call('incr', KEYS[1])\" 1 k"); 20]);
    let Evaluation { replies, write } = batch.evaluate(&State::default(), &mut server.lua).unwrap();
    assert!((1..20).contains(&replies.len()));
    assert_eq!(write, Some(Write::Set(replies.len().to_string().into(), Lifetime::Permanent)));
}

#[test]
fn a_suspended_thread_does_not_make_a_script_long() {
    static READINGS: AtomicU32 = AtomicU32::new(0);
    static PAUSE_AT: AtomicU32 = AtomicU32::new(u32::MAX);
    fn pausing_clock() -> Instant {
        let is_after = READINGS.fetch_add(1, Ordering::Relaxed) >= PAUSE_AT.load(Ordering::Relaxed);
        frozen_clock() + Duration::from_secs(is_after.into())
    }
    let mut server = Server::with(Budget::QUICK, pausing_clock);
    for pause_at in 1..20 {
        READINGS.store(0, Ordering::Relaxed);
        PAUSE_AT.store(pause_at, Ordering::Relaxed);
        assert_eq!(server.eval("return redis.call('incr', KEYS[1])"), format!(":{pause_at}"));
    }
}

#[test]
fn the_cache_keeps_recently_used_scripts_that_compile() {
    let mut server = Server::new();
    server.check(
        "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0 => -NOSCRIPT No matching script...
        SCRIPT LOAD 'return 1' => $40 e0e1f9fabfc9d4800c877a703b823ac0578ff8db
        EVAL 'return 2' 0 => :2
        SCRIPT LOAD a => -ERR Error compiling script...
        SCRIPT EXISTS 7f923f79fe76194c868d7e1d0820de36700eb649 x => *2 :1 :0
        SCRIPT EXISTS 86f7e437faa5a7fce15d1ddcb9eaeaea377667b8 => *1 :0
        EVAL 'return 1' -1 => -ERR Number of keys can't be negative
        EVAL 'return 1' 2 k => -ERR Number of keys can't be greater than number of args",
    );
    for number in 3..1100 {
        assert_eq!(server.eval(&format!("return {number}")), format!(":{number}"));
        server.check("EVALSHA E0E1F9FABFC9D4800C877A703B823AC0578FF8DB 0 => :1");
    }
    server.check("SCRIPT EXISTS 7f923f79fe76194c868d7e1d0820de36700eb649 => *1 :0");
}

/// Lua's own functions are the reference for their replacements.
#[test]
fn patterns_behave_as_in_lua() {
    const ITEMS: &[&str] = &[
        "a", "b", ".", "%d", "%A", "%s", "[a1]", "[^a-b]", "[%d(]", "[]]", "*", "+", "-", "?", "^",
        "$", "(", ")", "(a*)", "(.)", "()", "%1", "%b()", "%f[a]", "%", "[",
    ];
    const BODY: &str = "
        local function show(ok, ...)
          local parts = {...}
          for i = 1, select('#', ...) do parts[i] = tostring(parts[i]) end
          return ok and table.concat(parts, ',') or 'error'
        end
        local function all()
          local found = {}
          for a, b in s:gmatch(p) do found[#found + 1] = show(true, a, b) end
          return unpack(found)
        end
        return table.concat({
          show(pcall(string.find, s, p, i)), show(pcall(string.find, s, p, i, true)),
          show(pcall(string.match, s, p, i)), show(pcall(all)),
          show(pcall(string.gsub, s, p, '<%0%%%1>')), show(pcall(string.gsub, s, p, {a = 1}, i)),
          show(pcall(string.gsub, s, p, function(a, b) return b end)),
        }, '|') .. '.'";
    let (server, reference) = (std::cell::RefCell::new(Server::new()), mlua::Lua::new());
    let config = Config { cases: 1000, ..seeded() };
    proptest!(config, |(text in "[aab1 ()^]{0,6}", items in vec(select(ITEMS), 0..4), init in -3..9)| {
        let pattern = items.concat();
        // Lua looks for a plain pattern only in `find`.
        prop_assume!(!pattern.contains(')') || pattern.contains('('));
        // Lua's `gsub` reports an unfinished capture only if the replacement uses it.
        prop_assume!(pattern.matches('(').count() <= pattern.matches(')').count());
        let source = format!("local s, p, i = '{text}', '{pattern}', {init} {BODY}");
        let expected: String = reference.load(&source).eval().unwrap();
        prop_assert_eq!(server.borrow_mut().eval(&source), show(&Reply::bulk(expected)));
    });
}

#[test]
fn a_script_may_probe_for_what_is_lacking_before_it_writes() {
    Server::new().check_scripts(
        "redis.pcall('TIME') return redis.call('incr', KEYS[1]) => :1
        pcall(function() return cmsgpack.pack end) return redis.call('incr', KEYS[1]) => :2
        if redis.set_repl then redis.set_repl(0) end return redis.call('incr', KEYS[1]) => :3
        local f = math.random redis.call('incr', KEYS[1]) f() => -ERR scripts on this server cannot use math.random...
        local t = redis.pcall('TIME') redis.call('incr', KEYS[1]) return t[1] + 1 => -ERR...
        return redis.call('get', KEYS[1]) => $1 3",
    );
}

#[test]
fn redissons_lock_is_told_that_hashes_are_missing() {
    let reply = Server::new().eval("redis.call('hincrby', KEYS[1], ARGV[1], 1)");
    assert!(
        reply.starts_with("-ERR Unknown Redis command called from script: 'hincrby'")
            && reply.contains("support hashes")
    );
}

#[test]
fn a_command_that_redis_rejects_too_gets_its_wording_and_can_be_caught() {
    let mut server = Server::new();
    for (calls, error) in [
        ("'nope' 'client','nope' 'config|get',1 'sentinel'", "Unknown Redis command called"),
        (
            "'get' 'multi',1 'client' 'script','load' 'hset'",
            "Wrong number of args calling Redis command",
        ),
        (
            "'MULTI' 'wait',0,0 'client','ID' 'auth',1,2,3 'save' 'eval','',0",
            "This Redis command is not allowed",
        ),
    ] {
        for call in calls.split(' ') {
            let before = server.state.index;
            let source = format!("redis.call('incr', KEYS[1]) return redis.pcall({call})");
            assert_eq!(server.eval(&source), format!("-ERR {error} from script"), "{call}");
            assert_eq!(server.state.index, before + 1, "{call}");
        }
    }
    server
        .check_scripts("redis.call('ping', 1, 2) => -ERR wrong number of arguments for 'ping'...");
}

#[test]
fn the_connection_learns_what_its_script_lacks() {
    let mut server = Server::new();
    for (source, expected) in [
        ("redis.call('time')", "'time'"),
        ("return redis.pcall('hget', KEYS[1], 1)", "hashes"),
        ("redis.pcall('time') error('secret')", "'time'"),
        ("redis.pcall('delex') redis.call('get', 'j')", "one key"),
        ("return cmsgpack.pack(1)", "cmsgpack"),
        ("#!lua", "#!"),
        (r"redis.call('a\nb\27')", r"'a\nb\x1b'"),
    ] {
        server.eval(source);
        assert!(server.session.take_unmet_need().expect(source).contains(expected), "{source}");
    }
    for source in ["redis.pcall('delex') return 1", "error('own')", "redis.call('get')"] {
        server.eval(source);
        assert_eq!(server.session.take_unmet_need(), None, "{source}");
    }
}

#[test]
fn a_script_may_declare_several_keys_if_it_touches_only_one() {
    let mut server = Server::new();
    server.check(
        r#"SET k token EX 3 => +OK
        EVAL "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('expire', KEYS[1], 9)" 2 k j token => :1
        EVAL "return {KEYS[1], redis.call('ttl', KEYS[2])}" 2 j k => *2 $1 j :9
        EVAL "redis.call('del', KEYS[1]) redis.call('del', KEYS[2])" 2 k j => -ERR this server supports one key...
        EVAL "redis.call('del', KEYS[2]) redis.pcall('get', KEYS[1])" 2 j k => -ERR this server supports one key...
        EVAL "return redis.call('del', 'other')" 2 k j => -ERR this server supports one key...
        EVAL "while true do end" 2 k j => -ERR the script exceeded...
        MULTI => +OK
        EVAL "return redis.call('get', KEYS[2])" 2 j k => +QUEUED
        TTL k => +QUEUED
        EXEC => *2 $5 token :9"#,
    );
    assert!(server.session.take_unmet_need().is_some());

    // The request is queued and authorized for the key that the script touches.
    for (source, key) in [("redis.call('get', KEYS[ARGV[1] + 0])", "b"), ("return 1", "a")] {
        let words = words(&format!("EVAL \"{source}\" 3 a b c 2"));
        let Action::Run(script) = server.session.handle(words, true) else { panic!() };
        assert_eq!(script.key(), request(&format!("GET {key}")).key(), "{source}");
    }
}
