"""One node of each system, with users and the keys that the fairness campaign reads."""

import hashlib
import http.client
import json
import os
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import mkdtemp
from typing import Any

from cluster import HOST, Cluster, our_program
from grpc_calls import PUT, TIMEOUT, Calls
from harness import b64
from redis_api import respdiff
from redis_api.differential import REFERENCE_PORT, redis_server

APIS = {"raft": ["v3"], "caspaxos": ["v2", "redis"], "etcd": ["v3"], "redis": ["redis"]}
OURS = ["raft", "caspaxos"]
ADMIN, MODEST, ABUSER = "root", "modest", "abuser"
# The modest client's list is above 16 KiB, so it needs a part of the memory budget.
LISTED = {f"modest/list/{number}": "x" * 2000 for number in range(20)}
LARGE_VALUE = "x" * 1_000_000


def password(user: str) -> str:
    return f"{user}-password"


def http_request(method: str, target: str, token: str, body: str = "") -> bytes:
    return (
        f"{method} {target} HTTP/1.1\r\nHost: {HOST}\r\nAuthorization: Bearer {token}\r\n"
        "Content-Type: application/x-www-form-urlencoded\r\n"
        f"Content-Length: {len(body)}\r\n\r\n{body}"
    ).encode()


class V2(http.client.HTTPConnection):
    """A user's connection to the v2 API. Raises OSError unless a request succeeds."""

    def __init__(self, port: int, user: str) -> None:
        super().__init__(HOST, port, timeout=TIMEOUT)
        self.user = user

    def begin(self, method: str, target: str, form: str = "") -> http.client.HTTPResponse:
        headers = {
            "Authorization": f"Bearer {password(self.user)}",
            "Content-Type": "application/x-www-form-urlencoded",
        }
        self.request(method, f"/v2/keys/{target}", form.encode() or None, headers)
        response = self.getresponse()
        if response.status not in (200, 201):
            kind = FileNotFoundError if response.status == 404 else OSError
            raise kind(f"{response.status} {response.read(200)!r}")
        return response

    def call(self, method: str, target: str, form: str = "") -> Any:
        return json.load(self.begin(method, target, form))


class Redis(respdiff.Connection):
    """A user's connection to the Redis API. Raises OSError unless a command succeeds."""

    def __init__(self, port: int, user: str) -> None:
        super().__init__(f"{HOST}:{port}")
        self.call("AUTH", user, password(user))

    def call(self, *command: object) -> Any:
        kind, value = self(*command)
        if kind in ("-", "broken"):
            raise OSError(value)
        return value


class Node(Cluster):
    """Has a users file if `users` names any, and etcd's Auth service otherwise."""

    def __init__(
        self,
        kind: str,
        parent: Path,
        users: list[str],
        budget_mib: int | None = None,
        wrapper: Sequence[str] = (),
    ) -> None:
        super().__init__(kind, parent, size=1, serves_redis=kind == "caspaxos")
        self.users = users
        self.budget_mib = budget_mib
        self.wrapper = lambda _: list(wrapper)

    def clients(self) -> list[dict[str, Any]]:
        """What `gryadkactl clients` shows, except the administrator, who loads the keys."""
        token = password(ADMIN) if self.users else f"{ADMIN}:{password(ADMIN)}"
        run = subprocess.run(
            [self.binaries / "gryadkactl", "clients", "--endpoints", self.urls[0], "-w", "json"],
            env=os.environ | {"GRYADKA_TOKEN": token},
            stdout=subprocess.PIPE,
            check=False,
        )
        shown = json.loads(run.stdout)["clients"] if run.returncode == 0 else []
        return [client for client in shown if client["user"] != ADMIN]

    def enable_auth(self) -> None:
        everything = {"permType": "READWRITE", "key": b64(b"\0"), "range_end": b64(b"\0")}
        self.v3("auth/role/add", name="all")
        self.v3("auth/role/grant", name="all", perm=everything)
        for user, role in [(ADMIN, "root"), (MODEST, "all"), (ABUSER, "all")]:
            self.v3("auth/user/add", name=user, password=password(user))
            self.v3("auth/user/grant", user=user, role=role)
        self.v3("auth/enable")

    def _cluster_file(self) -> dict[str, object]:
        file = super()._cluster_file()
        if self.budget_mib:
            file["memory_budget_mib"] = self.budget_mib
        if self.users:
            file["users"] = "users.json"
            users = {
                user: {
                    "role": "admin" if user == ADMIN else "write",
                    "token": hashlib.sha256(password(user).encode()).hexdigest(),
                }
                for user in self.users
            }
            (self.directory / "users.json").write_text(json.dumps(users))
        return file

    def serves(self, node: int) -> bool:
        if self.program:
            return super().serves(node)
        token = f"Bearer {password(ADMIN)}" if self.users else None
        return self.send(node, "PUT", "/v2/keys/probe", "value=1", token)[0] in (200, 201)


@dataclass
class Site:
    """A running system."""

    # By API.
    ports: dict[str, int]
    node: Node | None = None
    # By user, for the v3 API.
    tokens: dict[str, str] = field(default_factory=dict)

    @classmethod
    def of(cls, node: Node) -> "Site":
        return cls(dict(zip(APIS[node.kind], node.ports + node.redis_ports)), node)

    def log_in(self, user: str) -> None:
        with closing(Calls(self.ports["v3"])) as calls:
            self.tokens[user] = calls.log_in(user, password(user))

    def load(self, pairs: dict[str, str]) -> None:
        """Writes the keys through each API."""
        if "v3" in self.ports:
            with closing(Calls(self.ports["v3"], self.tokens[ADMIN])) as calls:
                for key, value in pairs.items():
                    calls.call(PUT, key, value)
        if "v2" in self.ports:
            with closing(V2(self.ports["v2"], ADMIN)) as client:
                for key, value in pairs.items():
                    client.call("PUT", f"{key}?noValueOnSuccess=true", f"value={value}")
        if "redis" in self.ports:
            with closing(Redis(self.ports["redis"], ADMIN)) as redis:
                for key in pairs.keys() & LISTED.keys():
                    redis.call("SET", key, pairs[key])


@contextmanager
def running(
    system: str,
    parent: Path,
    budget_mib: int | None,
    wrapper: Sequence[str],
    quota_bytes: int | None,
) -> Iterator[Site]:
    users, directory = [ADMIN, MODEST, ABUSER], Path(mkdtemp(dir=parent))
    if system == "redis":
        options = [f"--user {user} on >{password(user)} ~* +@all" for user in users]
        options.append("--appendonly yes --appendfsync always")
        with redis_server(directory, REFERENCE_PORT, " ".join(options)):
            yield Site({"redis": REFERENCE_PORT})
        return
    has_v3 = "v3" in APIS[system]
    node = Node(system, directory, [] if has_v3 else users, budget_mib, wrapper)
    if quota_bytes:
        node.flags = [f"--quota-backend-bytes={quota_bytes}"]
        # Only this server has a quota. It has no setting for the memory budget.
        node.program = our_program("gryadka-etcd") if system in OURS else None
    with node:
        site = Site.of(node)
        if has_v3:
            node.enable_auth()
            for user in users:
                site.log_in(user)
        yield site
