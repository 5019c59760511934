"""Judges a run. Holders are ordered by one monotonic clock, and never by their tokens."""

from collections.abc import Iterable
from dataclasses import dataclass
from itertools import combinations, permutations, product

LIBRARIES = ("redis-py", "node-redlock", "redsync")


@dataclass
class Hold:
    """An acquisition, which took effect between `asked` and `granted`."""

    library: str
    phase: str
    asked: float
    granted: float
    token: int | None = None
    is_extended: bool = False
    # The holder asks again after its attempt to extend, and does not write with this one.
    second_token: int | None = None
    is_restored: bool = False

    def precedes(self, other: "Hold") -> bool:
        return self.granted < other.asked


# A file server's requests in its own order, each with whether it was accepted.
type Writes = list[tuple[Hold, bool]]


def stale(writes: Writes, is_accepted: bool) -> int:
    """Counts the writes with this outcome that came after an accepted write of a later holder."""
    return sum(
        outcome == is_accepted and any(won and hold.precedes(it) for it, won in writes[:place])
        for place, (hold, outcome) in enumerate(writes)
    )


def judge(holds: list[Hold], checked: Writes, unchecked: Writes, phases: Iterable[str]) -> dict[str, int]:
    """Counts each kind of failure, including those of a run that proves nothing."""
    holds = [hold for hold in holds if hold.token is not None]
    served = {(hold.library, hold.phase) for hold in holds}
    extended = {it.library for it in holds if it.is_extended and it.second_token == it.token}
    return {
        "stale writes accepted with the check": stale(checked, True),
        "pairs of holders with one token": sum(a.token == b.token for a, b in combinations(holds, 2)),
        "pairs in which the later holder has the lower token": sum(
            a.precedes(b) and a.token > b.token for a, b in permutations(holds, 2)
        ),
        "tokens that changed without a restore": sum(
            it.second_token not in (None, it.token) for it in holds if not it.is_restored
        ),
        "restores that did not bring the lock back with a higher token": sum(
            (it.second_token or 0) <= it.token for it in holds if it.is_restored
        ),
        "times that a library got no token in a phase": len(set(product(LIBRARIES, phases)) - served),
        "libraries that never kept a token through an extension": len(set(LIBRARIES) - extended),
        "runs in which the check rejected no stale write": int(not stale(checked, False)),
        "runs that accepted no stale write without the check": int(not stale(unchecked, True)),
    }
