"""The workers of one library compete for locks, rate limits and a counter, and are judged.

They work in rounds that begin at the same time, so that they contend. A round is complete if
each action got the response that a working server causes. Errors only make a round incomplete,
because a fault or a slow machine can cause them.
"""

import itertools
import math
import random
import re
import time
from collections import Counter, defaultdict
from threading import Event, Thread

from harness import wait_for
from redis_api.verdicts import Hold, overlaps
from redis_api.workers import LIMIT, TTL, Library, Worker

ROUND_SECONDS = 0.5
HOLD_SECONDS = 0.02
LOCK_ATTEMPTS = 10


class Contest:
    def __init__(self, library: Library, workers: list[Worker], go: Event) -> None:
        """Each worker completes one round, and then leaves the CPU to slower starters until `go`."""
        self.library = library
        self.workers = workers
        self.actions = library.actions.split()
        self.failures: list[str] = []
        # These are the beginning and the end of each complete round.
        self.rounds: dict[Worker, list[tuple[float, float]]] = {worker: [] for worker in workers}
        self.counter_key = f"{library.name}-count"
        self._numbers = itertools.count()
        self._shared_lock = self._new_key("lock")
        # For each action, this has the last key that each worker created.
        self._newest: dict[str, dict[Worker, str]] = {"lock": {}, "hit": {}}
        self._holds: list[tuple[Worker, Hold]] = []
        self._replies: list[tuple[str, str, str]] = []
        # The limiter's keys whose counters the library has overwritten. They may admit too many requests.
        self._overwritten: set[str] = set()
        self._go = go
        self._is_stopping = False
        offset = random.uniform(0, ROUND_SECONDS)
        self._threads = [Thread(target=self._work, args=(w, offset), daemon=True) for w in workers]
        for thread in self._threads:
            thread.start()

    def has_served(self, worker: Worker, since: float) -> bool:
        return any(began >= since for began, _ in self.rounds[worker][-1:])

    def missing_evidence(self) -> list[str]:
        """Lists what must still happen before the verdicts mean anything."""
        holders = defaultdict(set)
        for worker, hold in list(self._holds):
            holders[hold.lock].add(worker)
        hits = self._tally("hit").values()
        evidence = {
            "lock": ("a lock that changed hands", any(len(some) > 1 for some in holders.values())),
            "hit": ("a limit that was reached", any(n["yes"] == LIMIT and n["no"] for n in hits)),
        }
        return [
            what for action, (what, seen) in evidence.items() if action in self.actions and not seen
        ]

    def stop(self) -> None:
        """Lets each worker stop after its next complete round."""
        self._is_stopping = True

    def has_stopped(self) -> bool:
        return not any(thread.is_alive() for thread in self._threads)

    def request_again(self, ttls: dict[str, int]) -> int:
        """Sends one more request for each of the limiter's keys that has no TTL, and counts them."""
        keys = [key for key, ttl in self._own_keys("hit", ttls) if ttl == -1]
        for key in keys:
            wait_for("a request", lambda key=key: self._ask(self.workers[0], "hit", key) != "error")
        return len(keys)

    def judge(self, ttls: dict[str, int], count: int) -> None:
        """Takes the PTTL of each stored key and the counter's value, and adds to the failures."""
        if doubles := overlaps([hold for _, hold in self._holds]):
            self.failures.append(f"a lock had two holders {doubles} times")
        exceeded = {key for key, replies in self._tally("hit").items() if replies["yes"] > LIMIT}
        if not self.library.fails_open and (unexplained := exceeded - self._overwritten):
            self.failures.append(f"too many requests were admitted for {sorted(unexplained)}")
        adds = self._tally("add")[self.counter_key]
        if not adds["yes"] <= count <= adds["yes"] + adds["error"]:
            self.failures.append(f"the counter is {count} after {dict(adds)}")
        for action in {"lock", "hit"}.intersection(self.actions):
            own = self._own_keys(action, ttls)
            if not any(ttl > 0 for _, ttl in own):
                self.failures.append(f"`{action}` left no key with a TTL")
            if permanent := [key for key, ttl in own if ttl == -1]:
                self.failures.append(f"{len(permanent)} keys have no TTL, such as {permanent[0]}")

    def summary(self) -> str:
        totals = Counter((action, reply) for action, _, reply in self._replies)
        nouns = {"lock": "locks", "hit": "requests", "add": "increments"}
        parts = [
            f"{totals[a, 'yes']} {nouns[a]} granted and {totals[a, 'no']} refused"
            for a in self.actions
        ]
        errors = sum(reply == "error" for _, _, reply in self._replies)
        overwritten = [f"{len(self._overwritten)} counters overwritten"] if self._overwritten else []
        return ", ".join([*parts, f"{errors} errors", *overwritten])

    def _own_keys(self, action: str, ttls: dict[str, int]) -> list[tuple[str, int]]:
        """Returns the keys and their TTLs, without the prefixes and suffixes that libraries add."""
        pattern = re.compile(rf"_{self.library.name}-{action}-\d+")
        return [(match[0], ttl) for key, ttl in ttls.items() if (match := pattern.search(key))]

    def _tally(self, action: str) -> defaultdict[str, Counter[str]]:
        replies: defaultdict[str, Counter[str]] = defaultdict(Counter)
        for asked, key, reply in list(self._replies):
            if asked == action:
                replies[key][reply] += 1
        return replies

    def _new_key(self, action: str) -> str:
        return f"_{self.library.name}-{action}-{next(self._numbers)}"

    def _ask(self, worker: Worker, action: str, key: str) -> str:
        reply = worker.ask(action, key)
        if reply == "overwritten":
            self._overwritten.add(key)
            reply = "error"
        self._replies.append((action, key, reply))
        return reply

    def _work(self, worker: Worker, offset: float) -> None:
        steps = {
            "lock": [self._keep_a_lock, self._take_turns],
            "hit": [self._open_a_window, self._fill_the_windows],
            "add": [self._add],
        }
        is_complete = False
        try:
            while not (is_complete and self._is_stopping):
                time.sleep((offset - time.monotonic()) % ROUND_SECONDS)
                began = time.monotonic()
                results = [step(worker) for action in self.actions for step in steps[action]]
                if is_complete := all(results):
                    self.rounds[worker].append((began, time.monotonic()))
                    self._go.wait()
        except (AssertionError, OSError) as error:
            self.failures.append(str(error))

    def _lock(self, worker: Worker, key: str, release: bool) -> str:
        """Returns `yes` only if the release, if there is one, succeeded too."""
        asked = time.monotonic()
        if (reply := self._ask(worker, "lock", key)) != "yes":
            return reply
        granted, released = time.monotonic(), math.inf
        if release:
            time.sleep(HOLD_SECONDS)
            released = time.monotonic()
        self._holds.append((worker, Hold.of(key, asked, granted, TTL, released)))
        return "error" if release and self._ask(worker, "unlock", key) != "yes" else "yes"

    def _keep_a_lock(self, worker: Worker) -> bool:
        """Takes a new lock for good, and tries those that the rivals took last.

        A server that loses an acknowledged write in a fault would grant one of them.
        """
        key, newest = self._new_key("lock"), self._newest["lock"]
        if is_taken := self._lock(worker, key, release=False) == "yes":
            newest[worker] = key
        rivals = [key for holder, key in list(newest.items()) if holder is not worker]
        replies = [self._lock(worker, key, release=False) for key in rivals]
        return is_taken and "error" not in replies

    def _take_turns(self, worker: Worker) -> bool:
        key = self._shared_lock
        for _ in range(LOCK_ATTEMPTS):
            if (reply := self._lock(worker, key, release=True)) != "no":
                break
            time.sleep(HOLD_SECONDS)
        # After a fault, the lock may stay taken until its TTL ends.
        if reply != "yes" and key == self._shared_lock:
            self._shared_lock = self._new_key("lock")
        return reply == "yes"

    def _open_a_window(self, worker: Worker) -> bool:
        """A key whose first request fails is not used again, as that could repair its TTL."""
        key = self._new_key("hit")
        reply = self._ask(worker, "hit", key)
        if reply == "yes":
            self._newest["hit"][worker] = key
        return reply == "yes"

    def _fill_the_windows(self, worker: Worker) -> bool:
        def is_refused(key: str) -> bool:
            replies = (self._ask(worker, "hit", key) for _ in range(LIMIT + 1))
            return next((reply for reply in replies if reply != "yes"), None) == "no"

        return all(map(is_refused, list(self._newest["hit"].values())))

    def _add(self, worker: Worker) -> bool:
        while (reply := self._ask(worker, "add", self.counter_key)) == "no":
            pass
        return reply == "yes"
