"""Checks of acknowledged writes that several subjects share. Each raises AssertionError."""

from collections.abc import Iterable, Mapping
from itertools import pairwise


def assert_kept(where: str, acknowledged: Mapping[str, object], found: Mapping[str, object]) -> None:
    """Further keys are allowed, because a write without a response may have taken effect."""
    assert acknowledged, f"{where}: no write was acknowledged"
    lost = [key for key, value in acknowledged.items() if found.get(key) != value]
    assert not lost, f"{where}: {len(lost)} writes are lost or changed, such as {lost[:5]}"


def assert_increasing(what: str, revisions: Iterable[int]) -> None:
    for earlier, later in pairwise(revisions):
        assert earlier < later, f"{what}: {later} came after {earlier}"


def assert_counted(what: str, value: int, acknowledged: int, unknown: int) -> None:
    """Only an increment that ended in an error may or may not have taken effect."""
    assert 0 <= value - acknowledged <= unknown, f"{what} is off by {value - acknowledged}"


def assert_expired_on_time(asked: float, granted: float, gone: float, ttl: float, slack: float) -> None:
    """The TTL began between the request and its response. Servers count whole milliseconds."""
    assert asked + ttl - 0.002 <= gone <= granted + ttl + slack, f"expired after {gone - asked} s"
