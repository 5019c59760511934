"""Measurements on fixed links."""

import asyncio
import itertools
import re
import statistics
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from datetime import datetime
from pathlib import Path

from cluster import HOST
from harness import figure, say, wait_for
from links.wan import Link, Wan
from links.wan_cluster import VOTERS, Failed, WanCluster

STANDBY = 3
MEGABYTE = "v" * 1_000_000
# The round trips between the three regions of the CASPaxos paper, in seconds.
PAPER_ROUND_TRIPS = {(0, 1): 0.022, (0, 2): 0.170, (1, 2): 0.190}
# The results of `rivals` by kind. etcd runs first, and sets the goal.
RIVAL_SECONDS: dict[str, float] = {}


def seconds(request: Callable[..., object], *arguments: object) -> float:
    began = time.monotonic()
    request(*arguments)
    return time.monotonic() - began


def goal(kind: str, value: float) -> float | None:
    return None if kind == "etcd" else value


def reads(kind: str, directory: Path) -> None:
    """Overlapping reads and the health check at 500 ms."""
    link = Link(round_trip=0.5)
    with Wan(len(VOTERS)) as wan, WanCluster(kind, wan, directory) as cluster:
        first = 0 if kind == "caspaxos" else cluster.leader()
        # CASPaxos needs a second round trip to see that a missing key is no directory.
        for client in range(5):
            cluster.put(first, f"k{client}", "value")
        wan.set_all(link)
        # Raft's probes must have measured the distance.
        time.sleep(35 if kind == "raft" else 0)

        def read(site: int, client: int) -> list[float]:
            time.sleep(0.13 * client)
            # The first reads meet a route that has just changed.
            for _ in range(4):
                with suppress(Failed):
                    cluster.get(site, f"k{client}")
            return [seconds(cluster.get, site, f"k{client}") for _ in range(8)]

        for name, site in [("the leader or first node", first), ("another node", (first + 1) % 3)]:
            with ThreadPoolExecutor(5) as pool:
                times = [it for each in pool.map(read, [site] * 5, range(5)) for it in each]
            round_trips = statistics.median(times) / link.round_trip
            figure(f"{kind}: round trips of a read at {name}", round_trips, goal(kind, 1.15))
        statuses = [cluster.send(site, "GET", "/health")[0] for site in VOTERS for _ in range(3)]
        figure(f"{kind}: failed health checks at 500 ms", 9 - statuses.count(200), goal(kind, 0))


def large_values(kind: str, directory: Path) -> None:
    """A value of 1 MB is written through each member in turn, and read at the next one."""
    with Wan(len(VOTERS)) as wan, WanCluster(kind, wan, directory) as cluster:
        for link in [Link(0.5), Link(0.02, 0, 1e6), Link(0.5, 0, 1e6)]:
            wan.set_all(link)
            failures, began = 0, time.monotonic()
            for site in VOTERS:
                for _ in range(4):
                    cluster.succeeds(cluster.put, site, f"warm{site}", "v")
            for site in VOTERS[:2]:
                failures += not cluster.succeeds(cluster.put, site, "large", MEGABYTE)
                failures += not cluster.succeeds(cluster.get, site + 1, "large")
                failures += not cluster.succeeds(cluster.put, site, "small", "v")
            figure(f"{kind}: failures of 6 requests at {link}", failures, goal(kind, 0))
            figure(f"{kind}: time for them, s", time.monotonic() - began)


def narrow(kind: str, directory: Path) -> None:
    """Values of 10 to 50 KB cross links of 1 Mbit/s, first alone and then from 100 clients."""
    with Wan(len(VOTERS)) as wan, WanCluster(kind, wan, directory) as cluster:
        site = 0 if kind == "caspaxos" else (cluster.leader() + 1) % len(VOTERS)
        wan.set_all(Link(0.002, 0, 1e6))
        times = []
        for _ in range(8):
            for _ in range(40):
                cluster.put(site, "small", "v")
            times.append(seconds(cluster.put, site, "medium", "v" * 50_000))
        figure(f"{kind}: time for a write of 50 KB at 1 Mbit/s, s", statistics.median(times))
        deadline = time.monotonic() + 20

        def write(client: int) -> int:
            count = 0
            while time.monotonic() < deadline:
                count += cluster.succeeds(cluster.put, site, f"k{client}", "v" * 10_000)
                time.sleep(0.1)
            return count

        with ThreadPoolExecutor(100) as pool:
            figure(f"{kind}: writes of 10 KB that succeed in 20 s", sum(pool.map(write, range(100))))


def rivals(kind: str, directory: Path) -> None:
    """Each member writes 300 KB to one key at 1 Mbit/s, and small values to other keys meanwhile."""
    with Wan(len(VOTERS)) as wan, WanCluster(kind, wan, directory) as cluster:
        cluster.put(0, "large", "v" * 300_000)
        wan.set_all(Link(0.005, 0, 1e6))

        def write(site: int, key: str, size: int) -> None:
            wait_for("a write", lambda: cluster.succeeds(cluster.put, site, key, str(site) * size))

        waits: list[float] = []
        with ThreadPoolExecutor(len(VOTERS)) as pool:
            writes = [pool.submit(seconds, write, site, "large", 300_000) for site in VOTERS]
            while not all(it.done() for it in writes):
                waits += [seconds(write, site, f"small{site}", 1) for site in VOTERS]
                time.sleep(0.2)
        RIVAL_SECONDS[kind] = max(it.result() for it in writes)
        limit = goal(kind, 3 * RIVAL_SECONDS["etcd"]) if "etcd" in RIVAL_SECONDS else None
        figure(f"{kind}: time for three rival writes, s", RIVAL_SECONDS[kind], limit)
        figure(f"{kind}: longest small write meanwhile, s", max(waits))


def regions(kind: str, directory: Path) -> None:
    """Clients in the paper's three regions use one key as fast as they can."""
    duration = 15
    with Wan(len(VOTERS)) as wan, WanCluster(kind, wan, directory) as cluster:
        for pair, round_trip in PAPER_ROUND_TRIPS.items():
            wan.set(*pair, Link(round_trip))
        # The links learn of a changed route from the first late responses.
        for site, _ in itertools.product(VOTERS, range(10)):
            cluster.succeeds(cluster.put, site, f"warm{site}", "v")

        def work(site: int, is_reader: bool, began: float) -> list[tuple[float, bool]]:
            request = (cluster.get, site, "hot") if is_reader else (cluster.put, site, "hot", str(site))
            responses = []
            while time.monotonic() < began + duration:
                has_succeeded = cluster.succeeds(*request)
                responses.append((time.monotonic(), has_succeeded))
            return responses

        loads = [("1 writer", 1, None), ("8 writers", 8, None), ("a distant reader", 1, 2)]
        for load, clients, reader in loads:
            began = time.monotonic()
            with ThreadPoolExecutor(clients * len(VOTERS)) as pool:
                runs = [
                    [pool.submit(work, site, site == reader, began) for _ in range(clients)]
                    for site in VOTERS
                ]
            for site, of_site in enumerate(runs):
                responses = [it for run in of_site for it in run.result()]
                done = sorted(at for at, has_succeeded in responses if has_succeeded)
                times = [began, *done, began + duration]
                gaps = [later - earlier for earlier, later in itertools.pairwise(times)]
                name = f"{kind}, {load}, region {site + 1}"
                figure(f"{name}: successes a second", len(done) / duration)
                figure(f"{name}: longest time without a success, s", max(gaps), goal(kind, 1))
                figure(f"{name}: failed or unknown outcomes", len(responses) - len(done), goal(kind, 0))


def standby(kind: str, directory: Path) -> None:
    """A learner behind 1 Mbit/s falls behind, and becomes the cluster when the voters are gone."""
    if kind != "raft":
        return
    with Wan(STANDBY + 1) as wan, WanCluster(kind, wan, directory) as cluster:
        leader, acknowledged = cluster.leader(), {}

        def write(count: int) -> float:
            times = []
            for _ in range(count):
                key = f"k{len(acknowledged)}"
                times.append(seconds(cluster.put, leader, key, "v" * 20_000))
                acknowledged[key] = time.time()
                time.sleep(0.05)
            return statistics.median(times)

        def lag(site: int, metric: str) -> float:
            status, body = cluster.send(site, "GET", "/metrics")
            assert status == 200, body
            text = body.decode()
            return max(map(float, re.findall(rf"^{metric}\S* (.+)$", text, re.MULTILINE)), default=0)

        alone = write(100)
        for site in VOTERS:
            wan.set(site, STANDBY, Link(0.3, 0, 1e6))
        cluster.v3("cluster/member/add", peerURLs=[cluster.url(STANDBY, "peer")], isLearner=True)
        cluster.start(STANDBY, "--initial-cluster-state=existing")
        wait_for("the learner", lambda: cluster.succeeds(cluster.get, STANDBY, "k0"))
        time.sleep(3)
        figure("a write beside a lagging learner, relative to none", write(300) / alone, 1.25)
        figure("its lag according to the leader, s", lag(leader, "gryadka_replica_lag_seconds"))
        figure("its lag according to itself, s", lag(STANDBY, "gryadka_learner_lag_seconds"))
        cluster.stop(*VOTERS, STANDBY)
        cluster.start(STANDBY, "--force-new-cluster")
        cluster.wait_until_healthy()
        said = re.findall(r"acknowledged before ([-\dT:]+Z)", cluster.log(STANDBY).read_text())[0]
        lost = [at for key, at in acknowledged.items() if cluster.get(STANDBY, key) is None]
        promised = datetime.fromisoformat(said).timestamp()
        figure("lost writes", len(lost))
        figure("lost writes from before the time that it names", sum(it < promised for it in lost), 0)
        figure("seconds from that time to the first lost write", min(lost) - promised)


def handshakes(kind: str, directory: Path) -> None:
    """1,500 TLS clients that are 100 ms away connect at once."""
    with Wan(STANDBY + 1) as wan, WanCluster(kind, wan, directory, has_tls=True) as cluster:
        wan.set(0, STANDBY, Link(0.1))
        request = f"GET /version HTTP/1.1\r\nHost: {wan.hosts[0]}\r\n\r\n".encode()

        async def visit(kept: list[object]) -> bool:
            reader, writer = await asyncio.open_connection(wan.hosts[0], cluster.port(0), ssl=cluster.tls)
            kept.append(writer)
            writer.write(request)
            return (await reader.readline()).startswith(b"HTTP/1.1 200")

        async def crowd() -> list[object]:
            kept: list[object] = []
            visits = [asyncio.wait_for(visit(kept), 60) for _ in range(1500)]
            return list(await asyncio.gather(*visits, return_exceptions=True))

        with wan.at(STANDBY):
            began, results = time.monotonic(), asyncio.run(crowd())
        say(f"{kind}: {Counter(map(repr, results))} in {time.monotonic() - began:.1f} s")
        figure(f"{kind}: clients of 1,500 that did not get in", 1500 - results.count(True), goal(kind, 0))


@contextmanager
def tunnels(wan: Wan, ports: list[int]) -> Iterator[None]:
    """Makes each site's port reachable on the loopback address of the others, as `ssh -L` would."""
    with ExitStack() as stack:
        for site in wan.sites:
            # A proxy then takes a large request at once, as one with buffers of its own does.
            with wan.at(site):
                Path("/proc/sys/net/ipv4/tcp_rmem").write_text(f"4096 {8 << 20} {8 << 20}")
            for target, port in enumerate(ports):
                ends = (HOST, wan.hosts[target])
                listen, connect = reversed(ends) if site == target else ends
                listening = f"TCP-LISTEN:{port},bind={listen},fork,reuseaddr,nodelay,backlog=128"
                with wan.at(site):
                    command = ["socat", listening, f"TCP:{connect}:{port},nodelay"]
                    proxy = stack.enter_context(subprocess.Popen(command, stderr=subprocess.DEVNULL))
                stack.callback(proxy.kill)
        yield


def proxies(kind: str, directory: Path) -> None:
    """Members start 500 ms apart, behind proxies that hide the links from TCP."""
    for name, has_tls in [(kind, False), (f"{kind} with TLS", True)]:
        with Wan(len(VOTERS)) as wan:
            cluster = WanCluster(kind, wan, directory, has_tls)
            cluster.hosts = {}
            wan.set_all(Link(0.5))
            began = time.monotonic()
            with tunnels(wan, cluster.peer_ports), cluster:
                figure(f"{name}: time to start behind proxies, s", time.monotonic() - began)
                for link, value in [(Link(0.5), "v"), (Link(1.2), "v"), (Link(0.02, 0, 1e6), MEGABYTE)]:
                    wan.set_all(link)
                    # The links learn of a changed route from the first late responses.
                    for _ in range(3):
                        cluster.succeeds(cluster.put, 0, "k", "v")
                    failures = sum(not cluster.succeeds(cluster.put, 0, "k", value) for _ in range(3))
                    figure(f"{name}: failures of 3 writes at {link}", failures, goal(kind, 0))


SCENES = {
    "reads": reads,
    "large-values": large_values,
    "narrow": narrow,
    "rivals": rivals,
    "regions": regions,
    "standby": standby,
    "handshakes": handshakes,
    "proxies": proxies,
}
