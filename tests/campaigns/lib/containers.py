"""Runs containers of an unpacked image with bubblewrap, each in its own network on one bridge."""

import json
import os
import signal
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

SUBNET = "10.99.0"


def run(line, *more, **options):
    return subprocess.run([*line.split(), *more], check=True, text=True, **options)


class Engine:
    """Must be created in private network and mount namespaces."""

    def __init__(self, files, inspection, directory):
        self.files, self.directory = files, directory
        self.image = json.loads(inspection.read_text())["Docker"]["config"]
        self.hosts, self.count = directory / "hosts", 1
        self.hosts.write_text("127.0.0.1 localhost\n")
        run("mount -t tmpfs tmpfs /run")
        run("mount --bind", self.hosts, "/etc/hosts")
        run("ip link add containers up type bridge")
        run(f"ip address add {SUBNET}.1/24 dev containers")

    def connect(self, name):
        """Gives a name a network namespace, and returns its address."""
        self.count += 1
        address, outer = f"{SUBNET}.{self.count}", f"veth{self.count}"
        run(f"ip netns add {name}")
        run(f"ip link add {outer} up master containers type veth peer eth0 netns {name}")
        run(f"ip -n {name} address add {address}/24 dev eth0")
        for device in ("lo", "eth0"):
            run(f"ip -n {name} link set {device} up")
        with self.hosts.open("a") as hosts:
            hosts.write(f"{address} {name}\n")
        return address


@dataclass
class Container:
    engine: Engine
    name: str
    command: list[str]
    environment: dict[str, str]
    # By their paths in the container.
    mounts: dict[str, Path]
    user: str | None = None
    has_tmp: bool = True
    process: subprocess.Popen | None = field(default=None, init=False)

    def line(self, command):
        image, files = self.engine.image, self.engine.files
        line = f"""ip netns exec {self.name} bwrap --ro-bind {files} / --dev /dev --proc /proc
            --unshare-pid --as-pid-1 --clearenv --chdir {image["WorkingDir"]}"""
        if self.has_tmp:
            line += " --perms 1777 --tmpfs /tmp"
        for path, source in {"/etc/hosts": self.engine.hosts, **self.mounts}.items():
            point = files / path.lstrip("/")
            point.parent.mkdir(parents=True, exist_ok=True)
            point.mkdir(exist_ok=True) if source.is_dir() else point.touch()
            line += f" --bind {source} {path}"
        environment = dict(pair.split("=", 1) for pair in image["Env"]) | self.environment
        variables = [word for pair in environment.items() for word in ("--setenv", *pair)]
        user, group = (self.user or image["User"]).split(":")
        drop = f"""setpriv --reuid {user} --regid {group} --clear-groups --no-new-privs
            --inh-caps -all --bounding-set -all"""
        return [*line.split(), *variables, *drop.split(), *command]

    def start(self):
        with (self.engine.directory / f"{self.name}.log").open("a") as log:
            self.process = subprocess.Popen(
                self.line(self.command), stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def stop(self, how=signal.SIGTERM):
        """Signals its process 1, as an engine does, and returns the exit code."""
        child = run(f"pgrep -P {self.process.pid}", capture_output=True).stdout
        os.kill(int(child), how)
        return self.process.wait(15)

    def execute(self, *command):
        return subprocess.run(self.line(command), capture_output=True, text=True, check=False)

    def is_healthy(self):
        kind, script = self.engine.image["Healthcheck"]["Test"]
        assert kind == "CMD-SHELL"
        return self.execute("sh", "-c", script).returncode == 0
