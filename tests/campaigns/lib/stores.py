"""Clusters of etcd, Raft and CASPaxos with default settings, and faults for them."""

import http.client
import itertools
import json
import os
import signal
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, Self
from urllib.parse import urlencode

from harness import wait_for

HOST = "127.0.0.1"
KINDS = ["etcd", "raft", "caspaxos"]
NODES = range(3)
# Below the ephemeral ports.
BASE_PORTS = itertools.cycle(range(20000, 32000, 100))


def url(port: int) -> str:
    return f"http://{HOST}:{port}"


def etcd_program(name: str) -> Path:
    """From ETCD_BIN if that is set, otherwise from PATH."""
    return Path(os.environ.get("ETCD_BIN", "")) / name


class Client:
    """A keep-alive connection to one node."""

    def __init__(self, port: int, timeout: float = 10, tls: ssl.SSLContext | None = None) -> None:
        self.connection = (
            http.client.HTTPSConnection(HOST, port, timeout=timeout, context=tls)
            if tls
            else http.client.HTTPConnection(HOST, port, timeout=timeout)
        )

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


class Store:
    """A cluster that runs for the duration of a `with` block."""

    start_seconds: float = 120

    def __init__(
        self,
        kind: str,
        parent: Path,
        binaries: Path | None = None,
        size: int = len(NODES),
        mutual_tls: bool = False,
        serves_redis: bool = False,
    ) -> None:
        self.nodes = range(size)
        self.mutual_tls = mutual_tls
        self.tls: ssl.SSLContext | None = None
        self.kind = kind
        self.binaries = binaries or Path(os.environ["GRYADKA_BIN"])
        self.base_port = next(BASE_PORTS)
        self.ports = [self.base_port + node for node in self.nodes]
        self.urls = [f"{'https' if mutual_tls else 'http'}://{HOST}:{port}" for port in self.ports]
        self.peer_ports = [port + 10 for port in self.ports]
        self.redis_ports = [port + 20 for port in self.ports if serves_redis]
        self.directory = parent / f"{kind}-{self.base_port}"
        self.certificates = self.directory / "certs"
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def __enter__(self) -> Self:
        self.directory.mkdir()
        (self.directory / "cluster.json").write_text(json.dumps(self._cluster_file()))
        if self.mutual_tls:
            self._issue_certificates()
        if self.kind != "etcd":
            self._gryadkactl("deploy cluster.json --out .")
        for node in self.nodes:
            self._start(node)
        self._wait_until_healthy()
        return self

    def __exit__(self, *_: object) -> None:
        for node in self.nodes:
            self._kill(node)

    def request(self, node: int, method: str, key: str, **parameters: object) -> tuple[int, Any]:
        with closing(Client(self.ports[node], tls=self.tls)) as client:
            return client.request(method, key, **parameters)

    def v3(self, path: str, **request: object) -> Any:
        """Calls the JSON gateway of the first node that succeeds."""
        for port in self.ports:
            with closing(Client(port, tls=self.tls)) as client:
                status, body = client.send("POST", f"/v3/{path}", json.dumps(request).encode())
            if status == 200:
                return body
        raise AssertionError(f"{path} failed on {self.kind}: {body}")

    def member_ids(self) -> list[int]:
        members = self.v3("cluster/member/list")["members"]
        ids = {member.get("name"): int(member["ID"]) for member in members}
        return [ids[f"n{node + 1}"] for node in self.nodes]

    def leader(self) -> int:
        leader = wait_for("a leader", lambda: self.v3("maintenance/status").get("leader"))
        return self.member_ids().index(int(leader))

    @contextmanager
    def killed(self, node: int) -> Iterator[None]:
        self._kill(node)
        yield
        self._start(node)
        self._wait_until_healthy()

    @contextmanager
    def stopped(self, node: int) -> Iterator[None]:
        self.processes[node].terminate()
        self.processes[node].wait(self.start_seconds)
        yield
        self._start(node)
        self._wait_until_healthy()

    @contextmanager
    def paused(self, node: int) -> Iterator[None]:
        self.processes[node].send_signal(signal.SIGSTOP)
        yield
        self.processes[node].send_signal(signal.SIGCONT)
        self._wait_until_healthy()

    @contextmanager
    def partitioned(self, node: int) -> Iterator[None]:
        """Drops the node's peer traffic. Clients still reach it, and must give up on it."""
        self._firewall("--append", node)
        assert not self._writes(node, "partitioned"), "a partitioned node acknowledged a write"
        yield
        self._firewall("--delete", node)
        self._wait_until_healthy()

    def memory_mib(self) -> float:
        """Resident memory, summed over the nodes."""
        return self._stat(24) * os.sysconf("SC_PAGE_SIZE") / 2**20

    def cpu_seconds(self) -> float:
        """User and system time, summed over the nodes."""
        return (self._stat(14) + self._stat(15)) / os.sysconf("SC_CLK_TCK")

    def _gryadkactl(self, arguments: str) -> None:
        command = [str(self.binaries / "gryadkactl"), *arguments.split()]
        subprocess.run(command, cwd=self.directory, check=True, stdout=subprocess.DEVNULL)

    def _issue_certificates(self) -> None:
        """The only user has no token, so every request needs the client certificate."""
        self.certificates.mkdir()
        (self.directory / "users.json").write_text(json.dumps({"client": {"role": "write"}}))
        self._gryadkactl("certs cluster.json")
        self._gryadkactl("certs cluster.json --client client")
        self.tls = ssl.create_default_context(cafile=self.certificates / "ca.pem")
        self.tls.load_cert_chain(self.certificates / "client.pem", self.certificates / "client.key")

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

    def _writes(self, node: int, value: str) -> bool:
        return self.request(node, "PUT", "probe", value=value)[0] in (200, 201)

    def _wait_until_healthy(self) -> None:
        def all_write() -> bool:
            assert all(p.poll() is None for p in self.processes.values()), "a node exited"
            return all(self._writes(node, str(node)) for node in self.nodes)

        wait_for(f"every {self.kind} node to accept writes", all_write, seconds=self.start_seconds)

    def _start(self, node: int) -> None:
        with (self.directory / f"n{node + 1}.log").open("a") as log:
            # The group id identifies the node's outgoing packets to the firewall.
            self.processes[node] = subprocess.Popen(
                self._command(node),
                cwd=self.directory,
                stdout=log,
                stderr=log,
                group=self.ports[node],
            )

    def _kill(self, node: int) -> None:
        self.processes[node].kill()
        self.processes[node].wait()

    def _command(self, node: int) -> list[str]:
        if self.kind != "etcd":
            return [str(self.binaries / "gryadka"), f"n{node + 1}.json"]
        client, peer = self.urls[node], url(self.peer_ports[node])
        members = ",".join(f"n{n + 1}={url(self.peer_ports[n])}" for n in self.nodes)
        flags = (
            f"--enable-v2 --name n{node + 1} --initial-cluster {members} "
            f"--listen-client-urls {client} --advertise-client-urls {client} "
            f"--listen-peer-urls {peer} --initial-advertise-peer-urls {peer}"
        )
        if self.mutual_tls:
            flags += " --client-cert-auth --trusted-ca-file certs/ca.pem"
            flags += f" --cert-file certs/n{node + 1}.pem --key-file certs/n{node + 1}.key"
        return [str(etcd_program("etcd")), *flags.split()]

    def _cluster_file(self) -> dict[str, object]:
        nodes = {
            f"n{n + 1}": {
                "listen": {
                    "client": f"{HOST}:{self.ports[n]}",
                    "peer": f"{HOST}:{self.peer_ports[n]}",
                },
                "data_dir": f"n{n + 1}",
            }
            for n in self.nodes
        }
        for node, port in enumerate(self.redis_ports):
            nodes[f"n{node + 1}"]["listen"]["redis"] = f"{HOST}:{port}"
        common = {"cluster": self.kind, "nodes": nodes}
        if self.redis_ports:
            common |= {"redis_order": "key"}
        if self.mutual_tls:
            common |= {"tls": {"directory": "certs"}, "users": "users.json"}
        if self.kind != "caspaxos":
            return {**common, "replicas": {name: {"node": name} for name in nodes}}
        acceptors = {f"a{name}": {"node": name, "storage": {"embedded": {}}} for name in nodes}
        majority = len(nodes) // 2 + 1
        proposer = {"acceptors": list(acceptors), "quorum": {"read": majority, "write": majority}}
        proposers = {name: {"node": name, **proposer} for name in nodes}
        return {**common, "acceptors": acceptors, "proposers": proposers}
