"""Runs a long outage of one CASPaxos node in fast motion, under a rate limiter and its locks."""

import argparse
import json
import os
import signal
import socket
import subprocess
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count, product
from pathlib import Path

from cluster import HOST, Cluster
from harness import figure, say, wait_for, workspace

FAULTS = ["dead", "hung", "half-reachable"]
LIMIT_MIB = 128
# Long names and a short retention make it quick. A tombstone holds its name twice.
PADDING = "x" * 3800
TOMBSTONE_BYTES = 2 * len(PADDING)
COLLECTION = {"retain_ms": 1000, "interval_ms": 100, "pause_ms": 1}
BATCH = 100
WITNESSES = range(200)
ABSENT = 0


def redis(cluster: Cluster, node: int, commands: list[str]) -> list[str]:
    """Sends inline commands whose replies have one line each."""
    address = (HOST, cluster.redis_ports[node])
    with socket.create_connection(address, 20) as connection, connection.makefile("rb") as replies:
        connection.sendall("".join(f"{command}\r\n" for command in commands).encode())
        return [replies.readline().decode().strip() for _ in commands]


def memory_mib(cluster: Cluster, node: int) -> float:
    _, resident, shared, *_ = Path(f"/proc/{cluster.processes[node].pid}/statm").read_text().split()
    return (int(resident) - int(shared)) * os.sysconf("SC_PAGE_SIZE") / 2**20


@contextmanager
def outage(cluster: Cluster, fault: str) -> Iterator[None]:
    if fault == "dead":
        cluster.stop(ABSENT)
        yield
        cluster.start(ABSENT)
    elif fault == "hung":
        cluster.processes[ABSENT].send_signal(signal.SIGSTOP)
        yield
        cluster.processes[ABSENT].send_signal(signal.SIGCONT)
    else:
        # Nobody can call the node, but its own calls work.
        rule = f"OUTPUT -p tcp --dport {cluster.peer_ports[ABSENT]} -j DROP".split()
        subprocess.run(["iptables", "--wait", "--append", *rule], check=True)
        yield
        subprocess.run(["iptables", "--wait", "--delete", *rule], check=True)


class Clients:
    """The clients of the nodes that stay. They count wrong replies, and sample the memory."""

    def __init__(self, cluster: Cluster, rate: int) -> None:
        self.cluster, self.rate = cluster, rate
        self.nodes = [node for node in cluster.nodes if node != ABSENT]
        self.batches = count()
        self.errors: Counter[str] = Counter()
        self.memory: list[float] = []

    def expect(self, node: int, expected: dict[str, str]) -> None:
        replies = redis(self.cluster, node, list(expected))
        pairs = zip(replies, expected.values(), strict=True)
        self.errors.update(reply[:200] for reply, right in pairs if reply != right)

    def send_batch(self) -> None:
        began, batch = time.monotonic(), next(self.batches)
        commands = {f"SET seen:{batch}:{n}:{PADDING} 1 NX PX 200": "+OK" for n in range(BATCH)}
        lock = f"lock:{batch}:{PADDING}"
        commands |= {f"SET {lock} me NX PX 30000": "+OK", f"DEL {lock}": ":1"}
        self.expect(self.nodes[batch % len(self.nodes)], commands)
        self.memory.append(max(memory_mib(self.cluster, node) for node in self.nodes))
        time.sleep(max(0, began + BATCH / self.rate - time.monotonic()))


def is_whole(cluster: Cluster) -> bool:
    status, body = cluster.send(ABSENT + 1, "GET", "/configuration")
    now = json.loads(body) if status == 200 else {}
    is_listed = len(now.get("prepare", {}).get("nodes", [])) == cluster.size
    return is_listed and now["settled"] and cluster.send(ABSENT, "GET", "/readyz")[0] == 200


def measure(cluster: Cluster, fault: str, options: argparse.Namespace) -> None:
    scene, clients = f"{cluster.size} nodes, one {fault}", Clients(cluster, options.rate)
    names = [f"{kind}:{n}" for kind, n in product(["kept", "deleted"], WITNESSES)]
    clients.expect(ABSENT, {f"SET {name} 1": "+OK" for name in names})
    with outage(cluster, fault):
        clients.expect(ABSENT + 1, {f"DEL deleted:{n}": ":1" for n in WITNESSES})
        for _ in range(options.times * (LIMIT_MIB << 20) // TOMBSTONE_BYTES // BATCH):
            clients.send_batch()
    third = len(clients.memory) // 3
    middle, last = max(clients.memory[third : 2 * third]), max(clients.memory[2 * third :])

    def is_refilled() -> bool:
        clients.send_batch()
        return is_whole(cluster)

    returned = time.monotonic()
    wait_for("the refill", is_refilled, interval=0)
    figure(f"{scene}: seconds until it counts again", time.monotonic() - returned)
    cluster.stop(*clients.nodes[: cluster.size // 2])
    found = redis(cluster, ABSENT, [f"EXISTS {name}" for name in names])
    right = [":1" if name.startswith("kept") else ":0" for name in names]
    for error, times in clients.errors.items():
        say(f"{times} times: {error}")
    figure(f"{scene}: errors of the others' clients", clients.errors.total(), 0)
    figure(f"{scene}: their peak memory, MiB", round(max(clients.memory)), LIMIT_MIB)
    figure(f"{scene}: their memory in the last third, over the middle one", last / middle, 1.2)
    figure(f"{scene}: keys that are lost or back", sum(map(str.__ne__, found, right)), 0)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--sizes", nargs="+", type=int, choices=[3, 5], default=[3, 5])
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=FAULTS)
    parser.add_argument("--times", type=int, choices=range(1, 101), default=10, metavar="N")
    parser.add_argument("--rate", type=int, choices=range(1, 10**5), default=500, metavar="N")
    options = parser.parse_args()
    os.environ["GRYADKA_MEMORY_LIMIT_BYTES"] = str(LIMIT_MIB << 20)
    settings: dict[str, object] = {"collection": COLLECTION, "redis_order": "key"}
    with workspace() as parent:
        for size, fault in product(options.sizes, options.faults):
            with Cluster("caspaxos", parent, size=size, settings=settings, serves_redis=True) as it:
                measure(it, fault, options)


if __name__ == "__main__":
    main()
