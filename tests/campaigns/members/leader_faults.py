"""Leader faults beside gRPC clients that never retry, and the replacement of all hosts in turn."""

import argparse
import random
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from cluster import NODES, Cluster
from grpc_calls import GRANT, KEEP_ALIVE, PUT, RANGE, WATCH, Calls, encode, request
from harness import figure, say, wait_for, workspace
from members import replaced_hosts
from overload.modest_client import expect

Job = Callable[[Calls, int], Iterator[None]]
CLIENTS_PER_JOB = 2
RESET_SECONDS = 0.03


def put_and_watch(calls: Calls, number: int) -> Iterator[None]:
    """Also shows that each put takes effect once."""
    key = f"key/{number}"
    stream = calls.start(WATCH, request(encode(key)), is_last=False)
    calls.read(stream)
    for count in range(1, 1 << 30):
        calls.call(PUT, key, str(count))
        event = calls.read(stream).get(11, b"")
        expect(encode(0, 0, 0, count, str(count))[6:] in event, f"put {count} has another version")
        yield


def read(calls: Calls, _: int) -> Iterator[None]:
    while True:
        calls.call(RANGE, "probe")
        yield


def renew(calls: Calls, number: int) -> Iterator[None]:
    calls.call(GRANT, 60, number)
    stream = calls.open(KEEP_ALIVE)
    while True:
        calls.write(stream, request(number))
        expect(calls.read(stream).get(3), "the lease has ended")
        yield


@contextmanager
def clients(ports: list[int], errors: list[str], steps: list[float]) -> Iterator[None]:
    stop = threading.Event()

    def run(job: Job, port: int) -> None:
        try:
            with closing(Calls(port)) as calls:
                began = time.monotonic()
                for _ in job(calls, random.randrange(1, 1 << 60)):
                    steps.append(time.monotonic() - began)
                    if stop.wait(0.002):
                        return
                    began = time.monotonic()
        except (OSError, ValueError) as error:
            errors.append(f"{job.__name__}: {error!r}")

    jobs = [(job, port) for job in (put_and_watch, read, renew) for port in ports]
    threads = [threading.Thread(target=run, args=it) for it in jobs * CLIENTS_PER_JOB]
    for thread in threads:
        thread.start()
    time.sleep(0.5)
    yield
    stop.set()
    for thread in threads:
        thread.join()


@contextmanager
def reset(store: Cluster, node: int) -> Iterator[None]:
    """Resets each connection to or from the node's peers that carries a packet meanwhile."""
    peers = ",".join(map(str, store.peer_ports))
    rules = [
        f"--dport {store.peer_ports[node]}",
        f"-m multiport --dports {peers} -m owner --gid-owner {store.ports[node]}",
    ]
    for action in ("--append", "--delete"):
        for rule in rules:
            command = f"iptables --wait {action} OUTPUT -p tcp {rule} -j REJECT"
            subprocess.run([*command.split(), "--reject-with", "tcp-reset"], check=True)
        time.sleep(RESET_SECONDS)
    yield


def leader_faults(part: str, parent: Path, rounds: int) -> None:
    errors: list[str] = []
    steps: list[float] = []
    with Cluster("raft", parent) as store:
        wait_for("the members' names", lambda: all("name" in it for it in store.v3("cluster/member/list")["members"]))
        for _ in range(rounds):
            leader = store.leader()
            followers = [store.ports[it] for it in NODES if it != leader]
            fault = store.killed(leader) if part == "kills" else reset(store, leader)
            with clients(followers, errors, steps), fault:
                time.sleep(1)
    for error in errors[:10]:
        say(error)
    figure(f"{part}: requests", len(steps))
    figure(f"{part}: errors in {rounds} rounds", len(errors), 0)
    figure(f"{part}: slowest request, ms", round(max(steps) * 1000))
    assert not errors, "a client of another member has seen an error"


def main() -> None:
    parts = ["kills", "resets", *replaced_hosts.CLUSTERS]
    parser = argparse.ArgumentParser()
    parser.add_argument("--parts", nargs="+", choices=parts, default=parts)
    parser.add_argument("--rounds", type=int, default=50)
    options = parser.parse_args()
    with workspace() as parent:
        for part in options.parts:
            run = replaced_hosts.run if part in replaced_hosts.CLUSTERS else leader_faults
            run(part, parent, options.rounds)


if __name__ == "__main__":
    main()
