"""Just enough HTTP/2 to send gRPC messages by the hundred thousand, with flow control."""

import select
import socket
import ssl
import struct
from collections.abc import Iterator

from cluster import HOST

DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM = ACK = 1
END_HEADERS = 4
MAX_CONCURRENT_STREAMS, INITIAL_WINDOW_SIZE = 3, 4
DEFAULT_WINDOW = 65535
# More than a campaign receives, so the client sends no window updates.
RECEIVE_WINDOW = 2**31 - 1


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload


def prefixed(message: bytes) -> bytes:
    return struct.pack(">BI", 0, len(message)) + message


def literal(text: str) -> bytes:
    """An HPACK string without Huffman coding."""
    length = bytes([len(text)]) if len(text) < 127 else b"\x7f" + varint(len(text) - 127)
    return length + text.encode()


class Connection:
    """Raises OSError once the connection is lost."""

    def __init__(
        self,
        port: int,
        token: str = "",
        source: str | None = None,
        tls: ssl.SSLContext | None = None,
    ) -> None:
        self.port = port
        self.token = token
        self.socket = socket.create_connection((HOST, port), 5, (source, 0) if source else None)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=HOST)
        self.socket.setblocking(False)
        self.input = b""
        self.output = bytearray(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.output += frame(
            SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, RECEIVE_WINDOW)
        )
        self.output += frame(
            WINDOW_UPDATE, 0, 0, struct.pack(">I", RECEIVE_WINDOW - DEFAULT_WINDOW)
        )
        self.next_stream = 1
        self.initial_window = DEFAULT_WINDOW
        # None until the server's first SETTINGS frame.
        self.max_streams: int | None = None
        # Window updates minus bytes sent, for the connection (0) and each open stream.
        self.credit = {0: 0}

    def open(self, method: str) -> int:
        stream, self.next_stream = self.next_stream, self.next_stream + 2
        fields = [":method", "POST", ":scheme", "http", ":path", method, ":authority"]
        fields += [f"{HOST}:{self.port}", "content-type", "application/grpc", "te", "trailers"]
        fields += ["token", self.token] if self.token else []
        literals = (b"\0" * (1 - i % 2) + literal(f) for i, f in enumerate(fields))
        self.output += frame(HEADERS, END_HEADERS, stream, b"".join(literals))
        self.credit[stream] = 0
        return stream

    def window(self, stream: int) -> int:
        return min(DEFAULT_WINDOW + self.credit[0], self.initial_window + self.credit[stream])

    def send(self, stream: int, messages: list[bytes], flags: int = 0) -> None:
        """Sends prefixed messages of equal length, one per frame, as the Go client does."""
        if messages:
            header = frame(DATA, flags, stream, messages[0])[:9]
            self.output += header + header.join(messages)
            for window in (0, stream):
                self.credit[window] -= len(messages) * len(messages[0])

    def exchange(self, timeout: float) -> Iterator[tuple[int, bytes | None]]:
        """Yields the data that has arrived for each stream, and None when one ends."""
        poll = select.poll()
        poll.register(self.socket, select.POLLIN | (select.POLLOUT if self.output else 0))
        events = sum(mask for _, mask in poll.poll(timeout * 1000))
        if events & select.POLLOUT:
            del self.output[: self.socket.send(self.output)]
        if not events & ~select.POLLOUT:
            return
        try:
            received = self.socket.recv(1 << 20)
        except ssl.SSLWantReadError:
            # Only a session ticket or a part of a record has arrived.
            return
        if not received:
            raise ConnectionError("the server closed the connection")
        data, at = self.input + received, 0
        while len(data) >= at + 9:
            first, flags, stream = struct.unpack_from(">IBI", data, at)
            kind, end = first & 255, at + 9 + (first >> 8)
            if end > len(data):
                break
            payload, at = data[at + 9 : end], end
            if kind == DATA:
                yield stream, payload
            elif kind == RST_STREAM or (kind == HEADERS and flags & END_STREAM):
                if self.credit.pop(stream, None) is not None:
                    yield stream, None
            else:
                self._control(kind, flags, stream, payload)
        self.input = data[at:]

    def _control(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        if kind == GOAWAY:
            raise ConnectionError(f"GOAWAY {payload[8:]!r}")
        if kind == WINDOW_UPDATE and stream in self.credit:
            self.credit[stream] += int.from_bytes(payload, "big")
        elif kind == SETTINGS and not flags & ACK:
            settings = dict(struct.iter_unpack(">HI", payload))
            self.initial_window = settings.get(INITIAL_WINDOW_SIZE, self.initial_window)
            unchanged = 2**32 if self.max_streams is None else self.max_streams
            self.max_streams = settings.get(MAX_CONCURRENT_STREAMS, unchanged)
            self.output += frame(SETTINGS, ACK, 0)
        elif kind == PING and not flags & ACK:
            self.output += frame(PING, ACK, 0, payload)
