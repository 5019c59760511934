"""Tries the verdicts of `gryadka-etcd --check-return` on real etcd. cases.txt has the settings."""

import os
import re
import shutil
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness import say, wait_for, workspace

GRYADKA = Path(os.environ["GRYADKA_BIN"]) / "gryadka-etcd"
# The position of each release's verdict in a case.
COLUMNS = {"3.5": 0, "3.7": 1}


def is_healthy() -> bool:
    try:
        with urllib.request.urlopen("http://127.0.0.1:2379/health", timeout=5) as response:
            return b"true" in response.read()
    except urllib.error.HTTPError as error:
        # The server rejects this client's Host.
        return error.code == 421
    except OSError:
        return False


@contextmanager
def running(line: list[str | Path], directory: Path, variables: dict[str, str]) -> Iterator[bool]:
    """Starts a server at the default addresses, and yields whether it serves."""
    with (directory.parent / "servers.log").open("a") as log:
        server = subprocess.Popen(line, cwd=directory, env=variables, stdout=log, stderr=log)
    try:
        wait_for("the server to serve or exit", lambda: server.poll() is not None or is_healthy(), 0.02)
        yield server.poll() is None
    finally:
        server.kill()
        server.wait()


def given(settings: str, work: Path) -> tuple[list[str], dict[str, str]]:
    """The flags and the variables of a case."""
    if settings.startswith("file "):
        (work / "etcd.yaml").write_text(settings.removeprefix("file ").replace("\\n", "\n") + "\n")
        return [f"--config-file={work}/etcd.yaml"], {}
    words = settings.split()
    variables = dict(word.split("=", 1) for word in words if not word.startswith("-"))
    return [word for word in words if word.startswith("-")], variables


def wrong_verdicts(etcd: Path, cases: list[list[str]], work: Path) -> Iterator[str]:
    version = subprocess.check_output([etcd / "etcd", "--version"], text=True)
    release = re.findall(r"\d+\.\d+", version)[0]
    member, restored = work / release, work / "restored"
    member.mkdir()
    with running([GRYADKA], member, {}) as serves:
        assert serves
        for verdicts, settings in cases:
            flags, variables = given(settings, work)
            # The check finds the release through PATH.
            variables["PATH"] = str(etcd)
            line = [GRYADKA, "--check-return", *flags]
            check = subprocess.run(
                line, check=False, cwd=member, env=variables, capture_output=True, text=True
            )
            if check.returncode != int(verdicts[COLUMNS[release]] != "+"):
                yield f"the check for {release}: {verdicts} {settings}\n{check.stdout}{check.stderr}"
    for verb in "save", "restore":
        subprocess.run([GRYADKA, "snapshot", verb, "back.db"], cwd=member, env={}, check=True)
    for verdicts, settings in cases:
        flags, variables = given(settings, work)
        shutil.copytree(member, restored, ignore=shutil.ignore_patterns("gryadka-before-*"))
        with running([etcd / "etcd", *flags], restored, variables) as serves:
            if serves != (verdicts[COLUMNS[release]] != "-"):
                yield f"etcd {release} {'starts' if serves else 'exits'}: {verdicts} {settings}"
        shutil.rmtree(restored)
    say(f"tried {len(cases)} cases on etcd {release}")


def main() -> None:
    lines = Path(__file__).with_name("cases.txt").read_text().splitlines()
    cases = [line.split(" ", 1) for line in lines if line and not line.startswith("#")]
    with workspace() as work:
        wrong = [line for etcd in sys.argv[1:] for line in wrong_verdicts(Path(etcd), cases, work)]
        assert not wrong, "\n".join(wrong)


if __name__ == "__main__":
    main()
