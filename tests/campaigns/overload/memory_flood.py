"""Floods members that have a real memory limit. See `bin/campaign memory-flood --help`."""

import argparse
import random
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack, closing
from pathlib import Path

from cluster import NODES, Cluster
from harness import figure, wait_for, workspace
from overload.cgroups import entering, memory_group, own_cgroup
from overload.floods import FLOODS, SOURCE, Flood
from overload.large_requests import delete_watched, send_large_requests
from overload.reconnecting import reconnect_watchers

LOCK_SECONDS = 30
# A flood is over once it has been rejected for this long.
REJECTED_SECONDS = 3
# How far the account may be from the measured memory.
DIFFERENCE_PERCENT = 20


class LimitedCluster(Cluster):
    def __init__(self, kind: str, parent: Path, groups: list[Path]) -> None:
        # With the default order, the flood's one Redis connection is too slow to fill the memory.
        settings = {"redis_order": "key"}
        super().__init__(kind, parent, settings=settings, serves_redis=kind == "caspaxos")
        # A member that is full of versions has a gigabyte to fetch and to load.
        self.start_seconds = 900
        self.wrapper = lambda node: entering(groups[node])

    def metric(self, node: int, name: str) -> float:
        text = self.send(node, "GET", "/metrics", seconds=30)[1].decode()
        return float(text.partition(f"\ngryadka_{name} ")[2].split()[0])

    def compare_account(self, what: str, nodes: Iterable[int]) -> None:
        """Prints the largest difference between counted and measured memory."""
        # A node returns freed memory every three seconds.
        time.sleep(4)
        shares = [self.metric(it, "memory_counted_bytes") / 2**20 / self.used_mib(it) for it in nodes]
        percent = max((100 * (share - 1) for share in shares), key=abs)
        side = "above" if percent > 0 else "below"
        figure(f"{what}: account {side} the measured memory, %", abs(percent), DIFFERENCE_PERCENT)

    def compact_all(self) -> None:
        command = [str(self.binaries / "gryadkactl"), "v3", "compact", "all"]
        command += ["--endpoints", ",".join(self.urls)]
        wait_for(
            "the compaction",
            lambda: subprocess.run(command, stdout=subprocess.DEVNULL, check=False).returncode == 0,
        )

    def used_mib(self, node: int) -> float:
        """The anonymous memory of a node that must be running."""
        process = self.processes[node]
        assert process.poll() is None, f"n{node + 1} exited with {process.returncode}"
        status = Path(f"/proc/{process.pid}/status").read_text()
        return int(status.partition("RssAnon:")[2].split()[0]) / 1024

    def writes(self, node: int, value: str) -> bool:
        """Writes only when reads show that all members have caught up. The probes share the modest
        client's address, so writing throughout a long start would make it the one that adds most.
        """
        statuses = (self.request(each, "GET", "probe", quorum="true")[0] for each in NODES)
        return all(status in (200, 404) for status in statuses) and super().writes(node, value)


class ModestClient(threading.Thread):
    """Renews a lock and creates a key twice a second, through the first node that works."""

    def __init__(self, store: Cluster) -> None:
        super().__init__(daemon=True)
        self.store = store
        self.is_done = threading.Event()
        self.has_lost_lock = False
        self.longest_gap = 0.0
        wait_for("the lock", lambda: self._put("lock", value="me", ttl=LOCK_SECONDS) in (200, 201))

    def run(self) -> None:
        written_at = time.monotonic()
        while not self.is_done.wait(0.5):
            status = self._put("lock", prevValue="me", refresh="true", ttl=LOCK_SECONDS)
            self.has_lost_lock |= status in (404, 412)
            status = self._put(f"modest/{written_at}", value="v")
            self.longest_gap = max(self.longest_gap, time.monotonic() - written_at)
            if status in (200, 201):
                written_at = time.monotonic()

    def close(self) -> None:
        self.is_done.set()
        self.join()

    def _put(self, key: str, **parameters: object) -> int:
        statuses = (self.store.request(node, "PUT", key, **parameters)[0] for node in NODES)
        return next((status for status in statuses if status not in (0, 503, 504)), 0)


def pour(flood: Flood, seconds: float, is_enough: Callable[[float], bool]) -> None:
    """Floods until `is_enough`, which gets the seconds since most of a round was accepted."""
    began = accepted_at = time.monotonic()
    most = 0
    with closing(flood.rounds()) as rounds:
        for added in rounds:
            flood.added += added
            most = max(most, added)
            if added > most / 2:
                accepted_at = time.monotonic()
            else:
                time.sleep(0.1)
            if is_enough(time.monotonic() - accepted_at):
                return
            assert time.monotonic() < began + seconds, f"timed out after {flood.added} items"


def take_way_out(store: LimitedCluster, flood: Flood) -> None:
    """Frees the memory as docs/etcd/disasters.md says."""
    numbers = list(range(1, flood.next_number))
    if flood.kind == "jobs":
        random.Random(1).shuffle(numbers)
        half = len(numbers) // 2
        flood.remove(numbers[:half], store.compact_all)
        for node in NODES:
            store.used_mib(node)
            with store.killed(node):
                pass
        flood.remove(numbers[half:], store.compact_all)
    elif flood.kind == "leases" or store.kind == "caspaxos":
        flood.remove(numbers[: flood.added // 3], lambda: time.sleep(5))
    elif flood.api == "v3":
        delete_watched(store)
    else:
        store.request(0, "DELETE", "flood", recursive="true")
        wait_for("the deletion", lambda: store.request(0, "GET", "flood", quorum="true")[0] == 404)
    if flood.api == "v3":
        store.compact_all()


def exercise_watchers(store: LimitedCluster, name: str, options: argparse.Namespace) -> None:
    what = f"{store.kind}, {name}"

    def measure() -> None:
        figure(f"{what}: MiB while connected", max(map(store.used_mib, NODES)), options.mib)
        store.compare_account(f"{what}, while connected", [0])

    figure(f"{what}: watchers without the event", reconnect_watchers(store, measure), 0)
    wait_for("the memory", lambda: not store.metric(0, "memory_low"))
    figure(f"{what}: MiB at the end", max(map(store.used_mib, NODES)), options.mib)


def exercise(store: LimitedCluster, name: str, options: argparse.Namespace) -> None:
    what = f"{store.kind}, {name}"
    flood = Flood(name, store, options.key_bytes)

    def is_rejected(seconds: float) -> bool:
        limits = (store.metric(node, "memory_limits_clients") for node in (0, 1))
        return seconds > REJECTED_SECONDS and any(limits)

    pour(flood, options.seconds, lambda _: max(map(store.used_mib, NODES)) > options.mib / 2)
    with store.killed(2):
        pour(flood, options.seconds, is_rejected)
        figure(f"{what}: thousands accepted", flood.added / 1000)
        figure(f"{what}: MiB when rejected", max(map(store.used_mib, (0, 1))), options.mib)
        store.compare_account(f"{what}, when rejected", (0, 1))
    is_named = f"adding most: {SOURCE}" in (store.directory / "n1.log").read_text()
    figure(f"{what}: flooders that the log does not name", not is_named, 0)
    for node in NODES:
        store.used_mib(node)
        with store.killed(node):
            pass
    figure(f"{what}: MiB after restarts", max(map(store.used_mib, NODES)), options.mib)
    store.compare_account(f"{what}, after restarts", NODES)
    pour(flood, options.seconds, is_rejected)
    send_large_requests(flood)
    take_way_out(store, flood)
    began = time.monotonic()
    before = flood.added
    pour(flood, options.seconds, lambda _: flood.added > before)
    # CASPaxos first keeps the deleted keys for a minute.
    goal = 60 if store.kind == "raft" else 180
    figure(f"{what}: seconds until writes resume", time.monotonic() - began, goal)
    figure(f"{what}: MiB at the end", max(map(store.used_mib, NODES)), options.mib)


def run(system: str, name: str, directory: Path, options: argparse.Namespace) -> None:
    with ExitStack() as stack:
        groups = [stack.enter_context(memory_group(options.cgroup, options.mib)) for _ in NODES]
        store = stack.enter_context(LimitedCluster(system, directory, groups))
        modest = stack.enter_context(closing(ModestClient(store)))
        modest.start()
        (exercise_watchers if name == "v3-watchers" else exercise)(store, name, options)
    figure(f"{system}, {name}: locks lost", modest.has_lost_lock, 0)
    figure(f"{system}, {name}: longest pause of modest writes, s", modest.longest_gap, 10)
    # A flood can write 20 GB, so only the logs stay until the campaign ends.
    for data in filter(Path.is_dir, store.directory.iterdir()):
        shutil.rmtree(data)


def main() -> None:
    names = sorted({name for floods in FLOODS.values() for name in floods})
    parser = argparse.ArgumentParser()
    parser.add_argument("--systems", nargs="+", choices=FLOODS, default=list(FLOODS))
    parser.add_argument("--floods", nargs="+", choices=names, default=names)
    parser.add_argument("--mib", type=int, default=256)
    parser.add_argument("--key-bytes", type=int, default=200)
    parser.add_argument("--seconds", type=float, default=900)
    parser.add_argument("--cgroup", type=Path, default=own_cgroup("memory"))
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with workspace() as directory:
        for system in options.systems:
            for name in FLOODS[system]:
                if name in options.floods:
                    run(system, name, directory, options)


if __name__ == "__main__":
    main()
