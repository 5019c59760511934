"""Runs the Kubernetes checks on a fresh cluster for each scenario."""

import argparse
import http.client
import subprocess
import time
from contextlib import ExitStack, closing
from pathlib import Path

from cluster import Cluster
from harness import figure, say, workspace
from kube.checks import CHECKS
from kube.leader_kills import count_errors
from kube.undo import undo_deletion
from kube_control_plane import ControlPlane

SCENARIOS = ["plain", "leader-kill", "mutual-tls", "ten-leader-kills", "undo"]
FAILURES = (
    AssertionError,
    LookupError,
    OSError,
    ValueError,
    http.client.HTTPException,
    subprocess.SubprocessError,
)


def count_passed(kube: ControlPlane) -> int:
    passed = 0
    for check in CHECKS:
        began = time.monotonic()
        try:
            verdict, note = "PASS", check(kube) or ""
            passed += 1
        except FAILURES as error:
            verdict, note = "FAIL", repr(error)[:400]
        say(f"{verdict} {check.__name__} ({time.monotonic() - began:.1f} s) {note}")
        if not passed:
            break  # The apiserver did not start.
    return passed


def run(kind: str, scenario: str, directory: Path, binaries: Path) -> int:
    """Returns the number of failed checks."""
    if scenario == "ten-leader-kills":
        return count_errors(kind, directory, binaries)
    if scenario == "undo":
        return undo_deletion(kind, directory, binaries)
    with (
        Cluster(kind, directory, mutual_tls=scenario == "mutual-tls") as store,
        ExitStack() as faults,
    ):

        def kill_leader() -> None:
            """It stays down for the remaining checks."""
            faults.enter_context(store.killed(store.leader()))

        fault = kill_leader if scenario == "leader-kill" else None
        with closing(ControlPlane(store, binaries, fault)) as kube:
            failed = len(CHECKS) - count_passed(kube)
    figure(f"{kind}, {scenario}: failed Kubernetes checks of {len(CHECKS)}", failed, 0)
    return failed


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("binaries", type=Path)
    parser.add_argument("--stores", nargs="+", choices=["raft", "etcd"], default=["raft"])
    parser.add_argument("--scenarios", nargs="+", choices=SCENARIOS, default=SCENARIOS)
    options = parser.parse_args()
    with workspace() as directory:
        failed = sum(
            run(kind, scenario, directory, options.binaries)
            for kind in options.stores
            for scenario in options.scenarios
        )
        assert not failed, f"{failed} checks failed"


if __name__ == "__main__":
    main()
