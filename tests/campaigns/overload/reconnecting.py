"""Watchers that all reconnect at once, one large event behind."""

import time
from collections.abc import Callable
from contextlib import ExitStack, closing

from cluster import Cluster
from grpc_calls import WATCH, Calls, encode, request
from harness import b64
from overload.floods import SOURCE

WATCHERS = 2000
VALUE_BYTES = 450_000
TIMEOUT = 300


def reconnect_watchers(store: Cluster, while_connected: Callable[[], None]) -> int:
    """Each has a connection of its own to the first node. Returns how many miss the event."""
    written = store.v3("kv/put", key=b64(b"config/rules"), value=b64(bytes(VALUE_BYTES)))
    create = request(encode("config/", "config0", int(written["header"]["revision"])))
    with ExitStack() as stack:
        received: dict[Calls, int] = {}
        for _ in range(WATCHERS):
            calls = stack.enter_context(closing(Calls(store.ports[0], source=SOURCE)))
            calls.start(WATCH, create, is_last=False)
            received[calls] = 0
        waiting = set(received)
        deadline = time.monotonic() + TIMEOUT
        while waiting and time.monotonic() < deadline:
            for calls in list(waiting):
                try:
                    received[calls] += sum(len(data or b"") for _, data in calls.advance(0))
                except OSError:
                    waiting.remove(calls)
                if received[calls] >= VALUE_BYTES:
                    waiting.discard(calls)
            time.sleep(0.05)
        while_connected()
        return sum(size < VALUE_BYTES for size in received.values())
