"""A cluster of etcd, gryadka-etcd or CASPaxos with one member at each site of a WAN."""

import base64
import http.client
import json
import os
import ssl
import subprocess
from pathlib import Path
from typing import Any, Self
from urllib.parse import urlencode

from harness import b64, wait_for
from stores import etcd_program
from links.wan import Wan

CLIENT, PEER, ADMIN = 2379, 2380, 2381
VOTERS = range(3)
# What etcd advises for round trips of 500 ms. CASPaxos gets no setting.
RAFT_TIMES = ["--heartbeat-interval=500", "--election-timeout=5000"]


class Failed(Exception):
    """A request got an error or no response. A write may still take effect."""


class Cluster:
    """Runs for the duration of a `with` block."""

    def __init__(self, kind: str, wan: Wan, directory: Path, has_tls: bool = False) -> None:
        self.kind, self.wan, self.directory, self.has_tls = kind, wan, directory, has_tls
        self.binaries = Path(os.environ["GRYADKA_BIN"])
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.tls: ssl.SSLContext | None = None

    def __enter__(self) -> Self:
        self.directory.mkdir()
        (self.directory / "cluster.json").write_text(json.dumps(self._cluster_file()))
        if self.has_tls:
            self._gryadkactl("certs", "cluster.json")
            self.tls = ssl.create_default_context(cafile=self.directory / "certs/ca.pem")
        self._gryadkactl("deploy", "cluster.json", "--out", ".")
        try:
            for site in VOTERS:
                self.start(site)
            for site in VOTERS:
                self.wait_until_it_serves(site)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for site in list(self.processes):
            self.kill(site)

    def url(self, site: int, port: int) -> str:
        return f"{'https' if self.has_tls else 'http'}://{self.wan.address(site, port)}"

    def start(self, site: int, *flags: str) -> None:
        with self.wan.at(site), (self.directory / f"n{site}.log").open("ab") as log:
            command = [*self._command(site), *flags]
            self.processes[site] = subprocess.Popen(
                command, cwd=self.directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def kill(self, site: int) -> None:
        self.processes[site].kill()
        self.processes.pop(site).wait()

    def log(self, site: int) -> str:
        return (self.directory / f"n{site}.log").read_text()

    def wait_until_it_serves(self, site: int) -> None:
        wait_for(f"member {site} to serve", lambda: self.succeeds(self.get, site, "absent"))

    def succeeds(self, request: Any, *arguments: object) -> bool:
        try:
            request(*arguments)
        except Failed:
            return False
        return True

    def send(self, site: int, method: str, path: str, body: str | None = None) -> tuple[int, bytes]:
        """Sends a request from the member's own site."""
        host, timeout = self.wan.hosts[site], 70
        connection = (
            http.client.HTTPSConnection(host, CLIENT, timeout=timeout, context=self.tls)
            if self.tls
            else http.client.HTTPConnection(host, CLIENT, timeout=timeout)
        )
        is_form = path.startswith("/v2")
        kind = "application/x-www-form-urlencoded" if is_form else "application/json"
        try:
            with self.wan.at(site):
                connection.request(method, path, body, {"Content-Type": kind})
            response = connection.getresponse()
            return response.status, response.read()
        except (OSError, http.client.HTTPException) as error:
            raise Failed(repr(error)) from error
        finally:
            connection.close()

    def v3(self, site: int, path: str, **request: object) -> Any:
        status, body = self.send(site, "POST", f"/v3/{path}", json.dumps(request))
        if status != 200:
            raise Failed(body[:200].decode())
        return json.loads(body)

    def put(self, site: int, key: str, value: str) -> None:
        if self.kind != "caspaxos":
            self.v3(site, "kv/put", key=b64(key.encode()), value=b64(value.encode()))
            return
        status, body = self.send(site, "PUT", f"/v2/keys/{key}", urlencode({"value": value}))
        if status not in (200, 201):
            raise Failed(body[:200].decode())

    def get(self, site: int, key: str) -> str | None:
        if self.kind != "caspaxos":
            found = self.v3(site, "kv/range", key=b64(key.encode())).get("kvs")
            return base64.b64decode(found[0]["value"]).decode() if found else None
        status, body = self.send(site, "GET", f"/v2/keys/{key}?quorum=true")
        if status not in (200, 404):
            raise Failed(body[:200].decode())
        return json.loads(body)["node"]["value"] if status == 200 else None

    def leader(self) -> int:
        statuses = [self.v3(site, "maintenance/status") for site in VOTERS]
        return next(n for n, it in enumerate(statuses) if it["leader"] == it["header"]["member_id"])

    def _gryadkactl(self, *arguments: str) -> None:
        command = [self.binaries / "gryadkactl", *arguments]
        subprocess.run(command, cwd=self.directory, check=True, stdout=subprocess.DEVNULL)

    def _command(self, site: int) -> list[Any]:
        name = f"n{site}"
        if self.kind == "caspaxos":
            return [self.binaries / "gryadka", f"{name}.json"]
        program = etcd_program("etcd") if self.kind == "etcd" else self.binaries / "gryadka-etcd"
        client, peer = self.url(site, CLIENT), self.url(site, PEER)
        members = ",".join(f"n{it}={self.url(it, PEER)}" for it in sorted({*VOTERS, site}))
        flags = [
            *(f"--name={name}", f"--initial-cluster={members}", *RAFT_TIMES),
            *(f"--listen-client-urls={client}", f"--advertise-client-urls={client}"),
            *(f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"),
        ]
        if self.has_tls:
            for prefix in ["--", "--peer-"]:
                flags += [f"{prefix}cert-file=certs/{name}.pem", f"{prefix}key-file=certs/{name}.key"]
            flags.append("--peer-trusted-ca-file=certs/ca.pem")
        return [program, *flags]

    def _cluster_file(self) -> dict[str, Any]:
        """It describes the CASPaxos cluster. The other kinds use only its certificates."""
        ports = {"client": CLIENT, "peer": PEER, "admin": ADMIN}
        names = {f"n{site}": site for site in VOTERS}
        listen = {
            name: {listener: self.wan.address(site, port) for listener, port in ports.items()}
            for name, site in names.items()
        }
        quorum = {"acceptors": list(names), "quorum": {"read": 2, "write": 2}}
        return {
            "cluster": "links",
            "insecure": True,
            "nodes": {name: {"listen": listen[name], "data_dir": name} for name in names},
            "acceptors": {name: {"node": name, "storage": {"embedded": {}}} for name in names},
            "proposers": {name: {"node": name, **quorum} for name in names},
            **({"tls": {"directory": "certs"}} if self.has_tls else {}),
        }
