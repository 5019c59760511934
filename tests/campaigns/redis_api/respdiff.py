"""Seeded differential test of a single-key Redis-protocol server against Redis or Valkey.

usage: respdiff.py REFERENCE_HOST:PORT CANDIDATE_HOST:PORT[,HOST:PORT...] [--seed N]
                   [--newer redis-8.8|valkey-9.1]

By default it sends the commands of Redis 7. With --newer, it sends the later lock and counter
commands of that reference instead, and checks that the candidate rejects the forms that it omits.

Several candidate addresses are nodes of one store; commands move between them. Errors are
compared by their first word, TTLs with a tolerance, everything else exactly, type included.
Use test servers: it writes the empty key and keys with a random tag, and deletes them again.
Prints "N of M" last. Exit 0: all agree; 1: some differ; 2: bad usage or a server is unreachable.
"""

import argparse
import functools
import hashlib
import itertools
import operator
import os
import random
import socket
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, BinaryIO

Reply = tuple[str, Any]  # the type's first character, and the value
Command = bytes | list[Any] | tuple[Any, ...]
Shape = str | list[Any] | None
Step = tuple[Command, Shape]

now = time.monotonic
LATE = 1.5  # seconds by which a key may outlive its TTL
TAG = os.urandom(5).hex().encode()
NIL = (("$", None), ("_", None))


def raw(word: object) -> bytes:
    return word if isinstance(word, bytes) else str(word).encode()


def encode(command: Command) -> bytes:
    if isinstance(command, bytes):  # an inline command
        return command
    words = [raw(word) for word in command]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words)


def read_reply(stream: BinaryIO) -> Reply:
    """One reply as (type, value)."""
    line = stream.readline()
    if not line.endswith(b"\r\n"):
        raise ConnectionError("closed")
    kind, rest = chr(line[0]), line[1:-2]
    if kind in "+-,#(":
        return kind, rest
    if kind == ":":
        return kind, int(rest)
    if kind == "_" or (kind in "$*" and rest == b"-1"):
        return kind, None
    if kind in "$=!":
        body = stream.read(int(rest) + 2)
        if len(body) != int(rest) + 2 or not body.endswith(b"\r\n"):
            raise ConnectionError("bad bulk string")
        return kind, body[:-2]
    if kind in "*~>%":
        return kind, [read_reply(stream) for _ in range(int(rest) * (2 if kind == "%" else 1))]
    raise ConnectionError(f"not a reply: {line[:40]!r}")


class Connection:
    def __init__(self, address: str, protocol: int = 2) -> None:
        self.address, self.protocol, self.socket = address, protocol, None

    def open(self) -> None:
        host, port = self.address.rsplit(":", 1)
        self.socket = socket.create_connection((host.strip("[]"), int(port)), timeout=10)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.stream = self.socket.makefile("rb")
        if self.protocol == 3:
            self.socket.sendall(encode(["HELLO", 3]))
            if read_reply(self.stream)[0] != "%":
                raise ConnectionError("HELLO 3 did not return a map")

    def close(self) -> None:
        if self.socket:
            self.stream.close()
            self.socket.close()
        self.socket = None

    def many(self, commands: list[Command], cut: float | None = None) -> list[Reply]:
        """Sends all commands before reading; `cut` splits the bytes at that fraction."""
        replies, data = [], b"".join(map(encode, commands))
        try:
            if not self.socket:
                self.open()
            if cut is not None:
                at = int(len(data) * cut)
                self.socket.sendall(data[:at])
                time.sleep(0.002)
                data = data[at:]
            self.socket.sendall(data)
            for _ in commands:
                replies.append(read_reply(self.stream))
        except (OSError, ValueError) as error:
            self.close()
            if isinstance(error, (socket.timeout, ConnectionRefusedError)):
                raise
            replies += [("broken", str(error))] * (len(commands) - len(replies))
        return replies

    def __call__(self, *command: object) -> Reply:
        return self.many([command])[0]


class Score:
    passed = total = 0

    def check(self, good: object, what: str) -> None:
        self.total += 1
        self.passed += bool(good)
        if not good and self.total - self.passed <= 20:
            print("DIFFERS", what, flush=True)


def same(wanted: Reply, got: Reply, shape: Shape = None, slack_ms: float = 0) -> bool:
    """`shape` says where a reply holds a TTL: "ms", "s", or a list of shapes for an array."""
    (kind, a), (other, b) = wanted, got
    if kind != other or kind == "broken":
        return False
    if kind in "-!":
        return a.split()[:1] == b.split()[:1]
    if isinstance(a, list) and isinstance(b, list):
        shapes = (shape if isinstance(shape, list) else []) + [None] * len(a)
        return len(a) == len(b) and all(same(*each, slack_ms) for each in zip(a, b, shapes))
    if kind == ":" and shape in ("ms", "s") and a > 0 and b > 0:
        return abs(a - b) * (1000 if shape == "s" else 1) <= slack_ms
    return a == b


def saturated(wanted: Reply, got: Reply) -> Reply:
    """Allows the manual's difference: on x86, Redis turns a script's 2^63 into the lowest integer."""
    if isinstance(wanted[1], list) and isinstance(got[1], list) and len(wanted[1]) == len(got[1]):
        return wanted[0], list(map(saturated, wanted[1], got[1]))
    return got if (wanted, got) == ((":", -(2**63)), (":", 2**63 - 1)) else wanted


def short(thing: object) -> str:
    text = repr(thing)
    return text if len(text) < 220 else text[:150] + " ... " + text[-60:]


# Keys that a path-shaped store might merge, hide, reserve or reject.
KEYS = [
    b"#",
    b"#/a",
    b"#/a/",
    b"#//a",
    b"/#/a",
    b"#/./a",
    b"#/b/../a",
    b"#%2Fa",
    b"#/a/b",
    b"_#",
    b"#/_a",
    b"\0#",
    b"#\xff",
    b"#\xfe",
    b"#\xef\xbf\xbd",
    b"#%FF",
    b"# \r\n",
    b"{#}:A",
    b"{#}:a",
    "#\u00e9".encode(),
    "#e\u0301".encode(),
    b"#" + b"k" * 900,
]
VALUES = [
    b"a",
    b"b",
    b"a",
    b"b",
    b"0",
    b"1",
    b"7",
    b"-3",
    b"",
    b"+1",
    b"01",
    b"-0",
    b" 1",
    b"1.0",
    b"9223372036854775807",
    b"-9223372036854775808",
    b"\0\xff\r\n$-1\r\n",
    b"v" * 3000,
]
STEPS = [1, 1, 2, 5, -4, 0, 2**63 - 1, -(2**63), 2**63, "+1", "01", "1.5", "x", ""]
SECONDS = [600, 1200, 3600, 86400]  # far apart, and none ends during a run
BAD_TTLS = [0, -1, "x", "1.5", "", 2**63 - 1]

ADD_ONE = (
    "local n = tonumber(redis.call('get', KEYS[1]) or '0') + 1 "
    "redis.call('set', KEYS[1], n, 'KEEPTTL') return n"
)
# Source, and the shape of the reply. ARGV is a value and a TTL in milliseconds.
SCRIPTS = [
    (
        "if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end return redis.call('del', KEYS[1])",
        None,
    ),
    (
        (
            "if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end "
            "return redis.call('PEXPIRE', KEYS[1], ARGV[2])"
        ),
        None,
    ),
    (
        (
            "for _, k in ipairs(KEYS) do if redis.call('exists', k) > 0 then return 0 end "
            "redis.call('set', k, ARGV[1], 'px', ARGV[2]) end return #KEYS"
        ),
        None,
    ),
    (
        (
            "local left = redis.call('pttl', KEYS[1]) if left < 0 then return left end "
            "redis.call('pexpire', KEYS[1], ARGV[2] + left) return redis.call('pttl', KEYS[1])"
        ),
        "ms",
    ),
    (
        (
            "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('pexpire', KEYS[1], ARGV[2]) end "
            "return {redis.call('get', KEYS[1]), redis.call('pttl', KEYS[1])}"
        ),
        [None, "ms"],
    ),
    (
        (
            "redis.call('set', KEYS[1], 0, 'NX', 'EX', ARGV[2] / 1000) redis.call('decrby', KEYS[1], 2) "
            "return redis.call('ttl', KEYS[1])"
        ),
        "s",
    ),
    (
        (
            "if redis.call('setnx', KEYS[1], ARGV[1]) == 1 then return redis.call('expire', KEYS[1], 900) end "
            "return redis.call('persist', KEYS[1]) + 10"
        ),
        None,
    ),
    ("return {redis.call('get', KEYS[1]), redis.call('pttl', KEYS[1]), 'end'}", [None, "ms"]),
    ("return redis.call('set', KEYS[1], ARGV[1], 'NX')", None),
    ("return redis.call('set', KEYS[1], ARGV[1], 'XX', 'KEEPTTL') == false", None),
    ("return redis.call('set', KEYS[1], ARGV[1]).ok", None),
    (
        "redis.call('del', KEYS[1]) redis.call('incr', KEYS[1]) return redis.call('pttl', KEYS[1])",
        None,
    ),
    (
        (
            "local old = redis.call('get', KEYS[1]) redis.call('set', KEYS[1], 'x') "
            "redis.call('del', KEYS[1]) return old"
        ),
        None,
    ),
    (
        "local old = redis.call('get', KEYS[1]) if old then redis.call('set', KEYS[1], old) end",
        None,
    ),
    ("redis.call('pexpire', KEYS[1], 0) return redis.call('exists', KEYS[1])", None),
    # A script that fails keeps the writes it has made.
    ("redis.call('set', KEYS[1], ARGV[1], 'PX', ARGV[2]) error('stop')", None),
    ("redis.call('set', KEYS[1], 'text') return redis.call('incr', KEYS[1])", None),
    (
        "local r = redis.pcall('incr', KEYS[1]) return type(r) == 'table' and type(r.err) or type(r)",
        None,
    ),
    (
        "redis.pcall('select', 0) redis.pcall('nosuchcommand') return redis.call('exists', KEYS[1])",
        None,
    ),
    # Lua 5.1 has one type of number.
    ("redis.call('set', KEYS[1], 10 / 2) return redis.call('incr', KEYS[1])", None),
    ("redis.call('set', KEYS[1], 2 ^ 40) return redis.call('get', KEYS[1])", None),
    ("return {3.99, -3.99, tostring(6 / 3), 2 ^ 3 .. '', math.floor(7 / 2), '4' + 1}", None),
    ("return {true, false, {1, {'x'}}, {}, {ok = 'FINE'}, nil, 'unreached'}", None),
    ("return redis.call('set', unpack({KEYS[1], ARGV[1], 'GET'}))", None),
    (
        "return {#ARGV[1], string.sub(ARGV[1], 1, 2), table.concat({'a', 1}, ':'), type(ARGV[2])}",
        None,
    ),
    ("return redis.status_reply('DONE')", None),
    ("return redis.error_reply('HELD by another')", None),
    ("return {err = 'LOST the lock'}", None),
    ("return redis.call('set', KEYS[1], {})", None),
    ("leaked = 1 return 1", None),
    ("return os.time()", None),
    ("return io.type(1)", None),
]


def data_command(rng: random.Random, key: bytes) -> Step:
    """A command on `key` and the shape of its reply."""
    value, seconds = rng.choice(VALUES), rng.choice(SECONDS)

    def ttl(scale: int) -> object:
        return rng.choice(BAD_TTLS) if rng.random() < 0.12 else seconds * scale

    name = rng.choice(
        [
            "SET",
            "SET",
            "SET",
            "SET",
            "SET",
            "GET",
            "GET",
            "MGET",
            "SETNX",
            "SETEX",
            "PSETEX",
            "GETDEL",
            "DEL",
            "UNLINK",
            "EXISTS",
            "INCR",
            "DECR",
            "INCRBY",
            "DECRBY",
            "EXPIRE",
            "PEXPIRE",
            "PERSIST",
            "TTL",
            "PTTL",
            "PTTL",
        ]
    )
    rest = []
    if name == "SET":
        options = [
            rng.choice([[], [], ["NX"], ["nx"], ["XX"]]),
            rng.choice([[], [], ["GET"]]),
            rng.choice([[], ["EX", ttl(1)], ["PX", ttl(1000)], ["px", ttl(1000)], ["KEEPTTL"]]),
        ]
        rng.shuffle(options)
        if rng.random() < 0.06:
            options = [
                rng.choice(
                    [["NX", "XX"], ["EX", 600, "PX", 600], ["PX"], ["NOPE"], ["KEEPTTL", "EX", 600]]
                )
            ]
        rest = [value] + functools.reduce(operator.iadd, options, [])
    elif name == "SETNX":
        rest = [value]
    elif name in ("SETEX", "PSETEX"):
        rest = [ttl(1 if name == "SETEX" else 1000), value]
    elif name in ("INCRBY", "DECRBY"):
        rest = [rng.choice(STEPS)]
    elif name in ("EXPIRE", "PEXPIRE"):
        rest = [ttl(1 if name == "EXPIRE" else 1000)] + rng.choice([[], [], [], ["NX"], ["XX"]])
    return [rng.choice([name, name.lower()]), key] + rest, {"TTL": "s", "PTTL": "ms"}.get(name)


def sha(source: str) -> str:
    return hashlib.sha1(raw(source)).hexdigest()


def unit(rng: random.Random, key: bytes) -> list[Step]:
    """Commands that belong together on one connection, with their shapes."""
    draw = rng.random()
    if draw < 0.55:
        steps = [data_command(rng, key)]
    elif draw < 0.87:
        source, shape = rng.choice(SCRIPTS)
        arguments = [1, key, rng.choice(VALUES), rng.choice(SECONDS) * 1000]
        if rng.random() < 0.5:
            steps = [(["EVAL", source] + arguments, shape)]
        else:  # each node may have a script cache of its own
            steps = [
                (["SCRIPT", "LOAD", source], None),
                (["EVALSHA", sha(source)] + arguments, shape),
            ]
    elif draw < 0.95:
        body = [data_command(rng, key) for _ in range(rng.randrange(5))]
        if rng.random() < 0.15:
            body.append((["GET"], None))
        end = (
            (["DISCARD"], None) if rng.random() < 0.15 else (["EXEC"], [shape for _, shape in body])
        )
        steps = [(["MULTI"], None)] + body + [end]
    else:
        steps = [
            (
                rng.choice(
                    [
                        ["PING"],
                        ["PING", "x"],
                        ["ECHO", b"\xff\0"],
                        ["SELECT", 0],
                        ["GET"],
                        ["GET", key, "x"],
                        ["SET", key],
                        ["NOSUCHCOMMAND", key],
                        ["EXEC"],
                        ["DISCARD"],
                        ["EVAL", "return (", 0],
                        ["EVAL", "return 1", 0],
                        ["EVAL", "return 1", 2, key],
                        ["EVAL", "return 1", -1],
                        ["EVALSHA", "0" * 40, 1, key],
                        ["SCRIPT", "EXISTS", "0" * 40],
                        b"PING\r\n",
                    ]
                ),
                None,
            )
        ]
    if rng.random() < 0.4:
        steps += state_of(key)
    return steps


class Pair:
    """Sends the same commands to the reference and to a random candidate, and scores the replies."""

    def __init__(
        self,
        score: Score,
        rng: random.Random,
        reference: str,
        candidates: list[str],
        protocol: int,
        pipelined: bool,
    ) -> None:
        self.score, self.rng, self.pipelined = score, rng, pipelined
        self.label = f"RESP{protocol}{' pipelined' * pipelined}"
        self.tag = TAG + b"%d%d" % (protocol, pipelined)
        self.reference = Connection(reference, protocol)
        self.nodes = [Connection(each, protocol) for each in candidates]
        self.slowest = 0.0

    def run(self, steps: list[Step]) -> None:
        rng = self.rng
        node, cut = rng.choice(self.nodes), rng.random() if rng.random() < 0.1 else None
        for batch in [steps] if self.pipelined else [[step] for step in steps]:
            commands, began = [command for command, _ in batch], now()
            replies = zip(batch, self.reference.many(commands), node.many(commands, cut))
            self.slowest = max(self.slowest, now() - began)
            for (command, shape), wanted, got in replies:
                if command[0] in ("EVAL", "EVALSHA"):
                    wanted = saturated(wanted, got)
                self.score.check(
                    same(wanted, got, shape, 2000 + 2000 * self.slowest),
                    f"{self.label} {node.address} {short(command)}: {short(got)}, not {short(wanted)}",
                )

    def close(self) -> None:
        for connection in [self.reference, *self.nodes]:
            connection.close()


def state_of(key: bytes) -> list[Step]:
    return [(["GET", key], None), (["PTTL", key], "ms")]


def differential(pair: Pair, used: set[bytes]) -> None:
    rng, run, pipelined = pair.rng, pair.run, pair.pipelined
    keys = [key.replace(b"#", pair.tag) for key in KEYS] + [b""]
    used.update(keys)
    run([(["SET", key, number], None) for number, key in enumerate(keys)])
    run([(["GET", key], None) for key in keys])
    for source, shape in SCRIPTS:  # each script at least once on an absent and a held key
        call = (["EVAL", source, 1, keys[0], "7", 600000], shape)
        look = state_of(keys[0])
        run(
            [(["DEL", keys[0]], None), call]
            + look
            + [(["SET", keys[0], 7, "EX", 1200], None), call]
            + look
        )
    hot = rng.sample(keys, 3)

    def pick() -> bytes:
        return rng.choice(hot if rng.random() < 0.7 else keys)

    for _ in range(30 if pipelined else 240):
        run(
            functools.reduce(
                operator.iadd,
                (unit(rng, pick()) for _ in range(rng.randint(2, 14) if pipelined else 1)),
                [],
            )
        )
    run([step for key in keys for step in state_of(key)])


# XXH3 has a separate algorithm for each of these lengths. The digest of the last value starts with 0.
DIGESTED = [*VALUES, *(b"d" * length for length in (3, 4, 8, 9, 16, 17, 128, 129, 240, 241)), b"z6"]
COUNTS = [0, 1, 7, -3, 10, 2**63 - 2, 2**63 - 1, -(2**63), 1 - 2**63]
BAD_COUNTS = [2**63, -(2**63) - 1, "+1", "01", "1.5", "x", ""]
# Each runs the command in ARGV on its key. The last two show the reply's type in Lua.
CALLERS = [
    "return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))",
    "return redis.pcall(ARGV[1], KEYS[1], unpack(ARGV, 2))",
    "local r = redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2)) return {type(r), r == false}",
    "return {type(redis.pcall(ARGV[1], KEYS[1], unpack(ARGV, 2))), redis.call('get', KEYS[1])}",
]


class ValkeyCommands:
    """Draws SET with IFEQ, and DELIFEQ, for a key that probably holds `held`."""

    # The candidate rejects these on purpose, whatever the reference does.
    rejected: tuple[list[Any], ...] = ()

    def __init__(self, pair: Pair) -> None:
        self.rng = pair.rng

    def draw(self, key: bytes, held: bytes) -> list[Any]:
        name, *rest = self.rng.choice(self.makers())(held)
        words = [self.rng.choice([name, name.lower()]), key, *rest]
        return words[:1] if self.rng.random() < 0.01 else words

    def makers(self) -> list[Callable[[bytes], list[Any]]]:
        return [self.set, self.delete]

    def value(self, held: bytes) -> bytes:
        return held if self.rng.random() < 0.6 else self.rng.choice(VALUES)

    def condition(self, held: bytes) -> list[Any]:
        return [self.rng.choice(["IFEQ", "ifeq"]), self.value(held)]

    def expiry(self) -> list[Any]:
        rng = self.rng
        name, seconds = rng.choice(["EX", "PX", "px", "EXAT", "PXAT"]), rng.choice(SECONDS)
        if name.endswith("AT"):
            seconds = 1 if rng.random() < 0.2 else int(time.time()) + seconds
        if rng.random() < 0.1:
            # The largest number is a valid Unix time in milliseconds, but no valid TTL.
            return [name, rng.choice(BAD_TTLS[:-1] if name == "PXAT" else BAD_TTLS)]
        return [name, seconds * (1 if name.startswith("E") else 1000)]

    def shuffled(self, options: list[list[Any]], mistakes: list[list[Any]]) -> list[Any]:
        """The words of the options in a random order, now and then with a mistake at the end."""
        self.rng.shuffle(options)
        mistake = self.rng.choice(mistakes) if self.rng.random() < 0.12 else []
        return [word for option in options for word in option] + mistake

    def set(self, held: bytes) -> list[Any]:
        rng = self.rng
        expiry = rng.choice([[], ["KEEPTTL"], self.expiry(), self.expiry()])
        options = [self.condition(held), rng.choice([[], ["GET"]]), expiry]
        return ["SET", self.value(held), *self.shuffled(options, self.set_mistakes(held))]

    def set_mistakes(self, held: bytes) -> list[list[Any]]:
        return [["IFEQ"], ["NOPE"], ["PX"], ["KEEPTTL", "EX", 600], ["NX"], ["XX"], ["IFEQ", held]]

    def delete(self, held: bytes) -> list[Any]:
        return ["DELIFEQ", *self.rng.choice([[self.value(held)]] * 8 + [[], [held, held]])]


class Redis8Commands(ValkeyCommands):
    """Draws SET and DELEX with each condition, DIGEST and INCREX."""

    rejected = (
        ["INCREX", "BYFLOAT", "1.5"],
        ["SET", "x", "IFEQ", 7, "NX"],
        ["SET", "x", "XX", "IFEQ", 7],
        ["SET", "x", "IFNE", 8, "XX"],
        ["SET", "x", "NX", "IFDNE", "0" * 16],
        ["SET", "x", "IFEQ", 7, "IFEQ", 7],
        ["SET", "x", "IFEQ", 7, "IFNE", 8],
        # Redis sends two replies to this.
        ["SET", "x", "IFDEQ", "short", "GET"],
    )

    def __init__(self, pair: Pair) -> None:
        super().__init__(pair)
        self.reference, self.scratch = pair.reference, pair.tag + b":digest"

    def makers(self) -> list[Callable[[bytes], list[Any]]]:
        return [self.set, self.set, self.delete, self.delete, self.digest, *[self.increment] * 4]

    def condition(self, held: bytes) -> list[Any]:
        rng, value = self.rng, self.value(held)
        name = rng.choice(["IFEQ", "IFNE", "IFDEQ", "IFDNE"])
        if name.startswith("IFD"):
            key = self.scratch
            digest = self.reference.many([["SET", key, value], ["DIGEST", key], ["DEL", key]])[1][1]
            value = rng.choice([digest] * 6 + [digest.upper(), b"z" * 16, digest[1:], digest + b"0", b""])
        return [rng.choice([name, name.lower()]), value]

    def set(self, held: bytes) -> list[Any]:
        words = super().set(held)
        has_bad_digest = any(
            str(name).upper().startswith("IFD") and len(operand) != 16
            for name, operand in itertools.pairwise(words)
        )
        return [word for word in words if word != "GET" or not has_bad_digest]

    def set_mistakes(self, held: bytes) -> list[list[Any]]:
        return [["IFEQ"], ["IFDNE"], ["NOPE"], ["PX"], ["KEEPTTL", "EX", 600]]

    def delete(self, held: bytes) -> list[Any]:
        good = self.condition(held)
        return ["DELEX", *self.rng.choice([good] * 12 + [[], good[:1], ["NOPE", held], good + good])]

    def digest(self, held: bytes) -> list[Any]:
        return ["DIGEST", *[held] * (self.rng.random() < 0.1)]

    def increment(self, _: bytes) -> list[Any]:
        rng = self.rng
        low, high = sorted(rng.choices(COUNTS, k=2), reverse=rng.random() < 0.1)
        numbers = {"BYINT": rng.choice(COUNTS), "LBOUND": low, "UBOUND": high}
        options = [
            [rng.choice([name, name.lower()]), rng.choice(BAD_COUNTS) if rng.random() < 0.04 else number]
            for name, number in numbers.items()
            if rng.random() < 0.5
        ]
        options.append(rng.choice([[], ["SATURATE"]]))
        options += rng.choice([[], [["PERSIST"]], [self.expiry()], [self.expiry(), ["ENX"]]])
        mistakes = [["NOPE"], ["BYINT"], ["EX"], ["KEEPTTL"], ["PERSIST"], ["ENX"], ["EX", 600], *options]
        return ["INCREX", *self.shuffled(options, mistakes)]


NEWER_COMMANDS = {"redis-8.8": Redis8Commands, "valkey-9.1": ValkeyCommands}


def newer_unit(commands: ValkeyCommands, key: bytes) -> list[Step]:
    """Sets or deletes the key, runs newer commands alone, in scripts or in MULTI, and reads the key."""
    rng = commands.rng
    held = raw(rng.choice(rng.choice([COUNTS, COUNTS, DIGESTED])))
    first = rng.choice([["DEL", key], *[["SET", key, held], ["SET", key, held, "EX", 7200]] * 2])
    body = [commands.draw(key, held) for _ in range(rng.choice([1, 1, 2, 3]))]
    place = rng.choice(["alone", "alone", "script", "transaction"])
    if place == "script":
        body = [["EVAL", rng.choice(CALLERS), 1, key, words[0], *words[2:]] for words in body]
    elif place == "transaction":
        body = [["MULTI"], *body, ["EXEC"]]
    return [(command, None) for command in [first, *body]] + state_of(key)


def newer_differential(pair: Pair, commands: ValkeyCommands, used: set[bytes]) -> None:
    keys = [pair.tag + b":newer%d" % number for number in range(3)]
    used.update(keys)
    rng, key = pair.rng, keys[0]
    for _ in range(30 if pair.pipelined else 120):
        units = rng.randint(2, 8) if pair.pipelined else 1
        pair.run([step for _ in range(units) for step in newer_unit(commands, rng.choice(keys))])
    if isinstance(commands, Redis8Commands):
        for value in DIGESTED:
            pair.run([(["SET", key, value], None), (["DIGEST", key], None)])
    for name, *rest in commands.rejected:
        got = pair.nodes[0].many([["SET", key, 7], [name, key, *rest], ["GET", key]])[1:]
        is_rejected = got[0][0] == "-" and got[1] == ("$", b"7")
        pair.score.check(is_rejected, f"{pair.label} {[name, key, *rest]} is not rejected: {short(got)}")


def fields(reply: Reply) -> dict[bytes, Reply]:
    return dict(zip((name for _, name in reply[1][::2]), reply[1][1::2]))


def handshake(score: Score, reference: str, address: str) -> None:
    for protocol in (2, 3):
        ours, node = Connection(reference), Connection(address)
        wanted, got = ours("HELLO", protocol), node("HELLO", protocol)
        good = got[0] == wanted[0] and all(
            name in fields(got) and fields(got)[name][0] == value[0]
            for name, value in fields(wanted).items()
        )
        score.check(
            good and fields(got)[b"proto"] == (":", protocol), f"HELLO {protocol}: {short(got)}"
        )
        for command in (
            ["HELLO", 4],
            ["CLIENT", "GETNAME"],
            ["CLIENT", "SETNAME", "n"],
            ["CLIENT", "GETNAME"],
            ["CLIENT", "NOSUCHTHING"],
            ["SCRIPT", "LOAD", "return 1"],
            ["SCRIPT", "EXISTS", sha("return 1")],
            ["EVALSHA", sha("return 1").upper(), 0],
        ):
            wanted, got = ours(*command), node(*command)
            score.check(
                same(wanted, got), f"RESP{protocol} {command}: {short(got)}, not {short(wanted)}"
            )
        got = node("CLIENT", "SETINFO", "LIB-NAME", "x")
        score.check(got[0] in "+-", f"CLIENT SETINFO: {short(got)}")
        kind, text = node("INFO")
        needed = (
            b"redis_version:",
            b"loading:0",
            b"role:master",
            b"cluster_enabled:0",
            b"arch_bits:",
        )
        score.check(
            kind in "$=" and all(each in text for each in needed), f"INFO lacks one of {needed}"
        )
        got = node.many([["QUIT"]]) + node.many([["PING"]])
        score.check(got[0] == ("+", b"OK") and got[1][0] == "broken", f"QUIT: {short(got)}")
        ours.close()


def refusals(score: Score, reference: str, address: str, used: set[bytes]) -> None:
    """Outside the command set, a server either does as Redis does, or refuses and changes nothing."""
    a, b = TAG + b":a", TAG + b":b"
    used.update([a, b])
    both = "redis.call('set', KEYS[1], 'x') redis.call('set', %s, 'y') return 1"
    ours, node = Connection(reference), Connection(address)
    for commands in (
        [["DEL", a, b]],
        [["MGET", a, b]],
        [["EXISTS", a, b]],
        [["MSET", a, 5, b, 6]],
        [["EVAL", both % "KEYS[2]", 2, a, b]],
        [["EVAL", both % "ARGV[1]", 1, a, b]],
        [["MULTI"], ["INCR", a], ["INCR", b], ["EXEC"]],
        [["SET", a, 5, "EXAT", int(time.time()) + 600]],
        [["PEXPIREAT", a, 1]],
        [["EXPIRE", a, 600, "GT"]],
        [["APPEND", a, "x"]],
    ):
        for connection in (ours, node):
            connection.many([["SET", a, 1], ["SET", b, 2]])
        got = node.many(commands)[-1]
        good = got[0] == "-" or same(ours.many(commands)[-1], got)
        look = [["GET", a], ["GET", b], ["TTL", a]]
        state = list(zip(ours.many(look), node.many(look), [None, None, "s"]))
        score.check(
            good and all(same(*each, 3000) for each in state),
            f"{short(commands)} gave {short(got)} and left {short([each[1] for each in state])}",
        )
    node("SET", a, 1)
    if node("SELECT", 1)[0] != "-":
        score.check(node("GET", a) in NIL, "SELECT 1 is accepted but shares database 0's keys")
    else:
        score.check(node("GET", a) == ("$", b"1"), "a refused SELECT 1 changed the database")


def lifetime(
    addresses: list[str],
    key: bytes,
    ttl_ms: int,
    touch: Command | None = None,
    renew: Command | None = None,
) -> str | None:
    """Sets a TTL, then reads or rewrites the key on each node in turn. Returns a complaint or None."""
    nodes = [Connection(each) for each in addresses]
    sent = now()
    nodes[0]("SET", key, 1000, "PX", 60000 if renew else ttl_ms)
    if renew:
        sent = now()
        nodes[-1](*renew)
    answered, left = now(), nodes[-1]("PTTL", key)
    if left[0] != ":" or left[1] > ttl_ms or left[1] == -1:
        return f"PTTL is {left}"
    for turn in range(10**6):
        asked = now()
        reply = nodes[turn % len(nodes)](*(touch or ["GET", key]))
        if reply[0] in ("-", "broken"):
            return short(reply)
        if reply in NIL or reply == (":", 1):  # it is gone, or the counter began again
            if now() < sent + ttl_ms / 1000 - 0.002:
                return f"ended early, after {now() - sent:.3f} s"
            if reply in NIL and any(node("GET", key) not in NIL for node in nodes):
                return "came back after it had ended"
            return None
        if asked > answered + ttl_ms / 1000 + LATE:
            return f"still there after {asked - answered:.1f} s"
        time.sleep(0.02)


def contention(
    addresses: list[str], key: bytes, command: Command, rounds: int, expected: list[Reply]
) -> str | None:
    def client(number: int) -> list[Reply]:
        node = Connection(addresses[number % len(addresses)])
        return [node(*command) for _ in range(rounds)]

    with ThreadPoolExecutor(6) as pool:
        got = sorted(functools.reduce(operator.iadd, pool.map(client, range(6)), []), key=repr)
    return None if got == sorted(expected, key=repr) else f"six clients got {short(got)}"


def timed(score: Score, reference: str, candidates: list[str], used: set[bytes]) -> None:
    k = [TAG + b":t%d" % number for number in range(10)]
    used.update(k)
    counted = [(":", number + 1) for number in range(90)]
    cases = {
        "PX 250": (lifetime, k[0], 250),
        "PX 1400": (lifetime, k[1], 1400),
        "PEXPIRE 700": (lifetime, k[2], 700, None, ["PEXPIRE", k[2], 700]),
        "PX 1000 under constant INCR": (lifetime, k[3], 1000, ["INCR", k[3]]),
        "PX 1000 under constant KEEPTTL": (lifetime, k[4], 1000, ["SET", k[4], 5, "XX", "KEEPTTL"]),
        "PX 1000 under a constant script": (lifetime, k[5], 1000, ["EVAL", ADD_ONE, 1, k[5]]),
        "PX 1000 under failing SET NX": (
            lifetime,
            k[6],
            1000,
            ["EVAL", "return redis.call('set', KEYS[1], 1, 'NX', 'PX', 9000) and 1 or 0", 1, k[6]],
        ),
        "concurrent INCR": (contention, k[7], ["INCR", k[7]], 15, counted),
        "concurrent scripts": (contention, k[8], ["EVAL", ADD_ONE, 1, k[8]], 15, counted),
        "concurrent SET NX": (
            contention,
            k[9],
            ["SET", k[9], 1, "NX"],
            1,
            [("+", b"OK")] + [NIL[0]] * 5,
        ),
    }
    with ThreadPoolExecutor(2 * len(cases)) as pool:
        runs = {
            name: [pool.submit(case, side, *rest) for side in ([reference], candidates)]
            for name, (case, *rest) in cases.items()
        }
        for name, (ours, theirs) in runs.items():
            score.check(
                not ours.result() and not theirs.result(),
                f"{name}: {theirs.result() or 'fine'} (reference: {ours.result() or 'fine'})",
            )


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("reference")
    parser.add_argument("candidates")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--newer", choices=NEWER_COMMANDS)
    options = parser.parse_args()
    reference, candidates = options.reference, options.candidates.split(",")
    if reference in candidates:
        parser.error("the reference and the candidate must be different servers")
    for address in [reference] + candidates:
        try:
            Connection(address).open()
        except (OSError, ValueError) as error:
            print(f"cannot reach {address}: {error}\n0 of 1")
            return 2
    score, rng, used = Score(), random.Random(options.seed), set()
    try:
        for protocol, pipelined in itertools.product((2, 3), (False, True)):
            pair = Pair(score, rng, reference, candidates, protocol, pipelined)
            if options.newer:
                newer_differential(pair, NEWER_COMMANDS[options.newer](pair), used)
            else:
                differential(pair, used)
            pair.close()
        if not options.newer:
            for address in candidates:
                handshake(score, reference, address)
            refusals(score, reference, candidates[0], used)
            timed(score, reference, candidates, used)
        for address in (reference, candidates[0]):
            Connection(address).many([["DEL", key] for key in used])
    except OSError as error:
        score.check(False, f"stopped early, a server does not answer: {error}")
    print(f"{score.passed} of {score.total}")
    return int(score.passed != score.total)


if __name__ == "__main__":
    sys.exit(main())
