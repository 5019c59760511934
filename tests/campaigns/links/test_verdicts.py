"""Gives the verdicts of the rounds bad results. The campaign itself tries Porcupine."""

import os
import tempfile
import unittest
from pathlib import Path
from unittest.mock import patch

from links.rounds import Result, report, try_checkers


class Verdicts(unittest.TestCase):
    def test_one_bad_round_fails(self) -> None:
        good = Result("raft", is_linearizable=True, catch_up_seconds=1)
        self.assertTrue(report("raft", [good]))
        for bad in (Result("raft", catch_up_seconds=1), Result("raft", is_linearizable=True)):
            self.assertFalse(report("raft", [good, bad]))

    def test_a_checker_with_a_fixed_verdict_is_noticed(self) -> None:
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(patch.dict(os.environ, GRYADKA_BIN=str(directory)))
        sound = directory / "perseus"
        sound.write_text('#!/bin/sh\n! grep -q read "${2:-$1}"\n')
        sound.chmod(0o755)
        try_checkers(directory, sound)
        self.assertRaisesRegex(AssertionError, "overlooks", try_checkers, directory, Path("true"))
        self.assertRaisesRegex(AssertionError, "rejects", try_checkers, directory, Path("false"))
