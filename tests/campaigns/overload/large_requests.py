"""Requests that would need more memory than a full member has. They may fail, but must not kill."""

import time
from contextlib import closing

from cluster import Cluster
from grpc_calls import PUT, RANGE, WATCH, Calls, decode, encode, request
from harness import b64
from overload.floods import SOURCE, Flood

TIMEOUT = 120
FLOODED = ("flood/", "flood0")


def finish(calls: Calls) -> None:
    """Reads until all calls have ended."""
    deadline = time.monotonic() + TIMEOUT
    while calls.streams():
        assert time.monotonic() < deadline, "a call got no response"
        list(calls.advance(0.1))


def send_large_requests(flood: Flood) -> None:
    store = flood.store
    if flood.api == "v3":
        with closing(Calls(store.ports[0], source=SOURCE)) as calls:
            calls.start(RANGE, request(*FLOODED))
            for _ in range(40):
                calls.start(PUT, request("large", bytes(1_000_000)))
            finish(calls)
        return
    store.request(0, "GET", "flood")


def delete_watched(store: Cluster) -> None:
    """Deletes the v3 keys under a watcher with fragments and one without."""
    last = store.v3("kv/range", key=b64(b"flood/"))["header"]["revision"]
    revision = int(last) + 1
    with closing(Calls(store.ports[0], source=SOURCE)) as calls:
        whole, fragmented = (
            calls.start(WATCH, request(encode(*FLOODED, revision, 0, b"", 0, 0, fragment)), False)
            for fragment in (0, 1)
        )
        assert calls.read(whole)[3] and calls.read(fragmented)[3], "a watcher was not created"
        with closing(Calls(store.ports[0], source=SOURCE)) as deleter:
            deleter.start("/etcdserverpb.KV/DeleteRange", request(*FLOODED, 1))
            finish(deleter)
        while (response := calls.read(fragmented)).get(7):
            pass
        assert decode(response[11])[1] == 1, "the last fragment has no deletion"
