"""Watch, expiry and lock renewal benchmarks. Each runs alone, on a new cluster."""

import argparse
import random
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from cluster import KINDS, NODES, Client, Cluster
from harness import figure, p99, say, workspace
from speed.sockets import Watchers, connect, put_all, read_status, send

WATCH_SECONDS = 3
EXPIRY_SAMPLES = 300
RENEWAL_INTERVAL = 0.005
# Short, so that a request forwarded to a dead leader does not outlast the election.
RENEWAL_TIMEOUT = 0.25


class Benchmarks:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.etcd: dict[str, float] = {}

    def compare(self, store: Cluster, what: str, value: float, factor: float = 1) -> None:
        """Prints a result whose goal is `factor` times etcd's, which is measured first."""
        goal = self.etcd[what] * factor if what in self.etcd else None
        figure(f"{store.kind}: {what}", value, goal)
        if store.kind == "etcd":
            self.etcd[what] = value

    def separate_keys(self, store: Cluster) -> None:
        self.watch(store, "a key each", [f"w/{n}" for n in range(self.options.watchers)], 1)

    def shared_key(self, store: Cluster) -> None:
        self.watch(store, "one key", ["w/all"] * self.options.watchers, self.options.watchers)

    def watch(self, store: Cluster, shape: str, keys: list[str], fan_out: int) -> None:
        """Latency runs from sending a write to a random node until a watcher has the value."""
        choose = random.Random(1).choice
        latencies: list[float] = []
        with closing(Watchers(store.ports, keys)) as watchers:
            writers = [connect(store.ports, node) for node in NODES]
            end = time.monotonic() + WATCH_SECONDS
            while (sent := time.monotonic()) < end:
                writer, key, value = choose(writers), choose(keys), f"v{len(latencies)}"
                send(writer, "PUT", f"{key}?value={value}")
                arrivals = watchers.arrivals(f'"{value}"', fan_out)
                assert read_status(writer) in (200, 201)
                assert all(keys[number] == key for number in arrivals)
                latencies += [arrival - sent for arrival in arrivals.values()]
            memory = store.memory_mib()
        say(f"{store.kind}: {len(latencies)} notifications")
        what = f"{len(keys)} watchers, {shape}"
        self.compare(store, f"{what}: notification p99, ms", p99(latencies) * 1000)
        self.compare(store, f"{what}: cluster memory, MiB", memory)

    def expiry(self, store: Cluster) -> None:
        """Watches a sample of the keys, and lists the rest one second after the last is due."""
        ttl, keys = self.options.ttl, [f"ttl/{n}" for n in range(self.options.keys)]
        sample = random.Random(1).sample(keys, min(EXPIRY_SAMPLES, len(keys)))
        with closing(Watchers(store.ports, sample)) as watchers, ThreadPoolExecutor() as pool:
            watching = pool.submit(watchers.arrivals, '"(expire|delete)"', len(sample), ttl + 120)
            began = time.monotonic()
            written = put_all(store.ports, keys, f"value=v&ttl={ttl}")
            loaded, memory = time.monotonic(), store.memory_mib()
            time.sleep(ttl + 1)
            status, listing = store.request(0, "GET", "ttl", quorum="true", recursive="true")
            assert status in (200, 404), listing
            expired = [(*written[sample[n]], at - ttl) for n, at in watching.result().items()]
        what, ours = f"{store.kind}: {len(keys)} TTL keys", store.kind != "etcd"
        figure(f"{what}: written in, s", loaded - began, ttl if ours else None)
        figure(f"{what}: cluster memory, MiB", memory)
        for name, value, goal in [
            ("sampled keys expired early", sum(at < sent for sent, _, at in expired), 0),
            ("latest sampled expiry, ms", max(at - acked for _, acked, at in expired) * 1000, 1000),
            ("left 1 s after the last TTL", len(listing.get("node", {}).get("nodes", [])), 0),
        ]:
            figure(f"{what}: {name}", value, goal if ours else None)

    def renewal(self, store: Cluster) -> None:
        """Kills each node in turn, and so the leader too, while the holder renews through it."""
        status, body = store.request(0, "PUT", "lock", value="holder", ttl=60, prevExist="false")
        assert status == 201, body
        gaps = []
        with ThreadPoolExecutor() as pool:
            for node in NODES:
                renewing = pool.submit(longest_renewal_gap, store, node, 1.5)
                time.sleep(0.5)
                with store.killed(node):
                    gaps.append(renewing.result())
        factor = 1 / 20 if store.kind == "caspaxos" else 1
        self.compare(store, "longest renewal gap while a node dies, ms", max(gaps) * 1000, factor)


def longest_renewal_gap(store: Cluster, node: int, seconds: float) -> float:
    """Renews until a success after `seconds`, moving to the next node on each failure."""
    clients = [Client(port, RENEWAL_TIMEOUT) for port in store.ports]
    began = renewed = time.monotonic()
    longest = 0.0
    while renewed < began + seconds:
        status, body = clients[node].request(
            "PUT", "lock", refresh="true", prevValue="holder", ttl=60
        )
        now = time.monotonic()
        if status == 200:
            longest, renewed = max(longest, now - renewed), now
        else:
            assert (status == 0 or status >= 500) and now < renewed + 30, body
            node = (node + 1) % len(clients)
        time.sleep(RENEWAL_INTERVAL)
    return longest


def main() -> None:
    parts = {
        "watchers": [Benchmarks.separate_keys, Benchmarks.shared_key],
        "expiry": [Benchmarks.expiry],
        "renewal": [Benchmarks.renewal],
    }
    parser = argparse.ArgumentParser()
    parser.add_argument("--only", nargs="+", choices=parts, default=list(parts))
    parser.add_argument("--stores", nargs="+", choices=KINDS, default=KINDS)
    parser.add_argument("--watchers", type=int, default=10_000)
    parser.add_argument("--keys", type=int, default=100_000)
    parser.add_argument("--ttl", type=int, default=25)
    options = parser.parse_args()
    benchmarks = Benchmarks(options)
    with workspace() as directory:
        for benchmark in (each for part in options.only for each in parts[part]):
            for kind in sorted(options.stores, key=KINDS.index):
                with Cluster(kind, directory) as store:
                    benchmark(benchmarks, store)


if __name__ == "__main__":
    main()
