"""What is asked of the workers of workers.py, with and without faults."""

import time
from collections import defaultdict
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack
from functools import partial
from threading import Event
from typing import NamedTuple, TypeVar

from cluster import HOST
from harness import figure, say, wait_for
from redis.client import Redis
from redis.exceptions import RedisError
from redis_api.contest import Contest
from redis_api.verdicts import Hold, longest_gap, overlaps
from redis_api.workers import REDISSON, Launcher, Library

ROUNDS = 20
RIVALS = 2
# This is long enough for a node without a quorum to close its idle connections.
FAULT_SECONDS = 5
DATABASES = (0, 1)
T = TypeVar("T")


class Fault(NamedTuple):
    name: str
    node: int
    inject: Callable[[int], AbstractContextManager[None]]


def contend(launcher: Launcher, libraries: list[Library]) -> None:
    """The libraries that have `add` increment one counter, and take turns with one lock."""
    clients = [library for library in libraries if "add" in library.actions]
    holds = []

    def work(number: int) -> None:
        with launcher.worker(clients[number], number) as worker:
            for _ in range(ROUNDS):
                wait_for("an increment", lambda: worker.succeeds("add", "count"), 0.002)
                wait_for("the lock", lambda: worker.succeeds("lock", "lock"), 0.002)
                start = time.monotonic()
                time.sleep(0.002)
                holds.append(Hold("lock", start, time.monotonic()))
                assert worker.succeeds("unlock", "lock"), f"{worker.name} lost its lock"

    with ThreadPoolExecutor(len(clients)) as pool:
        list(pool.map(work, range(len(clients))))
    assert overlaps(holds) == 0
    assert Redis(HOST, launcher.ports[0], db=1).get("count") == b"%d" % (ROUNDS * len(clients))
    say(f"{launcher.setup}: ok: {', '.join(client.name for client in clients)}: WATCH and locks")


def report_redisson(launcher: Launcher) -> None:
    """Redisson must take its lock on Redis. On gryadka, its user must get an error."""
    with launcher.worker(REDISSON, 0) as worker:

        def respond() -> str:
            reply = worker.ask("lock", "redisson")
            # A timeout shows only that the machine is busy.
            return "" if reply == "error" and "TimeoutException" in worker.last_error else reply

        reply = wait_for("Redisson's response", respond)
    expected = "yes" if launcher.setup == "redis" else "error"
    assert reply == expected, f"Redisson responded with {reply} {worker.last_error}"
    outcome = "took its lock" if reply == "yes" else f"failed first with {worker.last_error}"
    say(f"{launcher.setup}: ok: Redisson {outcome}")


def patiently(read: Callable[[], T]) -> T:
    """Repeats a read that fails, as it may on a busy machine."""

    def attempt() -> list[T]:
        try:
            return [read()]
        except RedisError as error:
            say(f"a read is repeated after: {error}")
            return []

    return wait_for("a read", attempt, 1)[0]


def read_ttls(port: int) -> dict[str, int]:
    ttls: dict[str, int] = {}
    for database in DATABASES:
        client = Redis(HOST, port, db=database, socket_timeout=120)
        keys = list(client.scan_iter(count=1000))
        for start in range(0, len(keys), 100):
            batch, pipeline = keys[start : start + 100], client.pipeline(transaction=False)
            for key in batch:
                pipeline.pttl(key)
            ttls.update(zip(map(repr, batch), pipeline.execute(), strict=True))
    return ttls


class Trial:
    """Runs the contests of all libraries at once. One that fails does not stop the others."""

    def __init__(self, launcher: Launcher, patience: float) -> None:
        self.launcher = launcher
        self.patience = patience
        self.contests: list[Contest] = []
        self.gaps: defaultdict[tuple[str, str], float] = defaultdict(float)

    def run(self, libraries: list[Library], faults: list[Fault]) -> list[str]:
        """Returns the failures."""
        began, go = time.monotonic(), Event()
        with ExitStack() as stack:
            for library in libraries:
                workers = [
                    stack.enter_context(self.launcher.worker(library, n)) for n in range(RIVALS)
                ]
                self.contests.append(Contest(library, workers, go))
            self._wait_until_served("at the start", began)
            go.set()
            self._wait(
                "before any fault", lambda c: [f"no sign of {m}" for m in c.missing_evidence()]
            )
            for fault in faults:
                self._endure(fault)
            for contest in self.contests:
                contest.stop()
            self._wait("at the end", lambda c: [] if c.has_stopped() else ["a worker did not stop"])
            return self._judge()

    def _endure(self, fault: Fault) -> None:
        began, setup, ports = time.monotonic(), self.launcher.setup, self.launcher.ports
        with fault.inject(fault.node):
            # Without Sentinel, a worker has to wait for its node.
            able = [n for n in range(RIVALS) if setup == "sentinel" or n % len(ports) != fault.node]
            self._wait_until_served(
                f"while node {fault.node + 1} is {fault.name}", time.monotonic(), able
            )
            for contest in self.contests:
                for number in able:
                    ends = [end for _, end in contest.rounds[contest.workers[number]]]
                    gap = longest_gap(ends, began, time.monotonic())
                    what = contest.library.name, fault.name
                    self.gaps[what] = max(self.gaps[what], gap)
            time.sleep(max(0, began + FAULT_SECONDS - time.monotonic()))
        self._wait_until_served(f"after node {fault.node + 1} was {fault.name}", time.monotonic())
        say(f"{setup}: node {fault.node + 1} was {fault.name} ({time.monotonic() - began:.0f} s)")

    def _wait_until_served(
        self, when: str, since: float, numbers: Sequence[int] = range(RIVALS)
    ) -> None:
        def unserved(contest: Contest) -> list[str]:
            workers = [contest.workers[number] for number in numbers]
            return [
                f"{worker.name} completed no round (last error: {worker.last_error or 'none'})"
                for worker in workers
                if not contest.has_served(worker, since)
            ]

        self._wait(when, unserved)

    def _wait(self, when: str, lacks: Callable[[Contest], list[str]]) -> None:
        """Waits until no contest lacks anything, apart from those that have failed already."""
        deadline = time.monotonic() + self.patience
        waiting = self.contests
        while waiting := [
            contest for contest in waiting if not contest.failures and lacks(contest)
        ]:
            if time.monotonic() > deadline:
                for contest in waiting:
                    contest.failures += [f"{when}: {what}" for what in lacks(contest)]
            time.sleep(0.1)

    def _judge(self) -> list[str]:
        setup, port = self.launcher.setup, self.launcher.ports[0]
        read, counters, failures = partial(read_ttls, port), Redis(HOST, port, db=1), []
        ttls = patiently(read)
        repaired = 0
        for contest in self.contests:
            if contest.library.sets_ttl_later and not contest.failures:
                repaired += (keys := contest.request_again(ttls))
                figure(
                    f"{setup}: {contest.library.name}: keys without a TTL until their next request",
                    keys,
                )
        if repaired:
            ttls = patiently(read)
        for contest in self.contests:
            name = contest.library.name
            contest.judge(ttls, int(patiently(partial(counters.get, contest.counter_key)) or 0))
            verdict = f"FAILED ({'; '.join(contest.failures)})" if contest.failures else "ok"
            say(f"{setup}: {verdict}: {name}: {contest.summary()}")
            failures += [f"{setup}: {name}: {failure}" for failure in contest.failures]
        if setup == "sentinel":
            for (name, fault), seconds in sorted(self.gaps.items()):
                figure(
                    f"{name}: longest gap between rounds when a node is {fault}, s",
                    round(seconds, 1),
                )
        return failures
