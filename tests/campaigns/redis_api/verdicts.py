"""Judges what Redis's clients recorded. Times are seconds on one monotonic clock."""

from itertools import pairwise
from typing import NamedTuple

# Servers count whole milliseconds.
ROUNDING = 0.002


class Hold(NamedTuple):
    """The time in which a client may rely on a lock."""

    lock: str
    start: float
    end: float

    @classmethod
    def of(cls, lock: str, asked: float, granted: float, ttl: float, released: float) -> "Hold":
        """The TTL may have begun when the client asked. `released` is when it began to release."""
        return cls(lock, granted, min(released, asked + ttl - ROUNDING))


def overlaps(holds: list[Hold]) -> int:
    """Counts the holds that began while another client held the same lock."""
    count, ends = 0, {}
    for lock, start, end in sorted(hold for hold in holds if hold.start < hold.end):
        count += start < ends.get(lock, start)
        ends[lock] = max(end, ends.get(lock, end))
    return count


def longest_gap(successes: list[float], start: float, end: float) -> float:
    """The longest time between `start` and `end` in which a client had no success."""
    times = [start, *sorted(time for time in successes if start < time < end), end]
    return max(later - earlier for earlier, later in pairwise(times))
