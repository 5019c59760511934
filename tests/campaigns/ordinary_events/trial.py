"""One event on one new cluster, under the steady client."""

import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Self

from harness import wait_for
from ordinary_events.sites import Site
from ordinary_events.verdicts import Outcome, Rule, failing_seconds

# The client's deadline. The outcome of a younger request may still be open.
REQUEST_SECONDS = 1
# The client is served again once the requests of this period have all succeeded.
CALM_SECONDS = 2
# Whatever has not recovered this long after the event needs an operator.
RECOVERY_SECONDS = 20
# What gryadka logs when a rule acts.
LOGGED = {
    Rule.LOST_WRITES: "may lack its last writes",
    Rule.OWN_DIRECTORY: "deleted, moved or mounted over",
    Rule.SHARES: "one user's share of the quota",
}


class Trial:
    def __init__(self, site: Site, client: Path, hits_leader: bool) -> None:
        self.site, self.client = site, client
        leader = site.leader()
        first, self.bystander = (node for node in site.nodes if node != leader)
        # The member that an event hits, unless it hits all of them.
        self.victim = leader if hits_leader else first
        self.live = list(site.nodes)

    def run(self, event: Callable[[Self], None], is_one_down: bool) -> Outcome:
        with self.load("steady"):
            self._wait_until_calm()
            if is_one_down:
                self.site.stop(self.bystander)
                self.site.set_link(self.bystander, "down")
                self.live.remove(self.bystander)
                self._wait_until_calm()
            began = time.time()
            note = f"the event began at {began:.3f}; its victim is {self.site.name(self.victim)}\n"
            (self.site.parent / "event.log").write_text(note)
            event(self)
            stuck = self._wait_for_recovery()
        failures = [at for at, has_failed in self.requests("steady") if has_failed and at >= began]
        logs = "".join(self.site.log(node).read_text() for node in self.live)
        return Outcome(failing_seconds(failures), stuck, [rule for rule, it in LOGGED.items() if it in logs])

    @contextmanager
    def load(self, name: str) -> Iterator[None]:
        """Runs a client that knows the members that are up when it starts."""
        command = [str(self.client), *self.site.client_arguments(name, self.live)]
        log = self.site.parent / f"{name}.log"
        with log.open("w") as out, log.with_suffix(".stderr").open("w") as errors:
            process = subprocess.Popen(command, stdout=out, stderr=errors)
        try:
            yield
            assert process.poll() is None, f"the {name} client has exited"
        finally:
            process.kill()
            process.wait()

    def requests(self, load: str) -> list[tuple[float, bool]]:
        """When each request started, and whether it failed."""
        lines = (self.site.parent / f"{load}.log").read_text().split("\n")[:-1]
        return [(float(at), bool(error)) for at, _, error in (line.partition(" ") for line in lines)]

    def _is_calm(self, since: float) -> bool:
        start = time.time() - REQUEST_SECONDS - CALM_SECONDS
        recent = [has_failed for at, has_failed in self.requests("steady") if at >= start]
        return start >= since and bool(recent) and not any(recent)

    def _wait_until_calm(self) -> None:
        since = time.time()
        wait_for("the client to be served before the event", lambda: self._is_calm(since), 0.25, 40)

    def _wait_for_recovery(self) -> list[str]:
        """Each member must take a new client's write, with the certificate that is on its disk."""
        site, ended, waiting = self.site, time.time(), self.live
        while True:
            time.sleep(0.25)
            waiting = [it for it in waiting if not (site.presents_its_certificate(it) and site.writes(it, "v"))]
            stuck = [site.name(it) for it in waiting] + ["the client"] * (not self._is_calm(ended))
            if not stuck or time.time() > ended + RECOVERY_SECONDS:
                return stuck
