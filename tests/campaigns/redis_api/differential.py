"""Runs respdiff.py against Redis and three nodes, on embedded and on Redis acceptors."""

import argparse
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from cluster import HOST, Cluster
from harness import figure, say, wait_for, workspace

REFERENCE_PORT = 6379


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


def agrees(store: str, nodes: Cluster, seed: int) -> bool:
    script = Path(__file__).with_name("respdiff.py")
    listeners = [nodes.address(node, "redis") for node in nodes.nodes]
    arguments = [f"{HOST}:{REFERENCE_PORT}", ",".join(listeners), f"--seed={seed}"]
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
    with workspace() as directory, redis_server(directory, REFERENCE_PORT):
        failed = set()
        orders = {"embedded": "connection", "key order, embedded": "key", "Redis": "connection"}
        for store, order in orders.items():
            with Cluster(
                "caspaxos",
                directory,
                settings={"redis_order": order},
                serves_redis=True,
                has_redis_acceptors=store == "Redis",
            ) as nodes:
                # Seeds share the empty key, so they run one at a time.
                different = [seed for seed in seeds if not agrees(store, nodes, seed)]
            figure(
                f"{store} acceptors: seeds with a difference, of {len(seeds)}", len(different), 0
            )
            failed.update(different)
        assert not failed, f"seeds {sorted(failed)} differ; replay one with --first SEED --seeds 1"


if __name__ == "__main__":
    main()
