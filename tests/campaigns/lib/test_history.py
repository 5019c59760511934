"""Gives the shared checks bad histories."""

import unittest

import history


class History(unittest.TestCase):
    def test_lost_and_changed_writes(self) -> None:
        history.assert_kept("", {"a": 1}, {"a": 1, "unacknowledged": 2})
        for acknowledged, found in [({"a": 1, "b": 2}, {"a": 1}), ({"a": 1}, {"a": 2}), ({}, {})]:
            self.assertRaises(AssertionError, history.assert_kept, "", acknowledged, found)

    def test_revisions_that_repeat_or_go_back(self) -> None:
        history.assert_increasing("", [1, 2, 5])
        for revisions in ([1, 2, 2], [1, 3, 2]):
            self.assertRaises(AssertionError, history.assert_increasing, "", revisions)

    def test_lost_and_doubled_increments(self) -> None:
        for good, bad in [(5, 4), (6, 7)]:
            history.assert_counted("", good, acknowledged=5, unknown=1)
            self.assertRaises(AssertionError, history.assert_counted, "", bad, 5, 1)

    def test_early_and_late_expiry(self) -> None:
        for good, bad in [(5, 4.9), (8, 8.1)]:
            history.assert_expired_on_time(asked=0, granted=1, gone=good, ttl=5, slack=2)
            self.assertRaises(AssertionError, history.assert_expired_on_time, 0, 1, bad, 5, 2)
