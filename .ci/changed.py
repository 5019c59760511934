"""Decides what `bin/check --changed` runs. Start it in the repository's root.

    changed.py list               prints a checksum for each file that git does not ignore
    changed.py plan RECORD NOW    prints the steps that the changes since a full check can affect

RECORD is the directory that the full check has left. It has that check's list as `files`, and as `uses` the programs
that each process test has run. NOW is a current list. The explanation goes to standard error, and each line of the plan
is one of these:

    everything
    lint LINTER                        a linter of .ci/lint
    compile                            clippy, rustdoc and the documentation tests
    test PACKAGE PROGRAM [FILTER...]   a test program, or all of the package's if PROGRAM is `*`
"""

import hashlib
import json
import re
import subprocess
import sys
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from fnmatch import fnmatch
from pathlib import Path

SERVER = "gryadka"
SIMULATORS = "sim"
# These programs may run one another, but no server runs them. Only they are built from TOOLS_CRATE, although
# the server's whole package depends on it.
TOOLS = ("gryadkactl", "gryadka-bench", "perseus")
TOOLS_CRATE = "cli"
LINTERS = {
    "shell": ("*.sh", "bin/*", "configs/debian/*"),
    "python": ("*.py",),
    "javascript": ("*.js", "*.[cm]js"),
    "chart": ("configs/*", "tests/chart/*"),
    "workflows": (".github/*",),
}
# These decide how everything is built or checked, although their folders are known.
SETTINGS = ("*.toml", "*.shellcheckrc", "bin/check", "bin/lib.sh", "bin/unpack.sh")
# No test in Rust reads these, and the campaigns' own tests always run.
ONLY_LINTED = ("tests/campaigns/*", "tests/chart/*", "tests/manual/*", ".github/*", "LICENSE-*")
# The server's tests use these, and so may those of another package.
SHARED = ("bin", "configs", "examples", "tests/it/support", "tests/releases")
SERVER_ONLY = ("src/*", "benches/*", "tests/contract/*", "tests/fuzz/*", "tests/it/main.rs")


@dataclass(frozen=True)
class Package:
    name: str
    directory: Path
    dependencies: frozenset[str]
    dev_dependencies: frozenset[str]


def output_of(*command: str) -> str:
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode:
        sys.exit(f"`{' '.join(command)}` has failed")
    return done.stdout


def matches(name: str, patterns: Iterable[str]) -> bool:
    return any(fnmatch(name, pattern) for pattern in patterns)


def is_in_tool(file: Path) -> bool:
    return any(file.is_relative_to(f"src/bin/{tool}") for tool in TOOLS)


def list_files() -> dict[str, str]:
    """Each file's checksum and whether it is executable. The compiler counts as a file that is not recognized."""
    files = {"the Rust toolchain": output_of("rustc", "--version")}
    for name in output_of("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0"):
        if (path := Path(name)).is_file():
            files[name] = f"{hashlib.sha256(path.read_bytes()).hexdigest()} {path.stat().st_mode & 0o100}"
    return files


class Workspace:
    def __init__(self) -> None:
        metadata = json.loads(output_of("cargo", "metadata", "--no-deps", "--format-version=1"))
        self.packages = [
            Package(
                package["name"],
                Path(package["manifest_path"]).parent.relative_to(metadata["workspace_root"]),
                frozenset(it["name"] for it in package["dependencies"] if it["kind"] != "dev"),
                frozenset(it["name"] for it in package["dependencies"] if it["kind"] == "dev"),
            )
            for package in metadata["packages"]
        ]
        sources = (file for folder in ("crates", "src", "tests") for file in Path(folder).rglob("*.rs"))
        self.code = {file: re.sub(r"(?m)^ *//.*", "", file.read_text(errors="replace")) for file in sources}

    def owner(self, file: Path) -> str:
        """The innermost package that contains the file. The server's directory is the whole repository."""
        around = (it for it in self.packages if file.is_relative_to(it.directory))
        return max(around, key=lambda it: len(it.directory.parts)).name

    def dependents(self, name: str) -> set[str]:
        """The package, and each one whose code or tests are built from it."""
        built = {name}
        while more := {it.name for it in self.packages if it.dependencies & built} - built:
            built |= more
        return built | {it.name for it in self.packages if it.dev_dependencies & built}

    def sources_with(self, pattern: str) -> list[Path]:
        """The Rust files whose code, without its comments, matches the pattern."""
        return [file for file, code in self.code.items() if re.search(pattern, code)]


@dataclass
class Plan:
    workspace: Workspace
    # Pairs of a program and of the process test, or the source file, that has run it.
    uses: list[list[str]]
    linters: set[str] = field(default_factory=set)
    compiles: bool = False
    # All tests of these packages run.
    packages: set[str] = field(default_factory=set)
    # The filters for single test programs of the server. An empty filter selects the whole program.
    filters: dict[str, set[str]] = field(default_factory=dict)

    def add_file(self, name: str) -> bool:
        """Adds what a changed file can affect. Returns whether the file is recognized."""
        file = Path(name)
        self.linters |= {linter for linter, patterns in LINTERS.items() if matches(name, patterns)}
        if matches(name, SETTINGS):
            return False
        if (package := self.workspace.owner(file)) != SERVER:
            self.add_package(package)
        elif file.suffix == ".md" or file.is_relative_to("docs"):
            # A test names its page, or computes a path below `docs/`.
            for reader in self.workspace.sources_with(rf'["/]{re.escape(name)}"|/docs/\{{'):
                self.add_tests_in(reader)
            return True
        elif matches(name, ONLY_LINTED):
            return True
        elif is_in_tool(file):
            self.add_tools()
        elif folder := next((it for it in SHARED if file.is_relative_to(it)), None):
            readers = self.workspace.sources_with(rf"\.\./(tests/)?{folder.removeprefix('tests/')}\b")
            self.packages |= {SERVER, *map(self.workspace.owner, readers)}
        elif matches(name, SERVER_ONLY):
            self.packages |= self.workspace.dependents(SERVER)
        elif file.is_relative_to("tests/it"):
            self.add_subject_of(file)
        else:
            return False
        self.compiles = True
        return True

    def add_filter(self, program: str, text: str) -> None:
        self.filters.setdefault(program, set()).add(text)

    def add_package(self, name: str) -> None:
        dependents = self.workspace.dependents(name)
        if name == TOOLS_CRATE and dependents == {name, SERVER}:
            self.packages.add(name)
            self.add_tools()
            for user in self.workspace.sources_with(rf"\b{name}::"):
                if not is_in_tool(user):
                    self.add_tests_in(user)
        else:
            # The server's tests also run the migration tool, on which its package does not depend.
            self.packages |= dependents if name == SIMULATORS else dependents | {SERVER}

    def add_tools(self) -> None:
        """Adds the tests that read all source, and the process tests that have run a tool."""
        self.add_filter("contract", "")
        # The empty name is the directory of all programs.
        for user in {user for program, user in self.uses if program in (*TOOLS, "")}:
            if user.endswith(".rs"):
                self.add_subject_of(Path(user))
            else:
                self.add_filter("it", user)

    def add_tests_in(self, source: Path) -> None:
        match source.with_suffix("").parts:
            case ("tests", "it" | "contract" as program, *module) if module[0] not in ("main", "support"):
                self.add_filter(program, "::".join(module).removesuffix("::mod") + "::")
            case _:
                self.packages.add(self.workspace.owner(source))

    def add_subject_of(self, file: Path) -> None:
        """Adds the folder of the process tests that has this file, and each one that uses its helpers."""
        subject = file.parts[2].removesuffix(".rs")
        if subject == "support":
            self.packages.add(SERVER)
        elif f"{subject}::" not in self.filters.get("it", ()):
            self.add_filter("it", f"{subject}::")
            for user in self.workspace.sources_with(rf"\bcrate::(\{{[^;]*)?\b{subject}\b"):
                if user.is_relative_to("tests/it"):
                    self.add_subject_of(user)

    def server_programs(self) -> dict[str, list[str]]:
        """The filters of each test program that runs although the server's other tests do not."""
        programs = {} if SERVER in self.packages else self.filters
        return {program: [] if "" in filters else sorted(filters) for program, filters in sorted(programs.items())}

    def steps(self) -> Iterator[str]:
        yield from (f"lint {linter}" for linter in sorted(self.linters))
        yield from ["compile"] if self.compiles else []
        yield from (f"test {package} *" for package in sorted(self.packages))
        yield from (" ".join(["test", SERVER, program, *filters]) for program, filters in self.server_programs().items())

    def omissions(self) -> Iterator[str]:
        if linters := LINTERS.keys() - self.linters:
            yield f"these linters: {', '.join(sorted(linters))}"
        if not self.compiles:
            yield "clippy, rustdoc and the documentation tests"
        if packages := {it.name for it in self.workspace.packages} - self.packages - {SERVER, SIMULATORS}:
            yield f"the tests of these crates: {', '.join(sorted(packages))}"
        if SIMULATORS not in self.packages:
            yield "the simulators"
        if SERVER not in self.packages:
            kept = [describe(program, filters) for program, filters in self.server_programs().items()]
            yield "the server's tests" + (f", except for {'; '.join(kept)}" if kept else "")


def abridged(names: list[str]) -> str:
    most = 8
    return ", ".join(names[:most]) + (f" and {len(names) - most} more" if len(names) > most else "")


def describe(program: str, filters: list[str]) -> str:
    modules = sorted({"::".join(it.split("::")[:2]).removesuffix("::") for it in filters})
    return f"the affected tests of `{program}` in {abridged(modules)}" if filters else f"all of `{program}`"


def plan(record: Path, now: dict[str, str]) -> tuple[list[str], list[str]]:
    """Returns the steps, and the lines that explain them."""
    if not (record / "files").exists():
        return ["everything"], ["No full check has passed in this checkout, so everything runs."]
    before = json.loads((record / "files").read_text())
    changed = sorted(name for name in before.keys() | now.keys() if before.get(name) != now.get(name))
    selected = Plan(Workspace(), [line.split("\t") for line in (record / "uses").read_text().splitlines()])
    lines = [f"Changed since the last full check: {abridged(changed) or 'nothing'}"]
    if unknown := [name for name in changed if not selected.add_file(name)]:
        return ["everything"], [*lines, f"Everything runs, because anything may depend on {abridged(unknown)}."]
    return list(selected.steps()), [*lines, *(f"Left out: {it}" for it in selected.omissions())]


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["list"]:
            json.dump(list_files(), sys.stdout)
        case ["plan", record, now]:
            steps, explanation = plan(Path(record), json.loads(Path(now).read_text()))
            print(*steps, sep="\n")
            print(*explanation, sep="\n", file=sys.stderr)
        case _:
            sys.exit(__doc__)
