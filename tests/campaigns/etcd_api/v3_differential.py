"""Sends the same seeded requests to a fresh etcd and a fresh three-node Raft cluster.

The reference has one member, because etcd's members diverge after some rejected transactions.
"""

import argparse
import itertools
import json
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

from cluster import Cluster
from etcd_api.v3_gateway import Server, Watch, normalize
from etcd_api.v3_requests import ALL, LEASES, Requests
from harness import b64, figure, say, workspace

MAX_DIFFERENCES = 5


class Stop(Exception):
    """The states have diverged, or enough differences were shown."""


def first_difference(a, b, where=""):
    if isinstance(a, dict) and isinstance(b, dict):
        for key in sorted({*a, *b}):
            if a.get(key) != b.get(key):
                return first_difference(a.get(key), b.get(key), f"{where}.{key}")
    if isinstance(a, list) and isinstance(b, list):
        for i, (x, y) in enumerate(itertools.zip_longest(a, b)):
            if x != y:
                return first_difference(x, y, f"{where}[{i}]")
    return f"{where}: etcd {json.dumps(a)[:200]}, raft {json.dumps(b)[:200]}"


def reject_different_faults(path: str, a: Any, b: Any) -> bool:
    """Of several faults in a request, gryadka names the same as etcd 3.5, unlike later releases."""
    faults = ("future revision", "has been compacted", "lease not found", "key not found")
    is_rejected = all(it.get("message", "").endswith(faults) for it in (a, b))
    return path in ("kv/txn", "kv/put") and is_rejected


class Run(Requests):
    def __init__(self, seed, *servers):
        super().__init__(seed)
        self.seed, self.servers = seed, servers
        self.total = self.different = self.events = 0
        # etcd 3.7 serves `keys_only` from its index, which has no leases.
        version = servers[0].call("maintenance/status", {})["version"]
        self.keys_only_has_lease = not version.startswith("3.7.")
        self.checks_puts_first = version.startswith("3.5.")

    def judge(self, path, request, a, b):
        self.total += 1
        if a == b and "broken" not in a:
            return
        if not self.checks_puts_first and reject_different_faults(path, a, b):
            return
        self.different += 1
        where = f"seed {self.seed} #{self.total} {path}"
        state = f"revision {self.revision}, compacted {self.compacted}"
        shown = {"request": request, "etcd": a, "raft": b}
        details = "".join(f"\n  {name}: {json.dumps(it)[:900]}" for name, it in shown.items())
        say(f"DIFF {where} ({state}) at {first_difference(a, b)}{details}")
        if self.different >= MAX_DIFFERENCES or "broken" in a:
            raise Stop

    def both(self, path, request):
        responses = (server.call(path, request) for server in self.servers)
        a, b = (normalize(path, request, it, self.keys_only_has_lease) for it in responses)
        self.judge(path, request, a, b)
        self.revision = max(self.revision, int(a.get("header", {}).get("revision", 0)))
        return a

    def audit(self):
        before = self.different
        self.live = self.both("kv/range", ALL).get("kvs", [])
        if self.different > before:
            raise Stop

    def write(self):
        path, make = self.pick(
            *[("kv/put", self.put), ("kv/txn", self.txn)] * 3, ("kv/deleterange", self.delete_range)
        )
        self.both(path, make())

    def read(self):
        self.both("kv/range", self.range())

    def compact(self):
        revision = max(1, self.some_revision())
        if "header" in self.both("kv/compaction", {"revision": str(revision), "physical": True}):
            self.compacted = revision

    def lease(self):
        lease = {"ID": str(self.pick(*LEASES))}
        old = self.pick("", "", "kv/")  # the gateway has two paths for these
        self.both(
            *self.pick(
                *[("lease/grant", lease | {"TTL": self.pick("3600", 7200)})] * 3,
                (old + "lease/revoke", lease),
                (old + "lease/leases", {}),
                ("lease/keepalive", lease),
                (old + "lease/timetolive", lease | self.flags(keys=0.8)),
            )
        )

    def watch(self):
        request = (self.span(0.25) or ALL) | self.flags(prev_kv=0.6)
        if self.chance(0.8):
            start = max(0, min(self.some_revision(), self.revision + 2))
            if self.compacted > 1 and self.chance(0.25):
                start = self.compacted + self.pick(-1, -1, 0, 1)
            if start == self.compacted:
                start += 1  # older etcd loses a delete made at the compacted revision
            request["start_revision"] = str(start)
        if self.chance(0.3):
            request["filters"] = [self.pick("NOPUT", "NODELETE")]
        if self.chance(0.2):
            request["watch_id"] = "7"
        watches = [Watch(server, request) for server in self.servers]
        for _ in range(self.pick(0, 2, 5)):
            self.write()
        # The watch is read up to a last change that it must see.
        for path in ("kv/put", "kv/put", "kv/deleterange"):
            self.both(path, {"key": request["key"]})
        self.judge_watches(
            request, watches, self.revision - (request.get("filters") == ["NODELETE"])
        )

    def judge_watches(self, request, watches, revision):
        a, b = (watch.until(revision) for watch in watches)
        self.events += len(a["events"])
        self.judge("watch", request, a, b)

    def limits(self):
        for count in (128, 129):
            self.both(
                "kv/txn",
                {"success": [{"request_put": {"key": b64(b"n%d" % i)}} for i in range(count)]},
            )
        self.both("kv/deleterange", {"key": b64(b"n"), "range_end": b64(b"o")})
        for size in (1_500_000, 1_600_000):
            self.both("kv/put", {"key": b64(b"big"), "value": b64(self.random.randbytes(size))})
        self.both("kv/deleterange", {"key": b64(b"big"), "prev_kv": True})
        self.both("lease/grant", {"ID": "98", "TTL": "9000000001"})
        self.both("lease/grant", {"TTL": "3600"})

    def expiry(self):
        self.both("lease/grant", {"ID": "99", "TTL": "4"})
        for key in (b"t2", b"t1", b"t3"):
            self.both("kv/put", {"key": b64(key), "lease": "99"})
        self.both("kv/put", {"key": b64(b"t3")})  # leaves the lease
        request = ALL | {"prev_kv": True, "start_revision": str(self.revision + 1)}
        watches = [Watch(server, request) for server in self.servers]
        time.sleep(1.5)
        self.audit()
        self.judge_watches(request, watches, self.revision + 1)
        self.audit()
        self.both("lease/timetolive", {"ID": "99"})

    def run(self, count):
        steps = {
            self.write: 48,
            self.read: 30,
            self.lease: 10,
            self.audit: 7,
            self.watch: 4,
            self.compact: 1,
        }
        for _ in range(count):
            self.random.choices(list(steps), steps.values())[0]()
        self.limits()
        self.expiry()


def compare(steps: int, releases: list[Path], parent: Path, seed: int) -> Run:
    directory = parent / f"seed-{seed}"
    directory.mkdir()
    release = releases[seed % len(releases)]
    with Cluster("etcd", directory, program=release / "etcd", size=1) as etcd, Cluster("raft", directory) as raft:
        run = Run(seed, Server(etcd.urls), Server(raft.urls))
        with suppress(Stop):
            run.run(steps)
    equal = f"{run.total - run.different} of {run.total} equal"
    say(f"seed {seed} with {release}: {equal}, {run.events} watch events")
    if not run.different:
        shutil.rmtree(directory)
    return run


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("releases", type=Path, nargs="+")
    for name, default in {"first": 1, "seeds": 100, "steps": 2000, "jobs": 3}.items():
        parser.add_argument(f"--{name}", type=int, default=default)
    options = parser.parse_args()
    seeds = range(options.first, options.first + options.seeds)
    with workspace() as directory, ThreadPoolExecutor(options.jobs) as pool:
        runs = list(pool.map(partial(compare, options.steps, options.releases, directory), seeds))
        failed = [run.seed for run in runs if run.different]
        figure("v3 responses compared", sum(run.total for run in runs))
        figure("v3 watch events compared", sum(run.events for run in runs))
        figure(f"seeds with a difference, of {len(runs)}", len(failed), 0)
        assert not failed, f"seeds {failed} differ; replay one with --first SEED --seeds 1"


if __name__ == "__main__":
    main()
