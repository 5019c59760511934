"""Sums, lists, backs up and deletes one large directory. The memory goals do not depend on its size."""

import argparse
import json
import time
from contextlib import closing
from pathlib import Path

from cluster import Client, Cluster
from harness import figure, workspace
from speed.bulk import gryadkactl, pairs, write_lines

TOOL_MIB = 96
READ_GROWTH_MIB = 64
# Writes fill a node's caches and the tail of its Raft log.
WRITE_GROWTH_MIB = 256
DU_SECONDS_PER_MILLION_KEYS = 1


def exercise(store: Cluster, lines: Path, count: int) -> None:
    def step(command: str, expected: str, growth_mib: int | None) -> None:
        cost = gryadkactl(store, *command.split())
        assert cost.output == expected, f"{command}: {cost.output[:200]}"
        what = f"{store.kind}, {count:,} keys, {command}"
        figure(f"{what}: seconds", cost.seconds)
        figure(f"{what}: CPU seconds", cost.tool_cpu_seconds + cost.nodes_cpu_seconds)
        figure(f"{what}: tool MiB", cost.tool_mib, TOOL_MIB)
        figure(f"{what}: node growth MiB", cost.node_growth_mib, growth_mib)

    gryadkactl(store, "del", "probe")
    gryadkactl(store, "restore", "--lines", lines)
    step("ls many --limit 1", "many/00000000\n", READ_GROWTH_MIB)
    step("ls many", "".join(f"{key}\n" for key, _ in pairs(count)), READ_GROWTH_MIB)
    step("backup saved", f"{count} keys\n", READ_GROWTH_MIB)
    step("del many --recursive --yes", f"{count} keys deleted\n", WRITE_GROWTH_MIB)
    step("restore saved", f"{count} keys written\n", None)

    status, root = store.request(0, "GET", "")
    assert status == 200 and [node["key"] for node in root["node"]["nodes"]] == [
        "/many"
    ], root
    with closing(Client(store.ports[0], timeout=3600)) as client:
        began = time.monotonic()
        status, body = client.request("DELETE", "many", recursive="true")
        figure(
            f"{store.kind}, {count:,} keys, one DELETE: seconds",
            time.monotonic() - began,
        )
    assert status == 200, body
    assert not gryadkactl(store, "ls").output


def measure_du(store: Cluster, count: int) -> None:
    """Sums v3 keys as one child, and as one child for each key."""
    lines = store.directory / "v3-lines"
    revisions = {"createRevision": 2, "modRevision": 2, "version": 1}
    with lines.open("w") as file:
        file.writelines(json.dumps({"v3Key": key, "value": value, **revisions}) + "\n" for key, value in pairs(count))
    gryadkactl(store, "restore", "--lines", lines, "--merge", "replace")
    for prefix in ("", "many/"):
        cost = gryadkactl(store, "du", prefix, "-w", "json")
        assert json.loads(cost.output)["total"]["keys"] == count, cost.output[-200:]
        what = f"{store.kind}, {count:,} v3 keys, du {prefix!r}"
        figure(f"{what}: seconds", cost.seconds, DU_SECONDS_PER_MILLION_KEYS * max(1, count / 1_000_000))
        figure(f"{what}: node growth MiB", cost.node_growth_mib, READ_GROWTH_MIB)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--nodes", type=int, choices=[1, 3], default=3)
    kinds = ["raft", "caspaxos"]
    parser.add_argument("--stores", nargs="+", choices=kinds, default=kinds)
    parser.add_argument("--only-du", action="store_true")
    options = parser.parse_args()
    with workspace() as directory:
        if "raft" in options.stores:
            with Cluster("raft", directory, size=options.nodes) as store:
                measure_du(store, options.keys)
        if options.only_du:
            return
        write_lines(directory / "lines", options.keys)
        for kind in options.stores:
            with Cluster(kind, directory, size=options.nodes) as store:
                exercise(store, directory / "lines", options.keys)


if __name__ == "__main__":
    main()
