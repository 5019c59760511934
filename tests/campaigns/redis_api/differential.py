"""Runs respdiff.py against each reference and three nodes, on embedded and on Redis acceptors."""

import argparse
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from cluster import HOST, Cluster
from harness import figure, say, wait_for, workspace

REFERENCE_PORT = 6379
# The port of each reference, and the arguments with which respdiff.py chooses its commands.
REFERENCES = {
    "Redis 7": (REFERENCE_PORT, []),
    "Redis 8.8": (REFERENCE_PORT + 1, ["--newer=redis-8.8"]),
    "Valkey 9.1": (REFERENCE_PORT + 2, ["--newer=valkey-9.1"]),
}


def responds(port: int) -> bool:
    try:
        with socket.create_connection((HOST, port)) as connection:
            connection.sendall(b"PING\r\n")
            return connection.recv(16) == b"+PONG\r\n"
    except OSError:
        return False


@contextmanager
def redis_server(
    parent: Path, port: int, options: str = "", program: str = "redis-server"
) -> Iterator[None]:
    directory = parent / f"redis-{port}"
    directory.mkdir()
    command = [program, *f"--bind {HOST} --port {port} --logfile log {options}".split()]
    with subprocess.Popen(command, cwd=directory) as server:
        try:
            wait_for(f"Redis on port {port}", lambda: responds(port))
            yield
        finally:
            server.kill()


def agrees(store: str, reference: str, nodes: Cluster, seed: int) -> bool:
    script = Path(__file__).with_name("respdiff.py")
    listeners = [nodes.address(node, "redis") for node in nodes.nodes]
    port, commands = REFERENCES[reference]
    arguments = [f"{HOST}:{port}", ",".join(listeners), f"--seed={seed}", *commands]
    run = subprocess.run(
        [sys.executable, script, *arguments], stdout=subprocess.PIPE, text=True, check=False
    )
    say(f"{store} acceptors, {reference}, seed {seed}: {run.stdout.strip()}")
    return run.returncode == 0


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("redis_8")
    parser.add_argument("valkey")
    for name, default in {"first": 1, "seeds": 20}.items():
        parser.add_argument(f"--{name}", type=int, default=default)
    options = parser.parse_args()
    seeds = range(options.first, options.first + options.seeds)
    with workspace() as directory, ExitStack() as stack:
        programs = ["redis-server", options.redis_8, options.valkey]
        for (port, _), program in zip(REFERENCES.values(), programs, strict=True):
            stack.enter_context(redis_server(directory, port, program=program))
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
                for reference in REFERENCES:
                    # Seeds share the empty key, so they run one at a time.
                    different = [seed for seed in seeds if not agrees(store, reference, nodes, seed)]
                    what = f"{store} acceptors: seeds that differ from {reference}, of {len(seeds)}"
                    figure(what, len(different), 0)
                    failed.update(different)
        assert not failed, f"seeds {sorted(failed)} differ; replay one with --first SEED --seeds 1"


if __name__ == "__main__":
    main()
