"""Clients that add one kind of data as fast as they can, from an address of their own."""

import http.client
import itertools
import socket
import time
from collections.abc import Generator
from contextlib import ExitStack, closing

from cluster import HOST, Cluster
from grpc_calls import GRANT, Calls, encode, request
from grpc_socket import prefixed, varint

SOURCE = "127.0.0.66"
TIMEOUT = 30
DAY = 86400
FLOODS = {
    "raft": ["v3-keys", "v3-versions", "v3-leases", "raw-keys", "v2-keys", "v2-ttls"],
    "caspaxos": ["raw-keys", "v2-keys", "v2-ttls", "redis-keys", "redis-ttls"],
}
# Yields how many items each round of requests has added.
Rounds = Generator[int, None, None]


def second_field(message: bytes) -> bytes:
    return b"\x12" + varint(len(message)) + message


class Flood:
    def __init__(self, name: str, store: Cluster, key_bytes: int) -> None:
        self.api, self.kind = name.split("-")
        self.store = store
        numbers = itertools.cycle(range(100)) if self.kind == "versions" else itertools.count()
        self.keys = (f"flood/{number}-".ljust(key_bytes, "x") for number in numbers)
        self.added = 0

    def rounds(self) -> Rounds:
        """Connects to the first node."""
        return {"v3": self._grpc, "redis": self._redis}.get(self.api, self._http)()

    def _transaction(self) -> bytes:
        puts = (encode(key, "v") for key in itertools.islice(self.keys, 100))
        return prefixed(b"".join(second_field(second_field(put)) for put in puts))

    def _grpc(self) -> Rounds:
        repeated = self._transaction() if self.kind == "versions" else None
        with closing(Calls(self.store.ports[0], source=SOURCE)) as calls:
            while True:
                if self.kind == "leases":
                    for _ in range(200):
                        calls.start(GRANT, request(DAY))
                else:
                    for _ in range(16):
                        calls.start("/etcdserverpb.KV/Txn", repeated or self._transaction())
                succeeded: set[int] = set()
                deadline = time.monotonic() + TIMEOUT
                while calls.streams():
                    assert time.monotonic() < deadline, "a call got no response"
                    succeeded.update(stream for stream, data in calls.advance(0.1) if data)
                yield len(succeeded) * (1 if self.kind == "leases" else 100)

    def _http(self) -> Rounds:
        prefix = "/v2/keys/" if self.api == "v2" else "/"
        body = f"value=v&ttl={DAY}" if self.kind == "ttls" else "value=v"
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        connections = [
            http.client.HTTPConnection(HOST, self.store.ports[0], TIMEOUT, (SOURCE, 0))
            for _ in range(64)
        ]
        with ExitStack() as stack:
            for connection in connections:
                stack.callback(connection.close)
            while True:
                for connection in connections:
                    connection.request("PUT", prefix + next(self.keys), body, headers)
                responses = [connection.getresponse() for connection in connections]
                for response in responses:
                    text = response.read()
                    assert response.status in (201, 204, 503, 504, 507), text
                yield sum(response.status < 300 for response in responses)

    def _redis(self) -> Rounds:
        options = f" EX {DAY}" if self.kind == "ttls" else ""
        address = (HOST, self.store.redis_ports[0])
        with (
            socket.create_connection(address, TIMEOUT, (SOURCE, 0)) as connection,
            connection.makefile("rb") as replies,
        ):
            while True:
                commands = [f"SET {next(self.keys)} v{options}\r\n" for _ in range(200)]
                connection.sendall("".join(commands).encode())
                yield sum(replies.readline() == b"+OK\r\n" for _ in commands)
