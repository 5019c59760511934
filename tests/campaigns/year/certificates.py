"""Renews all certificates by the clock, because they expire by it however slow the year is."""

import threading
import time
from collections.abc import Callable

from hosts.guides import OPERATOR
from hosts.lab import Lab

# A renewal may have to wait for a host that is booting.
GRACE_SECONDS = 60


class Renewals:
    def __init__(self, lab: Lab, renew: Callable[[str], str], period: float) -> None:
        """`renew` takes a line for its shell, and returns the directory of the new files."""
        self.lab, self.renew, self.period = lab, renew, period
        self.hosts_up = threading.Lock()
        self.ending = threading.Event()
        self.expiries: list[float] = []
        # The generations of certificates that a member has rejected as expired.
        self.expired = 0
        self.issue()

    def issue(self) -> None:
        lifetime = round(self.period + GRACE_SECONDS)
        self.due = time.time() + self.period
        directory = self.renew(f"export LIFETIME={lifetime}\n")
        self.lab.run(
            OPERATOR,
            f"""cd /shared; cp -n {directory}/ca.pem .
            cat {directory}/app.{{pem,key}} | tee app-{len(self.expiries)}.pem >new; mv new app.pem""",
        )
        self.expiries.append(time.time() + lifetime + 1)

    def is_rejected(self, generation: int) -> bool:
        command = f"curl -sS -m 5 --cacert ca.pem --cert app-{generation}.pem https://10.77.0.3:2379"
        done = self.lab.attempt(OPERATOR, "cd /shared; " + command)
        assert done.returncode, "a member has accepted an expired certificate"
        return "alert certificate expired" in done.stderr

    def run(self) -> None:
        while not self.ending.wait(2):
            with self.hosts_up:
                if time.time() >= self.due:
                    self.issue()
                if time.time() > self.expiries[self.expired]:
                    self.expired += self.is_rejected(self.expired)
