"""The campaign redis-failover runs these before it relies on the verdicts."""

import math
import unittest

from redis_api.verdicts import Hold, longest_gap, overlaps


class Verdicts(unittest.TestCase):
    def test_only_holds_of_one_lock_at_one_time_overlap(self) -> None:
        self.assertEqual(overlaps([Hold("a", 0, 1), Hold("a", 1, 2), Hold("b", 0, 2)]), 0)
        self.assertEqual(overlaps([Hold("a", 3, 4), Hold("a", 0, 9), Hold("a", 1, 2)]), 2)

    def test_a_hold_ends_with_its_release_or_its_ttl(self) -> None:
        abandoned = Hold.of("a", asked=0, granted=1, ttl=2, released=math.inf)
        released = Hold.of("a", asked=0, granted=1, ttl=2, released=1.5)
        self.assertEqual(overlaps([abandoned, Hold("a", 1.9, 3)]), 1)
        self.assertEqual(overlaps([abandoned, Hold("a", 2, 3)]), 0)
        self.assertEqual(overlaps([released, Hold("a", 1.9, 3)]), 0)

    def test_a_grant_that_arrives_after_its_ttl_is_no_hold(self) -> None:
        late = Hold.of("a", asked=0, granted=3, ttl=2, released=4)
        self.assertEqual(overlaps([late, Hold("a", 2, 5)]), 0)

    def test_a_gap_may_be_open_at_either_end(self) -> None:
        self.assertEqual(longest_gap([0, 11, 15, 12, 19, 30], 10, 20), 4)
        self.assertEqual(longest_gap([11, 12], 10, 20), 8)
        self.assertEqual(longest_gap([19], 10, 20), 9)
        self.assertEqual(longest_gap([], 10, 20), 10)


if __name__ == "__main__":
    unittest.main()
