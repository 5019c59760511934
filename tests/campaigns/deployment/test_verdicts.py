"""Gives the chart's client a store that has lost a write or its lock."""

import sys
import unittest
from unittest.mock import Mock, patch

with patch.dict(sys.modules, redis=Mock(RedisError=OSError)):
    from deployment.helm_client import Client


class Verdicts(unittest.TestCase):
    @patch.object(Client, "CONNECTIONS", 0)
    def check(self, value: str | None = "v", renews: bool = True, rival_wins: bool = False) -> None:
        store = Mock(get=lambda _: value, renew=lambda *_: renews)
        store.acquire.side_effect = [True, rival_wins]
        Client(lambda: store).check({"key": "v"})

    def test_each_loss(self) -> None:
        self.check()
        for loss in ({"value": None}, {"renews": False}, {"rival_wins": True}):
            self.assertRaisesRegex(AssertionError, "lost", self.check, **loss)
