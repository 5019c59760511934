"""Members that run etcd or gryadka-etcd on one directory, and the clients of a switch."""

import json
import os
import random
import subprocess
import threading
import time
from base64 import b64decode
from pathlib import Path
from typing import Any

from cluster import Cluster, etcd_program
from harness import b64

ENVIRONMENT = {"PATH": os.environ["PATH"], "ETCDCTL_API": "3"}
PASSWORD = "secret"


class Site(Cluster):
    """Up to four members on a loopback address of their own."""

    def __init__(self, directory: Path, host: str, etcd: Path, snapshot_count: int) -> None:
        super().__init__(
            "etcd",
            directory,
            program=etcd / "etcd",
            flags=[f"--snapshot-count={snapshot_count}", "--bcrypt-cost=4"],
            hosts=dict.fromkeys(range(4), host),
            names={member: f"m{member}" for member in range(4)},
            request_seconds=2,
        )
        self.etcd = etcd
        self.has_auth = False
        self.tokens: dict[int, str] = {}
        self.kills = 0

    def supervise(self) -> None:
        """Like `Restart=on-abnormal`."""
        for member, process in list(self.processes.items()):
            status = process.poll()
            assert status in (None, -9), f"member {member} exited with {status}"
            if status is not None:
                self.kills += 1
                self.start(member)

    def as_root(self, member: int, path: str, **request: object) -> Any:
        """Like `call`, with a login once the cluster needs one."""
        if self.has_auth and member not in self.tokens:
            login = self.call(member, "auth/authenticate", name="root", password=PASSWORD)
            if not login:
                return None
            self.tokens[member] = login["token"]
        response = self.call(member, path, self.tokens.get(member), **request)
        if response is None:
            self.tokens.pop(member, None)
        return response

    def _etcd_flags(self, node: int) -> list[str]:
        state = f"--initial-cluster-state={'new' if node in self.nodes else 'existing'}"
        return [*super()._etcd_flags(node), f"--data-dir={self.name(node)}", state]


class Writer(threading.Thread):
    """Writes one new key after another through any voter, and records what is acknowledged."""

    def __init__(self, site: Site, name: str, seed: int) -> None:
        super().__init__(daemon=True)
        self.site, self.prefix, self.dice = site, f"w/{name}/", random.Random(seed)
        self.revisions: dict[str, int] = {}
        self.leases: list[int] = []
        self.users: list[str] = []
        self.stopping = threading.Event()
        self.start()

    def run(self) -> None:
        for number in range(10**9):
            if self.stopping.wait(0.005 if self.write(number) else 0.05):
                return

    def write(self, number: int) -> bool:
        member, key, kind = self.dice.randrange(3), f"{self.prefix}{number}", self.dice.random()
        put = {"key": b64(key.encode()), "value": b64(b"v" * self.dice.choice([1, 100, 3000]))}
        if kind < 0.05:
            response = self.site.as_root(member, "lease/grant", TTL=3600)
            self.leases.extend([int(response["ID"])] if response else [])
        elif kind < 0.07:
            response = self.site.as_root(member, "auth/user/add", name=key, password=PASSWORD)
            self.users.extend([key] if response else [])
        else:
            absent = [{"key": put["key"], "target": "VERSION", "version": 0}]
            txn = {"compare": absent, "success": [{"request_put": put}]}
            leased = {**put, "lease": self.leases[-1] if self.leases else 0}
            path, request = ("kv/txn", txn) if kind < 0.4 else ("kv/put", leased)
            if response := self.site.as_root(member, path, **request):
                self.revisions[key] = int(response["header"]["revision"])
        return bool(response)


class Watch:
    """`etcdctl watch` on all voters, from the first revision."""

    def __init__(self, site: Site) -> None:
        # Debian has the etcdctl of 3.4 in a package of its own.
        own = site.etcd / "etcdctl"
        self.site, self.etcdctl = site, own if own.exists() else etcd_program("etcdctl")
        self.resume()

    def resume(self) -> None:
        seen = self.events()
        endpoints = ",".join(self.site.urls)
        words = [self.etcdctl, f"--endpoints={endpoints}", "--dial-timeout=60s", "-wjson"]
        words += [f"--user=root:{PASSWORD}"] * self.site.has_auth
        words += ["watch", "--prefix", "w/", f"--rev={seen[-1][1] + 1 if seen else 1}"]
        with (self.site.directory / "watch.log").open("a") as log:
            self.process = subprocess.Popen(words, env=ENVIRONMENT, stdout=log, stderr=log)

    def events(self) -> list[tuple[str, int]]:
        log = self.site.directory / "watch.log"
        lines = log.read_text().split("\n")[:-1] if log.exists() else []
        responses = (json.loads(line) for line in lines if line.startswith('{"Header"'))
        pairs = (event["kv"] for it in responses for event in it["Events"] or [])
        return [(b64decode(it["key"]).decode(), it["mod_revision"]) for it in pairs]

    def last_words(self) -> str:
        lines = (self.site.directory / "watch.log").read_text().splitlines()
        return " ".join(it for it in lines[-3:] if not it.startswith("{"))[-150:]

    def close(self) -> None:
        self.process.kill()
        self.process.wait()


def pause(dice: random.Random, longest: float) -> None:
    """Half of the time there is none."""
    time.sleep(dice.choice([0, dice.uniform(0, longest)]))
