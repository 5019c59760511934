"""Gives the verdict counts that have risen, and checks the recorded ones."""

import io
import json
import unittest
from contextlib import redirect_stdout

from instructions.counts import BACK_TO_BACK, LIMITED, RECORDED, Window, report


def missed(counts: dict[str, int], recorded: int) -> list[str]:
    with redirect_stdout(io.StringIO()) as output:
        report(counts, dict.fromkeys(LIMITED, recorded))
    return [line for line in output.getvalue().splitlines() if "MISSED" in line]


class Verdicts(unittest.TestCase):
    def test_a_rise_by_a_tenth_fails_and_less_does_not(self) -> None:
        for name in LIMITED:
            for recorded, count, misses in [
                (500_000, 250_000, 0),
                (500_000, 549_999, 0),
                (500_000, 550_000, 1),
                (123_456, 135_801, 0),
                (123_456, 135_802, 1),
            ]:
                with self.subTest(name, recorded=recorded, count=count):
                    counts = dict.fromkeys(LIMITED, recorded) | {name: count}
                    self.assertEqual(len(missed(counts, recorded)), misses)

    def test_the_count_that_depends_on_the_machine_has_no_limit(self) -> None:
        self.assertEqual(missed({BACK_TO_BACK: 5_000_000}, 500_000), [])

    def test_a_slower_run_has_the_same_count(self) -> None:
        idle = Window(instructions=2000, seconds=2)
        for window in (Window(51_000, seconds=1), Window(59_000, seconds=9)):
            self.assertEqual(window.per_request(100, idle), 500)

    def test_the_nightly_workflow_has_every_recorded_count(self) -> None:
        self.assertEqual(list(json.loads(RECORDED.read_text())["x86_64"]), list(LIMITED))
