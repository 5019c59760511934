"""One fault under redis-py's clients, inside `perseus up`. Writes a history and a summary.

Three clients are outside the hosts and reach all of them. Three more are on the hosts, so that
a partition leaves one of them with the isolated node. Each asks a different node first.
"""

import argparse
import ctypes
import json
import math
import os
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

from redis.client import Redis
from redis.exceptions import RedisError
from redis.sentinel import MasterNotFoundError
from redis_api.discovery import discover
from redis_api.verdicts import Hold, longest_gap, overlaps

TIMEOUT = 0.25
PAUSE = 0.01
TTL = 1.0
BEFORE = 1.0
AFTER = 2.0
NODES = range(3)
# Sentinel's first master.
VICTIM = 0


class Run:
    def __init__(self, addresses: list[tuple[str, int]]) -> None:
        self.addresses = addresses
        self.is_over = threading.Event()
        self.events: list[dict[str, object]] = []
        self.holds: list[Hold] = []

    def connect(self, node: int, is_on_host: bool) -> Redis:
        """Must be called on the client's thread, which it may move to the host's network."""
        if is_on_host:
            with Path(f"/run/netns/r{node + 1}").open() as namespace:
                if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), 0):
                    raise OSError(ctypes.get_errno(), "setns failed")
        return discover(self.addresses, node, TIMEOUT)

    def count(self, node: int, is_on_host: bool) -> list[float]:
        """Increments and reads the shared counter in turn. Returns the times of the successes."""
        client, successes, turn = self.connect(node, is_on_host), [], 0
        while not self.is_over.wait(PAUSE):
            turn += 1
            event = {"process": f"{node}-{is_on_host}", "f": "incr" if turn % 2 else "read"}
            self.events.append({**event, "type": "invoke", "value": None})
            try:
                value = client.incr("counter") if turn % 2 else client.get("counter")
            except MasterNotFoundError:
                # Discovery failed, so the command was not sent.
                self.events.append({**event, "type": "fail"})
            except RedisError as error:
                self.events.append({**event, "type": "info", "error": str(error)})
            else:
                self.events.append({**event, "type": "ok", "value": value and int(value)})
                successes.append(time.monotonic())
        return successes

    def lock(self, node: int, is_on_host: bool) -> None:
        """Contends for two locks. Holders release one of them, and let the other expire."""
        client = self.connect(node, is_on_host)
        while not self.is_over.wait(2 * PAUSE):
            for name in ("released", "abandoned"):
                lock, asked = client.lock(name, timeout=TTL, blocking=False), time.monotonic()
                try:
                    if not lock.acquire():
                        continue
                    granted, released = time.monotonic(), math.inf
                    if name == "released":
                        time.sleep(2 * PAUSE)
                        released = time.monotonic()
                    self.holds.append(Hold.of(name, asked, granted, TTL, released))
                    if name == "released":
                        lock.release()
                except RedisError:
                    # A grant or release with an unknown outcome ends with the TTL.
                    continue


def inject(fault: str, node: str, seconds: float) -> tuple[float, float]:
    """Returns the times before the fault began and before it was healed."""
    time.sleep(BEFORE)
    start = time.monotonic()
    subprocess.run(["perseus", "fault", fault, node], check=True, stdout=subprocess.DEVNULL)
    time.sleep(seconds)
    healed = time.monotonic()
    subprocess.run(["perseus", "heal"], check=True, stdout=subprocess.DEVNULL)
    time.sleep(AFTER)
    return start, healed


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("fault")
    parser.add_argument("seconds", type=float)
    parser.add_argument("port", type=int)
    parser.add_argument("out", type=Path)
    options = parser.parse_args()
    nodes = dict(endpoint.split("=") for endpoint in os.environ["ENDPOINTS"].split(","))
    run = Run([(urlsplit(url).hostname, options.port) for url in nodes.values()])
    places = [(node, is_on_host) for node in NODES for is_on_host in (False, True)]
    with ThreadPoolExecutor(2 * len(places)) as pool:
        counters = {place: pool.submit(run.count, *place) for place in places}
        lockers = [pool.submit(run.lock, *place) for place in places]
        try:
            start, healed = inject(options.fault, list(nodes)[VICTIM], options.seconds)
            end = time.monotonic()
        finally:
            run.is_over.set()
    for locker in lockers:
        locker.result()
    successes = {place: counter.result() for place, counter in counters.items()}
    assert all(times and times[0] < start for times in successes.values()), "a client never began"
    if options.fault == "isolate":
        # No consistent store can serve this client.
        del successes[VICTIM, True]
    summary = {
        "gap": max(longest_gap(times, start, end) for times in successes.values()),
        "overlaps": overlaps(run.holds),
        "grants": sum(start < hold.start < healed for hold in run.holds),
        "unknown": sum(event["type"] == "info" for event in run.events),
    }
    options.out.with_suffix(".json").write_text(json.dumps(summary))
    history = "".join(json.dumps(event) + "\n" for event in run.events)
    options.out.with_suffix(".jsonl").write_text(history)


if __name__ == "__main__":
    main()
