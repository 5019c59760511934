"""Runs a copy of bin/campaign on campaigns that fail."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

LIB = Path(__file__).resolve().parent


class Campaign(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.script("bin/packages.sh", "install_packages() { :; }; build_unless_given() { :; }")
        self.script("bin/unpack.sh", "provide_programs() { :; }")
        self.script("bin/column", "cat")
        self.script("bin/cargo", 'echo "$SIM_FIRST_SEED" >>calls; [ "$(wc -l <calls)" != "$FAILS" ]')
        for name in ("campaign", "lib.sh"):
            shutil.copy(LIB.parents[2] / "bin" / name, self.root / "bin")

    def script(self, path: str, text: str) -> None:
        file = self.root / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"#!/bin/sh\n{text}\n")
        file.chmod(0o755)

    def expect(self, name: str, missed: int = 0, failed: int = 0, failing_call: int = 0) -> None:
        (self.root / "calls").write_text("")
        variables = {"PATH": f"{self.root}/bin:{os.environ['PATH']}", "PYTHONPATH": str(LIB)}
        variables |= {"FAILS": str(failing_call), "SIM_FIRST_SEED": "7", "CARGO_TARGET_DIR": "target"}
        command = [self.root / "bin/campaign", *name.split()]
        done = subprocess.run(command, env=os.environ | variables, capture_output=True, check=False)
        summary = f"{missed} goals missed, {failed} campaigns failed"
        self.assertEqual(done.stdout.decode().splitlines()[-1:], [summary], done)
        self.assertEqual(done.returncode, int(missed + failed > 0))

    def test_a_failing_script_counts_although_later_campaigns_pass(self) -> None:
        self.script("tests/campaigns/a.sh", "exit 3")
        self.expect("a", failed=1)
        self.expect("all", failed=1)

    def test_an_entry_of_the_table_runs_under_its_name(self) -> None:
        self.script("tests/campaigns/table.sh", '\n# fails\ncampaign_a() { exit 3; }\n"campaign_$1"')
        self.expect("a", failed=1)
        self.expect("all", failed=1)

    def test_help_installs_and_builds_nothing(self) -> None:
        self.script("bin/packages.sh", "install_packages() { exit 9; }; build_unless_given() { exit 9; }")
        self.script("tests/campaigns/a.sh", 'echo "got $1"')
        shown = subprocess.check_output([self.root / "bin/campaign", "a", "--help"], text=True)
        self.assertEqual(shown, "got --help\n")

    def test_a_missed_goal_fails_a_script_that_succeeds(self) -> None:
        for value, missed in [("0", 0), ("0.0001", 1), ("nan", 1)]:
            code = f"import harness; harness.figure('losses', float('{value}'), 0)"
            self.script("tests/campaigns/a.sh", f'"{sys.executable}" -Bc "{code}"')
            self.expect("a", missed=missed)

    def test_each_step_of_cargo_can_fail_its_campaign(self) -> None:
        for name, steps in {"simulation": 3, "power-cut": 2, "faults": 1}.items():
            for step in range(steps + 1):
                with self.subTest(name, step=step):
                    self.expect(name, failed=int(step > 0), failing_call=step)
                    self.assertEqual((self.root / "calls").read_text(), "7\n" * steps)

    def test_repeat_stops_at_a_failed_round_and_keeps_its_output(self) -> None:
        self.script("bin/unpack.sh", "provide_test_programs() { :; }")
        stubs = "".join(f"{name}() {{ :; }}; " for name in ["test_threads", "timed_runner", "build_programs"])
        self.script(".ci/tests.sh", f"{stubs}release_programs=.")
        self.script("bin/cargo", 'echo "test result: ok. 1" | tee -a calls; [ "$(wc -l <calls)" != "$FAILS" ]')
        self.script("tests/campaigns/repeat.sh", "")
        shutil.copy(LIB.parent / "repeat.sh", self.root / "tests/campaigns")
        # The first call is the build.
        for failing_call, rounds in [(0, 3), (3, 2)]:
            self.expect("repeat 3", failed=int(failing_call > 0), failing_call=failing_call)
            self.assertEqual(len(list(self.root.glob("target/repeat/*/round-*.log"))), rounds)
            shutil.rmtree(self.root / "target")
