"""Clients in PHP, Ruby and JavaScript, each a process that runs one action per line of input.

`add` increments a counter with WATCH, `lock` takes a lock, and `eval` releases it. A worker
responds with `yes`, `no` or `error`. All use database 1.
"""

import os
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

from harness import figure, say, wait_for
from redis.client import Redis
from redis_verdicts import Hold, overlaps
from stores import HOST, Store

PROGRAMS = {"phpredis.php": "php", "predis.php": "php", "ruby-redis.rb": "ruby", "node-redis.js": ""}
RELEASE = "if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end return redis.call('del', KEYS[1])"
ROUNDS = 20


class Worker:
    def __init__(self, name: str, process: subprocess.Popen[str]) -> None:
        self.name = name
        self.process = process

    def ask(self, action: str) -> str:
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(f"{action} {self.name}\n")
        self.process.stdin.flush()
        reply = self.process.stdout.readline().strip()
        assert reply, f"{self.name} exited"
        return reply

    def succeeds(self, action: str) -> bool:
        reply = self.ask(action)
        assert reply in ("yes", "no"), f"{self.name}: {action}: {reply}"
        return reply == "yes"


@contextmanager
def workers(node: str, setup: str, ports: list[int], spread: bool) -> Iterator[list[Worker]]:
    """One worker per library. Unless they are spread, all ask the first node first."""
    with ExitStack() as stack:
        started = []
        for number, (file, interpreter) in enumerate(PROGRAMS.items()):
            first = number % len(ports) if spread else 0
            path = Path(__file__).with_suffix("") / file
            process = subprocess.Popen(
                [interpreter or node, path, setup, *map(str, ports[first:] + ports[:first])],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                text=True,
                env={**os.environ, "RELEASE": RELEASE},
            )
            stack.enter_context(process)
            stack.callback(process.kill)
            started.append(Worker(path.stem, process))
        yield started


def contend(node: str, setup: str, ports: list[int]) -> None:
    """All libraries increment one counter, and take turns with one lock."""
    holds = []

    def work(worker: Worker) -> None:
        for _ in range(ROUNDS):
            wait_for("an increment", lambda: worker.succeeds("add"), 0.002)
            wait_for("the lock", lambda: worker.succeeds("lock"), 0.002)
            start = time.monotonic()
            time.sleep(0.002)
            holds.append(Hold("lock", start, time.monotonic()))
            assert worker.succeeds("eval"), f"{worker.name} lost its lock"

    with workers(node, setup, ports, spread=True) as all_workers, ThreadPoolExecutor(4) as pool:
        list(pool.map(work, all_workers))
    assert overlaps(holds) == 0
    assert Redis(HOST, ports[0], db=1).get("count") == b"%d" % (ROUNDS * len(PROGRAMS))
    say(f"{setup}: ok: {', '.join(worker.name for worker in all_workers)}: WATCH and locks")


def leave_failed_node(node: str, store: Store) -> None:
    """The node that all libraries use is killed, and then cut off. Each must find another."""
    for name, fault in (("killed", store.killed), ("cut off", store.partitioned)):
        counter = Redis(HOST, store.redis_ports[1], db=1)
        before = int(counter.get("count") or 0)
        replies: list[str] = []

        def add(worker: Worker, replies: list[str] = replies) -> float:
            def is_done() -> bool:
                replies.append(reply := worker.ask("add"))
                return reply == "yes"

            began = time.monotonic()
            wait_for(f"{worker.name} to find a node", is_done, 0.01)
            return time.monotonic() - began

        with workers(node, "sentinel", store.redis_ports, spread=False) as all_workers:
            for worker in all_workers:
                add(worker)
            with fault(0), ThreadPoolExecutor(4) as pool:
                for worker, seconds in zip(all_workers, pool.map(add, all_workers), strict=True):
                    figure(f"{worker.name}: gap once its node is {name}, ms", 1000 * seconds)
        added = int(counter.get("count")) - before
        assert replies.count("yes") <= added <= len(replies) - replies.count("no"), (added, replies)
