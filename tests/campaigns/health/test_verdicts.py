"""A probe or an alert that misleads must fail the campaign."""

import unittest

from health import verdicts
from health.alerts import firing_order
from health.probes import ALARMS, ENDPOINT, HEALTH, LIVE, READS, READY, Reading, Result
from health.states import STATES


class Verdicts(unittest.TestCase):
    def test_probes(self) -> None:
        for state, put, get, probe, is_green, is_wrong in [
            ("full-quota", False, True, HEALTH, True, True),
            ("full-quota", False, True, HEALTH, False, False),
            ("full-quota", False, True, ALARMS, True, True),
            ("full-quota", False, True, READY, True, False),
            ("full-quota", False, True, READY, False, True),
            ("full-quota", False, True, READS, True, False),
            ("full-quota", False, True, READS, False, True),
            ("full-disk-one", True, True, ENDPOINT, False, True),
            ("isolated", False, False, READY, True, True),
            ("isolated", False, False, LIVE, True, False),
            ("healthy", True, True, READY, False, True),
            ("learner", True, True, READY, False, False),
            ("learner", True, True, HEALTH, False, True),
            ("repair", True, False, HEALTH, False, False),
        ]:
            with self.subTest(state=state, probe=probe, is_green=is_green):
                reading = Reading(Result(put), Result(get), {probe: Result(is_green)})
                self.assertEqual(bool(verdicts.wrong_probes(STATES[state], True, reading)), is_wrong)

    def test_causes(self) -> None:
        for state, serves, causes, is_wrong in [
            ("full-quota", False, {"quota", "quota_low"}, False),
            ("full-quota", False, {"no_quorum"}, True),
            ("low-disk", True, {"disk_low"}, False),
            ("low-disk", True, {"disk_low", "disk"}, True),
            ("low-disk", True, set(), True),
            ("healthy", True, {"safety_copy"}, True),
        ]:
            reading = Reading(Result(serves), Result(True), {LIVE: Result(True)}, frozenset(causes))
            errors = list(verdicts.wrong_causes(STATES[state], {"n1": reading}))
            self.assertEqual(bool(errors), is_wrong, (state, causes))

    def test_alerts(self) -> None:
        for state, alerts, is_wrong in [
            ("full-disk-all", {"DiskFull": "warning", "WritesRejected": "critical"}, False),
            ("full-disk-all", {"DiskFull": "warning"}, True),
            ("full-disk-all", {"DiskFull": "warning", "NoQuorum": "critical"}, True),
            ("one-down", {"NoLeader": "critical", "NodeDown": "warning"}, True),
            ("one-down", {}, True),
            ("healthy", {"NodeDown": "warning"}, True),
        ]:
            self.assertEqual(any(verdicts.wrong_alerts(STATES[state], alerts)), is_wrong, alerts)

    def test_alerts_are_ordered_by_when_they_would_fire(self) -> None:
        def rule(name: str, second: int, duration: int) -> dict[str, object]:
            labels = {"instance": "n1", "severity": "warning"}
            alert = {"activeAt": f"2027-01-01T00:00:{second:02}.123456789Z", "labels": labels}
            return {"name": f"Gryadka{name}", "duration": duration, "alerts": [alert]}

        groups = [{"rules": [rule("UnknownOutcomes", 0, 240), rule("A", 0, 30), rule("B", 9, 10)]}]
        self.assertEqual(list(firing_order(groups, [])), ["B", "A", "UnknownOutcomes"])
        self.assertEqual(list(firing_order(groups, ["n1"])), ["B", "A"])
