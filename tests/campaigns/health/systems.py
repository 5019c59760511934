"""A cluster of each system, whose members have a disk and a memory limit that can be changed."""

import os
import re
import subprocess
from collections.abc import Sequence
from pathlib import Path

from cluster import Cluster, etcd_program, our_program
from harness import b64, wait_for

ROOT = Path(__file__).resolve().parents[3]
SYSTEMS = ("etcd", "gryadka-etcd", "raft", "caspaxos")
MIB = 2**20
QUOTA_BYTES = 8 * MIB
# A disk is a tmpfs, which takes only as much memory as its files do.
DISK_BYTES = 4096 * MIB
MEMORY_KIB = 2**20
# A client's patience, for puts and probes alike.
PATIENCE_SECONDS = 3


def package_settings() -> dict[str, str]:
    text = (ROOT / "configs/gryadka-etcd.default").read_text()
    return dict(re.findall(r"^(ETCD_\w+)=(.*)$", text, re.MULTILINE))


class System(Cluster):
    def __init__(self, system: str, parent: Path, has_tls: bool, variables: dict[str, str]) -> None:
        programs = {"etcd": etcd_program("etcd"), "gryadka-etcd": our_program("gryadka-etcd")}
        super().__init__(
            "raft" if system in programs else system,
            parent,
            program=programs.get(system),
            flags=["--peer-client-cert-auth"] * has_tls,
            has_tls=has_tls,
            wrapper=self._wrap,
            start_seconds=60,
            request_seconds=PATIENCE_SECONDS,
        )
        self.system = system
        self.is_ours = system != "etcd"
        self.has_v3 = system != "caspaxos"
        self.variables = package_settings() if system == "gryadka-etcd" else {}
        self.variables |= {"ETCD_QUOTA_BACKEND_BYTES": str(QUOTA_BYTES), **variables}

    def __exit__(self, *_: object) -> None:
        super().__exit__()
        for disk in self.directory.iterdir():
            if disk.is_mount():
                subprocess.run(["umount", "--lazy", disk], check=True)

    def data(self, node: int) -> Path:
        return self.directory / (self.name(node) + ".etcd" * bool(self.program))

    def start(self, node: int, *flags: str, wrapper: Sequence[str] = ()) -> None:
        if not self.data(node).is_mount():
            self.data(node).mkdir(exist_ok=True)
            mount = f"mount -t tmpfs -o size={DISK_BYTES},mode=700 disk"
            subprocess.run([*mount.split(), self.data(node)], check=True)
            self._meminfo(node).touch()
            self.limit_memory(node, MEMORY_KIB)
        super().start(node, *flags, wrapper=wrapper)

    def has_exited(self, node: int) -> bool:
        return node not in self.processes or self.processes[node].poll() is not None

    def start_exited(self) -> None:
        for node in filter(self.has_exited, self.nodes):
            self.start(node)

    def resize_disk(self, node: int, size_bytes: int) -> None:
        subprocess.run(["mount", "-o", f"remount,size={size_bytes}", self.data(node)], check=True)

    def leave_free(self, node: int, free_bytes: int) -> None:
        def resize() -> bool:
            disk = os.statvfs(self.data(node))
            try:
                self.resize_disk(node, (disk.f_blocks - disk.f_bfree) * disk.f_frsize + free_bytes)
            except subprocess.CalledProcessError:
                # The files have grown meanwhile.
                return False
            return True

        wait_for("a smaller disk", resize, seconds=10)

    def limit_memory(self, node: int, kib: int) -> None:
        # Without truncation, the member never reads an empty file.
        with self._meminfo(node).open("r+") as file:
            file.write(f"MemTotal: {kib:20} kB\nMemAvailable: {MEMORY_KIB:20} kB\n")

    def put(self, node: int, size_bytes: int = 1000) -> tuple[int, bytes]:
        """Writes a new key under data/. Returns the status, which is 200 on success, and the body."""
        key, value = f"data/{os.urandom(8).hex()}", "v" * size_bytes
        if self.has_v3:
            body = f'{{"key": "{b64(key.encode())}", "value": "{b64(value.encode())}"}}'
            return self.send(node, "POST", "/v3/kv/put", body)
        status, response = self.send(node, "PUT", f"/v2/keys/{key}", f"value={value}")
        return 200 if status == 201 else status, response

    def metrics(self, node: int) -> dict[str, float]:
        status, body = self.send(node, "GET", "/metrics")
        lines = body.decode().splitlines() if status == 200 else []
        pairs = (line.rsplit(" ", 1) for line in lines if line.startswith("gryadka_"))
        return {name: float(value) for name, value in pairs}

    def await_metric(self, node: int, name: str) -> float:
        """Returns its value once that is not 0."""
        return wait_for(name, lambda: self.metrics(node).get(name), 0.3, self.start_seconds)

    def follower(self) -> int:
        """On CASPaxos, any node."""
        return (self.leader() + 1) % self.size if self.has_v3 else 0

    def _meminfo(self, node: int) -> Path:
        return self.directory / f"{self.name(node)}.meminfo"

    def _wrap(self, node: int) -> list[str]:
        variables = dict(self.variables) if self.program else {}
        if "ETCD_AUDIT_LOG" in variables:
            variables["ETCD_AUDIT_LOG"] = f"{self.name(node)}-audit.log"
        bind = 'mount --bind "$0" /proc/meminfo && exec env "$@"'
        assignments = (f"{name}={value}" for name, value in variables.items())
        return ["unshare", "--mount", "sh", "-c", bind, str(self._meminfo(node)), *assignments]
