"""A campaign's working directory, waiting, and the `figure` lines that bin/campaign collects."""

import base64
import math
import os
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any


@contextmanager
def workspace() -> Iterator[Path]:
    """Prepares the namespace and yields a directory, which is kept after a failure."""
    if os.getppid() != 1:
        sys.exit("run this through bin/campaign, which gives it a private network")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    directory = Path(tempfile.mkdtemp(prefix="campaign-"))
    directory.chmod(0o755)
    try:
        yield directory
    except BaseException:
        say(f"logs are in {directory}")
        raise
    shutil.rmtree(directory)


def say(line: str) -> None:
    """Prints with one write, so that lines from different threads do not mix."""
    sys.stdout.write(line + "\n")


def figure(what: str, value: float, goal: float | None = None) -> None:
    """Prints a result, which should be at most its goal if it has one."""
    verdict = "-\t" if goal is None else f"{goal:.5g}\t{'holds' if value <= goal else 'MISSED'}"
    say(f"figure\t{what}\t{round(value, 3):g}\t{verdict}")


def wait_for(
    what: str, condition: Callable[[], Any], interval: float = 0.1, seconds: float = 120
) -> Any:
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out waiting for {what}")
        time.sleep(interval)
    return result


def p99(samples: list[float]) -> float:
    return sorted(samples)[math.ceil(len(samples) * 0.99) - 1]


def b64(data: bytes) -> str:
    return base64.b64encode(data).decode()
