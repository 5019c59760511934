"""Three hosts, one of them far away, run jobs under `gryadkactl lock`. lock-turns.sh has the method."""

import argparse
import random
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from cluster import NODES, Cluster, our_program
from harness import figure, say, workspace
from links.wan import Link, Wan

KINDS = ["caspaxos", "raft"]
FAR_HOST = NODES[-1]
EXIT_HELD = 4


class Job:
    """A job under one lock. It appends its start and its end to a journal that all hosts share."""

    def __init__(self, cluster: Cluster, name: str, seconds: float) -> None:
        self.cluster, self.name, self.seconds = cluster, name, seconds
        self.journal = cluster.directory / f"{name}.journal"
        self.journal.touch()

    def run(self, host: int, *options: str, statuses: tuple[int, ...] = (0,)) -> None:
        script = f'echo start {host} >>"$0"; sleep {self.seconds}; echo end {host} >>"$0"'
        command = [our_program("gryadkactl"), "lock", f"locks/{self.name}", *options]
        command += ["--endpoints", self.cluster.url(host), "--", "sh", "-c", script, self.journal]
        with self.cluster.network(host):
            done = subprocess.run(
                command, stdin=subprocess.DEVNULL, capture_output=True, timeout=120, check=False
            )
        if done.returncode not in statuses:
            # The other hosts go on for a while, so this is reported at once.
            say(f"{self.cluster.kind}, host {host + 1}: {done.stderr.decode().strip()}")
            done.check_returncode()

    def starts(self) -> list[int]:
        """The host of each run so far."""
        lines = self.journal.read_text().splitlines()
        return [int(line.split()[1]) for line in lines if line.startswith("start")]

    def overlaps(self) -> int:
        """The number of runs that started before another had ended."""
        running = overlaps = 0
        for line in self.journal.read_text().splitlines():
            running += 1 if line.startswith("start") else -1
            overlaps += line.startswith("start") and running > 1
        return overlaps


def turns(cluster: Cluster, options: argparse.Namespace) -> None:
    job, began = Job(cluster, "turns", options.job_ms / 1000), time.monotonic()

    def loop(host: int) -> None:
        while len(job.starts()) < options.turns:
            job.run(host)

    with ThreadPoolExecutor(len(NODES)) as pool:
        list(pool.map(loop, NODES))
    starts, name = job.starts(), f"{cluster.kind}, jobs of {options.job_ms} ms"
    # The hosts that still wait at the end get a further turn, even if they have starved until then.
    counts = [starts[: options.turns].count(host) for host in NODES]
    for host, count in enumerate(counts):
        figure(f"{name}: turns of host {host + 1}{' (far)' * (host == FAR_HOST)}", count)
    figure(f"{name}: most less fewest turns", max(counts) - min(counts), max(1, options.turns // 50))
    figure(f"{name}: overlapping jobs", job.overlaps(), 0)
    figure(f"{name}: time per turn, ms", 1000 * (time.monotonic() - began) / len(starts))


def cron(cluster: Cluster, options: argparse.Namespace) -> None:
    job, dice, runs = Job(cluster, "cron", 0), random.Random(options.seed), []

    def start(host: int, delay: float) -> None:
        time.sleep(delay)
        hold = f"{options.hold_ms}ms"
        job.run(host, "--wait", "0s", "--hold-at-least", hold, statuses=(0, EXIT_HELD))

    with ThreadPoolExecutor(len(NODES)) as pool:
        for number in range(options.rounds):
            # The other half of the hold is left for starting the program and reaching a quorum.
            delays = [dice.uniform(0, options.hold_ms / 1000 / 2) for _ in NODES]
            list(pool.map(start, NODES, delays))
            runs.append(len(job.starts()) - sum(runs))
            if runs[-1] != 1:
                skew = ", ".join(f"{delay:.3f}" for delay in delays)
                say(f"{cluster.kind}, round {number + 1}: {runs[-1]} runs after delays of {skew} s")
    name = f"{cluster.kind}, {options.rounds} cron rounds"
    figure(f"{name}: runs of the job", sum(runs))
    figure(f"{name}: rounds without a run", runs.count(0), 0)
    figure(f"{name}: rounds with several runs", sum(count > 1 for count in runs), 0)


PARTS = {"turns": turns, "cron": cron}


def cluster_on(wan: Wan, kind: str, directory: Path) -> Cluster:
    hosts = dict(enumerate(wan.hosts))
    return Cluster(kind, directory, settings={"insecure": True}, hosts=hosts, network=wan.at)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=KINDS)
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=list(PARTS))
    numbers = {"round-trip-ms": 40, "turns": 300, "job-ms": 200, "rounds": 100, "hold-ms": 1000, "seed": 1}
    for name, default in numbers.items():
        parser.add_argument(f"--{name}", type=int, default=default)
    options = parser.parse_args()
    with workspace() as directory, Wan(len(NODES)) as wan, ExitStack() as stack:
        for host in NODES[:-1]:
            wan.set(host, FAR_HOST, Link(options.round_trip_ms / 1000))
        clusters = [stack.enter_context(cluster_on(wan, kind, directory)) for kind in options.kinds]
        with ThreadPoolExecutor(len(clusters)) as pool:
            for part in options.parts:
                for run in [pool.submit(PARTS[part], cluster, options) for cluster in clusters]:
                    run.result()


if __name__ == "__main__":
    main()
