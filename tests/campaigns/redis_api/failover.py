"""Compares our Redis API with Redis Sentinel in the laboratory, with a new cluster for each run."""

import argparse
import json
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import median
from typing import NamedTuple

from harness import figure, say

# The ports that answer Sentinel's commands.
PORTS = {"sentinel": 26379, "caspaxos": 6380, "caspaxos-redis": 6380}
FAULTS = ["kill", "pause", "isolate"]
GAP_SHARE_GOAL = 0.25
# The exit codes of `perseus check`.
VERDICTS = {0: "linearizable", 1: "not linearizable", 3: "undecided"}


class Result(NamedTuple):
    gap: float
    overlaps: int
    grants: int
    unknown: int
    counter: str


def run(target: str, fault: str, out: Path, options: argparse.Namespace) -> Result:
    cluster = options.sentinel if target == "sentinel" else target
    clients = [sys.executable, Path(__file__).with_name("fault.py")]
    arguments = [fault, str(options.seconds), str(PORTS[target]), out]
    command = [options.perseus, "up", cluster, "--", *clients, *arguments]
    ran = subprocess.run(command, capture_output=True, text=True, check=False)
    assert ran.returncode == 0, f"{target}, {fault}: {ran.stderr}"
    command = [options.perseus, "check", out.with_suffix(".jsonl")]
    checked = subprocess.run(command, capture_output=True, text=True, check=False)
    assert checked.returncode in VERDICTS, checked.stderr
    summary = json.loads(out.with_suffix(".json").read_text())
    return Result(**summary, counter=VERDICTS[checked.returncode])


def report(target: str, fault: str, runs: list[Result], sentinel: list[Result] | None) -> bool:
    """Prints the figures, and returns whether the target was safe in all runs."""
    what, none = f"{target}, {fault}", None if target == "sentinel" else 0
    overlapping = sum(each.overlaps > 0 for each in runs)
    wrong = sum(each.counter == VERDICTS[1] for each in runs)
    undecided = sum(each.counter == VERDICTS[3] for each in runs)
    figure(f"{what}: runs with two holders, of {len(runs)}", overlapping, none)
    figure(f"{what}: runs with a non-linearizable counter", wrong, none)
    if undecided:
        figure(f"{what}: runs that the checker could not decide", undecided, none)
    if idle := sum(each.grants == 0 for each in runs):
        figure(f"{what}: runs without a grant during the fault", idle, none)
    gaps = [each.gap * 1e3 for each in runs]
    figure(f"{what}: longest gap, median ms", round(median(gaps)))
    figure(f"{what}: longest gap, maximum ms", round(max(gaps)))
    if sentinel and target != "sentinel":
        share = median(gaps) / median(each.gap * 1e3 for each in sentinel)
        figure(f"{what}: median over Sentinel's", share, GAP_SHARE_GOAL)
    return overlapping + wrong + undecided == 0


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--perseus", required=True)
    parser.add_argument("--sentinel", required=True)
    parser.add_argument("--targets", nargs="+", choices=PORTS, default=["sentinel", "caspaxos"])
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=FAULTS)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=5)
    options = parser.parse_args()
    if options.runs < 1 or options.seconds <= 0:
        parser.error("--runs and --seconds must be positive")
    directory = Path(tempfile.mkdtemp(prefix="campaign-"))
    results: dict[tuple[str, str], list[Result]] = {}
    for number in range(options.runs):
        for fault in options.faults:
            for target in options.targets:
                result = run(target, fault, directory / f"{target}-{fault}-{number}", options)
                say(f"{target}, {fault}: {result._replace(gap=round(result.gap, 3))}")
                results.setdefault((target, fault), []).append(result)
    is_safe = [
        report(target, fault, runs, results.get(("sentinel", fault))) or target == "sentinel"
        for (target, fault), runs in results.items()
    ]
    assert all(is_safe), f"a lock or counter was wrong; the histories are in {directory}"
    shutil.rmtree(directory)
    if control := results.get(("sentinel", "isolate")):
        assert any(each.overlaps for each in control), "the check missed Sentinel's two holders"
        assert any(each.counter == VERDICTS[1] for each in control), "it missed Sentinel's counter"


if __name__ == "__main__":
    main()
