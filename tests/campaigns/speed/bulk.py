"""Generated keys, and the cost of running a tool against a cluster."""

import json
import os
import random
import signal
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from cluster import Cluster
from usage import cpu_seconds, resident_mib

VALUE_BYTES = 100
SAMPLE_SECONDS = 0.02


@dataclass
class Cost:
    """What one run of a tool took."""

    seconds: float
    tool_cpu_seconds: float
    nodes_cpu_seconds: float
    tool_mib: float
    node_growth_mib: float
    output: str


def pairs(count: int) -> Iterator[tuple[str, str]]:
    """Keys in the directory `many`, with random hexadecimal values."""
    values = random.Random(1)
    for number in range(count):
        yield f"many/{number:08}", values.randbytes(VALUE_BYTES // 2).hex()


def write_lines(path: Path, count: int) -> None:
    with path.open("w") as file:
        file.writelines(
            json.dumps({"key": k, "value": v}) + "\n" for k, v in pairs(count)
        )


def nodes_cpu_seconds(store: Cluster) -> float:
    return sum(cpu_seconds(node.pid) for node in store.processes.values())


def ends_with(path: Path, text: bytes) -> bool:
    with path.open("rb") as file:
        file.seek(max(0, path.stat().st_size - len(text)))
        return file.read() == text


def measure(store: Cluster, *command: str | Path, until: bytes = b"") -> Cost:
    """Runs a command that must succeed, and samples its memory and that of the nodes.

    With `until`, the command is killed as soon as its output ends with that text.
    """
    before = {node.pid: resident_mib(node.pid) for node in store.processes.values()}
    began, nodes_cpu, tool_mib, growth = time.monotonic(), nodes_cpu_seconds(store), 0.0, 0.0
    output, errors = store.directory / "tool.out", store.directory / "tool.err"
    with (
        output.open("w") as stdout,
        errors.open("w") as stderr,
        subprocess.Popen(
            command, cwd=store.directory, stdout=stdout, stderr=stderr
        ) as tool,
    ):
        while not (ended := os.wait4(tool.pid, os.WNOHANG))[0]:
            time.sleep(SAMPLE_SECONDS)
            tool_mib = max(tool_mib, resident_mib(tool.pid))
            growth = max(
                growth, *(resident_mib(pid) - mib for pid, mib in before.items())
            )
            if until and ends_with(output, until):
                os.kill(tool.pid, signal.SIGKILL)
    _, status, usage = ended
    assert status == 0 or (until and ends_with(output, until)), errors.read_text()
    return Cost(
        seconds=time.monotonic() - began,
        tool_cpu_seconds=usage.ru_utime + usage.ru_stime,
        nodes_cpu_seconds=nodes_cpu_seconds(store) - nodes_cpu,
        tool_mib=tool_mib,
        node_growth_mib=growth,
        output=output.read_text(),
    )


def gryadkactl(store: Cluster, *arguments: str | Path) -> Cost:
    return measure(
        store, store.binaries / "gryadkactl", *arguments, "--cluster", "cluster.json"
    )
