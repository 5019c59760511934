"""etcd's v3 calls on grpc_socket, with messages of any size and protobuf fields by number."""

import ssl
import time
from collections import defaultdict
from collections.abc import Iterator
from typing import Any

from grpc_socket import END_STREAM, Connection, prefixed
from protobuf import decode_fields, encode_message

AUTHENTICATE = "/etcdserverpb.Auth/Authenticate"
GRANT = "/etcdserverpb.Lease/LeaseGrant"
KEEP_ALIVE = "/etcdserverpb.Lease/LeaseKeepAlive"
LOCK = "/v3lockpb.Lock/Lock"
PUT = "/etcdserverpb.KV/Put"
RANGE = "/etcdserverpb.KV/Range"
WATCH = "/etcdserverpb.Watch/Watch"
FRAME_BYTES = 16384
TIMEOUT = 5


def encode(*fields: int | str | bytes) -> bytes:
    """A protobuf message whose fields are numbered from 1."""
    return encode_message(dict(enumerate(fields, 1)))


def request(*fields: int | str | bytes) -> bytes:
    return prefixed(encode(*fields))


def decode(data: bytes) -> dict[int, Any]:
    """The last value of each field."""
    return {number: values[-1] for number, values in decode_fields(data).items()}


class Calls(Connection):
    """Raises OSError if the connection is lost, or if an awaited response does not arrive."""

    def __init__(
        self,
        port: int,
        token: str = "",
        source: str | None = None,
        tls: ssl.SSLContext | None = None,
    ) -> None:
        super().__init__(port, token, source, tls)
        self.unsent: dict[int, tuple[memoryview, bool]] = {}
        self.unread: dict[int, bytearray] = defaultdict(bytearray)

    def close(self) -> None:
        self.socket.close()

    def streams(self) -> list[int]:
        """Those that the server has not ended."""
        return [stream for stream in self.credit if stream]

    def start(self, method: str, data: bytes, is_last: bool = True) -> int:
        stream = self.open(method)
        self.write(stream, data, is_last)
        return stream

    def write(self, stream: int, data: bytes, is_last: bool = False) -> None:
        """The stream's earlier data must have been sent."""
        self.unsent[stream] = memoryview(data), is_last

    def advance(self, timeout: float) -> Iterator[tuple[int, bytes | None]]:
        """Sends what flow control allows, and yields as `exchange` does."""
        for stream, (data, is_last) in list(self.unsent.items()):
            while data and stream in self.credit and self.window(stream) > 0:
                size = min(FRAME_BYTES, self.window(stream))
                part, data = bytes(data[:size]), data[size:]
                self.send(stream, [part], END_STREAM if is_last and not data else 0)
            if data and stream in self.credit:
                self.unsent[stream] = data, is_last
            else:
                del self.unsent[stream]
        return self.exchange(timeout)

    def take(self, stream: int) -> bytes | None:
        """Removes the stream's next message from `unread`, if all of it is there."""
        data = self.unread[stream]
        if len(data) < (end := 5 + int.from_bytes(data[1:5], "big")):
            return None
        message = bytes(data[5:end])
        del data[:end]
        return message

    def read(self, stream: int) -> dict[int, Any]:
        """Waits for the stream's next message."""
        deadline = time.monotonic() + TIMEOUT
        while (message := self.take(stream)) is None:
            if stream not in self.credit:
                raise ConnectionError("the call ended without a response")
            if time.monotonic() > deadline:
                raise TimeoutError("timed out")
            for each, part in self.advance(0.1):
                self.unread[each] += part or b""
        return decode(message)

    def call(self, method: str, *fields: int | str | bytes) -> dict[int, Any]:
        try:
            return self.read(self.start(method, request(*fields)))
        except OSError as error:
            raise OSError(f"{method}: {error}") from error

    def log_in(self, user: str, password: str) -> str:
        self.token = str(self.call(AUTHENTICATE, user, password)[2], "ascii")
        return self.token
