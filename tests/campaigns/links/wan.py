"""Sites in network namespaces of their own, joined by links with delay, loss and bandwidth.

Each site has a TUN device, and one process relays the packets between them. So the kernel's TCP
meets the links as it would real ones.
"""

import ctypes
import fcntl
import heapq
import itertools
import multiprocessing
import os
import random
import select
import struct
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import NamedTuple, Self

CLONE_NEWNET = 0x40000000
TUNSETIFF = 0x400454CA
TUN_WITHOUT_HEADERS = 0x1001
# A router drops packets that would wait longer than this for the link.
QUEUE_SECONDS = 0.1
LIBC = ctypes.CDLL(None, use_errno=True)


class Link(NamedTuple):
    """Each direction has this loss and bandwidth."""

    round_trip: float = 0
    loss: float = 0
    bits_per_second: float = 1e10

    def __str__(self) -> str:
        speed = self.bits_per_second / 1e6
        return f"{self.round_trip * 1000:.0f} ms, {self.loss:.1%}, {speed:.3g} Mbit/s"


def check(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def own_namespace() -> int:
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY)


class Wan:
    """Runs for the duration of a `with` block. All links are fast at first."""

    def __init__(self, size: int, is_ipv6: bool = False) -> None:
        self.sites = range(size)
        self.is_ipv6 = is_ipv6
        self.hosts = [f"2001:db8::{n + 1}" if is_ipv6 else f"192.0.2.{n + 1}" for n in self.sites]
        self.home = own_namespace()
        self.namespaces: list[int] = []
        self.tunnels: list[int] = []
        self.links = multiprocessing.RawArray("d", [*Link()] * size * size)
        # Only a forked process inherits the tunnels.
        self.relay = multiprocessing.get_context("fork").Process(target=self._relay, daemon=True)

    def __enter__(self) -> Self:
        for host in self.hosts:
            check(LIBC.unshare(CLONE_NEWNET))
            self.namespaces.append(own_namespace())
            self.tunnels.append(os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK))
            fcntl.ioctl(self.tunnels[-1], TUNSETIFF, struct.pack("16sH", b"wan", TUN_WITHOUT_HEADERS))
            address = f"{host}/64 nodad" if self.is_ipv6 else f"{host}/24"
            network = "2001:db8::/64 metric 256" if self.is_ipv6 else "192.0.2.0/24"
            commands = (
                f"link set lo up\nlink set wan txqueuelen 20000 up\naddress add {address} dev wan\n"
                # Linux's default, whatever this machine prefers.
                f"route replace {network} dev wan congctl cubic\n"
            )
            subprocess.run(["ip", "-batch", "-"], input=commands.encode(), check=True)
        check(LIBC.setns(self.home, CLONE_NEWNET))
        self.relay.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.relay.kill()
        self.relay.join()
        for descriptor in [self.home, *self.namespaces, *self.tunnels]:
            os.close(descriptor)

    @contextmanager
    def at(self, site: int) -> Iterator[None]:
        """The sockets and processes that this thread creates meanwhile belong to a site."""
        check(LIBC.setns(self.namespaces[site], CLONE_NEWNET))
        try:
            yield
        finally:
            check(LIBC.setns(self.home, CLONE_NEWNET))

    def pairs(self) -> list[tuple[int, int]]:
        return list(itertools.combinations(self.sites, 2))

    def set(self, one: int, other: int, link: Link) -> None:
        for source, target in [(one, other), (other, one)]:
            self.links[self._fields(source, target)] = link

    def set_all(self, link: Link) -> None:
        for pair in self.pairs():
            self.set(*pair, link)

    def _fields(self, source: int, target: int) -> slice:
        start = (source * len(self.sites) + target) * len(Link._fields)
        return slice(start, start + len(Link._fields))

    def _relay(self) -> None:
        travelling: list[tuple[float, int, int, bytes]] = []
        busy_until: dict[tuple[int, int], float] = {}
        order = itertools.count()
        while True:
            wait = max(0, travelling[0][0] - time.monotonic()) if travelling else None
            for tunnel in select.select(self.tunnels, [], [], wait)[0]:
                source = self.tunnels.index(tunnel)
                for packet in waiting_packets(tunnel):
                    # The last byte of the destination address numbers the site.
                    target = packet[39 if packet[0] >> 4 == 6 else 19] - 1
                    if target not in self.sites:
                        continue
                    round_trip, loss, bits_per_second = self.links[self._fields(source, target)]
                    now = time.monotonic()
                    begins = max(now, busy_until.get((source, target), now))
                    if random.random() >= loss and begins < now + QUEUE_SECONDS:
                        ends = begins + 8 * len(packet) / bits_per_second
                        busy_until[source, target] = ends
                        arrival = (ends + round_trip / 2, next(order), target, packet)
                        heapq.heappush(travelling, arrival)
            while travelling and travelling[0][0] <= time.monotonic():
                *_, target, packet = heapq.heappop(travelling)
                os.write(self.tunnels[target], packet)


def waiting_packets(tunnel: int) -> list[bytes]:
    packets: list[bytes] = []
    with suppress(BlockingIOError):
        while len(packets) < 200:
            packets.append(os.read(tunnel, 2000))
    return packets
