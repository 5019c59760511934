"""Watchers and bulk writes on bare sockets, so that the client takes little of the CPU."""

import re
import select
import socket
import time
from collections import deque

from cluster import HOST

CONCURRENCY = 64


def connect(ports: list[int], number: int) -> socket.socket:
    return socket.create_connection((HOST, ports[number % len(ports)]), timeout=30)


def send(connection: socket.socket, method: str, target: str) -> None:
    headers = f"Host: {HOST}\r\nContent-Length: 0\r\n"
    connection.sendall(f"{method} /v2/keys/{target} HTTP/1.1\r\n{headers}\r\n".encode())


def receive(connection: socket.socket) -> bytes:
    data = connection.recv(65536)
    assert data, "the server closed a connection"
    return data


def read_status(connection: socket.socket) -> int:
    """Reads a response; of a streaming response, only the headers."""
    data = b""
    while b"\r\n\r\n" not in data:
        data += receive(connection)
    headers, body = data.split(b"\r\n\r\n", 1)
    length = re.search(rb"content-length: (\d+)", headers.lower())
    while length and len(body) < int(length[1]):
        body += receive(connection)
    return int(headers[9:12])


class Watchers:
    """One established streaming watch per key. Watcher N connects to node N modulo 3."""

    def __init__(self, ports: list[int], keys: list[str]) -> None:
        self.poll = select.epoll()
        self.connections: list[socket.socket] = []
        for first in range(0, len(keys), CONCURRENCY):
            for number, key in enumerate(keys[first : first + CONCURRENCY], first):
                self.connections.append(connect(ports, number))
                send(self.connections[-1], "GET", f"{key}?wait=true&stream=true")
            for connection in self.connections[first:]:
                status = read_status(connection)
                assert status == 200, f"status {status} after {first} watchers"
                connection.setblocking(False)
                self.poll.register(connection, select.EPOLLIN)
        self.numbers = {each.fileno(): number for number, each in enumerate(self.connections)}

    def arrivals(self, pattern: str, count: int, timeout: float = 30) -> dict[int, float]:
        """Waits until `count` watchers have received `pattern`; returns when each did."""
        wanted, deadline = re.compile(pattern.encode()), time.monotonic() + timeout
        received: dict[int, bytes] = {}
        times: dict[int, float] = {}
        while len(times) < count:
            ready = self.poll.poll(1, count)
            now = time.monotonic()
            assert now < deadline, f"only {len(times)} of {count} watchers received {pattern}"
            for descriptor, _ in ready:
                number = self.numbers[descriptor]
                data = received.get(number, b"") + receive(self.connections[number])
                assert not data.endswith(b"0\r\n\r\n"), "the server ended a watch"
                received[number] = data
                if wanted.search(data):
                    times.setdefault(number, now)
        return times

    def close(self) -> None:
        self.poll.close()
        for connection in self.connections:
            connection.close()


def put_all(ports: list[int], keys: list[str], query: str) -> dict[str, tuple[float, float]]:
    """Writes every key; returns when each was first sent and when it was acknowledged."""
    idle = [connect(ports, number) for number in range(CONCURRENCY)]
    pending, deadline = deque(keys), time.monotonic() + 300
    in_flight: dict[socket.socket, str] = {}
    sent: dict[str, float] = {}
    times: dict[str, tuple[float, float]] = {}
    while pending or in_flight:
        assert time.monotonic() < deadline, f"only {len(times)} keys were written"
        while pending and idle:
            connection, key = idle.pop(), pending.popleft()
            in_flight[connection] = key
            sent.setdefault(key, time.monotonic())
            send(connection, "PUT", f"{key}?{query}")
        for connection in select.select(list(in_flight), [], [], 1)[0]:
            key, status = in_flight.pop(connection), read_status(connection)
            idle.append(connection)
            if status in (200, 201):
                times[key] = sent[key], time.monotonic()
            else:
                assert status == 429 or status >= 500, f"PUT {key}: status {status}"
                pending.appendleft(key)
    for connection in idle:
        connection.close()
    return times
