"""Plain PUT and GET on this build and on the previous release, in alternating rounds.

Every node gets the same number of connections and its own keys, so the result does not depend
on which node leads. Ratios are medians over pairs of adjacent rounds.
"""

import argparse
import itertools
import subprocess
from pathlib import Path
from statistics import median
from typing import NamedTuple

from cluster import NODES, Cluster, url
from harness import figure, say, workspace
from speed.sockets import put_all

APIS = {"raw": "/", "v2": "/v2/keys/"}
BODY = "value=" + "x" * 64
KEYS_PER_NODE = 1000
GOAL_PERCENT = 5


class Round(NamedTuple):
    per_second: float
    cpu_microseconds: float


def measure(store: Cluster, method: str, api: str, seconds: int) -> Round:
    script = str(Path(__file__).with_suffix(".lua"))
    wrk = ["wrk", "-t1", "-c16", f"-d{seconds}", "-s", script]
    rest = [str(KEYS_PER_NODE), *([BODY] if method == "PUT" else [])]
    cpu = store.cpu_seconds()
    clients = [
        subprocess.Popen(
            [*wrk, url(port), "--", method, f"{APIS[api]}plain/{node}/", *rest],
            stdout=subprocess.PIPE,
        )
        for node, port in enumerate(store.ports)
    ]
    total, rate = 0, 0.0
    for client in clients:
        requests, microseconds, errors = map(int, client.communicate()[0].split()[-3:])
        assert not errors, f"{store.binaries}: {errors} of {requests} {method} requests failed"
        total += requests
        rate += requests / microseconds * 1e6
    return Round(rate, (store.cpu_seconds() - cpu) / total * 1e6)


def report(what: str, before: list[Round], after: list[Round]) -> None:
    for name, rounds in (("before", before), ("after", after)):
        results = ", ".join(f"{rate:.0f}/s {cpu:.1f} us" for rate, cpu in rounds)
        say(f"{what}, {name}: {results}")
    pairs = list(zip(before, after, strict=True))
    lost = median(1 - new.per_second / old.per_second for old, new in pairs)
    added = median(new.cpu_microseconds / old.cpu_microseconds - 1 for old, new in pairs)
    figure(f"{what}: throughput lost, %", lost * 100, GOAL_PERCENT)
    figure(f"{what}: server CPU per request added, %", added * 100, GOAL_PERCENT)


def compare(old: Cluster, new: Cluster, options: argparse.Namespace) -> None:
    for store, node in itertools.product((old, new), NODES):
        put_all([store.ports[node]], [f"plain/{node}/{n}" for n in range(KEYS_PER_NODE)], BODY)
    for api, method in itertools.product(APIS, ("PUT", "GET")):
        rounds: dict[Cluster, list[Round]] = {old: [], new: []}
        for number in range(options.rounds):
            for store in (new, old) if number % 2 else (old, new):
                rounds[store].append(measure(store, method, api, options.seconds))
        report(f"{new.kind}: {api} {method}", rounds[old], rounds[new])


def main() -> None:
    kinds = ["raft", "caspaxos"]
    parser = argparse.ArgumentParser()
    parser.add_argument("--before", type=Path, required=True)
    parser.add_argument("--stores", nargs="+", choices=kinds, default=kinds)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=1)
    options = parser.parse_args()
    with workspace() as directory:
        for kind in options.stores:
            with Cluster(kind, directory, options.before) as old, Cluster(kind, directory) as new:
                compare(old, new, options)


if __name__ == "__main__":
    main()
