"""Three hosts with TLS and users. Each has a name, a network, a volume and a supervisor."""

import hashlib
import json
import signal
import socket
import ssl
import subprocess
import threading
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any, override

from cluster import Cluster, etcd_program, our_program
from containers import Engine, run
from harness import b64, wait_for

PASSWORD = "ordinary-password"
# `app` is the steady client. `batch` may write too, but does so only where an event says it.
USERS = ["app", "batch"]
BOTH_USAGES = "serverAuth,clientAuth"
# As in the shipped systemd units.
RESTART_SECONDS = 2
FINAL_STATUSES = (0, 69, 70)


class Site(Cluster):
    """Must be created in private network and mount namespaces."""

    api: str
    listener: str
    # Whether the manual's renewal ends with `systemctl reload`.
    needs_reload = False

    def __init__(self, kind: str, parent: Path, **settings: Any) -> None:
        super().__init__(kind, parent, has_tls=True, request_seconds=2, start_seconds=60, **settings)
        self.engine = Engine(parent)
        self.hosts = {node: self.name(node) for node in self.nodes}
        self.wrapper = lambda node: ["nsenter", f"--net=/run/netns/{self.name(node)}"]
        for node in self.nodes:
            self.engine.connect(self.name(node))
            mount_volume(self.volume(node))
        threading.Thread(target=self._supervise, daemon=True).start()

    def add_users(self) -> None:
        raise NotImplementedError

    def volume(self, node: int) -> Path:
        return self.parent / "volumes" / self.name(node)

    def data(self, node: int) -> Path:
        return self.volume(node) / "data"

    def set_link(self, node: int, state: str) -> None:
        """While a host's link is down, packets to it get no response, not even a reset."""
        run(f"ip -n {self.name(node)} link set eth0 {state}")

    def change_address(self, node: int) -> None:
        name = self.name(node)
        self.set_link(node, "down")
        self.engine.disconnect(name)
        lines = self.engine.hosts.read_text().splitlines(keepends=True)
        # The file is mounted as /etc/hosts, and a resolver must never find it empty.
        with self.engine.hosts.open("r+") as hosts:
            hosts.write("".join(line for line in lines if line.split()[1] != name))
            hosts.truncate()
        self.engine.connect(name)

    def create_authority(self, name: str) -> None:
        self._create_certificate(name, f"-subj /CN={name} -addext keyUsage=critical,keyCertSign")

    def renew(
        self, node: int, usages: str = BOTH_USAGES, host: str = "", issuer: str = "ca", has_key: bool = True
    ) -> None:
        """Replaces the certificate and then the key, which serve both peers and clients."""
        name = self.name(node)
        self._create_certificate(
            "new",
            f"""-subj /CN={host or name} -CA {issuer}.pem -CAkey {issuer}.key
            -addext basicConstraints=critical,CA:FALSE -addext extendedKeyUsage={usages}
            -addext subjectAltName=DNS:{host or name}""",
        )
        for suffix in ["pem", "key"] if has_key else ["pem"]:
            (self.certificates / f"new.{suffix}").replace(self.certificates / f"{name}.{suffix}")
        if self.needs_reload and node in self.processes:
            self.processes[node].send_signal(signal.SIGHUP)

    def is_ready(self, node: int) -> bool:
        return self.send(node, "GET", "/readyz")[0] == 200

    def presents_its_certificate(self, node: int) -> bool:
        assert self.tls
        name = self.name(node)
        expected = ssl.PEM_cert_to_DER_cert((self.certificates / f"{name}.pem").read_text())
        try:
            with (
                socket.create_connection((name, self.port(node)), self.request_seconds) as plain,
                self.tls.wrap_socket(plain, server_hostname=name) as connection,
            ):
                return connection.getpeercert(binary_form=True) == expected
        except OSError:
            return False

    def client_arguments(self, load: str, nodes: Iterable[int]) -> list[str]:
        addresses = [self.address(node, self.listener) for node in nodes]
        return [self.api, load, str(self.certificates / "ca.pem"), f"app:{PASSWORD}", *addresses]

    @override
    def _issue_certificates(self) -> None:
        self.certificates.mkdir()
        self.create_authority("ca")
        for node in self.nodes:
            self.renew(node)
        self.tls = ssl.create_default_context(cafile=self.certificates / "ca.pem")

    def _create_certificate(self, name: str, options: str) -> None:
        command = f"""openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 365
            -keyout {name}.key -out {name}.pem {options}"""
        run(command, cwd=self.certificates, capture_output=True)

    def _supervise(self) -> None:
        due: dict[subprocess.Popen[bytes], float] = {}
        while True:
            time.sleep(0.05)
            for node, process in self.processes.copy().items():
                if process.poll() in (None, *FINAL_STATUSES):
                    continue
                if time.monotonic() >= due.setdefault(process, time.monotonic() + RESTART_SECONDS):
                    self.start(node)


class EtcdSite(Site):
    """etcd or gryadka-etcd, with the same flags."""

    api, listener = "etcd", "client"

    def __init__(self, kind: str, parent: Path, quota: int | None) -> None:
        program = etcd_program("etcd") if kind == "etcd" else our_program("gryadka-etcd")
        # Cheap password hashes keep the logins of several clusters from competing for the CPU.
        flags = ["--peer-client-cert-auth", "--bcrypt-cost=4"]
        flags += [f"--quota-backend-bytes={quota}"] if quota else []
        super().__init__(kind, parent, program=program, flags=flags)

    @override
    def add_users(self) -> None:
        for user in ["root", *USERS]:
            self.v3("auth/user/add", name=user, password=PASSWORD)
            self.v3("auth/role/add", name=user)
            self.v3("auth/user/grant", user=user, role=user)
        for user in USERS:
            keys = {"key": b64(f"{user}/".encode()), "range_end": b64(f"{user}0".encode())}
            self.v3("auth/role/grant", name=user, perm={"permType": "READWRITE", **keys})
        self.v3("auth/enable")

    def call_as(self, user: str, node: int, path: str, **request: object) -> Any:
        login = self.call(node, "auth/authenticate", name=user, password=PASSWORD)
        return login and self.call(node, path, login["token"], **request)

    def put(self, user: str, node: int, values: dict[str, bytes]) -> bool:
        puts = [{"key": b64(f"{user}/{key}".encode()), "value": b64(it)} for key, it in values.items()]
        return bool(self.call_as(user, node, "kv/txn", success=[{"request_put": it} for it in puts]))

    def status(self, node: int) -> Any:
        return wait_for("a status", lambda: self.call_as("root", node, "maintenance/status"), seconds=20)

    @override
    def writes(self, node: int, value: str) -> bool:
        return self.put("app", node, {"probe": value.encode()})

    @override
    def leader(self) -> int:
        def leaders() -> list[int]:
            statuses = {node: self.status(node) for node in self.processes}
            return [node for node, it in statuses.items() if it.get("leader") == it["header"]["member_id"]]

        return int(wait_for("a leader", leaders, seconds=20)[0])

    @override
    def _etcd_flags(self, node: int) -> list[str]:
        flags = super()._etcd_flags(node)
        for listener in "client", "peer":
            flags[flags.index(f"--listen-{listener}-urls") + 1] = f"https://0.0.0.0:{self.port(node, listener)}"
        return [*flags, f"--data-dir={self.data(node)}"]


class CaspaxosSite(Site):
    api, listener = "redis", "redis"
    needs_reload = True

    def __init__(self, parent: Path) -> None:
        users = parent / "users.json"
        app = {"role": "write", "token": hashlib.sha256(PASSWORD.encode()).hexdigest()}
        users.write_text(json.dumps({"app": app}))
        super().__init__("caspaxos", parent, serves_redis=True, settings={"users": str(users)})

    @override
    def add_users(self) -> None:
        """The nodes have read them from the users file."""

    @override
    def writes(self, node: int, value: str) -> bool:
        status, _ = self.send(node, "PUT", "/v2/keys/probe", f"value={value}", f"Bearer {PASSWORD}")
        return status in (200, 201)

    @override
    def leader(self) -> int:
        """All nodes are alike, so the first one stands in."""
        return 0

    @override
    def _node_entry(self, node: int) -> dict[str, object]:
        listen = {it: f"0.0.0.0:{self.port(node, it)}" for it in ("client", "peer", "redis")}
        return {"listen": listen, "host": self.name(node), "data_dir": str(self.data(node))}


def mount_volume(path: Path) -> None:
    """Volumes are in memory, so that the clusters do not wait for one another's disk writes."""
    path.mkdir(parents=True)
    run("mount -t tmpfs tmpfs", path)
