"""How soon five members with TLS serve again after they were starved of CPU time."""

import sys
import time
from argparse import ArgumentParser
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import median
from tempfile import mkdtemp

from cluster import KINDS, Cluster, etcd_program, our_program
from harness import b64, figure, say, workspace
from overload.cgroups import own_cgroup

STARVED_PERCENT, RETURNED_PERCENT = 1, 8
STARVED_SECONDS = 15
LONGEST_SECONDS = 60
PERIOD_US = 100_000


@contextmanager
def cpu_group(parent: Path) -> Iterator[Path]:
    group = Path(mkdtemp(prefix="gryadka-starved-", dir=parent))
    try:
        yield group
    finally:
        group.rmdir()


def limit(group: Path, percent: int) -> None:
    files = [it for it in (group / "cpu.max", group / "cpu.cfs_quota_us") if it.exists()]
    if not files:
        sys.exit(f"the children of {group.parent} have no CPU controller; pass --cgroup")
    files[0].write_text(str(PERIOD_US * percent // 100))


def opened_connections() -> int:
    """Counts those of the whole network namespace."""
    lines = Path("/proc/net/snmp").read_text().splitlines()
    names, values = (line.split() for line in lines if line.startswith("Tcp:"))
    return int(values[names.index("ActiveOpens")])


def writes(cluster: Cluster) -> bool:
    if cluster.program:
        return cluster.call(0, "kv/put", key=b64(b"k")) is not None
    return cluster.writes(0, "v")


def recover(kind: str, directory: Path, group: Path) -> tuple[float, int]:
    """Returns the seconds until a write succeeded, and the connections opened meanwhile."""
    program = {"etcd": etcd_program("etcd"), "raft": our_program("gryadka-etcd")}.get(kind)
    with Cluster(kind, directory, size=5, program=program, has_tls=True) as cluster:
        time.sleep(5)
        for process in cluster.processes.values():
            (group / "cgroup.procs").write_text(str(process.pid))
        try:
            limit(group, STARVED_PERCENT)
            time.sleep(STARVED_SECONDS)
            limit(group, RETURNED_PERCENT)
            began, before = time.monotonic(), opened_connections()
            while not writes(cluster) and time.monotonic() - began < LONGEST_SECONDS:
                time.sleep(0.2)
            return time.monotonic() - began, opened_connections() - before
        finally:
            limit(group, 100)


def main() -> None:
    parser = ArgumentParser()
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--cgroup", type=Path, default=own_cgroup("cpu"))
    options = parser.parse_args()
    results: dict[str, list[tuple[float, int]]] = {kind: [] for kind in KINDS}
    with workspace() as directory, cpu_group(options.cgroup) as group:
        for kind in KINDS * options.rounds:
            seconds, connections = recover(kind, directory, group)
            say(f"{kind}: {seconds:.1f} s, {connections} connections")
            results[kind].append((seconds, connections))
    medians = {kind: median(seconds for seconds, _ in results[kind]) for kind in KINDS}
    for kind in KINDS:
        goal = None if kind == "etcd" else 2 * medians["etcd"]
        figure(f"{kind}: seconds until a write succeeds", medians[kind], goal)
        figure(f"{kind}: connections opened", median(count for _, count in results[kind]))


if __name__ == "__main__":
    main()
