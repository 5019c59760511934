"""Runs each event on etcd and on gryadka, and compares what it costs a steady client."""

import argparse
import math
import multiprocessing
import os
import shutil
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median

from containers import run
from harness import figure, say, workspace
from ordinary_events.events import EVENTS
from ordinary_events.sites import CaspaxosSite, EtcdSite
from ordinary_events.trial import Trial
from ordinary_events.verdicts import Outcome, Verdict, judge

SYSTEMS = ["raft", "caspaxos"]
VARIANTS = ["alone", "one-down"]


@dataclass
class Row:
    event: str
    variant: str
    # The trials of each system, and of etcd.
    outcomes: dict[str, list[Outcome]] = field(default_factory=dict)

    def verdict(self, system: str) -> Verdict:
        event = EVENTS[self.event]
        allowance = event.alone if self.variant == "alone" else event.one_down
        return judge(self.outcomes[system], self.outcomes["etcd"], allowance)


def run_trial(row: Row, system: str, directory: Path, options: argparse.Namespace) -> Outcome:
    """Needs a process of its own, which it moves into new namespaces."""
    os.unshare(os.CLONE_NEWNET | os.CLONE_NEWNS)
    run("mount --make-rprivate /")
    run("ip link set lo up")
    directory.mkdir()
    event = EVENTS[row.event]
    site = CaspaxosSite(directory) if system == "caspaxos" else EtcdSite(system, directory, event.quota)
    with site:
        site.add_users()
        trial = Trial(site, options.client, options.victim == "leader")
        return trial.run(event.happen, row.variant == "one-down")


def measure(row: Row, parent: Path, options: argparse.Namespace) -> None:
    def add_trial(system: str) -> None:
        outcomes = row.outcomes.setdefault(system, [])
        name = f"{row.event}-{row.variant}-{system}-{len(outcomes) + 1}"
        with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as process:
            outcome = process.submit(run_trial, row, system, parent / name, options).result()
        outcomes.append(outcome)
        stuck = f"; not recovered: {', '.join(outcome.stuck)}" if outcome.stuck else ""
        say(f"{name}: requests failed for {outcome.failing_seconds:.2f} s{stuck}")

    systems = [it for it in options.systems if it == "raft" or not EVENTS[row.event].quota]
    for system in ["etcd", *systems] if systems else []:
        add_trial(system)
    doubtful = [it for it in systems if row.verdict(it).is_too_slow and not row.verdict(it).is_stuck]
    for system in ["etcd", *doubtful] * options.repeats if doubtful else []:
        add_trial(system)


def report(row: Row) -> bool:
    """Prints the row's figures, and returns whether it holds."""
    holds = True
    for system, outcomes in row.outcomes.items():
        what = f"{row.event}, {row.variant}, {system}"
        if system == "etcd":
            figure(f"{what}: requests fail, s", median(it.failing_seconds for it in outcomes))
            figure(f"{what}: needs an operator", all(it.stuck for it in outcomes))
            continue
        verdict = row.verdict(system)
        if verdict.excused_by:
            say(f"{what} is an exception: {verdict.excused_by}")
            what += " (exception)"
        most_seconds = verdict.most_seconds if math.isfinite(verdict.most_seconds) else None
        figure(f"{what}: requests fail, s", verdict.seconds, most_seconds)
        figure(f"{what}: needs an operator", verdict.needs_operator, None if verdict.may_need_operator else 0)
        holds &= not (verdict.is_too_slow or verdict.is_stuck)
    return holds


def main() -> None:
    parser = argparse.ArgumentParser(prog="bin/campaign ordinary-events")
    parser.add_argument("client", type=Path)
    parser.add_argument("--events", nargs="+", choices=EVENTS, default=list(EVENTS))
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=SYSTEMS)
    parser.add_argument("--variants", nargs="+", choices=VARIANTS, default=VARIANTS)
    parser.add_argument("--victim", choices=["leader", "follower"], default="leader")
    parser.add_argument("--repeats", type=int, default=2)
    parser.add_argument("--jobs", type=int, default=5)
    parser.add_argument("--logs", type=Path)
    options = parser.parse_args()
    if options.jobs < 1 or options.repeats < 0:
        parser.error("--jobs must be positive, and --repeats must not be negative")
    if "raft" not in options.systems and all(EVENTS[it].quota for it in options.events):
        parser.error("CASPaxos has no quota, so none of these events applies to it")
    rows = [Row(event, variant) for event in EVENTS for variant in VARIANTS]
    rows = [it for it in rows if it.event in options.events and it.variant in options.variants]
    with workspace() as directory:
        with ThreadPoolExecutor(options.jobs) as pool:
            measured = [(row, pool.submit(measure, row, directory, options)) for row in rows]
        if options.logs:
            shutil.copytree(directory, options.logs, dirs_exist_ok=True)
        failed = []
        for row, future in measured:
            if error := future.exception():
                say(f"{row.event}, {row.variant} was not measured: {error!r}{error.__cause__ or ''}")
            if error or not report(row):
                failed.append(f"{row.event}, {row.variant}")
        assert not failed, f"these rows do not hold: {'; '.join(failed)}"


if __name__ == "__main__":
    main()
