"""A client of the v3 API that keeps many calls in flight on many connections."""

import select
import ssl
import time
from collections import deque
from collections.abc import Callable, Iterable, Sequence

from feature_costs import messages as pb
from grpc_calls import Calls
from grpc_socket import prefixed
from protobuf import Fields, Message, decode_fields, encode_message

PATIENCE_SECONDS = 120
PACKAGES = {"Lock": "v3lockpb", "Election": "v3electionpb"}
# A row encodes its large requests before it is measured.
Request = Message | bytes
Send = Callable[[Iterable[Request]], None]


def expect(actual: object, wanted: object, what: str) -> None:
    assert actual == wanted, f"{what}: {actual!r} instead of {wanted!r}"


def framed(requests: Iterable[Request]) -> bytes:
    return b"".join(prefixed(it if isinstance(it, bytes) else encode_message(it)) for it in requests)


class Client:
    """Has one connection for each entry of `ports`. The calls take them in turn."""

    def __init__(self, *ports: int, token: str = "", tls: ssl.SSLContext | None = None) -> None:
        self.connections = [Calls(port, token, tls=tls) for port in ports]
        self.by_descriptor = {it.socket.fileno(): it for it in self.connections}
        self.poller = select.epoll()
        for descriptor in self.by_descriptor:
            self.poller.register(descriptor, select.EPOLLIN)
        self.arrived: deque[bytes | None] = deque()
        self.unflushed = set(self.connections)
        self.started = 0

    def close(self) -> None:
        self.poller.close()
        for connection in self.connections:
            connection.close()

    def start(self, method: str, requests: Iterable[Request], is_last: bool = True) -> Send:
        """Starts a call of `Service/Method`. Returns a function that sends more on it."""
        connection = self.connections[self.started % len(self.connections)]
        self.started += 1
        package = PACKAGES.get(method.partition("/")[0], "etcdserverpb")
        stream = connection.start(f"/{package}.{method}", framed(requests), is_last)
        self.unflushed.add(connection)

        def send(more: Iterable[Request]) -> None:
            connection.write(stream, framed(more))
            self.unflushed.add(connection)

        return send

    def next(self) -> bytes | None:
        """The next message of any call, or None if a call has ended."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        while not self.arrived:
            assert time.monotonic() < deadline, "no response"
            while self.unflushed:
                connection = self.unflushed.pop()
                while connection.output or connection.unsent:
                    assert time.monotonic() < deadline, "the server does not read"
                    self._advance(connection, 1)
            for descriptor, _ in self.poller.poll(0 if self.arrived else 1):
                self._advance(self.by_descriptor[descriptor], 0)
                self.unflushed.add(self.by_descriptor[descriptor])
        return self.arrived.popleft()

    def next_response(self) -> Fields:
        """The next message of streams that must stay open."""
        message = self.next()
        assert message is not None, "a stream has ended"
        return decode_fields(message)

    def call_all(self, method: str, requests: Iterable[Request], depth: int = 32) -> Fields:
        """Makes the calls, `depth` at a time. Returns the last response."""
        waiting, running, responses, last = deque(requests), 0, 0, b""
        total = len(waiting)
        while waiting or running:
            while waiting and running < depth:
                self.start(method, [waiting.popleft()])
                running += 1
            if (message := self.next()) is None:
                running -= 1
            else:
                responses, last = responses + 1, message
        expect(responses, total, f"successful calls of {method}")
        return decode_fields(last)

    def call(self, method: str, request: Request) -> Fields:
        return self.call_all(method, [request])

    def revision(self) -> int:
        return pb.revision(self.call("KV/Range", pb.ABSENT))

    def put_all(self, puts: Sequence[Message]) -> None:
        """Writes in transactions of 100 keys, to save time."""
        batches = pb.chunks([pb.Operation(put=it) for it in puts], 100)
        self.call_all("KV/Txn", [pb.Txn(success=it) for it in batches], depth=4)

    def watch(self, watchers: Sequence[Message], events: int = 0) -> None:
        """Opens a stream on each connection, and waits for the watchers and their first events."""
        streams = len(self.connections)
        for first in range(streams):
            creations = [pb.WatchRequest(create=it) for it in watchers[first::streams]]
            self.start("Watch/Watch", creations, is_last=False)
        self.await_events(events, creations=len(watchers))

    def await_events(self, events: int, creations: int = 0) -> None:
        while events > 0 or creations > 0:
            response = self.next_response()
            assert not response[pb.WATCH_CANCELED], "a watcher was canceled"
            events -= len(response[pb.WATCH_EVENTS])
            creations -= len(response[pb.WATCH_CREATED])

    def _advance(self, connection: Calls, timeout: float) -> None:
        for stream, data in connection.advance(timeout):
            if data is None:
                connection.unread.pop(stream, None)
                self.arrived.append(None)
            else:
                connection.unread[stream] += data
                while (message := connection.take(stream)) is not None:
                    self.arrived.append(message)
