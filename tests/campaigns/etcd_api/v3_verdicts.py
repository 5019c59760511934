"""Judges what a worker of v3_workers has printed. A line is one of these reports:

held RECIPE TOKEN READ WRITTEN  a holder, whose own key was created at revision TOKEN, read the
                                recipe's key at revision READ and overwrote it at WRITTEN
observed election TOKEN         the observer learned of a leader
keeps lease ID                  this lease is renewed from now on
expired lease TTL MS            a key was gone MS after its lease of TTL ms was asked for
saw WATCHER REVISION TYPE KEY   an event of a watch on all keys from the first revision
ended lease, ended watch NAME   the library gave up
error JOB TEXT                  a call failed, as it may during a fault
"""

from bisect import bisect_right
from collections.abc import Iterator
from itertools import pairwise, zip_longest

RECIPES = ["lock", "election"]
# The revision, PUT or DELETE, and the key.
Event = tuple[int, str, str]


class Reports:
    def __init__(self, text: str) -> None:
        # The last line may be incomplete.
        self.lines = [line.split() for line in text.split("\n")[:-1]]

    def of(self, *first: str) -> list[list[str]]:
        """The remaining words of the reports that begin with these."""
        return [it[len(first) :] for it in self.lines if tuple(it[: len(first)]) == first]

    def numbers(self, *first: str) -> list[list[int]]:
        return [list(map(int, it)) for it in self.of(*first)]

    def events(self, watcher: str) -> list[Event]:
        return [(int(revision), kind, key) for revision, kind, key in self.of("saw", watcher)]


def violations(reports: Reports, history: list[Event], watchers: list[str]) -> Iterator[str]:
    """`history` is the server's, and may end before the reports do."""
    for recipe in RECIPES:
        writes = [revision for revision, _, key in history if key == recipe]
        turns = sorted(reports.numbers("held", recipe), key=lambda it: it[2])
        for _, read, written in (it for it in turns if it[2] <= history[-1][0]):
            following = writes[bisect_right(writes, read) :][:1]
            if following != [written]:
                yield f"{recipe}: read at {read} and written at {written}, but next came {following}"
        for earlier, later in pairwise(turns):
            if later[0] <= earlier[0]:
                yield f"{recipe}: token {later[0]} held after {earlier[0]}"
    for [earlier], [later] in pairwise(reports.numbers("observed", "election")):
        if later < earlier:
            yield f"leader {later} was observed after {earlier}"
    for ttl, lasted in reports.numbers("expired", "lease"):
        if lasted < ttl:
            yield f"a lease of {ttl} ms expired within {lasted} ms"
    for watcher in watchers:
        for seen, stored in zip_longest(reports.events(watcher)[: len(history)], history):
            if seen != stored:
                yield f"watcher {watcher} saw {seen} instead of {stored}"
                break
    for what in reports.of("ended"):
        yield f"the library gave up its {' '.join(what)}"
