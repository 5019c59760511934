"""Gives the checkers of the Redis campaigns bad histories."""

import math
import unittest
from threading import Event
from unittest.mock import Mock, patch

from redis_api import failover, respdiff
from redis_api.contest import Contest
from redis_api.verdicts import Hold, longest_gap, overlaps
from redis_api.workers import LIMIT, Library


class Verdicts(unittest.TestCase):
    def test_only_holds_of_one_lock_at_one_time_overlap(self) -> None:
        self.assertEqual(overlaps([Hold("a", 0, 1), Hold("a", 1, 2), Hold("b", 0, 2)]), 0)
        self.assertEqual(overlaps([Hold("a", 3, 4), Hold("a", 0, 9), Hold("a", 1, 2)]), 2)

    def test_a_hold_ends_with_its_release_or_its_ttl(self) -> None:
        abandoned = Hold.of("a", asked=0, granted=1, ttl=2, released=math.inf)
        released = Hold.of("a", asked=0, granted=1, ttl=2, released=1.5)
        self.assertEqual(overlaps([abandoned, Hold("a", 1.9, 3)]), 1)
        self.assertEqual(overlaps([abandoned, Hold("a", 2, 3)]), 0)
        self.assertEqual(overlaps([released, Hold("a", 1.9, 3)]), 0)

    def test_a_grant_that_arrives_after_its_ttl_is_no_hold(self) -> None:
        late = Hold.of("a", asked=0, granted=3, ttl=2, released=4)
        self.assertEqual(overlaps([late, Hold("a", 2, 5)]), 0)

    def test_a_gap_may_be_open_at_either_end(self) -> None:
        self.assertEqual(longest_gap([0, 11, 15, 12, 19, 30], 10, 20), 4)
        self.assertEqual(longest_gap([11, 12], 10, 20), 8)
        self.assertEqual(longest_gap([19], 10, 20), 9)
        self.assertEqual(longest_gap([], 10, 20), 10)

    def test_a_contest_finds_each_violation(self) -> None:
        def failures(holders: int = 1, hits: int = LIMIT, count: int = 1, ttl: int = 9) -> str:
            contest = Contest(Library("a", "", "lock hit add"), [], Event())
            worker = Mock(**{"ask.return_value": "yes"})
            for _ in range(holders):
                contest._lock(worker, "_a-lock-1", release=False)
            for _ in range(hits):
                contest._ask(worker, "hit", "_a-hit-1")
            contest._add(worker)
            contest.judge({"_a-lock-1": 9, "_a-hit-1": ttl}, count)
            self.assertEqual(len(contest.missing_evidence()), 2)
            return " ".join(contest.failures)

        self.assertEqual(failures(), "")
        self.assertIn("two holders", failures(holders=2))
        self.assertIn("too many requests", failures(hits=LIMIT + 1))
        self.assertIn("the counter is 0", failures(count=0))
        self.assertIn("the counter is 2", failures(count=2))
        self.assertIn("have no TTL", failures(ttl=-1))

    def test_an_overwritten_counter_excuses_only_its_own_key(self) -> None:
        contest = Contest(Library("a", "", "hit"), [], Event())
        keys = ["_a-hit-1", "_a-hit-2"]
        for key in keys * (LIMIT + 1):
            contest._ask(Mock(**{"ask.return_value": "yes"}), "hit", key)
        contest._ask(Mock(**{"ask.return_value": "overwritten"}), "hit", "_a-hit-1")
        contest.judge(dict.fromkeys(keys, 9), 0)
        self.assertEqual(contest.failures, ["too many requests were admitted for ['_a-hit-2']"])

    def test_one_wrong_or_undecided_run_fails_a_failover(self) -> None:
        good = failover.Result(gap=1, overlaps=0, grants=1, unknown=0, counter="linearizable")
        self.assertTrue(failover.report("caspaxos", "kill", [good], None))
        for bad in ({"overlaps": 1}, {"counter": "not linearizable"}, {"counter": "undecided"}):
            self.assertFalse(failover.report("caspaxos", "kill", [good, good._replace(**bad)], None))

    def test_different_replies_are_not_the_same(self) -> None:
        self.assertTrue(respdiff.same((":", 1000), (":", 1100), "ms", 200))
        for wanted, got in [
            ((":", 1000), (":", 1300)),
            ((":", 1), (":", -1)),
            (("$", b"1"), ("+", b"1")),
            (("-", b"ERR a"), ("-", b"NOSCRIPT a")),
            (("*", [(":", 1)]), ("*", [(":", 2)])),
            (("*", [(":", 1)]), ("*", [])),
            (("broken", ""), ("broken", "")),
        ]:
            self.assertFalse(respdiff.same(wanted, got, "ms", 200), (wanted, got))

    def test_a_key_must_end_on_time_and_for_good(self) -> None:
        def complaint(seconds: float, *reads: bytes | None) -> str:
            node = Mock(side_effect=[("+", b"OK"), (":", 900), *(("$", it) for it in reads)])
            clock = Mock(side_effect=[0, 0, *[seconds] * 3])
            with patch.multiple(respdiff, Connection=lambda _: node, now=clock):
                return respdiff.lifetime(["node"], b"key", 1000) or ""

        self.assertEqual(complaint(1, None, None), "")
        self.assertIn("ended early", complaint(0.9, None))
        self.assertIn("came back", complaint(1, None, b"1"))
        self.assertIn("still there", complaint(3, b"1"))
