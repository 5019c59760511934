"""A client with a lease, a lock, a watch, puts, a list and logins, which never retries a request.

Each job is a generator with its own connection, and makes one step twice a second.
"""

import http.client
import itertools
import json
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Self

from grpc_calls import (
    GRANT,
    KEEP_ALIVE,
    LOCK,
    PUT,
    RANGE,
    WATCH,
    Calls,
    encode,
    request,
)
from overload.fairness_site import LISTED, MODEST, V2, Redis, Site, password

Job = Callable[[], Iterator[None]]
FAILURES = (OSError, ValueError, http.client.HTTPException)
PERIOD = 0.5
# Shorter than the abuse, so that a lease ends if its renewals stall.
TTL = 3
# Above 16 KiB, so it needs a part of the memory budget.
VALUE = "x" * 20_000


def expect(condition: object, otherwise: str) -> None:
    if not condition:
        raise ValueError(otherwise)


class V3Jobs:
    LEASE = 1

    def __init__(self, site: Site) -> None:
        self.port, self.token = site.ports["v3"], site.tokens[MODEST]
        self.jobs: list[Job] = [self.lease, self.lock, self.watch, self.listing, self.login]
        with self.connect() as calls:
            calls.call(GRANT, TTL, self.LEASE)
            self.lock_key = calls.call(LOCK, "modest/lock", self.LEASE)[2]

    def connect(self) -> closing[Calls]:
        return closing(Calls(self.port, self.token))

    def holds_lock(self) -> bool:
        with self.connect() as calls:
            return calls.call(RANGE, self.lock_key).get(4) == 1

    def lease(self) -> Iterator[None]:
        with self.connect() as calls:
            stream = calls.open(KEEP_ALIVE)
            while True:
                calls.write(stream, request(self.LEASE))
                expect(calls.read(stream).get(3), "the lease has ended")
                yield

    def lock(self) -> Iterator[None]:
        with self.connect() as calls:
            while True:
                expect(calls.call(RANGE, self.lock_key).get(4), "the lock is lost")
                yield

    def watch(self) -> Iterator[None]:
        with self.connect() as calls:
            stream = self.begin_watch(calls)
            while True:
                calls.call(PUT, "modest/watched", VALUE)
                expect(calls.read(stream).get(11), "the watch has no event")
                yield

    def listing(self) -> Iterator[None]:
        with self.connect() as calls:
            while True:
                count = calls.call(RANGE, "modest/list/", "modest/list0").get(4)
                expect(count == len(LISTED), f"{count} keys")
                yield

    def login(self) -> Iterator[None]:
        """A newcomer, which needs a connection, a password check, a stream and a watcher."""
        while True:
            with closing(Calls(self.port)) as calls:
                calls.log_in(MODEST, password(MODEST))
                self.begin_watch(calls)
            yield

    @staticmethod
    def begin_watch(calls: Calls) -> int:
        stream = calls.start(WATCH, request(encode("modest/watched")), is_last=False)
        response = calls.read(stream)
        expect(response.get(3) and not response.get(4), f"watch canceled: {response.get(6)}")
        return stream


class V2Jobs:
    def __init__(self, site: Site) -> None:
        self.port = site.ports["v2"]
        self.jobs: list[Job] = [self.lease, self.lock, self.watch, self.listing, self.login]
        with self.connect() as client:
            for key in ("modest/lease", "modest/lock"):
                client.call("PUT", key, f"value=mine&ttl={TTL}&prevExist=false")

    def connect(self) -> closing[V2]:
        return closing(V2(self.port, MODEST))

    def holds_lock(self) -> bool:
        with self.connect() as client:
            try:
                return bool(client.call("GET", "modest/lock")["node"]["value"] == "mine")
            except FileNotFoundError:
                return False

    def lease(self) -> Iterator[None]:
        return self.refresh("modest/lease", "prevExist=true")

    def lock(self) -> Iterator[None]:
        return self.refresh("modest/lock", "prevValue=mine")

    def refresh(self, key: str, condition: str) -> Iterator[None]:
        with self.connect() as client:
            while True:
                client.call("PUT", key, f"refresh=true&ttl={TTL}&{condition}")
                yield

    def watch(self) -> Iterator[None]:
        with self.connect() as watcher, self.connect() as client:
            events = watcher.begin("GET", "modest/watched?wait=true&stream=true")
            for number in itertools.count():
                value = f"{number}{VALUE}"
                client.call("PUT", "modest/watched", f"value={value}")
                values = (json.loads(line)["node"]["value"] for line in events if line.strip())
                expect(value in values, "the watch has ended")
                yield

    def listing(self) -> Iterator[None]:
        with self.connect() as client:
            while True:
                count = len(client.call("GET", "modest/list?recursive=true")["node"]["nodes"])
                expect(count == len(LISTED), f"{count} keys")
                yield

    def login(self) -> Iterator[None]:
        """A newcomer, which needs a connection, a token check and a watcher."""
        while True:
            with self.connect() as client:
                client.begin("GET", "modest/other?wait=true").close()
            yield


class RedisJobs:
    """This API has no watches."""

    EXTEND = (
        "return redis.call('GET', KEYS[1]) == 'mine' and redis.call('PEXPIRE', KEYS[1], ARGV[1])"
    )

    def __init__(self, site: Site) -> None:
        self.port = site.ports["redis"]
        self.jobs: list[Job] = [self.lease, self.lock, self.put, self.listing, self.login]
        with self.connect() as redis:
            for key in ("modest:lease", "modest:lock"):
                expect(redis.call("SET", key, "mine", "NX", "EX", TTL), f"{key} is taken")

    def connect(self) -> closing[Redis]:
        return closing(Redis(self.port, MODEST))

    def holds_lock(self) -> bool:
        with self.connect() as redis:
            return bool(redis.call("GET", "modest:lock") == b"mine")

    def lease(self) -> Iterator[None]:
        return self.repeat("the lease has ended", "EXPIRE", "modest:lease", TTL)

    def lock(self) -> Iterator[None]:
        return self.repeat("the lock is lost", "EVAL", self.EXTEND, 1, "modest:lock", TTL * 1000)

    def put(self) -> Iterator[None]:
        return self.repeat("nothing was written", "SET", "modest:value", VALUE)

    def listing(self) -> Iterator[None]:
        return self.repeat("no page", "SCAN", 0, "MATCH", "modest/list/*", "COUNT", 100)

    def repeat(self, otherwise: str, *command: object) -> Iterator[None]:
        with self.connect() as redis:
            while True:
                expect(redis.call(*command), otherwise)
                yield

    def login(self) -> Iterator[None]:
        while True:
            Redis(self.port, MODEST).close()
            yield


JOBS: dict[str, type[V3Jobs | V2Jobs | RedisJobs]] = {
    "v3": V3Jobs,
    "v2": V2Jobs,
    "redis": RedisJobs,
}


class ModestClient:
    """Uses every API of the site for the duration of a `with` block."""

    def __init__(self, site: Site) -> None:
        self.apis = {api: JOBS[api](site) for api in site.ports}
        self.errors: list[str] = []
        # The seconds and the name of each step.
        self.steps: list[tuple[float, str]] = []
        # None if the last read of the lock has failed.
        self.has_kept_lock: bool | None = None
        self.stop = threading.Event()
        self.threads: list[threading.Thread] = []

    def __enter__(self) -> Self:
        """Makes each job's first step, which must succeed because nothing disturbs it yet."""
        for api, each in self.apis.items():
            for job in each.jobs:
                steps = job()
                next(steps)
                arguments = f"{api} {job.__name__}", job, steps
                self.threads.append(threading.Thread(target=self._run, args=arguments, daemon=True))
                self.threads[-1].start()
        return self

    def __exit__(self, *_: object) -> None:
        try:
            self.has_kept_lock = all(each.holds_lock() for each in self.apis.values())
        except FAILURES as error:
            self.errors.append(f"last read of the lock: {error!r}")
        self.stop.set()
        for thread in self.threads:
            thread.join()

    def _run(self, name: str, job: Job, steps: Iterator[None]) -> None:
        seconds = 0.0
        while not self.stop.wait(max(0, PERIOD - seconds)):
            began = time.monotonic()
            try:
                next(steps)
            except (*FAILURES, LookupError, TypeError) as error:
                self.errors.append(f"{name}: {error!r}")
                steps = job()
            seconds = time.monotonic() - began
            self.steps.append((seconds, name))
