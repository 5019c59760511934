"""Clients that add or delete one kind of data as fast as they can, from an address of their own."""

import http.client
import itertools
import socket
import time
from collections import deque
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack, closing

from cluster import HOST, Cluster
from grpc_calls import GRANT, Calls, encode, request
from grpc_socket import prefixed, varint

SOURCE = "127.0.0.66"
TIMEOUT = 30
# How long deletes may be rejected. CASPaxos keeps its deleted keys for a minute.
PATIENCE = 300
REVOKE = "/etcdserverpb.Lease/LeaseRevoke"
DAY = 86400
FLOODS = {
    "raft": [
        *("v3-keys", "v3-jobs", "v3-versions", "v3-leases", "v3-watchers"),
        *("raw-keys", "v2-keys", "v2-ttls"),
    ],
    "caspaxos": ["raw-keys", "v2-keys", "v2-ttls", "redis-keys", "redis-ttls"],
}
# Yields how many items each round of requests has added or deleted.
Rounds = Generator[int, None, None]


def field(number: int, message: bytes) -> bytes:
    return varint(number << 3 | 2) + varint(len(message)) + message


def batches(numbers: Iterator[int], size: int) -> Iterator[list[int]]:
    while batch := list(itertools.islice(numbers, size)):
        yield batch


class Flood:
    def __init__(self, name: str, store: Cluster, key_bytes: int) -> None:
        self.api, self.kind = name.split("-")
        self.store = store
        self.key_bytes = key_bytes
        # The number of the next item. Not all below it were accepted.
        self.next_number = 1
        self.added = 0

    def rounds(self) -> Rounds:
        """Adds items through the first node."""
        return self._send(self._new_numbers(), is_adding=True)

    def remove(self, numbers: list[int], if_rejected: Callable[[], object]) -> None:
        """Deletes these keys by name, or revokes these leases."""
        pending = deque(numbers)
        deadline = time.monotonic() + PATIENCE
        while pending:
            batch = [pending.popleft() for _ in range(min(len(pending), 1600))]
            if sum(self._send(iter(batch), is_adding=False)) == len(batch):
                deadline = time.monotonic() + PATIENCE
            else:
                assert time.monotonic() < deadline, "deletes do not succeed"
                pending.extendleft(batch)
                if_rejected()

    def _new_numbers(self) -> Iterator[int]:
        while True:
            self.next_number += 1
            yield self.next_number - 1

    def _key(self, number: int) -> str:
        if self.kind == "jobs":
            return f"flood/{number:09}"
        return f"flood/{number % 100 if self.kind == 'versions' else number}-".ljust(
            self.key_bytes, "x"
        )

    def _send(self, numbers: Iterator[int], is_adding: bool) -> Rounds:
        send = {"v3": self._grpc, "redis": self._redis}.get(self.api, self._http)
        return send(numbers, is_adding)

    def _transaction(self, numbers: list[int], is_adding: bool) -> bytes:
        keys = map(self._key, numbers)
        requests = (field(2, encode(key, "v")) if is_adding else field(3, encode(key)) for key in keys)
        return prefixed(b"".join(field(2, each) for each in requests))

    def _grpc(self, numbers: Iterator[int], is_adding: bool) -> Rounds:
        repeated = self._transaction(list(range(100)), True) if self.kind == "versions" else None
        with closing(Calls(self.store.ports[0], source=SOURCE)) as calls:
            for batch in batches(numbers, 200 if self.kind == "leases" else 1600):
                sizes: dict[int, int] = {}
                if self.kind == "leases":
                    for number in batch:
                        call = (GRANT, request(DAY, number)) if is_adding else (REVOKE, request(number))
                        sizes[calls.start(*call)] = 1
                else:
                    for part in batches(iter(batch), 100):
                        body = repeated or self._transaction(part, is_adding)
                        sizes[calls.start("/etcdserverpb.KV/Txn", body)] = len(part)
                succeeded: set[int] = set()
                deadline = time.monotonic() + TIMEOUT
                while calls.streams():
                    assert time.monotonic() < deadline, "a call got no response"
                    succeeded.update(stream for stream, data in calls.advance(0.1) if data)
                # A lease that was never granted cannot be revoked. The caller counts those left.
                is_revoking = self.kind == "leases" and not is_adding
                yield len(batch) if is_revoking else sum(sizes[stream] for stream in succeeded)

    def _http(self, numbers: Iterator[int], is_adding: bool) -> Rounds:
        # The raw API has no DELETE, but the same keys.
        prefix = "/" if self.api == "raw" and is_adding else "/v2/keys/"
        value = f"value=v&ttl={DAY}" if self.kind == "ttls" else "value=v"
        method, body = ("PUT", value) if is_adding else ("DELETE", None)
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        connections = [
            http.client.HTTPConnection(HOST, self.store.ports[0], TIMEOUT, (SOURCE, 0))
            for _ in range(64)
        ]
        with ExitStack() as stack:
            for connection in connections:
                stack.callback(connection.close)
            for batch in batches(numbers, len(connections)):
                used = connections[: len(batch)]
                for connection, number in zip(used, batch, strict=True):
                    connection.request(method, prefix + self._key(number), body, headers)
                responses = [connection.getresponse() for connection in used]
                for response in responses:
                    text = response.read()
                    assert response.status in (200, 201, 204, 404, 503, 504, 507), text
                yield sum(response.status < 500 for response in responses)

    def _redis(self, numbers: Iterator[int], is_adding: bool) -> Rounds:
        options = f" EX {DAY}" if self.kind == "ttls" else ""
        form = "SET {} v" + options + "\r\n" if is_adding else "DEL {}\r\n"
        address = (HOST, self.store.redis_ports[0])
        with (
            socket.create_connection(address, TIMEOUT, (SOURCE, 0)) as connection,
            connection.makefile("rb") as replies,
        ):
            for batch in batches(numbers, 200):
                connection.sendall("".join(form.format(self._key(it)) for it in batch).encode())
                yield sum(not replies.readline().startswith(b"-") for _ in batch)
