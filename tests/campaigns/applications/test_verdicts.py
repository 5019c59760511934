"""Gives the applications' checkers bad results."""

import sys
import unittest
from unittest.mock import MagicMock, Mock, patch

from applications.errors import judge

with patch.dict(sys.modules, psutil=Mock(), psycopg2=Mock()):
    from applications import patroni_failover


class Verdicts(unittest.TestCase):
    def test_more_errors_than_on_etcd(self) -> None:
        judge([Mock(errors=["a"])], [Mock(errors=["b"])])
        self.assertRaises(SystemExit, judge, [Mock(errors=[])], [Mock(errors=["b"])])

    def test_a_new_primary_or_a_failed_write_is_an_outage(self) -> None:
        for tenures, row, survives in [("aa", 1, True), ("ab", 1, False), ("aa", None, False)]:
            database = MagicMock(**{"tenure.side_effect": tenures, "primary.query.return_value": row})
            with patch.object(patroni_failover, "time", **{"monotonic.side_effect": [0, 0, 99]}):
                self.assertEqual(patroni_failover.Database.survives(database, "kill", 0), survives)
