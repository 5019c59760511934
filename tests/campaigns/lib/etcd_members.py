"""Members that run gryadka-etcd or any release of etcd, and need no v2 API."""

import json
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from harness import b64, wait_for
from stores import NODES, Client, Store, etcd_program


class Members(Store):
    """Their flags and directories stay the same while their program changes."""

    def __init__(self, parent: Path, program: Path | None = None, size: int = len(NODES)) -> None:
        super().__init__("etcd", parent, size=size)
        self.program = program or etcd_program("etcd")

    def stop(self, pause: float | None = None) -> None:
        """With `pause`, each member has that long to see writes that the one before it misses."""
        for process in self.processes.values():
            process.terminate()
            if pause is not None:
                process.wait()
                time.sleep(pause)
        for process in self.processes.values():
            process.wait()

    def run(self, program: Path) -> None:
        self.program = program
        for node in self.nodes:
            self._start(node)
        self._wait_until_healthy()

    def offline(self, node: int, verb: str, snapshot: Path) -> None:
        program, flags = self.binaries / "gryadka-etcd", self._command(node)[1:]
        command = [program, "snapshot", verb, snapshot, *flags]
        subprocess.run(command, cwd=self.directory, check=True, stdout=subprocess.DEVNULL)

    def restore(self, snapshot: Path) -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: self.offline(node, "restore", snapshot), self.nodes))

    def peak_memory_mib(self) -> float:
        """Of the largest member."""
        files = (Path(f"/proc/{process.pid}/status") for process in self.processes.values())
        return max(int(file.read_text().split("VmHWM:")[1].split()[0]) for file in files) / 1024

    def _command(self, node: int) -> list[str]:
        flags = [flag for flag in super()._command(node)[1:] if flag != "--enable-v2"]
        return [str(self.program), *flags]

    def _writes(self, node: int, value: str) -> bool:
        with closing(Client(self.ports[node], timeout=2)) as client:
            body = json.dumps({"key": b64(b"probe"), "value": b64(value.encode())}).encode()
            return client.send("POST", "/v3/kv/put", body)[0] == 200

    def _wait_until_healthy(self) -> None:
        def reads(node: int) -> bool:
            assert self.processes[node].poll() is None, f"member {node} exited"
            with closing(Client(self.ports[node], timeout=2)) as client:
                body = json.dumps({"key": b64(b"probe")}).encode()
                return client.send("POST", "/v3/kv/range", body)[0] == 200

        wait_for("every member to serve", lambda: sum(map(reads, self.nodes)) == len(self.nodes))
