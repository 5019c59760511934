"""Decides whether an event costs more on gryadka than on etcd."""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from statistics import median

# The client starts a request this often.
INTERVAL = 0.05
# Failures that are at most this far apart belong to one outage. So a member that fails its third of
# the requests counts as much as a cluster that fails all of them.
OUTAGE_GAP = 0.5
# gryadka may fail requests for this much longer than etcd.
TOLERANCE = 1.0


class Rule(StrEnum):
    """The only rules for which gryadka may cost more than etcd."""

    LOST_WRITES = "a member that may have lost acknowledged writes counts towards no quorum"
    OWN_DIRECTORY = "a member acknowledges no write while its directory is not at its path"
    SHARES = "the end of the quota is kept for the users who add little"


@dataclass(frozen=True)
class Allowance:
    """An exception for one row. It holds only for a trial whose logs show that its rule has acted."""

    rule: Rule
    seconds: float = 0
    operator: bool = False


@dataclass(frozen=True)
class Outcome:
    """The result of one trial, which is one event on one new cluster."""

    failing_seconds: float
    # What has not recovered without an operator.
    stuck: Sequence[str] = ()
    rules_in_logs: Sequence[str] = ()


@dataclass(frozen=True)
class Verdict:
    seconds: float
    most_seconds: float
    needs_operator: bool
    may_need_operator: bool
    # Set if the row holds only because of its exception.
    excused_by: Rule | None

    @property
    def is_too_slow(self) -> bool:
        return self.seconds > self.most_seconds

    @property
    def is_stuck(self) -> bool:
        return self.needs_operator and not self.may_need_operator


def failing_seconds(failures: Iterable[float]) -> float:
    """The total length of the outages, from the times at which the failed requests started."""
    total, previous = 0.0, -math.inf
    for time in sorted(failures):
        total += time - previous if time - previous <= OUTAGE_GAP else INTERVAL
        previous = time
    return total


def judge(ours: Sequence[Outcome], etcd: Sequence[Outcome], allowance: Allowance | None) -> Verdict:
    """Times are noisy, so their medians count. One trial that needs an operator is enough."""
    most_seconds = median(it.failing_seconds for it in etcd) + TOLERANCE
    etcd_needs_operator = all(it.stuck for it in etcd)
    seconds = median(it.failing_seconds for it in ours)
    stuck = [it for it in ours if it.stuck]
    plain = Verdict(seconds, most_seconds, bool(stuck), etcd_needs_operator, None)
    if not allowance or not (plain.is_too_slow or plain.is_stuck):
        return plain

    def is_shown(outcomes: Iterable[Outcome]) -> bool:
        return all(allowance.rule in it.rules_in_logs for it in outcomes)

    if plain.is_too_slow and is_shown(it for it in ours if it.failing_seconds > most_seconds):
        most_seconds += allowance.seconds
    may_need_operator = etcd_needs_operator or (allowance.operator and is_shown(stuck))
    holds = seconds <= most_seconds and (may_need_operator or not stuck)
    rule = allowance.rule if holds else None
    return Verdict(seconds, most_seconds, bool(stuck), may_need_operator, rule)
