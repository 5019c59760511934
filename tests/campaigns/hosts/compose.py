"""The shipped Compose file under Docker, started as the manual says, while clients write."""

import itertools
import json
import os
import re
import shutil
import threading
from base64 import b64decode
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any

from cluster import HOST, Client
from harness import b64, figure, say, wait_for
from history import assert_kept
from hosts.lab import ROOT, Lab
from redis_api.respdiff import Connection

COMPOSE = "docker compose -f configs/compose.yaml"
# The published ports: Redis's for p1 to p3, and etcd's for e1 to e3.
PORTS = {"p1": 6379, "p2": 6380, "p3": 6381, "e1": 2379, "e2": 22379, "e3": 32379}
# The writes through each running service that end a step.
WRITES = 10


def v3(service: str, path: str, **request: object) -> Any:
    with closing(Client(PORTS[service])) as client:
        status, body = client.send("POST", f"/v3/{path}", json.dumps(request).encode())
    return body if status == 200 else None


def redis(service: str, *commands: list[str]) -> list[tuple[str, Any]]:
    with suppress(OSError), closing(Connection(f"{HOST}:{PORTS[service]}")) as connection:
        return connection.many(list(commands))
    return [("broken", None)]


def put(service: str, key: str, value: bytes) -> bool:
    if service.startswith("e"):
        return bool(v3(service, "kv/put", key=b64(key.encode()), value=b64(value)))
    return redis(service, ["SET", key, value.decode()]) == [("+", b"OK")]


def read(service: str, keys: list[str]) -> dict[str, bytes | None] | None:
    """None if the service cannot tell."""
    if service.startswith("e"):
        if not (body := v3(service, "kv/range", key=b64(b"\0"), range_end=b64(b"\0"))):
            return None
        found = {b64decode(it["key"]): b64decode(it["value"]) for it in body.get("kvs", [])}
        return {key: found.get(key.encode()) for key in keys}
    replies = redis(service, *(["GET", key] for key in keys))
    if any(kind != "$" for kind, _ in replies):
        return None
    return {key: value for key, (_, value) in zip(keys, replies, strict=True)}


class Writers:
    """One for each service, which writes a new key each time and repeats nothing."""

    def __init__(self) -> None:
        self.acknowledged: dict[str, dict[str, bytes]] = {service: {} for service in PORTS}
        self.is_over = threading.Event()

    @contextmanager
    def running(self) -> Iterator[None]:
        with ThreadPoolExecutor(len(PORTS)) as pool:
            results = pool.map(self.write, PORTS)
            try:
                yield
            finally:
                self.is_over.set()
                list(results)

    def write(self, service: str) -> None:
        numbers = itertools.count()
        while not self.is_over.wait(0.25):
            key = f"{service}:{next(numbers)}"
            value = os.urandom(8).hex().encode()
            if put(service, key, value):
                self.acknowledged[service][key] = value

    def check(self, step: str, down: str = "") -> None:
        """Every other service takes writes, and has all those that its cluster has acknowledged."""
        goals = {it: len(self.acknowledged[it]) + WRITES for it in PORTS if it not in down.split()}
        for service, goal in goals.items():
            self.check_service(step, service, goal)
        say(f"PASS compose: {step}")

    def check_service(self, step: str, service: str, goal: int) -> None:
        where = f"{service} ({step})"
        wait_for(f"writes through {where}", lambda: len(self.acknowledged[service]) >= goal)
        expected: dict[str, bytes] = {}
        for peer in PORTS:
            if peer[0] == service[0]:
                expected |= self.acknowledged[peer]
        found = wait_for(f"reads through {where}", lambda: read(service, list(expected)), 1)
        assert_kept(where, expected, found)


def shell(lab: Lab, commands: str) -> str:
    return lab.run(1, f"cd /shared\nexport ETCDCTL_API=3 GRYADKA_BUILD=plain\n{commands}", seconds=400)


def inspect(lab: Lab, field: str, services: str = "") -> list[str]:
    return shell(lab, f"docker inspect -f '{{{{.{field}}}}}' $({COMPOSE} ps -aq {services})").split()


def printed_commands() -> list[str]:
    section = (ROOT / "docs/etcd/containers.md").read_text().split("\n## Compose\n")[1]
    return re.findall(r"```sh\n(.*?)```", section.split("\n## ")[0], re.DOTALL)


def start(lab: Lab, commands: str) -> None:
    lab.up(1)
    shutil.copytree(ROOT / "configs", lab.shared / "configs", dirs_exist_ok=True)
    # This leaves the Dockerfile's base images on the host. Compose must build its own tag,
    # also for a single service.
    lab.build(1, "bases:compose", Path(os.environ["GRYADKA_BIN"])).unlink()
    shell(lab, f"{COMPOSE} build e2")
    assert shell(lab, "docker images -q gryadka")
    shell(lab, f"{COMPOSE} up --no-start e2")
    shell(lab, f"{COMPOSE} down --volumes --rmi all")
    assert not shell(lab, "docker images -q gryadka")
    said = shell(lab, commands)
    assert said.split()[-2:] == ["OK", "OK"], said
    assert inspect(lab, "State.Health.Status") == ["healthy"] * len(PORTS)
    assert "<html" in shell(lab, f"curl -sfL http://{HOST}:8201/")
    shell(lab, f"for n in 1 2 3; do curl -sf http://{HOST}:800$n/v2/keys/; done")
    assert shell(lab, "redis-cli -p 6379 SET held me NX EX 86400") == "OK"


def upset(lab: Lab, writers: Writers, replace_volume: str) -> None:
    # Docker does not restart a container after `docker kill`, but it does after a crash.
    shell(lab, f"kill -KILL {' '.join(inspect(lab, 'State.Pid', 'p2 e2'))}")
    writers.check("Docker restarts killed processes")
    assert inspect(lab, "RestartCount", "p2 e2") == ["1", "1"]

    shell(lab, f"{COMPOSE} kill p1 e1")
    writers.check("killed containers", down="p1 e1")
    shell(lab, replace_volume)
    shell(lab, replace_volume.replace("e1", "p1"))
    writers.check("lost volumes")
    # From here on, every quorum needs the repaired nodes.
    shell(lab, f"{COMPOSE} stop p3 e3")
    writers.check("the repaired nodes vote", down="p3 e3")

    shell(lab, f"{COMPOSE} stop")
    assert inspect(lab, "State.ExitCode") == ["0"] * len(PORTS)
    shell(lab, f"{COMPOSE} down\n{COMPOSE} up -d --wait")
    writers.check("down and up")
    shell(lab, "systemctl restart docker")
    writers.check("a restart of Docker")


def run(lab: Lab) -> None:
    first_commands, replace_volume = printed_commands()
    start(lab, first_commands)
    writers = Writers()
    with lab.network(1), writers.running():
        writers.check("the manual's commands")
        upset(lab, writers, replace_volume)
    assert shell(lab, "redis-cli -p 6380 SET held you NX\nredis-cli -p 6379 GET held") == "me"
    figure("compose: acknowledged writes", sum(map(len, writers.acknowledged.values())))
