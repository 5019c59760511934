"""Runs kube-apiserver and kube-controller-manager on a store, and calls the Kubernetes API."""

import http.client
import json
import re
import secrets
import ssl
import subprocess
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from cluster import HOST, Cluster
from harness import wait_for

EVENT_TTL = 6


class ControlPlane:
    """`fault` is injected while the concurrent writers run."""

    def __init__(
        self, store: Cluster, binaries: Path, fault: Callable[[], None] | None, host: str = HOST
    ) -> None:
        self.store, self.binaries, self.fault, self.host = store, binaries, fault, host
        self.directory = store.directory / "kube"
        self.port = store.base_port + 20
        self.url = f"https://{self.host}:{self.port}"
        self.token = secrets.token_hex(16)
        self.running: dict[str, subprocess.Popen[bytes]] = {}
        self._write_credentials()
        self.tls = ssl.create_default_context(cafile=self.directory / "cert")

    def close(self) -> None:
        for name in list(self.running):
            self.stop(name)

    def start(self, name: str, flags: str) -> None:
        with (self.directory / f"{name}.log").open("a") as log:
            self.running[name] = subprocess.Popen(
                [self.binaries / name, *flags.split()],
                cwd=self.directory,
                env={"HOME": str(self.directory)},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def stop(self, name: str) -> None:
        if process := self.running.pop(name, None):
            process.kill()
            process.wait()

    def start_apiserver(self, compaction_interval: str, urls: list[str] | None = None) -> None:
        """It connects to `urls`, by default to every member."""
        flags = f"""--etcd-servers={",".join(urls or self.store.urls)}
            --etcd-compaction-interval={compaction_interval} --event-ttl={EVENT_TTL}s
            --watch-cache-sizes=secrets#0 --secure-port={self.port}
            --bind-address={self.host} --advertise-address={self.host} --external-hostname={self.host}
            --endpoint-reconciler-type=none --service-cluster-ip-range=127.77.0.0/24
            --cert-dir=. --tls-cert-file=cert --tls-private-key-file=key --token-auth-file=tokens
            --authorization-mode=RBAC --service-account-issuer={self.url}
            --service-account-key-file=cert --service-account-signing-key-file=key"""
        if self.store.mutual_tls:
            flags += """ --etcd-cafile=../certs/ca.pem
                --etcd-certfile=../certs/client.pem --etcd-keyfile=../certs/client.key"""
        self.start("kube-apiserver", flags)
        self.wait("readyz", lambda: self.call("GET", "/readyz")[0] == 200)

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        def holds() -> object:
            for name, process in self.running.items():
                assert process.poll() is None, f"{name} exited"
            with suppress(OSError):
                return condition()
            return False

        wait_for(what, holds, 0.25)

    def call(self, method: str, path: str, body: object = None) -> tuple[int, Any]:
        with self._send(method, path, body) as response:
            text = response.read().decode()
            return response.status, json.loads(text) if text.startswith("{") else text

    def api(self, method: str, path: str, body: object = None, want=(200, 201, 202)) -> Any:
        status, response = self.call(method, path, body)
        assert status in want, f"{method} {path[:90]}: {status} {response}"
        return response

    def items(self, path: str) -> list[Any]:
        return self.api("GET", path)["items"]

    def gone(self, path: str) -> bool:
        return self.call("GET", path)[0] == 404

    def watch(
        self, path: str, since: int, query: str = "", seconds: int = 15
    ) -> http.client.HTTPResponse:
        return self._send(
            "GET", f"{path}?watch=1&resourceVersion={since}&timeoutSeconds={seconds}{query}"
        )

    def metric(self, name: str, labels: str = "") -> float:
        series = re.compile(rf"^{name}\S*{labels}\S* (\S+)$", re.MULTILINE)
        return sum(map(float, series.findall(self.api("GET", "/metrics"))))

    def kubectl(self, *arguments: str) -> str:
        return subprocess.check_output(
            [self.binaries / "kubectl", "--kubeconfig=config", *arguments],
            cwd=self.directory,
            env={"HOME": str(self.directory)},
            text=True,
            timeout=90,
        )

    def _send(self, method: str, path: str, body: object = None) -> http.client.HTTPResponse:
        connection = http.client.HTTPSConnection(self.host, self.port, context=self.tls, timeout=70)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        connection.request(method, path, body and json.dumps(body).encode(), headers)
        return connection.getresponse()

    def _write_credentials(self) -> None:
        self.directory.mkdir()
        openssl = f"""openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes
            -days 2 -subj /CN=kube -addext subjectAltName=IP:{self.host} -keyout key -out cert"""
        subprocess.run(openssl.split(), cwd=self.directory, check=True, capture_output=True)
        (self.directory / "tokens").write_text(f"{self.token},admin,admin,system:masters\n")
        cluster = {"server": self.url, "certificate-authority": "cert"}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "t",
            "clusters": [{"name": "t", "cluster": cluster}],
            "users": [{"name": "t", "user": {"token": self.token}}],
            "contexts": [{"name": "t", "context": {"cluster": "t", "user": "t", "namespace": "t"}}],
        }
        (self.directory / "config").write_text(json.dumps(config))
