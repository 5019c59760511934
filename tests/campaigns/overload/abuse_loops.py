"""The loops that abusers run. They connect again when the server closes a connection."""

import asyncio
import select
import socket
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from ctypes import c_longlong
from dataclasses import dataclass, field
from multiprocessing import Event, RawValue, synchronize

from cluster import HOST
from grpc_calls import Calls

Behaviour = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]
RETRY_SECONDS = 0.5


@dataclass
class Abuse:
    """Who abuses which port, and the progress that it shares with the campaign's process."""

    port: int
    address: str
    user: str
    token: str
    # Set when the abuser has reached its full load.
    at_peak: synchronize.Event = field(default_factory=Event)
    # The requests or connections that it has begun.
    attempts: c_longlong = field(default_factory=lambda: RawValue(c_longlong))


def hold(abuse: Abuse, count: int, greeting: bytes) -> None:
    """Keeps connections open that send the greeting and nothing else."""
    held: dict[int, socket.socket] = {}
    closed = select.epoll()
    while True:
        for _ in range(min(100, count - len(held))):
            abuse.attempts.value += 1
            with suppress(OSError):
                connection = socket.create_connection((HOST, abuse.port), 0.2, (abuse.address, 0))
                connection.sendall(greeting)
                closed.register(connection, select.EPOLLRDHUP)
                held[connection.fileno()] = connection
        if abuse.attempts.value >= count:
            abuse.at_peak.set()
        time.sleep(0.1 if abuse.at_peak.is_set() else 0.005)
        for descriptor, _ in closed.poll(0):
            held.pop(descriptor).close()


def swarm(abuse: Abuse, count: int, behave: Behaviour) -> None:
    """Runs the behaviour on each of `count` connections."""
    connected: set[int] = set()

    async def agent(number: int) -> None:
        await asyncio.sleep(number / 5000)
        while True:
            with suppress(OSError, EOFError):
                reader, writer = await asyncio.open_connection(
                    HOST, abuse.port, local_addr=(abuse.address, 0)
                )
                connected.add(number)
                if len(connected) == count:
                    abuse.at_peak.set()
                try:
                    await behave(reader, writer)
                finally:
                    writer.transport.abort()
            await asyncio.sleep(RETRY_SECONDS)

    async def everybody() -> None:
        await asyncio.gather(*map(agent, range(count)))

    asyncio.run(everybody())


def flood(abuse: Abuse, count: int, greeting: bytes, batch: list[bytes], marker: bytes) -> None:
    """Each connection repeats the batch. Each response contains `marker` once."""
    data = b"".join(batch)

    async def behave(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(greeting)
        awaited = int(bool(greeting))
        while True:
            writer.write(data)
            awaited += len(batch)
            abuse.attempts.value += len(batch)
            while awaited > 0:
                if not (received := await reader.read(1 << 16)):
                    raise EOFError
                awaited -= received.count(marker)
            await asyncio.sleep(0.02)

    swarm(abuse, count, behave)


def read_slowly(abuse: Abuse, count: int, request: bytes) -> None:
    """Each connection reads its response at 400 kB a second."""

    async def behave(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        writer.write(request)
        abuse.attempts.value += 1
        while True:
            async with asyncio.timeout(10):
                await reader.readexactly(40_000)
            await asyncio.sleep(0.1)

    swarm(abuse, count, behave)


def upload_slowly(abuse: Abuse, count: int, request: bytes) -> None:
    """Each connection sends the last 100 bytes of its request at two bytes a second."""

    async def behave(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(request[:-100])
        abuse.attempts.value += 1
        for byte in request[-100:]:
            await writer.drain()
            await asyncio.sleep(0.5)
            writer.write(bytes([byte]))

    swarm(abuse, count, behave)


def drive(abuse: Abuse, count: int, feed: Callable[[Calls], bool], pause: float = 0.01) -> None:
    """Calls `feed` on each of `count` gRPC connections in turn. It says if that is fully loaded."""
    connections: dict[int, Calls] = {}
    retry_at = [0.0] * count
    loaded: set[int] = set()
    while True:
        for number in range(count):
            if time.monotonic() < retry_at[number]:
                continue
            try:
                if number not in connections:
                    connections[number] = Calls(abuse.port, abuse.token, abuse.address)
                calls = connections[number]
                if feed(calls):
                    loaded.add(number)
                for stream, data in calls.advance(0):
                    if data is None:
                        calls.unread.pop(stream, None)
                    else:
                        calls.unread[stream] += data
            except OSError:
                if lost := connections.pop(number, None):
                    lost.close()
                loaded.add(number)
                retry_at[number] = time.monotonic() + RETRY_SECONDS
        if len(loaded) == count:
            abuse.at_peak.set()
        time.sleep(pause)
