"""python-etcd3's tests, unmodified, on etcd and on gryadka-etcd with the same arguments."""

import os
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

from cluster import NODES, Cluster, etcd_program
from harness import figure, workspace

# The tests expect this port, and find the members that they pause by these names.
FIRST_PORT = 2379
NAMES = {node: f"pifpaf{node}" for node in NODES}
TESTS = 82
# The tests predate Hypothesis's check of fixtures, and one imports `etcdrpc` from the top level.
RUN_PYTEST = """
import sys, hypothesis, pytest
checks = list(hypothesis.HealthCheck)
hypothesis.settings.register_profile("old", max_examples=10, suppress_health_check=checks)
hypothesis.settings.load_profile("old")
sys.path.append("etcd3")
sys.exit(pytest.main())
"""


def count_failures(server: Path, source: Path, directory: Path) -> int:
    directory.mkdir()
    report = directory / "report.xml"
    command = [sys.executable, "-c", RUN_PYTEST, "tests", f"--junit-xml={report}"]
    environment = {"PATH": f"{os.environ['ETCD_BIN']}:/usr/bin:/bin", "TEST_ETCD_VERSION": "v3.5"}
    cluster = Cluster("etcd", directory, program=server, base_port=FIRST_PORT, names=NAMES)
    with cluster, (directory / "pytest.log").open("w") as log:
        subprocess.run(command, cwd=source, env=environment, stdout=log, stderr=log, check=False)
    cases = ElementTree.parse(report).iter("testcase")
    # A test that failed or was skipped has a child that says why.
    return TESTS - sum(len(case) == 0 for case in cases)


def main() -> None:
    source, failed = Path(sys.argv[1]), 0
    with workspace() as directory:
        for server in (etcd_program("etcd"), Path(os.environ["GRYADKA_BIN"]) / "gryadka-etcd"):
            failures = count_failures(server, source, directory / server.name)
            figure(f"{server.name}: python-etcd3, failures of {TESTS}", failures, 0)
            failed += failures
        assert not failed, f"{failed} tests failed; see pytest.log"


if __name__ == "__main__":
    main()
