"""Runs the workers of v3_workers while members are killed, paused and cut off."""

import argparse
import itertools
import os
import subprocess
import time
from base64 import b64decode
from pathlib import Path

from cluster import Cluster
from etcd_api.v3_gateway import Server, Watch
from etcd_api.v3_requests import ALL
from etcd_api.v3_verdicts import RECIPES, Event, Reports, violations
from harness import figure, say, wait_for, workspace

# Longer than the TTL of the workers' locks, so that a holder can lose one.
FAULT_SECONDS = 5
PROGRESS = [*(("held", it) for it in RECIPES), ("observed", "election"), ("expired", "lease")]


def stored_history(members: Cluster) -> list[Event]:
    revision = int(members.v3("kv/range", **ALL)["header"]["revision"])
    seen = Watch(Server(members.urls), {**ALL, "start_revision": 1}).until(revision)
    assert seen.keys() == {"created", "events"}, f"the history cannot be read: {seen.keys()}"
    history = [
        (int(it["kv"]["mod_revision"]), it.get("type", "PUT"), b64decode(it["kv"]["key"]).decode())
        for it in seen["events"]
    ]
    assert {it[0] for it in history} >= set(range(2, revision + 1)), "the history lacks a revision"
    return history


def upset(members: Cluster, output: Path, rounds: int) -> list[Event]:
    """Every job must go on after each fault. Returns the history, once every watcher has it."""

    def reports() -> Reports:
        return Reports(output.read_text())

    def wait_for_progress() -> None:
        before = reports()
        for job in PROGRESS:
            count = len(before.of(*job))
            wait_for(f"{job}", lambda job=job, count=count: len(reports().of(*job)) > count, 0.5)

    wait_for_progress()
    faults = [members.killed, members.paused, members.partitioned]
    # The leader, and then a follower.
    for _, fault, offset in itertools.product(range(rounds), faults, [0, 1]):
        with fault((members.leader() + offset) % len(members.nodes)):
            time.sleep(FAULT_SECONDS)
        wait_for_progress()
    [[lease]] = reports().numbers("keeps", "lease")
    assert int(members.v3("lease/timetolive", ID=lease)["TTL"]) > 0, "a renewed lease has expired"
    history = stored_history(members)
    for watcher in [*members.urls, "all"]:
        wait_for(f"watcher {watcher}", lambda it=watcher: history[-1] in reports().events(it), 0.5)
    return history


def run(library: str, worker: list[str], server: Path, rounds: int, parent: Path) -> bool:
    output = parent / f"{library}.txt"
    with Cluster("etcd", parent, program=server) as members, output.open("w") as out:
        process = subprocess.Popen([*worker, *members.urls], stdout=out)
        try:
            history = upset(members, output, rounds)
        finally:
            process.kill()
            process.wait()
    reports = Reports(output.read_text())
    found = list(violations(reports, history, [*members.urls, "all"]))
    for violation in found[:10]:
        say(f"{library}: {violation}")
    for job in [*PROGRESS, ("error",)]:
        figure(f"{library}: reports of '{' '.join(job)}'", len(reports.of(*job)))
    figure(f"{library}: events that each watcher must see", len(history))
    figure(f"{library}: violations in {rounds * 6} faults", len(found), 0)
    return not found


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("installed", type=Path)
    parser.add_argument("java")
    parser.add_argument("--libraries", nargs="+", choices=["go", "jetcd"], default=["go", "jetcd"])
    parser.add_argument("--rounds", type=int, default=5)
    ours = Path(os.environ["GRYADKA_BIN"]) / "gryadka-etcd"
    parser.add_argument("--server", type=lambda it: Path(it).absolute(), default=ours)
    options = parser.parse_args()
    java = options.installed / "java"
    workers = {
        "go": [str(options.installed / "go-worker")],
        "jetcd": [options.java, "-cp", f"{java}/classes:{java}/jars/*", "Worker"],
    }
    with workspace() as directory:
        verdicts = [
            run(it, workers[it], options.server, options.rounds, directory)
            for it in options.libraries
        ]
        assert all(verdicts), "a guarantee was violated"


if __name__ == "__main__":
    main()
