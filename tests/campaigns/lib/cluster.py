"""The cluster that campaigns start: etcd, gryadka-etcd, Raft or CASPaxos, with faults for it."""

import http.client
import itertools
import json
import os
import signal
import ssl
import subprocess
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Self
from urllib.parse import urlencode

from harness import b64, wait_for

HOST = "127.0.0.1"
KINDS = ["etcd", "raft", "caspaxos"]
NODES = range(3)
# Below the ephemeral ports.
BASE_PORTS = itertools.cycle(range(20000, 32000, 100))
# From the base port to the first node's.
OFFSETS = {"client": 0, "peer": 10, "redis": 20, "acceptor": 30}


def url(port: int) -> str:
    return f"http://{HOST}:{port}"


def etcd_program(name: str) -> Path:
    """From ETCD_BIN if that is set, otherwise from PATH."""
    return Path(os.environ.get("ETCD_BIN", "")) / name


def our_program(name: str) -> Path:
    return Path(os.environ["GRYADKA_BIN"]) / name


class Client:
    """A keep-alive connection to one node."""

    def __init__(self, port: int, timeout: float = 10) -> None:
        self.connection = http.client.HTTPConnection(HOST, port, timeout=timeout)

    def request(self, method: str, key: str, **parameters: object) -> tuple[int, Any]:
        return self.send(method, f"/v2/keys/{key}?{urlencode(parameters)}")

    def send(self, method: str, path: str, body: bytes | None = None) -> tuple[int, Any]:
        """Returns the status and JSON body, or 0 and the error if there was no response."""
        try:
            self.connection.request(method, path, body)
            response = self.connection.getresponse()
            return response.status, json.load(response)
        except (OSError, http.client.HTTPException) as error:
            self.close()
            return 0, error

    def close(self) -> None:
        self.connection.close()


@dataclass(eq=False)
class Cluster:
    """Runs for the duration of a `with` block, with default settings unless told otherwise."""

    kind: str
    parent: Path
    binaries: Path = field(default_factory=lambda: our_program(""))
    size: int = len(NODES)
    # gryadka-etcd or any release of etcd. It gets etcd's flags, and needs no v2 API.
    program: Path | None = None
    # Further flags of etcd, and further fields of the cluster file.
    flags: Sequence[str] = ()
    settings: dict[str, object] = field(default_factory=dict)
    has_tls: bool = False
    mutual_tls: bool = False
    serves_redis: bool = False
    # Each node has a Redis server as its acceptor, which starts and stops with it.
    has_redis_acceptors: bool = False
    base_port: int = field(default_factory=lambda: next(BASE_PORTS))
    # These go by node. The defaults are HOST, and n1, n2 and so on.
    hosts: dict[int, str] = field(default_factory=dict)
    names: dict[int, str] = field(default_factory=dict)
    # The words before a node's command, and the network of its process and its clients.
    wrapper: Callable[[int], Sequence[str]] = lambda _: ()
    network: Callable[[int], AbstractContextManager[object]] = nullcontext
    start_seconds: float = 120
    request_seconds: float = 10

    def __post_init__(self) -> None:
        self.nodes = range(self.size)
        self.has_tls |= self.mutual_tls
        self.tls: ssl.SSLContext | None = None
        self.ports = [self.port(node) for node in self.nodes]
        self.peer_ports = [self.port(node, "peer") for node in self.nodes]
        self.redis_ports = [self.port(node, "redis") for node in self.nodes if self.serves_redis]
        self.directory = self.parent / f"{self.kind}-{self.base_port}"
        self.certificates = self.directory / "certs"
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.acceptors: dict[int, subprocess.Popen[bytes]] = {}

    def __enter__(self) -> Self:
        self.directory.mkdir(parents=True)
        self.deploy()
        try:
            self.start_all()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.stop(*self.processes)

    def name(self, node: int) -> str:
        return self.names.get(node, f"n{node + 1}")

    def port(self, node: int, listener: str = "client") -> int:
        return self.base_port + OFFSETS[listener] + node

    def address(self, node: int, listener: str = "client") -> str:
        host = self.hosts.get(node, HOST)
        return f"{f'[{host}]' if ':' in host else host}:{self.port(node, listener)}"

    def url(self, node: int, listener: str = "client") -> str:
        return f"{'https' if self.has_tls else 'http'}://{self.address(node, listener)}"

    @property
    def urls(self) -> list[str]:
        return [self.url(node) for node in self.nodes]

    def log(self, node: int) -> Path:
        return self.directory / f"{self.name(node)}.log"

    def identity(self, node: int) -> list[str]:
        """The flags that etcd shares with `etcdutl snapshot restore`."""
        members = (f"{self.name(it)}={self.url(it, 'peer')}" for it in sorted({*self.nodes, node}))
        return f"""--name {self.name(node)} --initial-cluster {",".join(members)}
            --initial-advertise-peer-urls {self.url(node, "peer")}""".split()

    def deploy(self, name: str = "") -> None:
        """Writes the files of one node, or of all."""
        (self.directory / "cluster.json").write_text(json.dumps(self._cluster_file()))
        if self.has_tls and not self.tls:
            self._issue_certificates()
        if self.kind != "etcd" and not self.program:
            self._gryadkactl(f"deploy cluster.json {name} --out .")

    def start(self, node: int, *flags: str, wrapper: Sequence[str] = ()) -> None:
        """A node beyond the cluster's size must have been added as a member."""
        if self.has_redis_acceptors:
            data = self.directory / f"{self.name(node)}-redis"
            data.mkdir(exist_ok=True)
            redis = f"""redis-server --bind {HOST} --port {self.port(node, "acceptor")}
                --dir {data.name} --appendonly yes --appendfsync always --save"""
            self.acceptors[node] = self._spawn(node, *redis.split(), "")
        command = [*wrapper, *self.wrapper(node), *self._command(node), *flags]
        self.processes[node] = self._spawn(node, *command)

    def start_all(self) -> None:
        for node in self.nodes:
            self.start(node)
        self.wait_until_healthy()

    def stop(self, *nodes: int, how: int = signal.SIGKILL) -> None:
        """Signals all of them before it waits for the first."""
        processes = [self.processes.pop(node) for node in nodes]
        processes += [self.acceptors.pop(node) for node in nodes if node in self.acceptors]
        for process in processes:
            process.send_signal(how)
        for process in processes:
            process.wait(self.start_seconds)

    def run(self, node: int, *words: str | Path) -> int:
        """Runs a command with the member's flags, and returns its status."""
        return self._spawn(node, *words, *self._etcd_flags(node)).wait()

    def send(
        self,
        node: int,
        method: str,
        path: str,
        body: str | None = None,
        token: str | None = None,
        seconds: float | None = None,
    ) -> tuple[int, bytes]:
        """Returns the status and the body, or 0 and the error if there was no response."""
        address = self.address(node)
        seconds = seconds or self.request_seconds
        connection = (
            http.client.HTTPSConnection(address, timeout=seconds, context=self.tls)
            if self.tls
            else http.client.HTTPConnection(address, timeout=seconds)
        )
        headers = {"Authorization": token} if token else {}
        if body and path.startswith("/v2"):
            headers["Content-Type"] = "application/x-www-form-urlencoded"
        try:
            with self.network(node), closing(connection):
                connection.request(method, path, body and body.encode(), headers)
                response = connection.getresponse()
                return response.status, response.read()
        except (OSError, http.client.HTTPException) as error:
            return 0, repr(error).encode()

    def request(self, node: int, method: str, key: str, **parameters: object) -> tuple[int, Any]:
        status, body = self.send(node, method, f"/v2/keys/{key}?{urlencode(parameters)}")
        return status, json.loads(body) if status else body

    def call(self, node: int, path: str, token: str | None = None, **request: object) -> Any:
        """The response of a node's JSON gateway, or None if the request fails."""
        status, body = self.send(node, "POST", f"/v3/{path}", json.dumps(request), token)
        return json.loads(body) if status == 200 else None

    def v3(self, path: str, **request: object) -> Any:
        """Calls the JSON gateway of the first node that succeeds."""
        for node in self.nodes:
            status, body = self.send(node, "POST", f"/v3/{path}", json.dumps(request))
            if status == 200:
                return json.loads(body)
        raise AssertionError(f"{path} failed on {self.kind}: {body!r}")

    def writes(self, node: int, value: str) -> bool:
        if self.program:
            return self._probe(node, "put", value=b64(value.encode()))
        return self.request(node, "PUT", "probe", value=value)[0] in (200, 201)

    def serves(self, node: int) -> bool:
        """It leaves the revision of the v3 API as it is."""
        if self.program:
            return self._probe(node, "range")
        return self.writes(node, str(node))

    def wait_until_healthy(self) -> None:
        def all_serve() -> bool:
            assert all(it.poll() is None for it in self.processes.values()), "a node exited"
            return all(map(self.serves, self.processes))

        wait_for(f"every {self.kind} node to serve", all_serve, seconds=self.start_seconds)

    def member_ids(self) -> list[int]:
        """A member serves reads before it has published its name, so this may have to wait."""

        def listed() -> list[int] | None:
            members = self.v3("cluster/member/list")["members"]
            ids = {member.get("name"): int(member["ID"]) for member in members}
            names = [self.name(node) for node in self.nodes]
            return [ids[name] for name in names] if all(name in ids for name in names) else None

        return wait_for("the names of all members", listed)

    def leader(self) -> int:
        leader = wait_for("a leader", lambda: self.v3("maintenance/status").get("leader"))
        return self.member_ids().index(int(leader))

    @contextmanager
    def killed(self, node: int, how: int = signal.SIGKILL) -> Iterator[None]:
        self.stop(node, how=how)
        yield
        self.start(node)
        self.wait_until_healthy()

    def stopped(self, node: int) -> AbstractContextManager[None]:
        return self.killed(node, signal.SIGTERM)

    @contextmanager
    def paused(self, node: int) -> Iterator[None]:
        self.processes[node].send_signal(signal.SIGSTOP)
        yield
        self.processes[node].send_signal(signal.SIGCONT)
        self.wait_until_healthy()

    @contextmanager
    def partitioned(self, node: int) -> Iterator[None]:
        """Drops the node's peer traffic. Clients still reach it, and must give up on it."""
        self._firewall("--append", node)
        assert not self.writes(node, "partitioned"), "a partitioned node acknowledged a write"
        yield
        self._firewall("--delete", node)
        self.wait_until_healthy()

    def memory_mib(self) -> float:
        """Resident memory, summed over the nodes."""
        return self._stat(24) * os.sysconf("SC_PAGE_SIZE") / 2**20

    def _gryadkactl(self, arguments: str) -> None:
        command = [str(self.binaries / "gryadkactl"), *arguments.split()]
        subprocess.run(command, cwd=self.directory, check=True, stdout=subprocess.DEVNULL)

    def _issue_certificates(self) -> None:
        """With mutual TLS, the only user has no token, so it needs the client certificate."""
        self.certificates.mkdir()
        (self.directory / "users.json").write_text(json.dumps({"client": {"role": "write"}}))
        self._gryadkactl("certs cluster.json")
        self.tls = ssl.create_default_context(cafile=self.certificates / "ca.pem")
        if self.mutual_tls:
            self._gryadkactl("certs cluster.json --client client")
            client = self.certificates / "client"
            self.tls.load_cert_chain(f"{client}.pem", f"{client}.key")

    def _stat(self, field: int) -> int:
        """Sums a field, numbered as in proc_pid_stat(5)."""
        files = (Path(f"/proc/{process.pid}/stat") for process in self.processes.values())
        return sum(int(file.read_text().split()[field - 1]) for file in files)

    def _firewall(self, action: str, node: int) -> None:
        inbound = f"--dport {self.peer_ports[node]}"
        # Includes acknowledgements, so connections that the node opened stall in both directions.
        served = ",".join(map(str, [self.ports[node], *self.redis_ports[node : node + 1]]))
        outbound = f"-m multiport ! --sports {served} -m owner --gid-owner {self.ports[node]}"
        for rule in (inbound, outbound):
            command = f"iptables --wait {action} OUTPUT -p tcp {rule} -j DROP"
            subprocess.run(command.split(), check=True)

    def _probe(self, node: int, verb: str, **request: str) -> bool:
        body = json.dumps({"key": b64(b"probe"), **request})
        return self.send(node, "POST", f"/v3/kv/{verb}", body, seconds=2)[0] == 200

    def _spawn(self, node: int, *words: str | Path) -> subprocess.Popen[bytes]:
        with self.network(node), self.log(node).open("a") as log:
            return subprocess.Popen(
                words,
                cwd=self.directory,
                # etcd would take it for a flag.
                env={name: value for name, value in os.environ.items() if name != "ETCD_BIN"},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                # It identifies the node's outgoing packets to the firewall.
                group=self.port(node),
            )

    def _command(self, node: int) -> list[str]:
        if self.program:
            return [str(self.program), *self._etcd_flags(node)]
        if self.kind == "etcd":
            return [str(etcd_program("etcd")), "--enable-v2", *self._etcd_flags(node)]
        return [str(self.binaries / "gryadka"), f"{self.name(node)}.json"]

    def _etcd_flags(self, node: int) -> list[str]:
        name = self.name(node)
        flags = f"""--listen-client-urls {self.url(node)} --advertise-client-urls {self.url(node)}
            --listen-peer-urls {self.url(node, "peer")}"""
        if self.has_tls:
            flags += " --peer-trusted-ca-file certs/ca.pem"
            for side in ("", "peer-"):
                flags += f" --{side}cert-file certs/{name}.pem --{side}key-file certs/{name}.key"
        if self.mutual_tls:
            flags += " --client-cert-auth --peer-client-cert-auth --trusted-ca-file certs/ca.pem"
        return [*self.identity(node), *flags.split(), *self.flags]

    def _node_entry(self, node: int) -> dict[str, object]:
        listeners = ["client", "peer", *["redis"] * self.serves_redis]
        listen = {listener: self.address(node, listener) for listener in listeners}
        return {"listen": listen, "data_dir": self.name(node)}

    def _acceptor_entry(self, node: int) -> dict[str, object]:
        if self.has_redis_acceptors:
            return {"storage": {"host": HOST, "port": self.port(node, "acceptor")}}
        return {"node": self.name(node), "storage": {"embedded": {}}}

    def _cluster_file(self) -> dict[str, object]:
        nodes = {self.name(node): self._node_entry(node) for node in self.nodes}
        file: dict[str, object] = {"cluster": self.kind, "nodes": nodes}
        if self.has_tls:
            file["tls"] = {"directory": "certs"}
        if self.mutual_tls:
            file["users"] = "users.json"
        file |= self.settings
        if self.kind != "caspaxos":
            return {**file, "replicas": {name: {"node": name} for name in nodes}}
        acceptors = {f"a{self.name(node)}": self._acceptor_entry(node) for node in self.nodes}
        majority = self.size // 2 + 1
        proposer = {"acceptors": list(acceptors), "quorum": {"read": majority, "write": majority}}
        proposers = {name: {"node": name, **proposer} for name in nodes}
        return {**file, "acceptors": acceptors, "proposers": proposers}
