"""Keeps many leases alive as etcd's Go client does, on slow disks and through a leader kill."""

import argparse
import random
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from cluster import Cluster
from grpc_socket import END_STREAM, Connection, prefixed, varint
from harness import figure, say, wait_for, workspace

# The Go client's pause between passes over its leases, and before it reconnects.
INTERVAL = 0.5
CONCURRENT_GRANTS = 1000
# Like random IDs, these take nine bytes each.
FIRST_ID = 1 << 62
ID_BYTES = 9


def grant(port: int, ids: list[bytes], ttl: int) -> None:
    connection, granted = Connection(port), set()
    with closing(connection.socket):
        for first in range(0, len(ids), CONCURRENT_GRANTS):
            for lease in ids[first : first + CONCURRENT_GRANTS]:
                stream = connection.open("/etcdserverpb.Lease/LeaseGrant")
                request = prefixed(b"\x08" + varint(ttl) + b"\x10" + lease)
                while connection.window(stream) < len(request):
                    granted.update(s for s, data in connection.exchange(1) if data)
                connection.send(stream, [request], END_STREAM)
            while len(connection.credit) > 1:
                granted.update(s for s, data in connection.exchange(1) if data)
    assert len(granted) == len(ids), f"only {len(granted)} leases were granted"


class KeepAlive:
    """One stream for all leases. A lease is due a third of its TTL after its last response, and
    each pass sends all that are due, even those whose response is still on its way."""

    def __init__(self, store: Cluster, node: int, ids: list[bytes], ttl: int) -> None:
        self.store, self.node, self.ttl = store, node, ttl
        self.requests = {lease: prefixed(b"\x08" + lease) for lease in ids}
        self.started = time.monotonic()
        self.answered: dict[bytes, float] = dict.fromkeys(ids, self.started - ttl / 3)
        self.not_found: set[bytes] = set()
        self.longest_wait = 0.0
        self.responses = self.reconnects = 0
        self.connection: Connection | None = None
        self.stream, self.partial, self.next_pass = 0, b"", 0.0
        self.unsent: list[bytes] = []

    def run_for(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            try:
                self._step()
            except OSError as error:
                say(f"node {self.node + 1}: {error}")
                self.close()
                self.node = (self.node + 1) % len(self.store.ports)
                self.reconnects += 1
                time.sleep(INTERVAL)

    def close(self) -> None:
        if self.connection:
            self.connection.socket.close()
        self.connection, self.partial, self.unsent = None, b"", []

    def longest_silence(self) -> float:
        """The Go client gives a lease up when it has had no response for its TTL."""
        oldest = max(self.started, min(self.answered.values()))
        return max(self.longest_wait, time.monotonic() - oldest)

    def _step(self) -> None:
        if not self.connection:
            self.connection = Connection(self.store.ports[self.node])
            self.stream = self.connection.open("/etcdserverpb.Lease/LeaseKeepAlive")
        now = time.monotonic()
        if not self.unsent and now >= self.next_pass:
            due = now - self.ttl / 3
            self.unsent = [self.requests[it] for it, at in self.answered.items() if at <= due]
            # Go iterates over a map.
            random.shuffle(self.unsent)
            self.next_pass = now + INTERVAL
        if self.unsent:
            count = max(0, self.connection.window(self.stream)) // len(self.unsent[0])
            self.connection.send(self.stream, self.unsent[:count])
            del self.unsent[:count]
            self.next_pass = now + INTERVAL
        for _, data in self.connection.exchange(0.02):
            if data is None:
                raise ConnectionError("the server ended the stream")
            self._receive(self.partial + data)

    def _receive(self, data: bytes) -> None:
        now, at = time.monotonic(), 0
        # A response has a header, the ID and, unless the lease is gone, the TTL: under 128 bytes.
        while len(data) >= at + 5 and len(data) >= (end := at + 5 + data[at + 4]):
            start = at + 8 + data[at + 6]
            lease, at = data[start : start + ID_BYTES], end
            if start + ID_BYTES == end:
                self.not_found.add(lease)
            self.longest_wait = max(
                self.longest_wait, now - max(self.answered[lease], self.started)
            )
            self.answered[lease] = now
            self.responses += 1
        self.partial = data[at:]


@contextmanager
def slow_syncs(pid: int, milliseconds: int) -> Iterator[None]:
    calls = "fsync,fdatasync"
    inject = f"inject={calls}:delay_enter={milliseconds * 1000}"
    command = f"strace -f -q -o /dev/null -e trace={calls} -e {inject} -p {pid}"
    with subprocess.Popen(command.split()) as strace:
        try:
            status = Path(f"/proc/{pid}/status")
            wait_for("strace to attach", lambda: "TracerPid:\t0" not in status.read_text())
            yield
        finally:
            strace.kill()


def run(store: Cluster, through: str, options: argparse.Namespace) -> None:
    members = "cluster/member/list"
    wait_for("all names", lambda: all(it.get("name") for it in store.v3(members)["members"]))
    ids = [varint(FIRST_ID + number) for number in range(options.leases)]
    grant(store.ports[store.leader()], ids, options.ttl)
    with ExitStack() as tracers:
        for process in store.processes.values():
            tracers.enter_context(slow_syncs(process.pid, options.sync_ms))
        node = (store.leader() + (through == "follower")) % len(store.ports)
        client = KeepAlive(store, node, ids, options.ttl)
        client.run_for(options.ttl * 0.4)
        # The next pass over all leases has begun.
        store.processes[store.leader()].kill()
        client.run_for(options.ttl * 1.2)
        seconds, silence = time.monotonic() - client.started, client.longest_silence()
        client.close()
    left = len(store.v3("lease/leases").get("leases", []))
    what = f"{store.kind}, {len(ids)} leases through the {through}"
    figure(f"{what}: lost", max(len(ids) - left, len(client.not_found)), 0)
    figure(f"{what}: longest time without a response, s", silence, options.ttl)
    figure(f"{what}: responses per second", client.responses / seconds)
    figure(f"{what}: reconnects", client.reconnects)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--leases", type=int, default=100_000)
    parser.add_argument("--ttl", type=int, default=30)
    parser.add_argument("--sync-ms", type=int, default=250)
    parser.add_argument("--store", choices=["raft", "etcd"], default="raft")
    roles = ["leader", "follower"]
    parser.add_argument("--through", nargs="+", choices=roles, default=roles)
    options = parser.parse_args()
    with workspace() as directory:
        for through in options.through:
            with Cluster(options.store, directory) as store:
                run(store, through, options)
    say(f"the client used {time.process_time():.1f} s of CPU time")


if __name__ == "__main__":
    main()
