"""Clients that each use up one shared limit."""

import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass

from grpc_calls import (
    AUTHENTICATE,
    KEEP_ALIVE,
    PUT,
    RANGE,
    WATCH,
    Calls,
    encode,
    request,
)
from grpc_socket import END_STREAM
from overload.abuse_loops import Abuse, drive, flood, hold, read_slowly, upload_slowly
from overload.fairness_site import ABUSER, LARGE_VALUE, http_request, password
from redis_api import respdiff

# A node with this open-file limit runs out of connections soon.
FEW_FILES = 4096
HOARDED = 5000
QUOTA_BYTES = 32 << 20
HTTP_RESPONSE = b"HTTP/1.1 "


def v2(abuse: Abuse, method: str, target: str, form: str = "") -> bytes:
    return http_request(method, f"/v2/keys/{target}", password(abuse.user), form)


def v2_put(abuse: Abuse, value: str) -> bytes:
    return v2(abuse, "PUT", "abuse/key?noValueOnSuccess=true", f"value={value}")


def redis_login(abuse: Abuse) -> bytes:
    return respdiff.encode(["AUTH", abuse.user, password(abuse.user)])


def keep_calling(
    abuse: Abuse, connections: int, depth: int, method: str, data: bytes, pause: float = 0.02
) -> None:
    """Keeps `depth` calls in flight on each connection."""

    def feed(calls: Calls) -> bool:
        for _ in range(depth - len(calls.streams())):
            calls.start(method, data)
            abuse.attempts.value += 1
        return True

    drive(abuse, connections, feed, pause)


def v3_watchers(abuse: Abuse) -> None:
    """Asks for 102,000 watchers on one stream, and then for a few more in each turn."""
    create, responses = request(encode("abuse/key")), 0

    def feed(calls: Calls) -> bool:
        nonlocal responses
        if not (streams := calls.streams()):
            calls.start(WATCH, create * 102_000, is_last=False)
            abuse.attempts.value += 102_000
            return False
        stream, at = streams[0], 0
        data = calls.unread[stream]
        while (end := at + 5 + int.from_bytes(data[at + 1 : at + 5], "big")) <= len(data):
            at, responses = end, responses + 1
        calls.unread[stream] = data[at:]
        if responses >= 100_000 and not calls.unsent:
            calls.write(stream, create * 10)
            abuse.attempts.value += 10
        return responses >= 100_000

    drive(abuse, 1, feed)


def v3_streams(abuse: Abuse) -> None:
    """Opens 72,000 streams that renew a lease once, and replaces those that the server ends."""
    renewal, each = request(2), 9000

    def feed(calls: Calls) -> bool:
        if calls.output or calls.unsent:
            return False
        streams = len(calls.credit) - 1
        has_tried_all = calls.next_stream > 2 * each
        unanswered = streams - len(calls.unread)
        for _ in range(min(each - streams, 5 if has_tried_all else 500 - unanswered)):
            calls.start(KEEP_ALIVE, renewal, is_last=False)
            abuse.attempts.value += 1
        return has_tried_all

    drive(abuse, 8, feed)


def v3_slow_readers(abuse: Abuse) -> None:
    with closing(Calls(abuse.port, abuse.token, abuse.address)) as calls:
        calls.send(calls.open(RANGE), [request("large/", "large0")], END_STREAM)
    read_slowly(abuse, 32, bytes(calls.output))


def v3_slow_uploaders(abuse: Abuse) -> None:
    """Sends all but the end of 200 large puts, and then two bytes a second of each."""
    beginning = request("abuse/key", LARGE_VALUE)[:-10_000]
    due: dict[Calls, float] = {}

    def feed(calls: Calls) -> bool:
        if time.monotonic() < due.get(calls, 0):
            return True
        due[calls] = time.monotonic() + 0.5
        if not (streams := calls.streams()):
            calls.start(PUT, beginning, is_last=False)
            abuse.attempts.value += 1
        elif not calls.unsent:
            calls.write(streams[0], b"x")
        return True

    drive(abuse, 200, feed, 0.05)


def v3_connections(abuse: Abuse) -> None:
    with closing(Calls(abuse.port, abuse.token, abuse.address)) as calls:
        calls.send(calls.open(RANGE), [request("abuse/key")], END_STREAM)
    hold(abuse, HOARDED, bytes(calls.output))


def v3_passwords(abuse: Abuse) -> None:
    abuse.token = ""
    keep_calling(abuse, 300, 1, AUTHENTICATE, request(ABUSER, "old"), pause=0.05)


def v3_quota(abuse: Abuse) -> None:
    """Adds keys of 100 kB, with 64 puts in flight. Its load is full once it has sent the quota twice."""
    value = "x" * 100_000

    def feed(calls: Calls) -> bool:
        for _ in range(16 - len(calls.streams())):
            calls.start(PUT, request(f"abuse/{abuse.attempts.value}", value))
            abuse.attempts.value += 1
        return abuse.attempts.value * len(value) > 2 * QUOTA_BYTES

    drive(abuse, 4, feed, 0.02)


def scripts(abuse: Abuse) -> None:
    """Each script stays just below the limit of 1,000,000 instructions."""
    script = "local n = 0 for i = 1, 400000 do n = n + i end return 1"
    batch = [respdiff.encode(["EVAL", script, 1, f"abuse:{number}"]) for number in range(16)]
    flood(abuse, 64, redis_login(abuse), batch, b"\n")


def pipelines(abuse: Abuse) -> None:
    batch = [respdiff.encode(["INCR", f"abuse:{number}"]) for number in range(5000)]
    flood(abuse, 16, redis_login(abuse), batch, b"\n")


@dataclass
class Abuser:
    # What it runs on each API that it can abuse.
    apis: dict[str, Callable[[Abuse], None]]
    # The APIs on which the node gets FEW_FILES.
    few_files: tuple[str, ...] = ()
    # How many large values the node needs below `large/`.
    large_keys: int = 0
    # The node's quota. It is shared by user, so such an abuser runs only as a user of its own.
    quota_bytes: int | None = None


ABUSERS = {
    "watchers": Abuser(
        {
            "v3": v3_watchers,
            "v2": lambda it: hold(it, HOARDED, v2(it, "GET", "abuse/key?wait=true&stream=true")),
        },
        few_files=("v2",),
    ),
    "streams": Abuser({"v3": v3_streams}),
    "small-requests": Abuser(
        {
            "v3": lambda it: keep_calling(it, 4, 6000, PUT, request("abuse/key", "x")),
            "v2": lambda it: flood(it, 2000, b"", [v2_put(it, "x")], HTTP_RESPONSE),
        }
    ),
    "large-values": Abuser(
        {
            "v3": lambda it: keep_calling(it, 16, 16, PUT, request("abuse/key", LARGE_VALUE)),
            "v2": lambda it: flood(it, 128, b"", [v2_put(it, LARGE_VALUE)], HTTP_RESPONSE),
        }
    ),
    "slow-readers": Abuser(
        {
            "v3": v3_slow_readers,
            "v2": lambda it: read_slowly(it, 32, v2(it, "GET", "large?recursive=true")),
        },
        large_keys=16,
    ),
    "slow-uploaders": Abuser(
        {"v3": v3_slow_uploaders, "v2": lambda it: upload_slowly(it, 200, v2_put(it, LARGE_VALUE))}
    ),
    "connections": Abuser(
        {"v3": v3_connections, "v2": lambda it: hold(it, HOARDED, v2(it, "GET", "probe"))},
        few_files=("v3", "v2"),
    ),
    "passwords": Abuser(
        {
            "v3": v3_passwords,
            "v2": lambda it: flood(
                it, 300, b"", [http_request("GET", "/v2/keys/probe", "old")], HTTP_RESPONSE
            ),
        }
    ),
    "quota": Abuser({"v3": v3_quota}, quota_bytes=QUOTA_BYTES),
    "scripts": Abuser({"redis": scripts}),
    "pipelines": Abuser({"redis": pipelines}),
}
