"""What `bin/check --changed` selects, in this workspace and in a new repository."""

import contextlib
import json
import os
import runpy
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
CHANGED = runpy.run_path(str(ROOT / ".ci/changed.py"))
USES = [
    ["gryadka", "api::client::plain"],
    ["gryadkactl", "recovery::backup::saved"],
    ["", "guides::tutorial::typed"],
    ["perseus", "tests/it/tools/perseus.rs"],
]


class Selection(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.enterClassContext(contextlib.chdir(ROOT))
        cls.workspace = CHANGED["Workspace"]()

    def plan(self, *files):
        plan = CHANGED["Plan"](self.workspace, USES)
        for file in files:
            self.assertTrue(plan.add_file(file), file)
        return plan

    def test_a_crate_selects_its_dependents_and_no_crate_below_it(self):
        plan = self.plan("crates/raft/src/lib.rs")
        self.assertLessEqual({"raft", "gryadka-service", "gryadka-peer", "cli", "gryadka", "sim"}, plan.packages)
        self.assertFalse({"mvcc", "caspaxos", "client"} & plan.packages)
        self.assertIn("compile", plan.steps())

    def test_a_dependency_of_tests_selects_only_those_tests(self):
        self.assertEqual(self.plan("crates/linearizability/src/lib.rs").packages, {"linearizability", "load", "lab", "gryadka", "sim"})
        self.assertIn("client", self.plan("crates/kv/src/lib.rs").packages)

    def test_the_servers_tests_run_the_migration_but_not_the_simulators(self):
        self.assertEqual(self.plan("crates/migrate/tests/it/main.rs").packages, {"gryadka-migrate", "gryadka"})
        self.assertEqual(self.plan("tests/sim/witnesses.txt").packages, {"sim"})
        self.assertEqual(self.plan("src/http/admin/dashboard/page.js").packages, {"gryadka"})

    def test_the_tools_select_the_tests_that_have_run_one(self):
        for file, packages in [("crates/cli/src/lib.rs", {"cli"}), ("src/bin/gryadkactl/main.rs", set())]:
            plan = self.plan(file)
            self.assertEqual(plan.packages, packages)
            self.assertLessEqual({"recovery::backup::saved", "guides::tutorial::typed", "tools::"}, plan.filters["it"])
            self.assertNotIn("api::client::plain", plan.filters["it"])
            self.assertIn("test gryadka contract", plan.steps())
            self.assertIn("the simulators", plan.omissions())

    def test_no_filter_narrows_the_tests_of_a_changed_server(self):
        steps = self.plan("crates/cli/src/lib.rs", "docs/etcd/tutorial.md", "src/lib.rs").steps()
        self.assertEqual([it for it in steps if it.startswith("test gryadka ")], ["test gryadka *"])

    def test_a_page_selects_the_tests_that_read_it(self):
        always = {"guides::passwords::"}
        for page, filters in {
            "docs/etcd/tutorial.md": {"it": always | {"guides::tutorial::"}},
            "docs/origins/raftexample.md": {"it": always | {"guides::raftkvd::"}},
            "docs/internals/architecture.md": {"it": always, "contract": {"layers::"}},
            "docs/etcd/upgrade.md": {"it": always},
            "bin/README.md": {"it": always | {"deployment::deploy::"}},
        }.items():
            plan = self.plan(page)
            self.assertEqual((plan.filters, plan.packages, plan.compiles), (filters, set(), False), page)

    def test_a_test_selects_the_folders_that_use_its_helpers(self):
        self.assertEqual(self.plan("tests/it/tools/bench.rs").filters, {"it": {"tools::"}})
        self.assertLessEqual({"limits::", "recovery::", "cluster::"}, self.plan("tests/it/limits/mod.rs").filters["it"])
        self.assertEqual(self.plan("tests/it/support/plain_proposers.rs").packages, {"gryadka", "sim"})

    def test_shared_files_select_the_crates_that_read_them(self):
        self.assertLessEqual({"gryadka", "config", "cli", "load"}, self.plan("configs/raft-cluster.json").packages)
        self.assertEqual(self.plan("tests/releases/unpacking.tar.xz").packages, {"gryadka", "raft"})

    def test_a_script_selects_its_linter(self):
        self.assertEqual(list(self.plan("tests/campaigns/year/main.py").steps()), ["lint python"])
        self.assertEqual(self.plan("configs/chart/scripts/transfer.sh").linters, {"shell", "chart"})

    def test_settings_and_unknown_files_select_everything(self):
        for file in ["Cargo.lock", "crates/kv/Cargo.toml", ".ci/lint", "bin/check", "tests/campaigns/ruff.toml", "matrix", "new/file.rs", "the Rust toolchain"]:
            self.assertFalse(CHANGED["Plan"](self.workspace, USES).add_file(file), file)


class Changes(unittest.TestCase):
    def setUp(self):
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        self.write("Cargo.toml", '[package]\nname = "gryadka"\nedition = "2024"\n')
        self.write(".gitignore", "/target\n")
        self.write("src/lib.rs", "")
        self.write("docs/a page.md", "")
        self.git("init", "--quiet")
        self.write("target/checked/uses", "")
        self.write("target/checked/files", json.dumps(CHANGED["list_files"]()))

    def write(self, name, text):
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)

    def git(self, *words):
        variables = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
        variables |= {"GIT_CONFIG_GLOBAL": os.devnull}
        subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@localhost", *words], env=variables, check=True)

    def plan(self):
        return CHANGED["plan"](Path("target/checked"), CHANGED["list_files"]())

    def test_an_edit_counts_before_and_after_its_commit_until_it_is_undone(self):
        self.assertEqual(self.plan()[0], [])
        self.write("src/lib.rs", "\n")
        self.assertEqual(self.plan()[0], ["compile", "test gryadka *"])
        self.git("add", ".")
        self.git("commit", "--quiet", "--message=edit")
        self.assertEqual(self.plan()[0], ["compile", "test gryadka *"])
        self.write("src/lib.rs", "")
        self.assertEqual(self.plan()[0], [])

    def test_new_deleted_and_newly_executable_files_count(self):
        self.write("src/new.rs", "")
        Path("docs/a page.md").unlink()
        Path("src/lib.rs").chmod(0o755)
        self.assertEqual(self.plan()[1][0], "Changed since the last full check: docs/a page.md, src/lib.rs, src/new.rs")

    def test_everything_runs_for_an_unknown_file_and_without_a_record(self):
        self.write("notes.txt", "")
        self.assertEqual(self.plan()[0], ["everything"])
        Path("notes.txt").unlink()
        Path("target/checked/files").unlink()
        self.assertEqual(self.plan()[0], ["everything"])

    def test_the_runner_starts_only_the_planned_programs_with_their_filters(self):
        self.write("plan", "test cli *\ntest gryadka it a:: b::c\ntest gryadka contract\n")
        self.write("it-0a1b", '#!/bin/sh\necho "ran $*"\n')
        Path("it-0a1b").chmod(0o755)
        Path("gryadka-0a1b").symlink_to("it-0a1b")
        for package, program, expected in [
            ("gryadka", "it", "ran a:: b::c"),
            ("gryadka", "gryadka", ""),
            ("gryadka-migrate", "it", ""),
            ("cli", "gryadka", "ran"),
            ("client", "it", ""),
        ]:
            variables = os.environ | {"CHECK_PLAN": "plan", "CARGO_PKG_NAME": package}
            output = subprocess.check_output([ROOT / ".ci/timed", f"./{program}-0a1b"], env=variables, text=True)
            self.assertEqual(output.split("-Z")[0].strip(), expected, (package, program))
