"""The nightly workflow runs every test that bin/check ignores."""

import re
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
# These are tools that show one seed of a simulator, and check nothing of their own.
REPLAY = '#[ignore = "it replays the seed in SIM_SEED"]'


def nightly_modules() -> set[str]:
    """The modules of tests/it that a nightly campaign runs with their ignored tests."""
    workflow = (ROOT / ".github/workflows/campaigns.yml").read_text()
    (matrix,) = re.findall(r"^ +name: \[(.*)\]$", workflow, re.MULTILINE)
    of_tests = re.findall(r'^  \[([\w-]+)\]="', (ROOT / "bin/campaign").read_text(), re.MULTILINE)
    of_table = re.findall(r"(\w+):: --include-ignored", (ROOT / "tests/campaigns/table.sh").read_text())
    return {name.replace("-", "_") for name in matrix.split(", ") if name in of_tests + of_table}


def left_out(modules: set[str]) -> list[str]:
    """The files with an ignored test outside these modules."""
    files = []
    for folder in ("src", "crates", "tests"):
        for file in (ROOT / folder).rglob("*.rs"):
            path = file.relative_to(ROOT)
            runs = path.is_relative_to("tests/it") and modules.intersection(path.with_suffix("").parts)
            if runs or "target" in path.parts:
                continue
            if re.search(r"#\[(cfg_attr\(.*\b)?ignore\b", file.read_text().replace(REPLAY, "")):
                files.append(str(path))
    return files


class Nightly(unittest.TestCase):
    def test_every_ignored_test_runs_at_night(self) -> None:
        self.assertEqual(left_out(nightly_modules()), [], "add their campaigns to campaigns.yml")

    def test_a_missing_campaign_is_noticed(self) -> None:
        self.assertIn("tests/it/cluster/upgrade.rs", left_out(nightly_modules() - {"upgrade"}))
