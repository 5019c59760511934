"""Replaces etcd under a running API server that is being written to, and brings etcd back."""

import argparse
import http.client
import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from itertools import pairwise
from pathlib import Path
from signal import SIGKILL, SIGTERM
from typing import Any

from cluster import Cluster, etcd_program, our_program
from harness import b64, figure, wait_for, workspace
from history import assert_increasing, assert_kept
from kube.checks import BOTH, DIRECT, resource, rv, same
from kube_control_plane import ControlPlane
from usage import peak_mib

KEYS_PER_TXN = 125
BULK = {"key": b64(b"/bulk/"), "range_end": b64(b"/bulk0")}
LEASE = 0x7E57


class Writer(threading.Thread):
    """Creates secrets, which the API server does not cache, and records those acknowledged."""

    def __init__(self, kube: ControlPlane) -> None:
        super().__init__(daemon=True)
        self.kube = kube
        self.writing = threading.Lock()
        self.done: list[tuple[float, str, int]] = []
        self.start()

    def run(self) -> None:
        for number in range(10**9):
            with self.writing, suppress(OSError, http.client.HTTPException):
                status, made = self.kube.call("POST", DIRECT, resource(f"w{number}", number))
                if status == 201:
                    self.done.append((time.monotonic(), f"w{number}", rv(made)))
            time.sleep(0.05)

    def longest_gap(self, since: int) -> float:
        """Waits for 20 more writes, and returns the longest time without one after write `since`."""
        count = len(self.done) + 20
        wait_for("writes through the API server", lambda: len(self.done) >= count)
        times = [at for at, _, _ in self.done[max(since - 1, 0) :]]
        return max(later - earlier for earlier, later in pairwise(times))


def add_keys(members: Cluster, count: int) -> None:
    def txn(first: int) -> None:
        keys = (f"/bulk/{n:09}".encode() for n in range(first, min(first + KEYS_PER_TXN, count)))
        puts = [{"request_put": {"key": b64(key), "value": b64(key.ljust(256))}} for key in keys]
        members.v3("kv/txn", success=puts)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(txn, range(0, count, KEYS_PER_TXN)))


def state(kube: ControlPlane, members: Cluster) -> dict[str, Any]:
    """What must not change: objects with their resource versions, a lease, and the added keys."""
    lease = members.v3("lease/timetolive", ID=LEASE, keys=True)
    return {
        "objects": [kube.items(f"{path}?labelSelector=kept") for path in BOTH],
        "lease": (lease["grantedTTL"], lease["keys"], int(lease["TTL"]) > 0),
        "keys": int(members.v3("kv/range", **BULK, count_only=True).get("count", 0)),
    }


def check(kube: ControlPlane, members: Cluster, writer: Writer, before: dict[str, Any]) -> None:
    done = [(name, version) for _, name, version in writer.done]
    versions = [version for _, version in done]
    assert_increasing("resource versions", versions)
    stored = {one["metadata"]["name"]: rv(one) for one in kube.items(DIRECT)}
    assert_kept("the API server", dict(done), stored)
    same("state", state(kube, members), before)
    # From the history, since the API server does not cache secrets.
    with kube.watch(DIRECT, versions[0]) as stream:
        seen = set()
        while versions[-1] not in seen:
            seen.add(rv(json.loads(stream.readline())["object"]))
    same("missed events", set(versions[1:]) - seen, set())


def run(kube: ControlPlane, members: Cluster, keys: int, pause: float | None) -> None:
    add_keys(members, keys)
    kube.start_apiserver("0")
    kube.kubectl("create", "namespace", "t")
    for path in BOTH:
        for n in range(20):
            one = resource(f"kept{n}", n)
            one["metadata"]["labels"] = {"kept": "yes"}
            kube.api("POST", path, one)
    members.v3("lease/grant", ID=LEASE, TTL=3600)
    members.v3("kv/put", key=b64(b"leased"), lease=LEASE)
    before, writer = state(kube, members), Writer(kube)
    same("added keys", before["keys"], keys)
    writer.longest_gap(0)

    def report(what: str, since: int, stopped: float) -> None:
        figure(f"{keys} keys, {what}: from stopped to serving, s", time.monotonic() - stopped)
        figure(f"{keys} keys, {what}: longest time without a write, s", writer.longest_gap(since))
        figure(f"{keys} keys, {what}: peak memory of a member, MiB", peak_memory_mib(members))
        check(kube, members, writer, before)

    since = len(writer.done)
    if pause:
        # Each member has that long to see writes that the one before it misses.
        for node in members.nodes:
            members.stop(node, how=SIGKILL)
            time.sleep(pause)
    else:
        members.stop(*members.nodes, how=SIGKILL)
    stopped = time.monotonic()
    members.program = our_program("gryadka-etcd")
    members.start_all()
    report("to gryadka-etcd", since, stopped)

    since, snapshot = len(writer.done), members.directory / "snapshot.db"
    with writer.writing:
        stopped = time.monotonic()
        save_last_snapshot(members, snapshot)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda node: offline(members, node, "restore", snapshot), members.nodes))
    members.program = etcd_program("etcd")
    members.start_all()
    report("back to etcd", since, stopped)
    assert kube.running["kube-apiserver"].poll() is None, "the API server exited"


def save_last_snapshot(members: Cluster, snapshot: Path) -> None:
    """The leader stops last, so that it has every entry of the others."""
    leader = members.leader()
    members.stop(*(node for node in members.nodes if node != leader), how=SIGTERM)
    members.stop(leader, how=SIGTERM)
    offline(members, leader, "save", snapshot)


def offline(members: Cluster, node: int, verb: str, snapshot: Path) -> None:
    status = members.run(node, our_program("gryadka-etcd"), "snapshot", verb, snapshot)
    assert status == 0, f"snapshot {verb} has failed; see {members.log(node)}"


def peak_memory_mib(members: Cluster) -> float:
    """Of the largest member."""
    return max(peak_mib(process.pid) for process in members.processes.values())


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("binaries", type=Path)
    parser.add_argument("--keys", type=int, default=0)
    parser.add_argument("--one-by-one", action="store_true")
    options = parser.parse_args()
    with (
        workspace() as directory,
        Cluster("etcd", directory, program=etcd_program("etcd")) as members,
        closing(ControlPlane(members, options.binaries, None)) as kube,
    ):
        run(kube, members, options.keys, 2 if options.one_by_one else None)


if __name__ == "__main__":
    main()
