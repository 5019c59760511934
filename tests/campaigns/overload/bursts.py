"""Bursts of concurrent puts on gryadka-etcd and etcd. See `bin/campaign bursts --help`."""

import itertools
import os
import select
import shutil
import signal
import sys
import time
from argparse import ArgumentParser, Namespace
from collections import deque
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from cluster import Cluster, etcd_program, our_program
from grpc_calls import FRAME_BYTES, PUT, Calls, request
from grpc_socket import DEFAULT_WINDOW, END_STREAM
from harness import figure, say, workspace
from overload.cgroups import entering, memory_group, own_cgroup
from usage import peak_mib

# The bytes of a value, and the number of puts.
SIZES = {"2KB": (2000, 10_000), "100KB": (100_000, 1000), "1MB": (1_000_000, 200)}
# More queued data would delay the acknowledgements of pings and settings.
OUTPUT_BYTES = 256 << 10


class Burst(Calls):
    """Opens as many calls as the server allows, and sends one frame of each in turn."""

    def __init__(self, port: int, puts: list[bytes]) -> None:
        super().__init__(port)
        self.unopened = deque(puts)
        self.turns: deque[tuple[int, memoryview]] = deque()
        self.served: set[int] = set()

    def step(self) -> bool:
        """Never blocks. Returns whether any calls remain."""
        try:
            self.served.update(stream for stream, data in self.exchange(0) if data)
        except OSError:
            return False
        while self.unopened and len(self.credit) <= (self.max_streams or 0):
            self.turns.append((self.open(PUT), memoryview(self.unopened.popleft())))
        self._take_turns()
        return bool(self.unopened) or len(self.credit) > 1

    def _take_turns(self) -> None:
        stalled = 0
        while stalled < len(self.turns) and len(self.output) < OUTPUT_BYTES:
            if DEFAULT_WINDOW + self.credit[0] <= 0:
                return
            stream, data = self.turns.popleft()
            if stream not in self.credit:
                continue
            # A smaller SETTINGS_INITIAL_WINDOW_SIZE can make the window negative.
            size = min(FRAME_BYTES, self.window(stream))
            stalled = 0 if size > 0 else stalled + 1
            if size > 0:
                part, data = bytes(data[:size]), data[size:]
                self.send(stream, [part], 0 if data else END_STREAM)
            if data:
                self.turns.append((stream, data))


def send(cluster: Cluster, puts: list[bytes], connections: int, seconds: float) -> tuple[int, str]:
    """Returns the number of failures, and a description of the outcome."""
    process = cluster.processes[0]
    with ExitStack() as stack:
        bursts = [
            stack.enter_context(closing(Burst(cluster.ports[0], puts[first::connections])))
            for first in range(connections)
        ]
        active, peak, began = bursts, 0, time.monotonic()
        while active and time.monotonic() - began < seconds:
            writing = [it.socket for it in active if it.output]
            select.select([it.socket for it in active], writing, [], 0.05)
            active = [it for it in active if it.step()]
            peak = max(peak, peak_mib(process.pid))
        elapsed = time.monotonic() - began
    failures = len(puts) - sum(len(it.served) for it in bursts)
    # A killed process closes its connections just before it exits.
    time.sleep(0.5)
    end = {None: "", -signal.SIGKILL: ", killed"}.get(process.poll(), ", exited")
    end += ", timed out" if active else ""
    return failures, f"{failures} of {len(puts)} failed in {elapsed:.1f} s, peak {peak} MiB{end}"


@contextmanager
def member(server: str, limit: str, directory: Path, cgroup: Path) -> Iterator[Cluster]:
    program = etcd_program("etcd") if server == "etcd" else our_program("gryadka-etcd")
    cluster = Cluster(server, directory, size=1, program=program)
    with ExitStack() as stack:
        if limit != "none":
            group = stack.enter_context(memory_group(cgroup, int(limit)))
            cluster.wrapper = lambda _: entering(group)
        yield stack.enter_context(cluster)
    shutil.rmtree(cluster.directory)


def compare(limit: str, size: str, connections: int, directory: Path, options: Namespace) -> None:
    value_bytes, count = SIZES[size]
    value = os.urandom(value_bytes)
    puts = [request(f"/burst/{number:05}", value) for number in range(count)]
    row = f"limit {limit}, {size}, connections {connections}"
    failures: dict[str, int] = {}
    for server in options.servers:
        with member(server, limit, directory, options.cgroup) as cluster:
            failures[server], outcome = send(cluster, puts, connections, options.seconds)
        say(f"{row}: {server}: {outcome}")
    if "gryadka" in failures:
        figure(f"{row}: failed puts", failures["gryadka"], failures.get("etcd"))


def main() -> None:
    parser = ArgumentParser()
    parser.add_argument("--limits", nargs="+", default=["256", "1024", "none"])
    parser.add_argument("--sizes", nargs="+", choices=SIZES, default=list(SIZES))
    parser.add_argument("--connections", nargs="+", type=int, default=[1, 20])
    servers = ["gryadka", "etcd"]
    parser.add_argument("--servers", nargs="+", choices=servers, default=servers)
    parser.add_argument("--seconds", type=float, default=60)
    parser.add_argument("--cgroup", type=Path, default=own_cgroup("memory"))
    options = parser.parse_args()
    if not all(limit == "none" or limit.isdigit() for limit in options.limits):
        parser.error("--limits takes numbers of MiB, or none")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with workspace() as directory:
        for row in itertools.product(options.limits, options.sizes, options.connections):
            compare(*row, directory, options)


if __name__ == "__main__":
    main()
