"""Runs respdiff.py against Redis and three nodes, on embedded and on Redis acceptors."""

import argparse
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from harness import figure, say, wait_for, workspace
from stores import HOST, Store

REFERENCE_PORT = 6379
ACCEPTOR_PORTS = [6381, 6382, 6383]


class Nodes(Store):
    """CASPaxos nodes that serve Redis clients. Without acceptor ports, acceptors are embedded."""

    def __init__(self, parent: Path, acceptor_ports: list[int], order: str) -> None:
        super().__init__("caspaxos", parent)
        self.acceptor_ports = acceptor_ports
        self.order = order
        self.listeners = [f"{HOST}:{port + 50}" for port in self.ports]

    def _cluster_file(self) -> dict[str, Any]:
        file: dict[str, Any] = super()._cluster_file()
        for node, listener in zip(file["nodes"].values(), self.listeners):
            node["listen"]["redis"] = listener
        for name, port in zip(list(file["acceptors"]), self.acceptor_ports):
            file["acceptors"][name] = {"storage": {"host": HOST, "port": port}}
        return file | {"redis_order": self.order}


def responds(port: int) -> bool:
    try:
        with socket.create_connection((HOST, port)) as connection:
            connection.sendall(b"PING\r\n")
            return connection.recv(16) == b"+PONG\r\n"
    except OSError:
        return False


@contextmanager
def redis_server(parent: Path, port: int, options: str = "") -> Iterator[None]:
    directory = parent / f"redis-{port}"
    directory.mkdir()
    command = f"redis-server --bind {HOST} --port {port} --logfile log {options}".split()
    with subprocess.Popen(command, cwd=directory) as server:
        try:
            wait_for(f"Redis on port {port}", lambda: responds(port))
            yield
        finally:
            server.kill()


def agrees(store: str, nodes: Nodes, seed: int) -> bool:
    script = Path(__file__).with_name("respdiff.py")
    arguments = [f"{HOST}:{REFERENCE_PORT}", ",".join(nodes.listeners), f"--seed={seed}"]
    run = subprocess.run(
        [sys.executable, script, *arguments], stdout=subprocess.PIPE, text=True, check=False
    )
    say(f"{store} acceptors, seed {seed}: {run.stdout.strip()}")
    return run.returncode == 0


def main() -> None:
    parser = argparse.ArgumentParser()
    for name, default in {"first": 1, "seeds": 20}.items():
        parser.add_argument(f"--{name}", type=int, default=default)
    options = parser.parse_args()
    seeds = range(options.first, options.first + options.seeds)
    with workspace() as directory, ExitStack() as servers:
        servers.enter_context(redis_server(directory, REFERENCE_PORT))
        for port in ACCEPTOR_PORTS:
            durable = "--appendonly yes --appendfsync always"
            servers.enter_context(redis_server(directory, port, durable))
        failed = set()
        setups = {
            "embedded": ([], "connection"),
            "key order, embedded": ([], "key"),
            "Redis": (ACCEPTOR_PORTS, "connection"),
        }
        for store, (ports, order) in setups.items():
            # Seeds share the empty key, so they run one at a time.
            with Nodes(directory, ports, order) as nodes:
                different = [seed for seed in seeds if not agrees(store, nodes, seed)]
            figure(
                f"{store} acceptors: seeds with a difference, of {len(seeds)}", len(different), 0
            )
            failed.update(different)
        assert not failed, f"seeds {sorted(failed)} differ; replay one with --first SEED --seeds 1"


if __name__ == "__main__":
    main()
