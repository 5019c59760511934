"""Gives the verdict rows that miss each goal, and rows that only just reach it."""

import io
import unittest
from contextlib import redirect_stdout

from feature_costs import rows
from feature_costs.rows import large_store
from feature_costs.servers import Cost
from feature_costs.verdicts import (
    LEAST_RATIOS,
    MAX_FIGURE_RATIOS,
    MAX_FIGURES,
    SINGLE_RENEWALS,
    Result,
    judge,
)

ROWS = {row.name: row for row in rows.ALL}


def result(name: str, *theirs: float, ours: float = 1, growth: float = 10) -> Result:
    """Takes CPU seconds at the large size, with one round for each of theirs."""
    usual, large = ROWS[name].sizes
    own = {usual: [Cost(ours / growth, 0, 0)] * len(theirs), large: [Cost(ours, 0, 0)] * len(theirs)}
    other = {usual: [Cost(0, 0, 0)] * len(theirs), large: [Cost(it, 0, 0) for it in theirs]}
    return Result(ROWS[name], own, other)


def missed(*results: Result) -> int:
    with redirect_stdout(io.StringIO()) as output:
        judge(list(results))
    return output.getvalue().count("MISSED")


class Verdicts(unittest.TestCase):
    def test_the_goals_name_rows_that_exist(self) -> None:
        self.assertEqual((len(rows.FEATURES), len(ROWS)), (50, len(rows.ALL)))
        self.assertLessEqual({*LEAST_RATIOS, *SINGLE_RENEWALS, *MAX_FIGURES, *MAX_FIGURE_RATIOS}, set(ROWS))

    def test_each_row_has_its_least_ratio(self) -> None:
        for name, least in {"hashkv": 1, "members-put": 1, "lease-keepalive-burst": 1, "redis-get": 0.8}.items():
            with self.subTest(name):
                self.assertEqual((missed(result(name, least)), missed(result(name, least - 0.01))), (0, 1))
        self.assertEqual(missed(result("lease-keepalive", 0.1), result("redis-pipeline", 0.1)), 0)

    def test_the_median_round_decides(self) -> None:
        self.assertEqual(missed(result("hashkv", 0.1, 1, 1)), 0)
        self.assertEqual(missed(result("hashkv", 9, 0.9, 0.9)), 1)

    def test_very_short_times_count_as_equal(self) -> None:
        self.assertEqual(missed(result("hashkv", 0.001, ours=0.009, growth=100)), 0)
        self.assertEqual(missed(result("hashkv", 0.001, ours=0.011)), 1)

    def test_no_row_may_grow_more_than_15_fold(self) -> None:
        for name in ("hashkv", "lease-keepalive", "redis-pipeline", "accumulated-deletes-restart"):
            for growth, misses in [(15, 0), (15.1, 1)]:
                self.assertEqual(missed(result(name, 30, ours=15, growth=growth)), misses)

    def test_35_features_must_reach_2_and_other_rows_do_not_help(self) -> None:
        others = [result(row.name, 5) for row in rows.VARIANTS + rows.REDIS]
        for ahead, misses in [(35, 0), (34, 1)]:
            features = [result(row.name, 2 if at < ahead else 1.99) for at, row in enumerate(rows.FEATURES)]
            self.assertEqual(missed(*features, *others), misses)

    def test_other_figures_have_their_own_goals(self) -> None:
        def with_figure(row: str, name: str, *ours: float) -> Result:
            found = result(row, *[1] * len(ours))
            large = found.row.sizes[1]
            found.ours[large] = [Cost(1, 0, 0, {name: it}) for it in ours]
            found.theirs[large] = [Cost(1, 0, 0, {name: 100})] * len(ours)
            return found

        for row, name, most in [
            ("large-compaction", large_store.DISK_LEFT, 0.6),
            ("large-catch-up", large_store.CATCH_UP, 50),
            ("large-catch-up", large_store.LONGEST_PUT, 15),
            ("large-defragment", large_store.DISK_PER_LIVE_BYTE, 55),
        ]:
            with self.subTest(name):
                self.assertEqual([missed(with_figure(row, name, it)) for it in (most, most + 0.01)], [0, 1])
        for name in (large_store.ELECTIONS, large_store.FAILURES):
            self.assertEqual(missed(with_figure("large-compaction", name, 0, 0, 0)), 0)
            self.assertEqual(missed(with_figure("large-compaction", name, 0, 1, 0)), 1)
