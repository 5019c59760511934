"""Unmodified Redis libraries, with their clients spread over the nodes.

The setups are one real Redis, which shows that the expectations are right, and three nodes,
addressed directly or through Sentinel's discovery. Node's libraries are in clients.js.
Those in workers.py also run while nodes are killed and cut off.
"""

import argparse
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Self
from unittest import TestCase

from cluster import HOST, Cluster
from django.core.cache.backends.redis import RedisCache
from harness import say, wait_for, workspace
from history import assert_expired_on_time
from redis.client import Redis
from redis.exceptions import LockNotOwnedError, RedisError
from redis_api.discovery import discover
from redis_api.libraries import Fault, Trial, contend, report_redisson
from redis_api.verdicts import Hold, overlaps
from redis_api.workers import LIBRARIES, Launcher

SETUPS = ["redis", "direct", "sentinel"]
WORKERS = 6
ROUNDS = 20
TTL = 2
# How long after its TTL a key may still exist.
LATENESS = 1
TIMEOUT = 5
SLOW_DISK = (
    "strace -D -f -qq --seccomp-bpf -o /dev/null -e trace=fsync,fdatasync "
    "-e inject=fsync,fdatasync:delay_enter=4000"
)
raises = TestCase().assertRaises


def together(work: Callable[[Any], Any], clients: list[Any]) -> list[Any]:
    with ThreadPoolExecutor(len(clients)) as pool:
        return list(pool.map(work, clients))


def assert_expires(is_gone: Callable[[], Any], asked: float, granted: float) -> None:
    wait_for("a key to expire", is_gone, 0.01)
    assert_expired_on_time(asked, granted, time.monotonic(), TTL, LATENESS)


def lock_excludes(clients: list[Redis]) -> None:
    holds, refusals = [], []

    def work(client: Redis) -> None:
        for _ in range(ROUNDS):
            lock = client.lock("py:exclusion", timeout=30)
            while not lock.acquire(blocking=False):
                refusals.append(client)
                time.sleep(0.005)
            start = time.monotonic()
            client.set("py:guarded", int(client.get("py:guarded") or 0) + 1)
            holds.append(Hold("lock", start, time.monotonic()))
            lock.release()

    together(work, clients)
    assert refusals, "there was no contention"
    assert overlaps(holds) == 0
    assert {int(client.get("py:guarded")) for client in clients} == {WORKERS * ROUNDS}


def lock_is_extended(clients: list[Redis]) -> None:
    held, *rivals = (client.lock("py:extension", timeout=TTL, blocking=False) for client in clients)
    assert held.acquire()
    end = time.monotonic() + 1.5 * TTL
    while time.monotonic() < end:
        assert held.reacquire() and held.owned()
        assert not any(rival.acquire() for rival in rivals)
        time.sleep(0.1)
    assert held.extend(60)
    assert 59_000 < clients[1].pttl("py:extension") <= (60 + TTL) * 1000
    held.release()
    assert rivals[0].acquire()


def lock_expires(clients: list[Redis]) -> None:
    old = clients[0].lock("py:expiry", timeout=TTL, blocking=False)
    new = clients[1].lock("py:expiry", timeout=30, blocking=False)
    asked = time.monotonic()
    assert old.acquire()
    assert_expires(new.acquire, asked, time.monotonic())
    raises(LockNotOwnedError, old.extend, TTL)
    raises(LockNotOwnedError, old.release)
    assert new.owned()


def django_adds_once(caches: list[RedisCache]) -> None:
    for number in range(ROUNDS):
        key = f"add{number}"
        added = together(lambda cache, key=key: cache.add(key, {"by": id(cache)}), caches)
        assert added.count(True) == 1, added
        assert all(cache.get(key) == {"by": id(caches[added.index(True)])} for cache in caches)


def django_counts_exactly(caches: list[RedisCache]) -> None:
    raises(ValueError, caches[0].incr, "count")
    assert caches[0].add("count", 0, timeout=None)
    sums = together(lambda cache: [cache.incr("count") for _ in range(ROUNDS)], caches)
    assert sorted(each for some in sums for each in some) == list(range(1, WORKERS * ROUNDS + 1))
    assert caches[1].decr("count", WORKERS * ROUNDS) == 0


def django_key_expires_while_counted(caches: list[RedisCache]) -> None:
    def is_gone(cache: RedisCache) -> bool:
        try:
            # Django sends EXISTS and then INCR, which recreates a key that expired in between.
            return cache.incr("window") < 1000
        except ValueError:
            return True

    asked = time.monotonic()
    assert caches[0].add("window", 1000, timeout=TTL)
    granted = time.monotonic()
    together(lambda cache: assert_expires(lambda: is_gone(cache), asked, granted), caches)


def share_one_connection(node: str, directory: Path) -> None:
    """The nodes' syncs take 4 ms longer, so only the order `key` can keep up with this load."""
    slow = SLOW_DISK.split()
    settings = {"redis_order": "key"}
    with Cluster(
        "caspaxos", directory, settings=settings, serves_redis=True, wrapper=lambda _: slow
    ) as store:
        port = store.redis_ports[0]
        wait_for("the server", lambda: is_serving(port))
        script = Path(__file__).with_name("shared.js")
        subprocess.run([node, script, str(port)], check=True, timeout=300)
    say("ok: a rate limiter and a lock on one ioredis client, on a slow disk")


def is_serving(port: int) -> bool:
    try:
        return Redis(HOST, port).set("probe", 1)
    except RedisError:
        return False


class RealRedis:
    """One Redis with the methods of a Cluster. Its log keeps every write if it is killed."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.redis_ports = [6379]
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def __enter__(self) -> Self:
        command = ["redis-server", "--bind", HOST, "--port", str(self.redis_ports[0]), "--save", ""]
        command += ["--appendonly", "yes", "--appendfsync", "no"]
        self.processes[0] = subprocess.Popen(command, cwd=self.directory, stdout=subprocess.DEVNULL)
        return self

    def __exit__(self, *_: object) -> None:
        self.processes[0].kill()
        self.processes[0].wait()

    @contextmanager
    def killed(self, _node: int) -> Iterator[None]:
        self.__exit__()
        yield
        self.__enter__()


def faults(store: Cluster | RealRedis) -> list[Fault]:
    """Every node fails in turn, so each client is hit wherever Sentinel has sent it."""
    kinds = {"killed": store.killed}
    if isinstance(store, Cluster):
        kinds["cut off"] = store.partitioned
    return [Fault(name, node, inject) for name, inject in kinds.items() for node in store.processes]


def check_python(setup: str, ports: list[int]) -> None:
    addresses = [(HOST, port) for port in ports]
    nodes = [worker % len(ports) for worker in range(WORKERS)]
    if setup == "sentinel":
        clients, caches = [discover(addresses, node, TIMEOUT) for node in nodes], []
    else:
        clients = [
            Redis(*addresses[node], socket_timeout=TIMEOUT, protocol=2 + worker % 2)
            for worker, node in enumerate(nodes)
        ]
        caches = [RedisCache(f"redis://{HOST}:{ports[node]}", {}) for node in nodes]
    checks = [(check, clients) for check in (lock_excludes, lock_is_extended, lock_expires)]
    # Django's own backend has no discovery.
    if caches:
        django = (django_adds_once, django_counts_exactly, django_key_expires_while_counted)
        checks += [(check, caches) for check in django]

    def run(pair: tuple[Callable[[Any], None], Any]) -> None:
        check, users = pair
        check(users)
        say(f"{setup}: ok: Python: {check.__name__.replace('_', ' ')}")

    together(run, checks)


def worker_commands(options: argparse.Namespace) -> dict[str, list[str]]:
    installed = options.installed
    # These options shorten the start of a dozen JVMs.
    java = [options.java, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m"]
    gems = installed.glob("ruby/usr/share/rubygems-integration/all/gems/*/lib")
    return {
        ".js": [options.node],
        ".php": ["php", "-d", "display_errors=stderr"],
        ".py": [sys.executable],
        ".rb": ["ruby", *(f"-I{gem}" for gem in gems)],
        "go": [str(installed / "go-worker")],
        "java": [*java, "-cp", f"{installed}/java/classes:{installed}/java/jars/*", "Worker"],
    }


def read_options() -> argparse.Namespace:
    names = [library.name for library in LIBRARIES]
    parser = argparse.ArgumentParser()
    parser.add_argument("--node", required=True)
    parser.add_argument("--java", required=True)
    parser.add_argument("--installed", type=Path, required=True)
    parser.add_argument("--setups", nargs="+", choices=SETUPS, default=SETUPS)
    parser.add_argument("--libraries", nargs="+", choices=[*names, "redisson"])
    parser.add_argument("--patience", type=float, default=120)
    return parser.parse_args()


def check_setup(setup: str, options: argparse.Namespace, directory: Path) -> list[str]:
    """Returns the failures under faults. Any other failure ends the campaign."""
    chosen = options.libraries
    libraries = [library for library in LIBRARIES if not chosen or library.name in chosen]
    store = (
        RealRedis(directory)
        if setup == "redis"
        else Cluster("caspaxos", directory, serves_redis=True)
    )
    with store:
        ports = store.redis_ports
        launcher = Launcher(worker_commands(options), setup, ports, directory)
        wait_for("the servers", lambda: all(map(is_serving, ports)))
        if not chosen:
            check_python(setup, ports)
            contend(launcher, libraries)
            script = Path(__file__).with_suffix(".js")
            arguments = [setup, str(store.processes[0].pid), *map(str, ports)]
            subprocess.run([options.node, script, *arguments], check=True, timeout=300)
            wait_for("the servers", lambda: all(map(is_serving, ports)))
        if not chosen or "redisson" in chosen:
            report_redisson(launcher)
        return Trial(launcher, options.patience).run(libraries, faults(store)) if libraries else []


def main() -> None:
    options = read_options()
    os.environ["NODE_PATH"] = str(options.installed / "node_modules")
    with workspace() as directory:
        failures = []
        for setup in options.setups:
            failures += check_setup(setup, options, directory)
        if "direct" in options.setups and not options.libraries:
            share_one_connection(options.node, directory)
        if failures:
            sys.exit("\n".join(failures))


if __name__ == "__main__":
    main()
