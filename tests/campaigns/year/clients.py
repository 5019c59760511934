"""Runs the program in client/ on a host, and collects its reports."""

import json
import select
import subprocess
from collections import defaultdict
from typing import Any

from hosts.guides import MEMBERS
from hosts.lab import SCRIPT, Lab

Report = dict[str, list[Any]]
STALL_SECONDS = 600


class Client:
    def __init__(self, lab: Lab, host: int, workload: str) -> None:
        members = [f"10.77.0.{n}" for n in MEMBERS]
        command = ["env", "GOMAXPROCS=1", "GOGC=400", "/shared/client", workload, "/shared"]
        self.process = subprocess.Popen(
            [SCRIPT, "exec", str(host), *command, *members],
            env=lab.environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self.seen: Report = defaultdict(list)

    def order(self, **work: float) -> None:
        print(json.dumps(work), file=self.process.stdin, flush=True)

    def is_done_within(self, seconds: float) -> bool:
        return bool(select.select([self.process.stdout], [], [], seconds)[0])

    def report(self) -> Report:
        if not self.is_done_within(STALL_SECONDS):
            raise TimeoutError(f"a client has not done a day's work in {STALL_SECONDS} s")
        if not (line := self.process.stdout.readline()):
            raise RuntimeError(f"a client has exited with {self.process.wait()}")
        report: Report = json.loads(line)
        for kind, values in report.items():
            self.seen[kind] += values
        return report

    def finish(self) -> None:
        self.process.stdin.close()
        self.report()
        self.process.wait()
