"""What the scenes with Kubernetes share."""

import os
import re
import shutil
import time
from base64 import b64decode
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from deployment.helm_client import PREFIX, Client, Etcd, Redis
from harness import b64, figure, say, wait_for
from history import assert_kept
from hosts.lab import ROOT, Lab

PATCHES = "/shared/configs/kubeadm-patches"
# Docker changes its host's firewall, so it gets a host of its own.
BUILDER = 9


def printed(page: str, heading: str, language: str = "sh") -> list[str]:
    """The code blocks in a section of the manual."""
    sections = re.split(r"^##+ ", (ROOT / "docs" / page).read_text(), flags=re.MULTILINE)
    (section,) = [it for it in sections if it.startswith(f"{heading}\n")]
    return re.findall(rf"^```{language}\n(.*?)^```", section, re.MULTILINE | re.DOTALL)


def build_image(lab: Lab, repository: str, programs: Path, checkout: Path) -> Path:
    """Tags it with the version that the checkout's files expect."""
    (version,) = re.findall(r"^appVersion: (.*)", (checkout / "configs/chart/Chart.yaml").read_text(), re.MULTILINE)
    lab.up(BUILDER)
    image = lab.build(BUILDER, f"{repository}:{version}", programs, checkout)
    lab.cut(BUILDER)
    return image


def boot(lab: Lab, *hosts: int) -> None:
    """The hosts get our image, and the checkout's configs/ in /shared."""
    image = build_image(lab, "gryadka", Path(os.environ["GRYADKA_BIN"]), ROOT)
    shutil.copytree(ROOT / "configs", lab.shared / "configs")
    lab.up(*hosts)
    for host in hosts:
        lab.script("load", host, image)


def read(store: Etcd | Redis, keys: list[str]) -> dict[str, str]:
    """Reads at least these keys, in few round trips."""
    if isinstance(store, Etcd):
        pairs = store.call("kv/range", key=b64(PREFIX.encode()), range_end=b64(f"{PREFIX}~".encode())).get("kvs", [])
        return {b64decode(it["key"]).decode(): b64decode(it["value"]).decode() for it in pairs}
    values = []
    for start in range(0, len(keys), 50):
        pipeline = store.client.pipeline(transaction=False)
        for key in keys[start : start + 50]:
            pipeline.get(key)
        values += pipeline.execute()
    return {key: value.decode() for key, value in zip(keys, values, strict=True) if value}


class Writer(Client):
    CONNECTIONS = 2

    def __init__(self, name: str, connect: Callable[[], Etcd | Redis]) -> None:
        super().__init__(connect)
        self.name = name
        self.checked: set[str] = set()

    def check(self, written: dict[str, str]) -> None:
        store = self.connect()
        assert_kept(self.name, written, read(store, list(written)))
        self.check_lock(store)
        assert not self.violations, self.violations[:5]

    @contextmanager
    def step(self, what: str, allowed_failures: int | None = 0, stopped_members: int = 0) -> Iterator[None]:
        """Afterwards, all connections must write again, and all new writes must be there."""
        began, failed = time.monotonic(), len(self.failures)
        yield
        seconds, before = time.monotonic() - began, list(self.writes)
        wait_for("further writes", lambda: all(now > then + 1 for now, then in zip(self.writes, before, strict=True)))
        new = {key: value for key, value in dict(self.acknowledged).items() if key not in self.checked}
        self.check(new)
        self.checked.update(new)
        say(f"PASS {self.name}: {what} ({seconds:.0f} s)")
        failures = self.failures[failed:]
        # Redis's protocol cannot announce the end of a connection, so a command may cross it. Other
        # clients would send that command again.
        crossed = sum("Connection closed by server" in it for it in failures) if stopped_members else 0
        if crossed:
            figure(f"{self.name}: commands on a closing connection: {what}", crossed, self.CONNECTIONS * stopped_members)
        figure(f"{self.name}: failed requests: {what}", len(failures) - crossed, allowed_failures)
        for failure in failures[:3]:
            say(f"  {failure}")


@contextmanager
def explained(lab: Lab) -> Iterator[None]:
    """Prints the cluster's state after a failure, because the hosts are about to be deleted."""
    try:
        yield
    except Exception:
        report = """set +e
            kubectl get nodes,pods -A -o wide --request-timeout=20s
            kubectl events -A --types=Warning --request-timeout=20s | tail -n 30"""
        say(lab.attempt(1, report).stdout)
        for host in (1, 2, 3):
            say(lab.attempt(host, "tail -n 15 /var/log/containers/{gryadka,etcd}*").stdout)
        raise
