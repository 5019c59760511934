"""Gives the checkers of the etcd campaigns bad histories."""

import io
import json
import unittest
from typing import Any
from unittest.mock import Mock

from etcd_api.etcdctl import Step
from etcd_api.v3_differential import Run, Stop
from etcd_api.v3_gateway import Watch
from etcd_api.v3_verdicts import Reports, violations

HISTORY = [(3, "PUT", "lock"), (5, "PUT", "lock")]
REPORTS = """held lock 2 2 3
held lock 4 4 5
observed election 6
observed election 7
expired lease 2000 2100
saw w 3 PUT lock
saw w 5 PUT lock
error lease
"""


def differences(path: str, request: Any, *responses: Any) -> int:
    servers = [Mock(**{"call.return_value": {"version": "3.7.4"}}) for _ in responses]
    run = Run(1, *servers)
    for server, response in zip(servers, responses, strict=True):
        server.call.return_value = response
    run.both(path, request)
    return run.different


class Verdicts(unittest.TestCase):
    def test_each_violation_of_a_worker(self) -> None:
        self.assertEqual(list(violations(Reports(REPORTS), HISTORY, ["w"])), [])
        for good, bad, complaint in [
            ("lock 4 4 5", "lock 4 2 5", "but next came [3]"),
            ("lock 4 4 5", "lock 4 3 4", "but next came [5]"),
            ("lock 4 4 5", "lock 2 4 5", "token 2 held after 2"),
            ("election 7", "election 5", "observed after 6"),
            ("2100", "1999", "expired within"),
            ("saw w 5 PUT lock\n", "", "saw None"),
            ("saw w 5", "saw w 3", "instead of (5"),
            ("error", "ended", "gave up"),
        ]:
            [found] = violations(Reports(REPORTS.replace(good, bad)), HISTORY, ["w"])
            self.assertIn(complaint, found)

    def test_normalizing_hides_no_difference(self) -> None:
        pairs = [{"key": "a", "version": "1"}, {"key": "b", "version": "2"}]
        lease = {"grantedTTL": 9, "TTL": 5}
        self.assertEqual(differences("lease/timetolive", {}, {**lease}, lease | {"TTL": 4}), 0)
        for case in [
            ("lease/timetolive", {}, {**lease}, lease | {"TTL": 10}),
            ("kv/range", {"sort_target": "VERSION"}, {"kvs": pairs}, {"kvs": pairs[::-1]}),
            ("kv/put", {}, {"header": {"revision": 2}}, {"header": {"revision": 3}}),
            ("kv/put", {}, {"message": "lease not found"}, {}),
        ]:
            self.assertEqual(differences(*case), 1, case)
        self.assertRaises(Stop, differences, "kv/put", {}, {"broken": ""}, {"broken": ""})

    def test_each_breach_of_the_watch_protocol(self) -> None:
        def breaches(*revisions: int, **fields: object) -> set[str]:
            common = {"header": {"revision": 3}, **fields}
            results = [{}, *({"events": [{"kv": {"mod_revision": it}}], **common} for it in revisions)]
            stream = io.StringIO("\n".join(json.dumps({"result": it}) for it in results))
            watch = Watch(Mock(**{"open.return_value": (None, stream)}), {})
            return watch.until(3).keys() - {"created", "events"}

        self.assertEqual(breaches(2, 3), set())
        self.assertEqual(breaches(2), {"broken"})
        self.assertEqual(breaches(2, 2, 3), {"revision split over messages"})
        self.assertEqual(breaches(4), {"header behind its events"})
        self.assertEqual(breaches(3, watch_id=1), {"wrong watch_id"})

    def test_etcdctl_needs_the_right_output_and_status(self) -> None:
        self.assertTrue(Step("put", "OK").match(0, "a warning\nOK\n"))
        for code, output in [(1, "OK"), (None, "OK"), (0, "not OK"), (0, "OK\nmore")]:
            self.assertFalse(Step("put", "OK").match(code, output))
        self.assertFalse(Step("put", "Error").match(0, "Error"))
