"""The servers of one side, ours or theirs, and what they cost while a row runs."""

import http.client
import ssl
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from cluster import HOST, Cluster, our_program
from feature_costs import messages as pb
from feature_costs.client import PATIENCE_SECONDS, Client, expect
from harness import wait_for
from protobuf import Fields, Message
from speed import bulk
from usage import peak_mib, reset_peak

# A server is quiet if it uses less than QUIET_CPU_SECONDS in QUIET_SECONDS.
QUIET_SECONDS, QUIET_CPU_SECONDS = 0.15, 0.003
SETTLING_ATTEMPTS = 20


@dataclass
class Cost:
    cpu_seconds: float
    wall_seconds: float
    peak_mib: float
    # What the row has recorded in `Site.figures`.
    figures: dict[str, float] = field(default_factory=dict)


def try_call(
    port: int, method: str, request: Message, tls: ssl.SSLContext | None = None
) -> Fields | None:
    """Makes a call on a new connection. Returns None if it fails."""
    with suppress(OSError, AssertionError), closing(Client(port, tls=tls)) as client:
        return client.call(method, request)
    return None


class Site(ExitStack):
    """Stops its servers and closes its clients at the end of a `with` block."""

    # A set-up provides the cluster under test, and for the v3 API a client of its first member.
    cluster: Cluster
    client: Client
    # In a filled store, this revision has the first version of every key.
    old_revision: int

    def __init__(self, directory: Path, is_ours: bool, etcd: Path) -> None:
        super().__init__()
        self.directory = directory
        self.is_ours = is_ours
        # The directory of etcd 3.7's programs.
        self.etcd = etcd
        self.clusters: list[Cluster] = []
        self.cost: Cost | None = None
        self.figures: dict[str, float] = {}
        self.tools: list[bulk.Cost] = []
        self.link: http.client.HTTPConnection | None = None

    def add(self, cluster: Cluster) -> Cluster:
        """Counts the cost of its nodes, which have not started yet."""
        cluster.directory.mkdir()
        cluster.deploy()
        self.clusters.append(cluster)
        self.push(cluster)
        return cluster

    def members(self, *flags: str, size: int = 1, etcd: Path | None = None, **options: Any) -> Cluster:
        """Adds a cluster of gryadka-etcd or etcd, with the same flags for both."""
        program = our_program("gryadka-etcd") if self.is_ours else etcd or self.etcd / "etcd"
        flags = ("--log-level=error", *flags)
        return self.add(Cluster("etcd", self.directory, size=size, program=program, flags=flags, **options))

    def serve(self, cluster: Cluster) -> None:
        """Starts the members, and makes them the cluster under test."""
        self.cluster = cluster
        for node in cluster.nodes:
            cluster.start(node)
        for node in reversed(cluster.nodes):
            self.client = self.await_member(cluster, node)

    def await_member(self, cluster: Cluster, node: int = 0) -> Client:
        """Returns a client once the member serves linearizable reads."""

        def serves() -> Fields | None:
            assert cluster.processes[node].poll() is None, "a member has exited"
            return try_call(cluster.port(node), "KV/Range", pb.ABSENT, cluster.tls)

        wait_for("a member to serve", serves, interval=0.05)
        return self.enter_context(closing(Client(cluster.port(node), tls=cluster.tls)))

    def connect(self, connections: int = 1, *nodes: int, token: str = "") -> Client:
        """Opens that many connections to each of the nodes, or to the first member."""
        ports = [self.cluster.port(node) for node in nodes or [0]] * connections
        return self.enter_context(closing(Client(*ports, token=token)))

    def http(self, method: str, path: str, body: str = "") -> bytes:
        """Sends one request to the first member, on a connection that stays open."""
        if not self.link:
            self.link = http.client.HTTPConnection(HOST, self.cluster.port(0), PATIENCE_SECONDS)
            self.callback(self.link.close)
        kind = "json" if path.startswith("/v3/") else "x-www-form-urlencoded"
        self.link.request(method, path, body.encode(), {"Content-Type": f"application/{kind}"})
        response = self.link.getresponse()
        data = response.read()
        expect(response.status // 100, 2, f"class of the status of {path} ({data[:100]!r})")
        return data

    def run(self, name: str, *arguments: str | Path, until: bytes = b"") -> None:
        """Runs gryadkactl, etcdctl or etcdutl, and counts its cost."""
        program = our_program(name) if name == "gryadkactl" else self.etcd / name
        self.tools.append(bulk.measure(self.cluster, program, *arguments, until=until))

    @contextmanager
    def measured(self) -> Iterator[None]:
        """Sets `cost` to that of the block, and of the background work that follows it."""
        self._settle()
        self.tools.clear()
        for pid in self._pids():
            reset_peak(pid)
        before, began = self._cpu_seconds(), time.monotonic()
        yield
        wall_seconds = time.monotonic() - began
        self._settle()
        self.cost = Cost(
            self._cpu_seconds() - before + sum(it.tool_cpu_seconds for it in self.tools),
            wall_seconds,
            sum(map(peak_mib, self._pids())) + max((it.tool_mib for it in self.tools), default=0),
            self.figures,
        )

    def _pids(self) -> list[int]:
        return [it.pid for cluster in self.clusters for it in cluster.processes.values()]

    def _cpu_seconds(self) -> float:
        return sum(map(bulk.nodes_cpu_seconds, self.clusters))

    def _settle(self) -> None:
        """Waits until background work has ended, but not for servers that never become quiet."""
        for _ in range(SETTLING_ATTEMPTS):
            before = self._cpu_seconds()
            time.sleep(QUIET_SECONDS)
            if self._cpu_seconds() - before < QUIET_CPU_SECONDS * max(1, len(self._pids())):
                return
