"""Compares the CPU time of backup and restore with etcd's snapshot, on the same keys."""

import argparse
from base64 import b64encode
from collections import defaultdict
from itertools import islice
from pathlib import Path
from statistics import median

from cluster import Cluster, etcd_program
from harness import figure, workspace
from speed.bulk import Cost, gryadkactl, measure, pairs, write_lines

GOALS = {"backup": 1.5, "restore": 3}
SUBJECTS = [("raft", "v2"), ("raft", "v3"), ("caspaxos", "v2")]
MAX_TXN_OPERATIONS = 128


def fill(etcd: Cluster, count: int) -> None:
    encoded = (
        [b64encode(text.encode()).decode() for text in pair] for pair in pairs(count)
    )
    puts = ({"requestPut": {"key": key, "value": value}} for key, value in encoded)
    while operations := list(islice(puts, MAX_TXN_OPERATIONS)):
        etcd.v3("kv/txn", success=operations)


def write_backups(etcd: Cluster, directory: Path, count: int) -> None:
    """Writes the files `v2` and `v3`, each with all keys in that keyspace."""
    gryadkactl(etcd, "import-etcd", etcd.urls[0], "--output", directory / "v3")
    write_lines(directory / "lines", count)
    with Cluster("raft", directory, size=1) as store:
        gryadkactl(store, "del", "probe")
        gryadkactl(store, "restore", "--lines", directory / "lines")
        gryadkactl(store, "backup", directory / "v2")


def etcd_round(etcd: Cluster, number: int) -> dict[str, Cost]:
    snapshot = (etcd_program("etcdctl"), f"--endpoints={etcd.urls[0]}", "snapshot")
    backup = measure(etcd, *snapshot, "save", "saved")
    restore = measure(
        etcd, *snapshot, "restore", "saved", f"--data-dir=restored-{number}"
    )
    # It runs offline, so the running server takes no part.
    restore.nodes_cpu_seconds = 0
    return {"backup": backup, "restore": restore}


def own_round(kind: str, file: Path, count: int) -> dict[str, Cost]:
    with Cluster(kind, file.parent, size=1) as store:
        gryadkactl(store, "del", "probe")
        restore, backup = (
            gryadkactl(store, "restore", file),
            gryadkactl(store, "backup", "saved"),
        )
    assert backup.output == f"{count} keys\n", backup.output
    return {"backup": backup, "restore": restore}


def report(rounds: dict[str, list[dict[str, Cost]]]) -> None:
    def total(name: str, step: str) -> float:
        return median(
            it[step].tool_cpu_seconds + it[step].nodes_cpu_seconds
            for it in rounds[name]
        )

    for step, goal in GOALS.items():
        for name, costs in rounds.items():
            figure(f"{step}, {name}: CPU seconds", total(name, step))
            figure(
                f"{step}, {name}: in the tool",
                median(it[step].tool_cpu_seconds for it in costs),
            )
            if name != "etcd":
                figure(
                    f"{step}, {name}: times etcd's",
                    total(name, step) / total("etcd", step),
                    goal,
                )


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--keys", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    rounds: dict[str, list[dict[str, Cost]]] = defaultdict(list)
    with workspace() as directory, Cluster("etcd", directory, size=1) as etcd:
        fill(etcd, options.keys)
        write_backups(etcd, directory, options.keys)
        for number in range(options.rounds):
            rounds["etcd"].append(etcd_round(etcd, number))
            for kind, api in SUBJECTS:
                rounds[f"{kind} {api}"].append(
                    own_round(kind, directory / api, options.keys)
                )
    report(rounds)


if __name__ == "__main__":
    main()
