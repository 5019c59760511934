"""Unmodified applications that keep their state in etcd, and one round of work for each."""

import http.client
import json
import socket
import subprocess
from abc import ABC, abstractmethod
from contextlib import closing, suppress
from email.message import Message
from pathlib import Path

from cluster import HOST, Cluster
from harness import b64, wait_for

# How long the user of an application waits for a response, or for a change to show.
PATIENCE_SECONDS = 20


def fetch(port: int, method: str, path: str, body: bytes | None = None) -> tuple[Message, bytes]:
    with closing(http.client.HTTPConnection(HOST, port, timeout=PATIENCE_SECONDS)) as connection:
        connection.request(method, path, body, {"Accept": "application/json"})
        response = connection.getresponse()
        content = response.read()
    assert response.status < 300, f"{method} {path}: {response.status} {content[:200]!r}"
    return response.headers, content


class Application(ABC):
    """A process that knows all members."""

    responds_on_stdout = False

    def __init__(self, members: Cluster, program: Path) -> None:
        self.members = members
        self.endpoints = [f"{HOST}:{port}" for port in members.ports]
        self.directory = members.directory / program.name
        self.directory.mkdir()
        # A socket gives go-zero's dialogue a timeout.
        self.dialogue, far_end = socket.socketpair()
        with far_end, (self.directory / "log").open("w") as log:
            self.process = subprocess.Popen(
                [program, *self.configure()],
                cwd=self.directory,
                env={"HOME": str(self.directory)},
                stdin=far_end,
                stdout=far_end if self.responds_on_stdout else log,
                stderr=log,
            )

    @abstractmethod
    def configure(self) -> list[str]:
        """Writes the configuration, and returns the program's arguments."""

    @abstractmethod
    def round(self, number: int) -> None:
        """Makes a change and checks that the application shows it. Raises its user's error."""

    def put(self, key: str, value: str) -> None:
        """The campaign's own writes are repeated, because their errors are not the application's."""

        def attempt() -> object:
            with suppress(AssertionError):
                return self.members.v3("kv/put", key=b64(key.encode()), value=b64(value.encode()))
            return None

        wait_for(f"a put of {key}", attempt)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
        self.dialogue.close()


class Traefik(Application):
    """Watches its routes. A route must serve all the time, and follow a change of its header."""

    PORT = 8000
    HEADER_KEY = "traefik/http/middlewares/mark/headers/customResponseHeaders/Round"

    def configure(self) -> list[str]:
        self.put(self.HEADER_KEY, "none")
        router = {"rule": "Path(`/`)", "service": "ping@internal", "middlewares/0": "mark"}
        for name, value in router.items():
            self.put(f"traefik/http/routers/site/{name}", value)
        return [
            "--global.checkNewVersion=false",
            "--global.sendAnonymousUsage=false",
            "--ping.manualRouting=true",
            f"--entryPoints.web.address={HOST}:{self.PORT}",
            "--providers.providersThrottleDuration=10ms",
            f"--providers.etcd.endpoints={','.join(self.endpoints)}",
        ]

    def round(self, number: int) -> None:
        def shown() -> str:
            return fetch(self.PORT, "GET", "/")[0]["Round"]

        shown()
        self.put(self.HEADER_KEY, str(number))
        wait_for("the new route", lambda: shown() == str(number), 0.03, PATIENCE_SECONDS)


class CoreDns(Application):
    """Reads etcd for each query, so a response must have the newest address."""

    PORT = 8053
    RECORD_KEY = "/skydns/test/app"
    # A header with one question, which asks for the A record of app.test.
    QUERY = b"\0\1\0\0\0\1\0\0\0\0\0\0" + b"\3app\4test\0\0\1\0\1"

    def configure(self) -> list[str]:
        self.put(self.RECORD_KEY, json.dumps({"host": HOST}))
        plugin = f"etcd {{\nendpoint {' '.join(self.members.urls)}\n}}"
        zone = f"test:{self.PORT} {{\nbind {HOST}\nerrors\n{plugin}\n}}\n"
        (self.directory / "Corefile").write_text(zone)
        return []

    def resolve(self) -> str:
        with socket.socket(type=socket.SOCK_DGRAM) as server:
            server.settimeout(PATIENCE_SECONDS)
            server.connect((HOST, self.PORT))
            server.send(self.QUERY)
            response = server.recv(512)
        code = response[3] & 15
        assert code == 0, f"DNS response code {code}"
        return socket.inet_ntoa(response[-4:])

    def round(self, number: int) -> None:
        self.resolve()
        address = socket.inet_ntoa(b"\x7f" + number.to_bytes(3, "big"))
        self.put(self.RECORD_KEY, json.dumps({"host": address}))
        found = self.resolve()
        assert found == address, f"resolved to {found} instead of {address}"


class SeaweedFs(Application):
    """Its filer keeps the directory tree in etcd. A file is written, read, listed and deleted."""

    # It names Unix sockets in /tmp after its ports, so these differ from the defaults.
    PORT = 7310

    def configure(self) -> list[str]:
        store = f'[etcd]\nenabled = true\nservers = "{",".join(self.endpoints)}"\n'
        (self.directory / "filer.toml").write_text(store + 'key_prefix = "seaweedfs."\n')
        flags = (
            f"-logtostderr server -dir=. -ip={HOST} -master.telemetry=false -volume.max=20 "
            f"-master.volumeSizeLimitMB=16 -filer -filer.port={self.PORT} "
            f"-master.port={self.PORT + 1} -volume.port={self.PORT + 2}"
        )
        return flags.split()

    def lists(self, path: str) -> bool:
        entries = json.loads(fetch(self.PORT, "GET", "/files/")[1])["Entries"] or []
        return any(entry["FullPath"] == path for entry in entries)

    def round(self, number: int) -> None:
        path = f"/files/{number}"
        content = path.encode() * 100
        fetch(self.PORT, "PUT", path, content)
        assert fetch(self.PORT, "GET", path)[1] == content, f"{path} has other contents"
        assert self.lists(path), f"{path} is not listed"
        fetch(self.PORT, "DELETE", path)
        assert not self.lists(path), f"{path} is still listed"
        if number == 0:
            in_etcd = {"key": b64(b"seaweedfs."), "range_end": b64(b"seaweedfs/")}
            assert self.members.v3("kv/range", **in_etcd).get("kvs"), "it uses another store"


class GoZero(Application):
    """Registers services under leases, and watches them. It rejects an old cluster."""

    responds_on_stdout = True

    def configure(self) -> list[str]:
        self.dialogue.settimeout(4 * PATIENCE_SECONDS)
        return self.endpoints

    def round(self, number: int) -> None:
        self.dialogue.sendall(f"instance-{number}\n".encode())
        result = self.dialogue.recv(1 << 16).decode().strip()
        assert result == "ok", result
