"""A set of confined test hosts; real-node.sh describes them."""

import ctypes
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Self

from harness import say

ROOT = Path(__file__).resolve().parents[3]
SCRIPT = Path(__file__).resolve().with_name("real-node.sh")
CLONE_NEWNET = 0x40000000


class CommandFailed(Exception):
    pass


class Lab:
    """Hosts 1 to 9, named nodeN, at 10.77.0.N. They end with the `with` block or the process.

    With KEEP_LAB=1 they stay, and the next lab of that name finds them as they were left.
    """

    def __init__(self, name: str) -> None:
        self.keep = os.environ.get("KEEP_LAB") == "1"
        self.name = name if self.keep else f"{name}-{os.urandom(3).hex()}"
        self.directory = Path(os.environ.get("REAL_NODE", ROOT / "target/real-node")).resolve()
        # Exists once a host is up. Every host has it as /shared.
        self.shared = self.directory / "labs" / self.name / "shared"
        self.environment = {**os.environ, "REAL_NODE": str(self.directory), "LAB": self.name}

    def __enter__(self) -> Self:
        self.script("prepare", seconds=3600)
        if not self.keep:
            # It waits for the end of its input in a session of its own, so it also cleans up
            # after Ctrl-C or SIGKILL.
            self._cleaner = subprocess.Popen(
                ["sh", "-c", 'read -r _; exec "$0" down', SCRIPT],
                stdin=subprocess.PIPE,
                env=self.environment,
                start_new_session=True,
            )
        return self

    def __exit__(self, *_: object) -> None:
        if self.keep:
            say(f"the hosts stay until: LAB={self.name} {SCRIPT} down")
            return
        self._cleaner.communicate()
        if self._cleaner.returncode:
            raise CommandFailed(f"LAB={self.name} {SCRIPT} down")

    def _call(
        self, arguments: tuple[object, ...], stdin: str, seconds: float
    ) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [SCRIPT, *map(str, arguments)],
            env=self.environment,
            input=stdin,
            capture_output=True,
            errors="replace",
            timeout=seconds,
            check=False,
        )

    def script(self, *arguments: object, stdin: str = "", seconds: float = 900) -> str:
        """Runs a command of real-node.sh, which must succeed, and returns its stripped output."""
        done = self._call(arguments, stdin, seconds)
        if done.returncode:
            raise CommandFailed(
                f"{' '.join(map(str, arguments))}: exit {done.returncode}\n"
                f"{done.stdout[-4000:]}{done.stderr[-4000:]}"
            )
        return done.stdout.strip()

    def up(self, *hosts: int) -> None:
        self.script("up", *hosts)

    def cut(self, *hosts: int) -> None:
        self.script("cut", *hosts)

    def disk(self, host: int, path: str, mib: int) -> None:
        """Gives a host that is not up a new disk. It survives `cut`, until this replaces it."""
        self.script("disk", host, path, mib)

    def run(self, host: int, commands: str, stdin: str = "", seconds: float = 900) -> str:
        """Runs shell commands as root, which must all succeed, and returns their output."""
        return self.script(*shell(host, commands), stdin=stdin, seconds=seconds)

    def attempt(
        self, host: int, commands: str, stdin: str = "", seconds: float = 900
    ) -> subprocess.CompletedProcess[str]:
        """Like `run`, for commands that may fail."""
        return self._call(shell(host, commands), stdin, seconds)

    def build(self, host: int, tag: str, programs: Path, checkout: Path = ROOT) -> Path:
        """Builds the checkout's Dockerfile with the host's Docker, and returns the image's file."""
        return Path(self.script("build", host, tag, checkout, programs))

    def cpu_seconds(self) -> int:
        return int(self.script("cpu"))

    @contextmanager
    def network(self, host: int) -> Iterator[None]:
        """Puts this thread, and the threads and processes that it starts, in a host's network.

        Do not cut that host meanwhile: its old address would go on answering.
        """
        with (
            open("/proc/thread-self/ns/net") as own,
            open(f"/proc/{self.script('pid', host)}/ns/net") as other,
        ):
            enter_network(other.fileno())
            try:
                yield
            finally:
                enter_network(own.fileno())


def shell(host: int, commands: str) -> tuple[object, ...]:
    return "exec", host, "bash", "-eo", "pipefail", "-c", commands


def enter_network(descriptor: int) -> None:
    if ctypes.CDLL(None, use_errno=True).setns(descriptor, CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), "cannot enter a network namespace")
