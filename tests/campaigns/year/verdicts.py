"""Judges what the year has recorded. Each verdict is a list of faults, which should be empty."""

import hashlib
from collections.abc import Iterable, Mapping, Sequence
from statistics import median
from typing import NamedTuple

# How much a level may rise from the early period to the late one, beyond its fixed allowance.
RESOURCE_FACTOR = 1.15
TIME_FACTOR = 1.5
# The shares of events and leases that compactions and failed requests may hide from the checks.
UNSEEN_EVENTS = 0.01
UNSEEN_LEASES = 0.05
# Each compaction takes a sixteenth of the history, and daily samples may miss its low point.
KEPT_HISTORY = 0.9


class Life(NamedTuple):
    """What systemd says about a unit, before and after the campaign stops it."""

    name: str
    state: str
    automatic_restarts: int
    result: str


def value_of(key: str, version: int) -> str:
    return hashlib.sha256(f"{key} {version}".encode()).hexdigest()


def lost_writes(mismatches: Iterable[tuple[str, int, int, bool]]) -> list[str]:
    """A key has one writer, so its comparison may fail only because of its own earlier attempt."""
    return [
        f"{key} had version {found} after {acknowledged} acknowledged writes"
        for key, acknowledged, found, is_retry in mismatches
        if not (is_retry and found == acknowledged + 1)
    ]


def differences(expected: Mapping[str, object], found: Mapping[str, object]) -> list[str]:
    return [
        f"{key} is {found.get(key)} instead of {expected.get(key)}"
        for key in sorted({*expected, *found})
        if found.get(key) != expected.get(key)
    ]


def wrong_keys(writes: Mapping[str, int], found: Mapping[str, tuple[int, str]]) -> list[str]:
    """The version counts a key's writes, so it also shows a loss that was overwritten."""
    return differences({key: (n, value_of(key, n)) for key, n in writes.items() if n}, found)


def wrong_events(writes: Mapping[str, int], events: Sequence[tuple[str, int] | None]) -> list[str]:
    """The keys were written in order. None is a notice of compaction, which excuses one gap."""
    written = [(key, n + 1) for key in sorted(writes) for n in range(writes[key])]
    places = {event: place for place, event in enumerate(written)}
    faults, due, may_skip = [], 0, False
    for event in events:
        if event is not None:
            place = places.get((event[0], event[1]), -1)
            if place < due or (place > due and not may_skip):
                faults.append(f"the watch got {event} instead of {written[due : due + 1]}")
            due = max(due, place + 1)
        may_skip = event is None
    if (count := len(events) - events.count(None)) < (1 - UNSEEN_EVENTS) * len(written):
        faults.append(f"the watch got only {count} of {len(written)} events")
    return faults + [f"the watch never got {event}" for event in written[due : due + 1]]


def wrong_sessions(outcomes: Sequence[str]) -> list[str]:
    needed = ("expired", "revoked")
    faults = [it for it in outcomes if it not in (*needed, "not started", "compacted")]
    if (count := sum(it in needed for it in outcomes)) < (1 - UNSEEN_LEASES) * len(outcomes):
        faults.append(f"only {count} of {len(outcomes)} leases were seen to end")
    return faults + [f"no lease was {it}" for it in needed if it not in outcomes]


def wrong_leak(keys: int, errors: Iterable[str], days_left: int) -> list[str]:
    """A leak must reach the cluster's limit, and the application must live with it to its end."""
    faults = {
        "no key was leaked": not keys,
        "the leak was never rejected": not any("space exceeded" in it for it in errors),
        f"the leak stalled the application, and was ended {days_left} days early": days_left,
    }
    return [fault for fault, holds in faults.items() if holds]


def rejections(errors: Iterable[str]) -> list[str]:
    """The application only overwrites its keys, so a leak beside it must not stop it."""
    return [it for it in errors if "space exceeded" in it]


def shortened_history(kept: Sequence[float | None], incident: range) -> list[str]:
    """Compares the kept revisions from an incident to a week after it with the week before it."""
    before = [it for it in kept[incident.start - 7 : incident.start] if it is not None]
    after = [it for it in kept[incident.start : incident.stop + 7] if it is not None]
    if not before or not after:
        return ["the history was not sampled"]
    is_whole = min(after) >= KEPT_HISTORY * min(before)
    return [] if is_whole else [f"the history fell from {min(before):g} to {min(after):g} revisions"]


def wrong_counts(counts: Iterable[int | None]) -> list[str]:
    """The replies to one client's INCRs. None is an error: that one may count at any later time."""
    faults, last, unknown = [], 0, 0
    for count in counts:
        if count is None:
            unknown += 1
            continue
        if 0 <= count - last - 1 <= unknown:
            unknown -= count - last - 1
        else:
            faults.append(f"the counter went from {last} to {count}")
        last = count
    return faults if last else [*faults, "the counter has not counted"]


def unexpected_exits(lives: Iterable[Life]) -> list[str]:
    return [str(life) for life in lives if life[1:] != ("active", 0, "success")]


def memory_kills(counts: Mapping[str, int]) -> list[str]:
    return [f"{host} ran out of memory {n} times" for host, n in counts.items() if n]


def by_rank(members: Sequence[Sequence[float | None]]) -> list[list[float | None]]:
    """Sorts each day's values, because the leader needs more and any member may be the leader."""
    days = [[None] * len(day) if None in day else sorted(day) for day in zip(*members, strict=True)]
    return [list(rank) for rank in zip(*days, strict=True)]


def periods(days: int) -> tuple[slice, slice]:
    """The second fifth of the year, by which the history has filled its room, and the last."""
    return slice(days // 5, days * 2 // 5), slice(days * 4 // 5, days)


def levels(daily: Sequence[float | None]) -> tuple[float, float]:
    """The medians of both periods. One with too few samples gets NaN, which passes no test."""

    def level(period: Sequence[float | None]) -> float:
        known = [it for it in period if it is not None]
        return median(known) if 2 * len(known) > len(period) else float("nan")

    early, late = periods(len(daily))
    return level(daily[early]), level(daily[late])


def growth(daily: Sequence[float | None], allowance: float, factor: float) -> list[str]:
    early, late = levels(daily)
    return [] if late <= early * factor + allowance else [f"rose from {early:.4g} to {late:.4g}"]


def slowdown(daily: Sequence[float | None], reference: Sequence[float | None]) -> list[str]:
    """A rise is excused only as far as the machine itself has become slower."""
    early, late = levels(reference)
    return growth(daily, 0, TIME_FACTOR * max(late / early, 1))
