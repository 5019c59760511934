"""Gives the checker of the fencing campaign bad histories."""

import unittest

from fencing.verdicts import LIBRARIES, Hold, judge


class Verdicts(unittest.TestCase):
    def setUp(self):
        self.holds = [Hold(it, "calm", n, n + 0.5, n, True, n) for n, it in enumerate(LIBRARIES, 1)]
        self.first, self.second, self.third = self.holds
        self.checked = [(self.first, True), (self.third, True), (self.second, False)]
        self.unchecked = [(hold, True) for hold, _ in self.checked]
        self.phases = ["calm"]

    def assert_fails(self, *parts):
        counts = judge(self.holds, self.checked, self.unchecked, self.phases)
        failures = [what for what, count in counts.items() if count]
        self.assertEqual(len(failures), len(parts), failures)
        for part, failure in zip(parts, failures, strict=True):
            self.assertIn(part, failure)

    def test_a_good_history_passes(self):
        self.assert_fails()

    def test_a_stale_write_is_found_whatever_its_token(self):
        self.checked.append((self.first, True))
        self.assert_fails("stale writes accepted")
        self.first.token = self.first.second_token = 9
        self.assert_fails("stale writes accepted", "lower token")

    def test_concurrent_acquisitions_have_no_order_but_need_different_tokens(self):
        self.first.granted = 2.2
        self.first.token, self.first.second_token, self.second.token, self.second.second_token = 2, 2, 1, 1
        self.assert_fails()
        self.first.token = self.first.second_token = 1
        self.assert_fails("one token")

    def test_only_a_restore_changes_a_token(self):
        self.holds.append(hold := Hold("redsync", "calm", 4, 4.5, 4, True, 5))
        self.assert_fails("changed without a restore")
        hold.is_restored = True
        self.assert_fails()
        hold.second_token = 4
        self.assert_fails("did not bring the lock back")

    def test_a_run_that_proves_nothing_fails(self):
        self.phases.append("partition")
        self.holds += [Hold(library, "partition", 4, 5) for library in LIBRARIES]
        self.first.is_extended = False
        del self.checked[-1], self.unchecked[-1]
        self.assert_fails("no token in a phase", "extension", "rejected no", "accepted no")
