#!/usr/bin/env python3
"""Locks, leader election, service discovery and configuration over plain HTTP.

    python3 examples/coordination.py 127.0.0.1:8001 127.0.0.1:8002 127.0.0.1:8003

Each recipe plays all its roles in one process, and writes only under example/.
The locks are compatible with `gryadkactl lock` and the Rust client.
"""

import json
import sys
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from typing import Any
from urllib.parse import quote, urlencode

TTL_SECONDS = 60
TIMEOUT_SECONDS = 5
RETRY_SECONDS = 30
# etcd's error codes: not found, compare failed, already exists, history cleared.
EXPECTED_ERRORS = (100, 101, 105, 401)


class Unavailable(Exception):
    """There was no usable response. A write may or may not take effect."""


class LockLost(Exception):
    """Work under the lock must stop."""


@dataclass
class Response:
    """The node, unless a condition failed, and the parameters to watch from there."""

    node: dict[str, Any] | None
    position: dict[str, str]


class Store:
    """A v2 API client that fails over between nodes. Use one per thread."""

    def __init__(self, nodes: list[str]) -> None:
        self.nodes = list(nodes)

    def request(self, method: str, key: str, **query: object) -> Response:
        """Retries under one Idempotency-Key, so a write takes effect at most once."""
        headers = {"Idempotency-Key": uuid.uuid4().hex}
        deadline = time.monotonic() + RETRY_SECONDS
        while True:
            try:
                return self._send(method, key, query, headers)
            except Unavailable:
                if time.monotonic() > deadline:
                    raise

    def get(self, key: str) -> str:
        """Returns the value of a key, or raises KeyError."""
        node = self.request("GET", key, quorum="true").node
        if node is None:
            raise KeyError(key)
        return str(node["value"])

    def follow(self, key: str, recursive: bool = False) -> Iterator[dict[str, str]]:
        """Yields the values by key: now, and whenever they have changed.

        Reading after every wake-up also covers timeouts, failover and lost history.
        """
        scope = {"recursive": str(recursive).lower()}
        previous = None
        while True:
            response = self.request("GET", key, quorum="true", **scope)
            current = dict(leaves(response.node or {}))
            if current != previous:
                yield current
                previous = current
            wait: dict[str, object] = {"wait": "true", **scope, **response.position}
            with suppress(Unavailable):
                self._send("GET", key, wait, {})

    def _send(
        self, method: str, key: str, query: dict[str, object], headers: dict[str, str]
    ) -> Response:
        path = f"/v2/keys/{quote(key)}?{urlencode(query)}"
        connection = HTTPConnection(self.nodes[0], timeout=TIMEOUT_SECONDS)
        try:
            with closing(connection):
                connection.request(method, path, headers=headers)
                response = connection.getresponse()
                body = json.load(response)
            if response.status in (408, 429) or response.status >= 500:
                raise HTTPException(body)
        except (OSError, HTTPException, json.JSONDecodeError) as error:
            self.nodes.append(self.nodes.pop(0))
            time.sleep(0.05)
            raise Unavailable(f"{self.nodes[-1]}: {error}") from error
        if response.status >= 300 and body.get("errorCode") not in EXPECTED_ERRORS:
            raise ValueError(f"{method} {key} was rejected: {body}")
        cursor = response.getheader("X-Gryadka-Cursor")
        index = int(response.getheader("X-Etcd-Index", "0"))
        position = {"cursor": cursor} if cursor else {"waitIndex": str(index + 1)}
        return Response(body.get("node"), position)


def leaves(node: dict[str, Any]) -> Iterator[tuple[str, str]]:
    """Yields the keys and values of a listing."""
    if "value" in node:
        yield node["key"], node["value"]
    for child in node.get("nodes", []):
        yield from leaves(child)


class Lock:
    """A contender for a lock or an election. Call renew() before each step of work."""

    def __init__(self, nodes: list[str], key: str, holder: str) -> None:
        self.store, self.key = Store(nodes), key
        self.claim = json.dumps({"holder": holder, "id": uuid.uuid4().hex})

    def acquire(self) -> int:
        """Waits for the lock and returns the fencing token."""
        while True:
            if node := self._write(value=self.claim, prevExist="false"):
                return int(node["createdIndex"])
            next(values for values in self.store.follow(self.key) if not values)

    def renew(self) -> None:
        """Secures the lock for at least a third of the TTL, or raises."""
        if not self._write(refresh="true", prevValue=self.claim):
            raise LockLost(self.key)

    def release(self) -> None:
        """Deletes the key unless it has passed to another holder."""
        self.store.request("DELETE", self.key, prevValue=self.claim)

    def _write(self, **query: str) -> dict[str, Any] | None:
        sent = time.monotonic()  # The TTL may have started with the first attempt.
        node = self.store.request("PUT", self.key, ttl=TTL_SECONDS, **query).node
        if node and time.monotonic() - sent > TTL_SECONDS / 2:
            raise LockLost(self.key)
        return node


def lock(store: Store) -> str:
    """Three workers take turns at a read-modify-write that is not atomic."""

    def work(name: str) -> None:
        mine = Lock(store.nodes, "example/lock", name)
        mine.acquire()  # Send the token along with writes to an external resource.
        try:
            counter = int(mine.store.get("example/counter"))
            mine.renew()
            mine.store.request("PUT", "example/counter", value=counter + 1)
        finally:
            mine.release()

    store.request("PUT", "example/counter", value=0)
    with ThreadPoolExecutor() as pool:
        list(pool.map(work, "abc"))
    return f"the counter is {store.get('example/counter')}"


def election(store: Store) -> str:
    """A standby takes over when the leader resigns."""
    primary = Lock(store.nodes, "example/leader", "host-a")
    standby = Lock(store.nodes, "example/leader", "host-b")
    primary.acquire()
    with ThreadPoolExecutor() as pool:
        campaign = pool.submit(standby.acquire)
        first = json.loads(store.get("example/leader"))
        primary.release()
        campaign.result()
    second = json.loads(store.get("example/leader"))
    standby.release()
    return f"{first['holder']}, then {second['holder']}"


def discovery(store: Store) -> str:
    """An instance that stops refreshing its key drops out of the directory."""
    store.request("PUT", "example/web/a", value="host-a:80", ttl=TTL_SECONDS)
    store.request("PUT", "example/web/b", value="host-b:80", ttl=1)
    store.request(
        "PUT", "example/web/a", refresh="true", prevExist="true", ttl=TTL_SECONDS
    )
    states = store.follow("example/web", recursive=True)
    live = next(instances for instances in states if len(instances) <= 1)
    return f"{', '.join(live.values())} is left"


def configuration(store: Store) -> str:
    """A reader loads a setting and follows it without a gap."""
    store.request("PUT", "example/color", value="green")
    colors = (values["/example/color"] for values in store.follow("example/color"))
    loaded = next(colors)
    store.request("PUT", "example/color", value="blue")
    return f"{loaded}, then {next(colors)}"


if __name__ == "__main__":
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    for recipe in (lock, election, discovery, configuration):
        print(f"{recipe.__name__}: {recipe(Store(sys.argv[1:]))}")
