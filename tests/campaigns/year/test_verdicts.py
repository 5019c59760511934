"""Gives each verdict of the year a good history and bad ones."""

import unittest

from year import verdicts
from year.verdicts import Life, value_of


class Writes(unittest.TestCase):
    def test_only_a_retry_may_find_its_own_write(self) -> None:
        self.assertFalse(verdicts.lost_writes([("k", 5, 6, True)]))
        for found, is_retry in (4, True), (0, False), (5, True), (6, False), (7, True):
            self.assertTrue(verdicts.lost_writes([("k", 5, found, is_retry)]))

    def test_a_loss_shows_even_after_it_was_overwritten(self) -> None:
        right = (3, value_of("k", 3))
        self.assertFalse(verdicts.wrong_keys({"k": 3, "unused": 0}, {"k": right}))
        overwritten, stale = (2, value_of("k", 3)), (3, value_of("k", 2))
        for found in {"k": overwritten}, {"k": stale}, {}, {"k": right, "leaked": right}:
            self.assertTrue(verdicts.wrong_keys({"k": 3}, found))

    def test_a_watch_gets_each_write_once_unless_it_is_told_otherwise(self) -> None:
        writes = {"x": 2, "y": 998}
        a, b, rest = ("x", 1), ("x", 2), [("y", n + 1) for n in range(998)]
        for start in [a, b], [a, None]:
            self.assertFalse(verdicts.wrong_events(writes, start + rest))
        for start in [], [a], [b, a], [a, None, a, b], [None, a]:
            self.assertTrue(verdicts.wrong_events(writes, start + rest), start)
        for events in [], [a, b, *rest[:-1]], [None, *rest[20:]]:
            self.assertTrue(verdicts.wrong_events(writes, events))

    def test_leases_end_but_not_early(self) -> None:
        good = 50 * ["expired", "revoked"] + ["not started"]
        self.assertFalse(verdicts.wrong_sessions(good))
        for more in ["expired early"], ["no event: <nil>"], 9 * ["not started"]:
            self.assertTrue(verdicts.wrong_sessions(good + more))
        self.assertTrue(verdicts.wrong_sessions([]))

    def test_a_leak_reaches_the_limit_and_lasts(self) -> None:
        full = ["etcdserver: mvcc: database space exceeded"]
        self.assertFalse(verdicts.wrong_leak(100, full, 0))
        for leak in (0, full, 0), (100, ["EOF"], 0), (100, full, 1):
            self.assertTrue(verdicts.wrong_leak(*leak))

    def test_the_application_may_see_any_error_but_a_rejection(self) -> None:
        self.assertFalse(verdicts.rejections(["EOF"]))
        self.assertTrue(verdicts.rejections(["etcdserver: mvcc: database space exceeded"]))

    def test_an_incident_leaves_the_history_as_long_as_it_was(self) -> None:
        sawtooth, incident = [1000 - 20 * (day % 4) for day in range(30)], range(10, 15)
        self.assertFalse(verdicts.shortened_history(sawtooth, incident))
        for kept in [*sawtooth[:16], 500, *sawtooth[17:]], sawtooth[:10] + 20 * [None]:
            self.assertTrue(verdicts.shortened_history(kept, incident))

    def test_an_unknown_increment_counts_at_most_once(self) -> None:
        self.assertFalse(verdicts.wrong_counts([1, None, 2, 4]))
        for counts in [1, 2, 2], [1, None, 1], [1, 3], [None, 2, 4], [None]:
            self.assertTrue(verdicts.wrong_counts(counts), counts)


class Processes(unittest.TestCase):
    def test_a_unit_runs_until_it_is_stopped(self) -> None:
        good = Life("m1", "active", 0, "success")
        self.assertFalse(verdicts.unexpected_exits([good]))
        for change in {"state": "inactive"}, {"automatic_restarts": 1}, {"result": "timeout"}:
            self.assertTrue(verdicts.unexpected_exits([good, good._replace(**change)]))

    def test_no_host_runs_out_of_memory(self) -> None:
        self.assertFalse(verdicts.memory_kills({"m1": 0}))
        self.assertTrue(verdicts.memory_kills({"m1": 0, "archive": 1}))


class Levels(unittest.TestCase):
    def test_filling_up_a_sawtooth_and_a_passing_peak_are_level(self) -> None:
        daily = [min(2 * day, 100) + day % 9 + 300 * (170 < day < 200) for day in range(364)]
        self.assertFalse(verdicts.growth(daily, 0, verdicts.RESOURCE_FACTOR))

    def test_a_slope_a_lasting_step_and_missing_samples_are_not(self) -> None:
        slope = [100 + day / 8 for day in range(364)]
        for daily in slope, [100] * 180 + [130] * 184, [100] * 300 + [None] * 64, []:
            self.assertTrue(verdicts.growth(daily, 5, verdicts.RESOURCE_FACTOR))

    def test_ranks_hide_a_change_of_leader_but_no_leak(self) -> None:
        ranks = verdicts.by_rank([[90, 70, None, 80], [70, 90, 90, 90]])
        self.assertEqual(ranks, [[70, 70, None, 80], [90, 90, None, 90]])

    def test_only_a_slower_machine_excuses_slower_writes(self) -> None:
        flat, doubled = [1] * 100, [1] * 50 + [2] * 50
        self.assertFalse(verdicts.slowdown(doubled, doubled))
        self.assertFalse(verdicts.slowdown(flat, doubled[::-1]))
        self.assertTrue(verdicts.slowdown(doubled, flat))
        self.assertTrue(verdicts.slowdown([1] * 50 + [4] * 50, doubled))
        self.assertTrue(verdicts.slowdown(flat, [None] * 100))


if __name__ == "__main__":
    unittest.main()
