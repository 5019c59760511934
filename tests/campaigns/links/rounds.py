"""Rounds of reads and writes on links whose delay, loss and bandwidth are random."""

import argparse
import itertools
import json
import math
import os
import random
import shutil
import statistics
import subprocess
import threading
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from cluster import KINDS
from harness import figure, say, wait_for, workspace
from links.scenes import SCENES
from links.wan import Link, Wan
from links.wan_cluster import VOTERS, Failed, WanCluster

PHASES, PHASE_SECONDS = 2, 5
MAX_VALUE_BYTES = 1 << 20


@dataclass
class Result:
    kind: str
    requests: Counter[tuple[str, bool]] = field(default_factory=Counter)
    is_linearizable: bool = False
    # From the last response until every member has served the newest values.
    catch_up_seconds: float = math.inf


def log_uniform(dice: random.Random, low: float, high: float) -> float:
    """Each end of the range is drawn more often than the values between."""
    return min(high, max(low, math.exp(dice.uniform(math.log(low / 1.5), math.log(high * 1.5)))))


def draw_link(dice: random.Random) -> Link:
    loss = dice.choice([0, 0, 0.005, 0.02])
    return Link(log_uniform(dice, 0.005, 0.5), loss, log_uniform(dice, 1e6, 1e8))


class Clients:
    """Each value is a unique number with padding, whose length the value states too."""

    def __init__(self, cluster: WanCluster, result: Result) -> None:
        self.cluster, self.result = cluster, result
        self.history: list[dict[str, object]] = []
        self.numbers = itertools.count(1)
        self.is_over = threading.Event()

    def run(self, site: int, key: str, dice: random.Random) -> None:
        is_first = True
        while not self.is_over.is_set():
            size = int(log_uniform(dice, 20_000, MAX_VALUE_BYTES)) if key == "large" else 20
            self.request(site, key, size if is_first or dice.random() < 0.5 else None)
            is_first = False
            self.is_over.wait(dice.uniform(0.05, 0.5))

    def request(self, site: int, key: str, size: int | None) -> bool:
        """Writes a value of this size, or reads."""
        process = next(self.numbers)
        operation = {"process": process, "f": "write" if size else "read", "key": key}
        value = process if size else None
        self.history.append({**operation, "type": "invoke", "value": value})
        try:
            if size:
                self.cluster.put(site, key, f"{process}-{size}-".ljust(size, "v"))
            elif text := self.cluster.get(site, key):
                value, length = map(int, text.split("-")[:2])
                assert len(text) == length, f"a value of {length} bytes came back with {len(text)}"
            ending = "ok"
        except Failed as error:
            ending = "info" if size else "fail"
            with (self.cluster.directory / "errors.log").open("a") as log:
                log.write(f"{time.strftime('%T')} {operation} at {site}, {size} bytes: {error}\n")
        self.history.append({**operation, "type": ending, "value": value})
        self.result.requests["large" if key == "large" else "small", ending == "ok"] += 1
        return ending == "ok"


def run_round(kind: str, seed: int, parent: Path, porcupine: Path) -> Result:
    dice, result, directory = random.Random(seed), Result(kind), parent / f"{kind}-{seed}"
    is_odd = seed % 2 == 1
    with Wan(len(VOTERS), is_odd) as wan, WanCluster(kind, wan, directory, is_odd) as cluster:
        clients = Clients(cluster, result)
        work = [*itertools.product(VOTERS, "ab"), (dice.choice(VOTERS), "large")]
        phases = [{pair: draw_link(dice) for pair in wan.pairs()} for _ in range(PHASES)]
        with ThreadPoolExecutor(len(work)) as pool:
            running = []
            for links in phases:
                for pair, link in links.items():
                    wan.set(*pair, link)
                running = running or [
                    pool.submit(clients.run, *it, random.Random(dice.random())) for it in work
                ]
                time.sleep(PHASE_SECONDS)
            clients.is_over.set()
            for pair, link in phases[-1].items():
                wan.set(*pair, link._replace(loss=0))
            for client in running:
                client.result()
        result.catch_up_seconds = catch_up(Clients(cluster, Result(kind)), clients)
    result.is_linearizable = is_linearizable(clients.history, directory, porcupine)
    failed = sum(count for (_, is_done), count in result.requests.items() if not is_done)
    links = "; ".join(map(str, phases[-1].values()))
    say(f"{kind} {seed}: {failed} failed, caught up in {result.catch_up_seconds:.1f} s ({links})")
    if result.is_linearizable and result.catch_up_seconds < math.inf and not failed:
        shutil.rmtree(directory)
    return result


def catch_up(last: Clients, earlier: Clients) -> float:
    """Each member must take a write, and then show the newest value of every key."""
    last.history, last.numbers, began = earlier.history, earlier.numbers, time.monotonic()

    def serve(site: int) -> None:
        wait_for("a write", lambda: last.request(site, f"last{site}", 20))
        for key in ["a", "b", "large"]:
            wait_for("a read", lambda key=key: last.request(site, key, None))

    try:
        with ThreadPoolExecutor(len(VOTERS)) as pool:
            list(pool.map(serve, VOTERS))
    except TimeoutError:
        return math.inf
    return time.monotonic() - began


def is_linearizable(history: list[dict[str, object]], directory: Path, porcupine: Path) -> bool:
    """Our checker and Porcupine must both accept it, and both reject it with a stale read added."""
    checkers = [[Path(os.environ["GRYADKA_BIN"]) / "perseus", "check"], [porcupine]]

    def all_exit_with(status: int, name: str, events: list[dict[str, object]]) -> bool:
        file = directory / name
        file.write_text("".join(json.dumps(event) + "\n" for event in events))
        runs = [subprocess.run([*it, file], capture_output=True, check=False) for it in checkers]
        for run in runs:
            if run.returncode != status:
                say(f"{run.args} exits with {run.returncode}: {(run.stdout + run.stderr).decode()}")
        return all(run.returncode == status for run in runs)

    written = next((it for it in history if (it["f"], it["type"]) == ("write", "ok")), None)
    if written:
        read = {"process": 0, "f": "read", "key": written["key"], "value": None}
        stale = [*history, {**read, "type": "invoke"}, {**read, "type": "ok"}]
        assert all_exit_with(1, "stale.jsonl", stale), "a checker overlooks a stale read"
    return all_exit_with(0, "history.jsonl", history)


def try_checkers(directory: Path, porcupine: Path) -> None:
    """Fails before the first round unless both tell a good history from one with a stale read."""
    write = {"process": 1, "f": "write", "key": "a", "value": 1}
    history = [{**write, "type": "invoke"}, {**write, "type": "ok"}]
    assert is_linearizable(history, directory, porcupine), "a checker rejects a single write"


def catch_up_goal(kind: str, of_all_kinds: list[Result]) -> float | None:
    """CASPaxos may take twice as long as Raft does on the same links."""
    on_raft = [it.catch_up_seconds for it in of_all_kinds if it.kind == "raft"]
    return 2 * max(on_raft) if kind == "caspaxos" and on_raft else None


def report(kind: str, of_all_kinds: list[Result]) -> bool:
    results = [it for it in of_all_kinds if it.kind == kind]
    goal = None if kind == "etcd" else 0
    violations = sum(not it.is_linearizable for it in results)
    times = [it.catch_up_seconds for it in results]
    figure(f"{kind}: histories of {len(results)} that are not linearizable", violations, goal)
    figure(f"{kind}: rounds in which a member did not catch up", times.count(math.inf), goal)
    figure(f"{kind}: median time to catch up, s", statistics.median(times))
    figure(f"{kind}: longest time to catch up, s", max(times), catch_up_goal(kind, of_all_kinds))
    requests = sum((it.requests for it in results), Counter[tuple[str, bool]]())
    for size in ["small", "large"]:
        figure(f"{kind}: requests with {size} values that succeeded", requests[size, True])
        figure(f"{kind}: requests with {size} values that did not", requests[size, False])
    return kind == "etcd" or violations + times.count(math.inf) == 0


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("porcupine", type=Path)
    parser.add_argument("--rounds", type=int, default=100)
    parser.add_argument("--first", type=int, default=0)
    parser.add_argument("--jobs", type=int, default=6)
    parser.add_argument("--kinds", type=lambda it: it.split(","), default=KINDS)
    parser.add_argument("--scenes", nargs="*", choices=list(SCENES))
    options = parser.parse_args()
    with workspace() as directory:
        if options.scenes is not None:
            for name, kind in itertools.product(options.scenes or SCENES, options.kinds):
                SCENES[name](kind, directory / f"{name}-{kind}")
            return
        try_checkers(directory, options.porcupine)
        seeds = range(options.first, options.first + options.rounds)
        with ProcessPoolExecutor(options.jobs) as pool:
            runs = itertools.product(seeds, options.kinds)
            common = (directory, options.porcupine)
            running = [pool.submit(run_round, kind, seed, *common) for seed, kind in runs]
            results = [it.result() for it in running]
        verdicts = [report(kind, results) for kind in options.kinds]
        assert all(verdicts), "a round has failed"


if __name__ == "__main__":
    main()
