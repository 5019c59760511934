"""Runs containers of an unpacked image with bubblewrap, each in its own network on one bridge."""

import itertools
import json
import os
import signal
import subprocess
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

SUBNET = "10.99"
# The address at which containers reach the campaign's own servers.
GATEWAY = f"{SUBNET}.0.1"


def run(line: str, *more: str | Path, **options: Any) -> subprocess.CompletedProcess[str]:
    return subprocess.run([*line.split(), *more], check=True, text=True, **options)


@dataclass
class Image:
    files: Path
    config: dict
    # Files of this machine that it shows too, by their paths in the container.
    borrowed: dict[str, Path] = field(default_factory=dict)

    @classmethod
    def load(cls, inspection):
        """Reads what images.sh has written."""
        found = json.loads(Path(inspection).read_text())
        return cls(Path(found["MountPoint"]), found["Docker"]["config"])


class Engine:
    """Must be created in private network and mount namespaces."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.hosts, self.numbers = directory / "hosts", itertools.count(2)
        self.hosts.write_text("127.0.0.1 localhost\n")
        run("mount -t tmpfs tmpfs /run")
        run("mount --bind", self.hosts, "/etc/hosts")
        # Without an address of its own, a bridge takes that of a port, which may go away.
        run("ip link add containers address 02:00:00:00:00:01 up type bridge")
        run(f"ip address add {GATEWAY}/16 dev containers")

    def connect(self, name: str) -> str:
        """Gives a name a network namespace, and returns its address, which is never reused."""
        number = next(self.numbers)
        address = f"{SUBNET}.{number // 250}.{number % 250 + 2}"
        run(f"ip netns add {name}")
        run(f"ip link add veth{number} up master containers type veth peer eth0 netns {name}")
        run(f"ip -n {name} -batch -", input=f"address add {address}/16 dev eth0\nlink set lo up\nlink set eth0 up")
        with self.hosts.open("a") as hosts:
            hosts.write(f"{address} {name}\n")
        return address

    def disconnect(self, name: str) -> None:
        run(f"ip netns delete {name}")


@dataclass
class Container:
    engine: Engine
    image: Image
    name: str
    command: list[str]
    environment: dict[str, str]
    # By their paths in the container.
    mounts: dict[str, Path]
    user: str | None = None
    has_tmp: bool = True
    # The paths of the mounts that it cannot write to.
    read_only: tuple[str, ...] = ()
    process: subprocess.Popen | None = field(default=None, init=False)

    def as_user(self, command):
        environment = dict(pair.split("=", 1) for pair in self.image.config["Env"]) | self.environment
        user, group = (self.user or self.image.config["User"]).split(":")
        drop = f"""setpriv --reuid {user} --regid {group} --clear-groups --no-new-privs
            --inh-caps -all --bounding-set -all env -i"""
        return [*drop.split(), *(f"{name}={value}" for name, value in environment.items()), *command]

    def line(self, command):
        # The overlay takes the mount points, which other containers of the image must not see.
        line = f"""nsenter --net=/run/netns/{self.name} bwrap --overlay-src {self.image.files} --tmp-overlay /
            --dev /dev --proc /proc --unshare-pid --as-pid-1 --chdir {self.image.config["WorkingDir"] or "/"}"""
        line += f" --unshare-uts --hostname {self.name}"
        line += "".join(f" --ro-bind {source} {path}" for path, source in self.image.borrowed.items())
        if self.has_tmp:
            line += " --perms 1777 --tmpfs /tmp"
        for path, source in {"/etc/hosts": self.engine.hosts, **self.mounts}.items():
            # In the image, /var/run is an absolute link to /run.
            point = Path(path.replace("/var/run/", "/run/"))
            line += f" --perms 755 --dir {point.parent} --{'ro-' * (path in self.read_only)}bind {source} {point}"
        line += " --remount-ro /"
        return [*line.split(), *self.as_user(command)]

    def start(self, log=None):
        with (log or self.engine.directory / f"{self.name}.log").open("a") as output:
            self.process = subprocess.Popen(
                self.line(self.command), stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )

    def first_process(self):
        """Our ID of its process 1, or None."""
        found = subprocess.run(["pgrep", "-P", str(self.process.pid)], capture_output=True, check=False)
        return int(found.stdout) if found.stdout else None

    def stop(self, how=signal.SIGTERM, seconds=15):
        """Signals its process 1, as an engine does, and returns the exit code."""
        while self.process.poll() is None and not (first := self.first_process()):
            pass
        if self.process.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(first, how)
        return self.process.wait(seconds)

    def execute(self, *command):
        """Runs a command inside the container, or in a new one if it does not run."""
        first = self.process and self.first_process()
        enter = f"nsenter --target {first} --mount --net --pid --root --wd".split()
        line = [*enter, *self.as_user(command)] if first else self.line(command)
        return subprocess.run(line, capture_output=True, text=True, check=False)

    def is_healthy(self):
        kind, script = self.image.config["Healthcheck"]["Test"]
        assert kind == "CMD-SHELL"
        return self.execute("sh", "-c", script).returncode == 0
