"""Floods three nodes with keys that expire, and samples memory, disk and the backlog."""

import argparse
import asyncio
import os
import subprocess
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from cluster import HOST, NODES, Cluster
from harness import figure, say, workspace

TTL_SECONDS = 5
PIPELINE = 16
SAMPLE_SECONDS = 5
MIB = 1 << 20
# What may remain afterwards. The store keeps a few segments of 64 MiB for reuse.
MEMORY_LEFT_MIB = 64
DISK_LEFT_MIB = 256


class Sample(NamedTuple):
    """The highest values among the nodes. A node includes its Redis server."""

    seconds: float
    written: int
    memory_mib: float
    disk_mib: float
    ttl_keys: float
    tombstones: float
    oldest_seconds: float


def compact_redis(cluster: Cluster) -> None:
    """Redis rewrites its append-only file and frees pages only when it grows."""
    for node in cluster.acceptors:
        for command in ("BGREWRITEAOF", "MEMORY PURGE"):
            line = f"redis-cli -p {cluster.port(node, 'acceptor')} {command}"
            subprocess.run(line.split(), check=True, capture_output=True)


def usage(cluster: Cluster, node: int) -> list[float]:
    """The fields of a `Sample` from the memory on."""
    memory = disk = 0
    for process in filter(None, [cluster.processes.get(node), cluster.acceptors.get(node)]):
        with suppress(OSError):
            pages = int(Path(f"/proc/{process.pid}/statm").read_text().split()[1])
            memory += pages * os.sysconf("SC_PAGE_SIZE")
    for file in cluster.directory.glob(f"{cluster.name(node)}*/**/*"):
        with suppress(OSError):
            disk += file.stat().st_size
    lines = cluster.send(node, "GET", "/metrics")[1].decode().splitlines()
    metrics = dict(line.rpartition(" ")[::2] for line in lines)
    names = ("ttl_keys", "deleted_keys", "deleted_keys_oldest_seconds")
    return [memory / MIB, disk / MIB, *(float(metrics.get(f"gryadka_{it}", 0)) for it in names)]


class Run:
    def __init__(self, cluster: Cluster, keys: int, options: argparse.Namespace) -> None:
        self.cluster, self.keys, self.options = cluster, keys, options
        self.began = time.monotonic()
        self.sent = self.errors = 0
        self.samples: list[Sample] = []

    def sample(self) -> Sample:
        highest = map(max, zip(*(usage(self.cluster, node) for node in NODES), strict=True))
        sample = Sample(time.monotonic() - self.began, self.sent, *highest)
        say(" ".join(f"{name}={value:.0f}" for name, value in sample._asdict().items()))
        self.samples.append(sample)
        return sample

    async def write(self, node: int) -> None:
        while self.sent < self.keys:
            with suppress(OSError, asyncio.IncompleteReadError):
                reader, writer = await asyncio.open_connection(HOST, self.cluster.redis_ports[node])
                try:
                    await self.pipeline(reader, writer)
                finally:
                    writer.close()
            await asyncio.sleep(0.5)

    async def pipeline(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        command = b"*5\r\n$3\r\nSET\r\n$14\r\nlimit:%08x\r\n$1\r\n1\r\n$2\r\nEX\r\n$1\r\n%d\r\n"
        while numbers := range(self.sent, min(self.sent + PIPELINE, self.keys)):
            self.sent += len(numbers)
            # An odd factor scatters the keys without repeating one.
            writer.write(b"".join(command % (n * 2654435761 % 2**32, TTL_SECONDS) for n in numbers))
            for _ in numbers:
                is_error = (await reader.readuntil(b"\n")).startswith(b"-")
                self.errors += is_error

    async def outage(self) -> None:
        while self.sent < self.keys // 2:
            await asyncio.sleep(0.1)
        say("node 3 is down")
        self.cluster.stop(2)
        await asyncio.sleep(self.options.outage)
        self.cluster.start(2)
        say("node 3 is back")

    async def flood(self) -> None:
        writers = [self.write(NODES[at % len(NODES)]) for at in range(self.options.connections)]
        work = asyncio.gather(self.outage(), *writers)
        while not work.done():
            await asyncio.wait([work], timeout=SAMPLE_SECONDS)
            await asyncio.to_thread(self.sample)
        await work

    def drain(self, start: Sample) -> Sample:
        """Waits until all keys are collected, and then for the space to come back."""
        deadline = time.monotonic() + 6 * self.options.retain + 120
        while (last := self.sample()).ttl_keys + last.tombstones and time.monotonic() < deadline:
            time.sleep(SAMPLE_SECONDS)
        compact_redis(self.cluster)
        for _ in range(60 // SAMPLE_SECONDS):
            time.sleep(SAMPLE_SECONDS)
            last = self.sample()
            memory, disk = last.memory_mib - start.memory_mib, last.disk_mib - start.disk_mib
            if memory <= MEMORY_LEFT_MIB and disk <= DISK_LEFT_MIB:
                break
        return last


def measure(store: str, run: Run) -> None:
    start = run.sample()
    asyncio.run(run.flood())
    written = run.samples[-1]
    last = run.drain(start)
    outage, retain = run.options.outage, run.options.retain
    rate = run.keys / written.seconds
    peak = Sample(*map(max, zip(*run.samples, strict=True)))
    before = [it for it in run.samples if it.written <= run.keys // 2]
    figure(f"{store}: writes per second", round(rate))
    figure(f"{store}: error replies per 1,000 writes", 1000 * run.errors / run.keys, 1)
    # Both are bounded by time, not by the number of keys.
    figure(f"{store}: most keys with a TTL, in seconds of writes", peak.ttl_keys / rate, 30)
    most = 1.5 * (outage + 2 * retain + 10)
    figure(f"{store}: most tombstones, in seconds of writes", peak.tombstones / rate, most)
    figure(f"{store}: keys and tombstones afterwards", last.ttl_keys + last.tombstones, 0)
    for what, left in (("memory", MEMORY_LEFT_MIB), ("disk", DISK_LEFT_MIB)):
        first, highest, end = (getattr(it, f"{what}_mib") for it in (start, peak, last))
        level = max(getattr(it, f"{what}_mib") for it in before)
        figure(f"{store}: {what} of a node at the start, MiB", round(first))
        figure(f"{store}: {what} before the outage, MiB", round(level))
        # The outage holds up collection, so it may double the backlog.
        figure(f"{store}: {what} at its peak, MiB", round(highest), round(2.5 * level))
        figure(f"{store}: {what} afterwards, MiB", round(end), round(first + left))


def main() -> None:
    parser = argparse.ArgumentParser()
    stores = ["embedded", "redis"]
    parser.add_argument("--keys", type=int, default=5_000_000)
    parser.add_argument("--stores", nargs="+", choices=stores, default=stores)
    parser.add_argument("--outage", type=float, default=60)
    parser.add_argument("--retain", type=float, default=60)
    parser.add_argument("--connections", type=int, default=240)
    options = parser.parse_args()
    if options.keys < 100 or options.connections < 3 or min(options.outage, options.retain) < 0:
        parser.error("it needs 100 keys, 3 connections, and times that are not negative")
    collection = {"retain_ms": round(options.retain * 1000)}
    with workspace() as directory:
        for store in options.stores:
            with Cluster(
                "caspaxos",
                directory,
                settings={"collection": collection},
                serves_redis=True,
                has_redis_acceptors=store == "redis",
            ) as cluster:
                keys = options.keys // 10 if store == "redis" else options.keys
                measure(store, Run(cluster, keys, options))


if __name__ == "__main__":
    main()
