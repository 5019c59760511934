"""Gives the verdict on a row good outcomes and bad ones."""

import math
import unittest

from ordinary_events.verdicts import (
    INTERVAL,
    Allowance,
    Outcome,
    Rule,
    failing_seconds,
    judge,
)

FINE = Outcome(0)
STUCK = Outcome(0, ["n1"])


class Outages(unittest.TestCase):
    def test_a_lone_failure_counts_as_one_interval(self) -> None:
        self.assertEqual(failing_seconds([]), 0)
        self.assertAlmostEqual(failing_seconds([30, 10, 20]), 3 * INTERVAL)

    def test_failing_every_third_request_counts_in_full(self) -> None:
        for step in 1, 3:
            failures = [100 + turn * INTERVAL for turn in range(0, 61, step)]
            self.assertAlmostEqual(failing_seconds(reversed(failures)), 61 * INTERVAL)


class Rows(unittest.TestCase):
    def test_requests_may_fail_for_a_second_longer(self) -> None:
        self.assertFalse(judge([Outcome(3)], [Outcome(2)], None).is_too_slow)
        self.assertTrue(judge([Outcome(3.1)], [Outcome(2)], None).is_too_slow)

    def test_the_medians_of_the_times_count(self) -> None:
        slow = Outcome(9)
        self.assertFalse(judge([slow, FINE, FINE], [FINE] * 3, None).is_too_slow)
        self.assertTrue(judge([slow, FINE, slow], [FINE, slow, FINE], None).is_too_slow)

    def test_an_operator_is_allowed_only_where_etcd_always_needs_one(self) -> None:
        self.assertFalse(judge([STUCK], [STUCK], None).is_stuck)
        self.assertFalse(judge([FINE], [STUCK], None).is_stuck)
        self.assertTrue(judge([FINE, STUCK, FINE], [FINE] * 3, None).is_stuck)
        self.assertTrue(judge([STUCK] * 2, [STUCK, FINE], None).is_stuck)

    def test_an_exception_needs_its_own_rule_in_the_logs(self) -> None:
        allowance = Allowance(Rule.LOST_WRITES, math.inf, operator=True)
        torn = Outcome(20, ["n1"], [Rule.LOST_WRITES])
        verdict = judge([torn], [FINE], allowance)
        self.assertFalse(verdict.is_stuck or verdict.is_too_slow)
        self.assertEqual(verdict.excused_by, Rule.LOST_WRITES)
        for rules in [], [Rule.SHARES]:
            verdict = judge([torn, Outcome(20, ["n1"], rules)], [FINE], allowance)
            self.assertTrue(verdict.is_stuck and verdict.is_too_slow)
            self.assertIsNone(verdict.excused_by)
        self.assertTrue(judge([torn], [FINE], None).is_stuck)

    def test_an_exception_excuses_only_what_it_names(self) -> None:
        gone = Outcome(8, ["n1"], [Rule.OWN_DIRECTORY])
        for seconds, operator, expected in [(0, True, (True, False)), (7, False, (False, True)), (6, False, (True, True))]:
            verdict = judge([gone], [FINE], Allowance(Rule.OWN_DIRECTORY, seconds, operator))
            self.assertEqual((verdict.is_too_slow, verdict.is_stuck), expected)
            self.assertIsNone(verdict.excused_by)

    def test_a_row_that_holds_anyway_is_not_reported_as_an_exception(self) -> None:
        allowance = Allowance(Rule.SHARES, math.inf, operator=True)
        self.assertIsNone(judge([Outcome(0, [], [Rule.SHARES])], [FINE], allowance).excused_by)
