"""Runs the choice of the programs to pack, with stand-ins for bin/optimize and cargo."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

PACKAGES = Path(__file__).resolve().parents[3] / "bin/packages.sh"


class ShippedPrograms(unittest.TestCase):
    def choose(self, optimize_exit_code: int) -> subprocess.CompletedProcess[str]:
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (root / "bin").mkdir()
        for name, text in {"optimize": f"exit {optimize_exit_code}", "cargo": "echo built"}.items():
            (root / "bin" / name).write_text(f"#!/bin/sh\n{text}\n")
            (root / "bin" / name).chmod(0o755)
        script = 'root=$1; source "$2"; optimize_unless_given; echo "${GRYADKA_BIN#"$root"/}"'
        command = ["bash", "-euc", script, "-", root, PACKAGES]
        variables = {"PATH": f"{root}/bin:{os.environ['PATH']}"}
        return subprocess.run(command, env=variables, capture_output=True, text=True, check=False)

    def test_the_optimized_programs_are_packed(self) -> None:
        done = self.choose(0)
        self.assertEqual((done.stdout, done.stderr), ("target/optimized/bin\n", ""))

    def test_missing_tools_lead_to_a_plain_build_with_a_warning(self) -> None:
        done = self.choose(3)
        self.assertEqual(done.stdout, "built\ntarget/release\n")
        self.assertIn("warning: built plain programs", done.stderr)

    def test_any_other_failure_packs_nothing(self) -> None:
        done = self.choose(101)
        self.assertEqual((done.returncode, done.stdout), (101, ""))
