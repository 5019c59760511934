"""A modest client that was harmed must fail its campaign."""

import tempfile
import unittest
from argparse import Namespace
from pathlib import Path
from unittest.mock import Mock, patch

from overload import fairness, memory_flood


class Verdicts(unittest.TestCase):
    def test_errors_and_a_lost_or_unreadable_lock_are_unfair(self) -> None:
        parent = Path(self.enterContext(tempfile.TemporaryDirectory()))
        options = Namespace(systems=["raft"], abusers=["watchers"], variants=["apart"], seconds=0)
        for errors, lock, is_fair in [(0, True, 1), (1, True, 0), (0, False, 0), (0, None, 0)]:
            with patch.object(fairness, "run_case", return_value=fairness.Result(errors, lock, 1, True)):
                self.assertEqual(fairness.run_cases(options, parent), is_fair)

    def test_a_lock_that_is_lost_in_a_flood(self) -> None:
        for renewal, is_lost in [(200, False), (404, True), (412, True)]:
            responses = [(201, {}), (renewal, {}), (201, {})]
            client = memory_flood.ModestClient(Mock(**{"request.side_effect": responses}))
            client.is_done = Mock(**{"wait.side_effect": [False, True]})
            client.run()
            self.assertEqual(client.has_lost_lock, is_lost)
